"""Check that the disks with the data of services have room."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from provision import grouping
from provision.access import homes, repairs, snapshot
from provision.access.snapshot import DataDisk
from provision.access.swarm import answering_manager, container_of, names_by_id
from provision.access.swarm_reader import SwarmReader, rows_of
from provision.access.view import ClusterView, Finding
from provision.agent.docker.service_state import by_replica
from provision.docker_types import ServiceSpec, mount_list
from provision.verify.checks.base import check


@dataclass(frozen=True, slots=True)
class _UsedDisk:
    """A disk that lacks room or does not answer, with the services that depend on it now."""

    node: str
    disk: DataDisk
    specs: list[ServiceSpec]

    @property
    def is_harmed(self) -> bool:
        """Return whether a service cannot write data that it has to keep. A cache may fill up."""
        return self.disk.state == "full" and any(map(self._has_lasting_data, self.specs))

    def _has_lasting_data(self, spec: ServiceSpec) -> bool:
        if homes.is_disposable(spec):
            return False
        disposable = {
            mount.get("Source") for mount in mount_list(spec) if homes.is_disposable(spec, mount)
        }
        return not disposable.issuperset(self.disk.users[spec["Name"]])


@check("swarm.disks", "no disk with data of a service is full", repair=repairs.READ_LOGS)
def room(view: ClusterView) -> Iterator[Finding]:
    for used in _used_disks(view):
        if used.is_harmed:
            yield replace(_describe(used), is_final=True)


def risks(view: ClusterView) -> list[Finding]:
    """Return the disks that are nearly full, do not answer, or are full of disposable data."""
    return [_describe(used) for used in _used_disks(view) if not used.is_harmed]


def _used_disks(view: ClusterView) -> Iterator[_UsedDisk]:
    states = snapshot.of_all(view, "data_disks")
    if not any(state.data_disks for state in states.values()):
        return
    users = _services_by_node(view)
    for node, state in states.items():
        for disk in state.data_disks:
            specs = [spec for name, spec in users.get(node, {}).items() if name in disk.users]
            if specs:
                yield _UsedDisk(node, disk, specs)


def _services_by_node(view: ClusterView) -> dict[str, dict[str, ServiceSpec]]:
    """Return the services that run on each node, or last tried to. Others left old containers."""
    reader = SwarmReader(view.engine(answering_manager(view), "list the swarm's tasks"))
    names, tasks = names_by_id(view.nodes, reader.nodes()), rows_of(reader.tasks())
    users: dict[str, dict[str, ServiceSpec]] = {}
    for service in sorted(reader.services(), key=lambda service: service.name):
        for history in by_replica(task for task in tasks if task.get("ServiceID") == service.id):
            has_finished = history[0]["Status"]["State"] in ("complete", "shutdown")
            latest = next(filter(container_of, history), None)
            if latest and not has_finished:
                users.setdefault(names.get(latest["NodeID"], ""), {})[service.name] = service.spec
    return users


def _describe(used: _UsedDisk) -> Finding:
    disk = used.disk
    services = grouping.names(spec["Name"] for spec in used.specs)
    place = f"{disk.mount}, which has data of {services}"
    if disk.state == "silent":
        hint = "check that disk, or the server of that file system"
        return Finding(used.node, f"gets no answer from {place}", hint=hint)
    lack = f"only {disk.free >> 20:,} of {disk.size >> 20:,} MiB free"
    if disk.state == "full":
        lack = "no space left" if disk.has_inodes else "no free inodes"
    largest = ", ".join(f"{path} takes {size} MiB" for size, path in disk.largest)
    choices = [repairs.by_hand("enlarge the disk"), repairs.by_hand("move files off it")]
    if not largest:
        option = "--human-readable" if disk.has_inodes else "--inodes"
        usage = "du", "--all", "--one-file-system", "--max-depth=2", option, disk.mount
        choices.append(repairs.on_node(used.node, *usage, to="see what fills it"))
    return Finding(used.node, f"has {lack} on {place}", largest, choices=tuple(choices))

"""Restore the data of one service, or one volume or folder, in a running cluster."""

import posixpath
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain

from provision.access import homes
from provision.access.homes import Home
from provision.agent.cluster.data import STACK_FOLDERS
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.data.contents import Backup, Part, Result
from provision.data.planning.placement import DataPlan, Group, switch
from provision.data.planning.restarts import with_restarts
from provision.data.snapshot import DataSnapshot
from provision.data.steps.placing import SetHomes, Unpack
from provision.errors import UsageError
from provision.notices import Notice
from provision.stacks.specs import stack_folder


@dataclass(frozen=True, slots=True)
class RestoreRequest:
    """What to restore.

    Parameters:
        volume: a source, or a path of a project, such as ``./data``.
        origin, node: the node from which it was saved, and the one that gets it.
    """

    service: str | None = None
    volume: str | None = None
    origin: str | None = None
    node: str | None = None

    def matches(self, source: str) -> bool:
        """Return whether a source is the requested volume or folder. Without one, all match."""
        if self.volume is None:
            return True
        requested = posixpath.normpath(self.volume)
        is_project_path = self.volume.startswith(".")
        if is_project_path and source.startswith(f"{STACK_FOLDERS}/"):
            # On a node, ./data of any stack is STACK_FOLDERS/STACK/data.
            stack, _, _ = source.removeprefix(f"{STACK_FOLDERS}/").partition("/")
            return source == stack_folder(stack, requested)
        return source == requested

    def matches_origin(self, node: str) -> bool:
        """Return whether data that was saved from a node is requested. Without one, all match."""
        return self.origin is None or self.origin == node

    def __str__(self) -> str:
        subject = f"volume {self.volume}" if self.volume else "data"
        service = f" of service {self.service}" if self.service else ""
        origin = f" from {self.origin}" if self.origin else ""
        return subject + service + origin


@dataclass(frozen=True, slots=True)
class _Target:
    """Sources that were saved from the node ``origin``, and the node that gets them."""

    origin: str
    node: str
    sources: Sequence[str]


def select(snapshot: DataSnapshot, backup: Backup, request: RestoreRequest) -> dict[str, list[str]]:
    """Return the requested sources that a backup has, by the node from which they were saved."""
    parts = [part for part in backup.parts("data") if request.matches_origin(part.node)]
    is_service_in_backup = any(request.service in part.services for part in parts)
    selected: dict[str, list[str]] = {}
    for part in parts:
        if not request.service:
            sources = list(part.paths)
        elif is_service_in_backup:
            sources = list(part.services.get(request.service, ()))
        else:
            sources = _saved_under_another_name(snapshot, part, request.service)
        if not request.volume:
            sources = _without_read_only(snapshot, part, request.service, sources)
        for source in sources:
            if request.matches(source):
                selected.setdefault(part.node, []).append(source)
    return selected


def _saved_under_another_name(snapshot: DataSnapshot, part: Part, service: str) -> list[str]:
    """Return the sources of a part that a service writes to now, in case it has been renamed."""
    belongs_to_existing_service = any(name in snapshot.specs for name in part.services)
    if belongs_to_existing_service:
        return []
    written = _written_sources(snapshot, service)
    return [source for source in part.paths if source in written]


def _without_read_only(
    snapshot: DataSnapshot, part: Part, service: str | None, sources: Sequence[str]
) -> list[str]:
    """Leave out the read-only sources that `--service` does not restore.

    A service that writes to anything gets none of them back. Otherwise, it gets those that no
    service writes to, because a reader's copy of another service's data may be outdated.
    """
    if service and _written_sources(snapshot, service):
        excluded = set(part.read_only)
    else:
        written_by_any = set[str]()
        for spec in snapshot.specs.values():
            written_by_any.update(homes.data_of(spec))
        excluded = set(part.read_only) & written_by_any
    return [source for source in sources if source not in excluded]


def _written_sources(snapshot: DataSnapshot, service: str) -> Collection[str]:
    """Return the sources that a service writes data to, or none if it does not exist."""
    spec = snapshot.specs.get(service)
    return homes.data_of(spec) if spec else ()


def gaps(snapshot: DataSnapshot, backup: Backup, request: RestoreRequest) -> list[str]:
    """Return the requested data that was missing at a backup. Other copies may be outdated."""
    home = snapshot.places.get(request.service or "")
    sources_of_group = Group.of(snapshot, home).sources if home else ()
    descriptions = []
    for item in backup.items():
        is_data_of_node = item.kind in ("volume", "folder") and bool(item.node)
        if item.result != Result.MISSING or not is_data_of_node:
            continue
        if not request.matches(item.name) or not request.matches_origin(item.node):
            continue
        if request.service is not None:
            is_written_by_service = item.users.get(request.service, False)
            if not is_written_by_service and item.name not in sources_of_group:
                continue
        descriptions.append(f"{item.name} from {item.node}")
    return descriptions


def plan_restore(snapshot: DataSnapshot, backup: Backup, request: RestoreRequest) -> DataPlan:
    """Return the plan for a backup in which ``select`` finds something."""
    selected = select(snapshot, backup, request)
    sources = sorted(set(chain.from_iterable(selected.values())))
    if request.volume and len(sources) > 1:  # A path such as ./data matches in every stack.
        raise UsageError(
            f"{backup.entry} has {request.volume} for several stacks",
            hint=f"use one of: {', '.join(sources)}",
        )
    home = _requested_home(snapshot, backup, request, sources)
    if home:
        homes_at_backup = _homes_at_backup(backup, home.service, sources)
        origin = _choose_origin(backup, selected, preferred=[*homes_at_backup, home.node])
        plan = _plan_at_home(snapshot, backup, request, home, origin)
    else:
        plan = _plan_per_node(snapshot, backup, request, _targets(backup, request, selected))
    warnings = [
        Notice.warning(f"the backup lacks {gap}") for gap in gaps(snapshot, backup, request)
    ]
    question = f"Return {', '.join(_unpacked_sources(plan))} to the state of {backup.entry.time}?"
    return DataPlan(plan.steps, [str(backup.entry), *warnings, *plan.notes], question)


def _unpacked_sources(plan: DataPlan) -> list[str]:
    """Return the sources that a plan unpacks on any node, each once."""
    sources: list[str] = []
    for step in plan.steps:
        if isinstance(step, Unpack):
            sources.extend(step.sources)
    return list(dict.fromkeys(sources))


def _requested_home(
    snapshot: DataSnapshot, backup: Backup, request: RestoreRequest, sources: Sequence[str]
) -> Home | None:
    """Return the home whose data is requested, or None for data that belongs to its nodes.

    A home that the cluster has now wins over one that only the backup records.
    """
    saved_homes = _saved_homes_of_absent_services(snapshot, backup)
    present_homes = {service: home for service, home in snapshot.places.items() if home.data}
    if not request.volume:
        service = request.service or ""
        return present_homes.get(service) or saved_homes.get(service)
    for known_homes in (present_homes, saved_homes):
        owner = _owner_of(snapshot, sources[0], known_homes.values(), request.service)
        if owner:
            return owner
    return None


def _saved_homes_of_absent_services(snapshot: DataSnapshot, backup: Backup) -> dict[str, Home]:
    """Return the homes that a backup records for services which do not exist now."""
    saved_homes = {}
    for part in backup.parts("data"):
        for service, data in part.homes.items():
            if service in snapshot.specs:
                continue
            # The service may have a reservation. Otherwise, its node is still to be chosen.
            node = snapshot.places[service].node if service in snapshot.places else ""
            saved_homes[service] = Home(service, node, token="", data=data)
    return saved_homes


def _owner_of(
    snapshot: DataSnapshot, source: str, candidates: Collection[Home], service: str | None
) -> Home | None:
    """Return the home whose group has a source, and prefer one whose service exists.

    Parameters:
        service: if given, only its home counts.

    Raises:
        UsageError: homes on several nodes have a source of that name.
    """
    if service is not None:
        candidates = [home for home in candidates if home.service == service]
    existing = [home for home in candidates if home.service in snapshot.specs]
    removed = [home for home in candidates if home.service not in snapshot.specs]
    owners = [home for home in (*existing, *removed) if source in Group.of(snapshot, home).sources]
    nodes = {home.node for home in owners}
    if len(nodes) > 1:
        raise UsageError(
            f"several services have a volume {source} of their own",
            hint=f"add --service with one of: {', '.join(home.service for home in owners)}",
        )
    return owners[0] if owners else None


def _homes_at_backup(backup: Backup, service: str, sources: Collection[str]) -> list[str]:
    """Return the nodes from which any of these sources was saved as part of a service's home."""
    nodes = []
    for part in backup.parts("data"):
        if any(source in sources for source in part.homes.get(service, ())):
            nodes.append(part.node)
    return nodes


def _choose_origin(backup: Backup, nodes: Collection[str], preferred: Sequence[str]) -> str:
    """Return the only node whose copy a backup has, or else the first preferred one among them."""
    if len(nodes) == 1:
        return next(iter(nodes))
    for node in preferred:
        if node in nodes:
            return node
    raise UsageError(
        f"{backup.entry} has this data from several nodes",
        hint=f"add --from with one of: {', '.join(nodes)}",
    )


def _unpack_steps(backup: Backup, target: _Target) -> list[Unpack]:
    """Return a step for each archive that has some of a target's sources."""
    steps = []
    for part in backup.parts("data"):
        if part.node != target.origin:
            continue
        sources = [source for source in part.paths if source in target.sources]
        if sources:
            steps.append(Unpack(backup, part, target.node, sources))
    return steps


def _plan_at_home(
    snapshot: DataSnapshot, backup: Backup, request: RestoreRequest, home: Home, origin: str
) -> DataPlan:
    """Restore the data of a home, on its present node or on a new one.

    Parameters:
        origin: the node whose copy is taken from the backup.
    """
    group = Group.of(snapshot, home)
    parts = [part for part in backup.parts("data") if part.node == origin]
    read_only = [] if request.volume else _saved_read_only_mounts(group, parts)
    node = group.destination(request.node, provided=read_only)

    saved = set(chain.from_iterable(part.paths for part in parts))
    requested = [source for source in group.sources if request.matches(source)]
    restored = [source for source in requested if source in saved]
    not_restored = _outside_of(snapshot, node, group.sources, restored)
    node_has_the_rest = node == group.node and _has_the_rest(snapshot, home, restored)
    lacking = [] if node_has_the_rest else not_restored
    # A restore of one volume must not leave the service without its other ones.
    is_partial_volume_restore = bool(request.volume and lacking)
    if not restored or is_partial_volume_restore:
        raise UsageError(
            f"nothing was changed, because service {home.service} needs "
            f"{', '.join(not_restored)} on {node}",
            hint=f"use --service {home.service} without --volume, and a backup that has its data",
        )

    # The node gets only those read-only mounts in which it has no files.
    missing_read_only = [source for source in read_only if snapshot.copy(node, source).is_empty]
    unpack_steps = _unpack_steps(backup, _Target(origin, node, [*restored, *missing_read_only]))

    switches = []
    notes = []
    # Emptying a folder would also take the files that were unpacked inside it.
    emptied = [source for source in lacking if not snapshot.overlap(node, [source], restored)]
    if emptied:
        switches.append(switch(snapshot, node, emptied, empty=True))
        notes.append(
            Notice.warning(
                f"{group.names} starts without {', '.join(emptied)}, which the backup lacks"
            )
        )
    for step in unpack_steps:
        switches.append(switch(snapshot, node, step.sources))
    # Unpacking comes before any service stops, so a damaged backup or a full disk changes nothing.
    return DataPlan([*unpack_steps, *group.restart_on(node, switches)], notes)


def _saved_read_only_mounts(group: Group, parts: Sequence[Part]) -> list[str]:
    """Return the sources that a group's services only read, and that were saved as read-only."""
    mounted = set[str]()
    for spec in group.specs:
        mounted.update(homes.read_only(spec))
    saved = chain.from_iterable(part.read_only for part in parts)
    return [source for source in saved if source in mounted]


def _outside_of(
    snapshot: DataSnapshot, node: str, sources: Sequence[str], restored: Collection[str]
) -> list[str]:
    """Return the sources that are neither restored themselves, nor inside a restored one."""
    outside = []
    for source in sources:
        is_restored = any(snapshot.contains(node, outer, source) for outer in restored)
        if not is_restored:
            outside.append(source)
    return outside


def _has_the_rest(snapshot: DataSnapshot, home: Home, restored: Collection[str]) -> bool:
    """Return whether a home's node still has all of its data that is not restored."""
    rest = _outside_of(snapshot, home.node, home.data, restored)
    return snapshot.is_intact(replace(home, data=rest))


def _targets(
    backup: Backup, request: RestoreRequest, selected: Mapping[str, Sequence[str]]
) -> list[_Target]:
    """Give each node its own files back, or give the node of `--node` those of one origin."""
    if not request.node:
        return [_Target(node, node, sources) for node, sources in selected.items()]
    origin = _choose_origin(backup, selected, preferred=[request.node])
    return [_Target(origin, request.node, selected[origin])]


def _plan_per_node(
    snapshot: DataSnapshot, backup: Backup, request: RestoreRequest, targets: Sequence[_Target]
) -> DataPlan:
    """Restore data that has no home, such as that of a global service or of several replicas."""
    unpack_steps: list[Unpack] = []
    affected_homes: list[Home] = []
    notes = []
    for target in targets:
        _require_local_disk(snapshot, target)
        affected_homes += _homes_sharing_data(snapshot, target)
        unpack_steps += _unpack_steps(backup, target)
        users = {container.service for container, _ in snapshot.users(target.node, target.sources)}
        if request.service in snapshot.specs and request.service not in users:
            sources = ", ".join(target.sources)
            notes.append(
                Notice.note(f"no task of {request.service} uses {sources} on {target.node} now")
            )
    steps: list[Step[Operation]] = [
        switch(snapshot, step.node, step.sources) for step in unpack_steps
    ]
    if affected_homes:  # Their data has to be marked again, because it gets other files.
        steps.append(SetHomes(affected_homes, labels={}))
    return DataPlan([*unpack_steps, *with_restarts(snapshot, affected_homes, steps)], notes)


def _require_local_disk(snapshot: DataSnapshot, target: _Target) -> None:
    """Raise UsageError unless a target's node answers, and would get the files on its own disk."""
    node = target.node
    if node not in snapshot.copies:
        raise UsageError(
            f"nothing was changed, because {node} does not answer or is not in the cluster",
            hint=f"restore one node at a time, as with `--from {target.origin} --node NODE`",
        )
    for source in target.sources:
        if not snapshot.copy(node, source).is_local:
            raise UsageError(
                f"nothing was changed, because {source} is no longer on the disk of {node}",
                hint="name another node with --node, and copy the files from there",
            )


def _homes_sharing_data(snapshot: DataSnapshot, target: _Target) -> list[Home]:
    """Return the homes on a target's node whose data overlaps with its sources.

    Raises:
        UsageError: one of them lacks other data, without which its service would then start.
    """
    sharing = []
    for home in snapshot.places.values():
        if home.node != target.node:
            continue
        if not snapshot.overlap(target.node, home.data, target.sources):
            continue
        if not _has_the_rest(snapshot, home, target.sources):
            raise UsageError(
                f"nothing was changed, because service {home.service} shares this data, "
                "and lacks other data",
                hint=f"use --service {home.service} first",
            )
        sharing.append(home)
    return sharing

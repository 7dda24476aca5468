"""Replace the stack's tmpfs volumes once the files ask for volumes that last.

Docker keeps the options of a volume that exists, so each update would go on erasing its files.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from provision.access.homes import Copies, Copy, driver_of, labels_of
from provision.agent.docker.service_state import is_job
from provision.docker_types import MountSpec, ServiceSpec, replicas
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.service_changes import ServiceChanges, may_end_tasks
from provision.stacks.planning.volume_options import asks_for_memory, is_in_memory
from provision.stacks.snapshot import Container, StackSnapshot
from provision.stacks.specs import is_external, named_volumes, stack_of
from provision.stacks.steps import Step
from provision.stacks.steps.data import AwaitStop
from provision.stacks.steps.memory_volumes import (
    HandOverFiles,
    HoldFiles,
    RemoveMemoryVolume,
    carrier_of,
)


@dataclass(frozen=True, slots=True)
class _Replacement:
    """A volume that the plan takes out of memory.

    Parameters:
        mount: one of its mounts in the files.
        in_memory: the nodes on which it is a tmpfs.
        in_use: those of them on which containers run with it.
        with_files: those, and the nodes on which an interrupted deployment has left its files.
    """

    name: str
    mount: MountSpec
    in_memory: list[str]
    in_use: list[str]
    with_files: list[str]

    @property
    def is_plain(self) -> bool:
        return _is_plain(self.mount)


class MemoryVolumes:
    """The tmpfs volumes that one plan replaces.

    Parameters:
        specs: the wanted services.
        leaving: the services that the plan removes.
    """

    def __init__(
        self, plan: StackPlan, specs: Mapping[str, ServiceSpec], leaving: Collection[str]
    ) -> None:
        self._plan = plan
        self._snapshot = plan.snapshot
        self._specs = specs
        self._own_services = {*specs, *leaving}
        lasting_mounts = {}
        for spec in specs.values():
            for mount in named_volumes(spec):
                if not is_external(mount) and not asks_for_memory(mount):
                    lasting_mounts[mount["Source"]] = mount
        replacements = map(self._replacement, lasting_mounts.values())
        self._replacements = [replacement for replacement in replacements if replacement]

    @property
    def names(self) -> list[str]:
        return [replacement.name for replacement in self._replacements]

    def _replacement(self, mount: MountSpec) -> _Replacement | None:
        """Return how a mount's volume is replaced, or None if it stays as it is."""
        snapshot = self._snapshot
        name = mount["Source"]
        in_memory = []
        interrupted = []
        for node, volumes in snapshot.volumes.items():
            # Without the stack's label, somebody has created it as a tmpfs on purpose.
            is_own = name in volumes and stack_of(volumes[name]) == snapshot.stack
            is_own_tmpfs = is_own and is_in_memory(volumes[name])
            if is_own_tmpfs:
                in_memory.append(node)
            awaits_files = _is_plain(mount) and not snapshot.has_files(node, name)
            if carrier_of(name) in volumes and (is_own_tmpfs or awaits_files):
                interrupted.append(node)
        if not (in_memory or interrupted):
            return None
        if any(node not in snapshot.copies for node in (*in_memory, *interrupted)):
            return None  # The files cannot be saved there, as with a login without sudo.

        users = [user for user in _users(snapshot, name) if user.node in in_memory]
        if not all(self._can_remove(user) for user in users):
            return None
        in_use = sorted({user.node for user in users if user.is_running})
        if in_use and not self._gets_new_tasks(name):  # Unchanged files keep their tasks.
            return None
        return _Replacement(name, mount, in_memory, in_use, sorted({*in_use, *interrupted}))

    def _can_remove(self, user: Container) -> bool:
        """Return whether a container is a task that has ended, or that the plan may stop."""
        if not user.service:
            return False
        if not user.is_running:
            return True
        spec = self._snapshot.layout.specs.get(user.service)
        if spec is None:  # Its service is removed, so it is about to stop.
            return True
        return user.service in self._own_services and not is_job(spec)

    def _gets_new_tasks(self, volume: str) -> bool:
        """Return whether the files create or restart any service that mounts a volume."""
        for name, spec in self._specs.items():
            if not _mounts_volume(spec, volume):
                continue
            if name not in self._snapshot.live or may_end_tasks(self._snapshot, spec):
                return True
        return False

    def copies(self, before: Copies) -> Copies:
        """Return the data of the nodes as it is after the replacements."""
        after = {node: dict(node_copies) for node, node_copies in before.items()}
        for replacement in self._replacements:
            for node in replacement.in_memory:
                after[node].pop(replacement.name, None)
            # Swarm could have erased any of several copies, so none of them has to be chosen.
            is_empty = len(replacement.with_files) > 1
            for node in replacement.with_files if replacement.is_plain else ():
                after[node][replacement.name] = Copy(is_empty=is_empty)
        return after

    def steps(self, services: ServiceChanges, timeout: float) -> Iterator[Step]:
        """Yield the steps, which leave the services of these volumes stopped."""
        snapshot = self._snapshot
        for replacement in self._replacements:
            name = replacement.name
            for node in replacement.in_use:
                yield HoldFiles(node, name, snapshot.volumes[node][name]["Mountpoint"])
            if replacement.in_use:
                for service in self._services_to_stop(name):
                    yield from services.stop(service, f"to replace volume {name}")
                users = [user for user in _users(snapshot, name) if user.node in replacement.in_use]
                yield AwaitStop((), {u.id: u.service for u in users}, replacement.in_use, timeout)
            for node in replacement.in_memory:
                yield RemoveMemoryVolume(node, name, is_held=node in replacement.with_files)
            labels = labels_of(replacement.mount)
            for node in replacement.with_files:
                yield HandOverFiles(node, name, labels, replacement.is_plain)

    def _services_to_stop(self, volume: str) -> Iterator[str]:
        snapshot = self._snapshot
        for name, old in snapshot.running.items():
            has_tasks = replicas(old) != 0 and not snapshot.health(name).is_done
            if name in self._own_services and has_tasks and _mounts_volume(old, volume):
                yield name


def _is_plain(mount: MountSpec) -> bool:
    return driver_of(mount) == ("local", {})


def _users(snapshot: StackSnapshot, volume: str) -> list[Container]:
    """Return the containers that mount a volume, running or not."""
    return [c for c in snapshot.containers if any(mount.source == volume for mount in c.mounts)]


def _mounts_volume(spec: ServiceSpec, volume: str) -> bool:
    return any(mount["Source"] == volume for mount in named_volumes(spec))

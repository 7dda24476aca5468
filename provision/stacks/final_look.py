"""Compare what tasks mount after a command with what their predecessors mounted.

This is the net under the planners, so it imports none of them. It judges by the containers and
the disks, and takes from a plan only the files that the user has given up.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from provision.access.homes import Copies, Copy
from provision.access.swarm import container_of
from provision.agent.cluster.survey.stored import ANONYMOUS, may_hold_data
from provision.docker_types import ServiceSpec, Task, image_of
from provision.errors import TaskFailed
from provision.stacks.snapshot import Container, Mount
from provision.stacks.specs import SCRATCH, is_disposable, is_within, repository
from provision.terminal import clean


@dataclass(frozen=True, slots=True)
class Sight:
    """The containers of services at one moment, and the files behind their mounts."""

    containers: Sequence[Container]
    copies: Copies
    specs: Mapping[str, ServiceSpec]

    def copy(self, node: str, source: str) -> Copy:
        return self.copies.get(node, {}).get(source, Copy())

    def tasks(self, service: str) -> list[Container]:
        """Return a service's running containers, or else those that have ended."""
        if service not in self.specs:
            return []
        own = [container for container in self.containers if container.service == service]
        running = [container for container in own if container.is_running]
        return running or own

    def tasks_on(self, node: str, service: str) -> list[Container]:
        """Return those of a service's ``tasks`` that are on a node."""
        return [task for task in self.tasks(service) if task.node == node]

    def mounts_of(self, container: Container, files: Copy) -> Iterator[Mount]:
        """Yield the mounts through which a container sees some files of its node."""
        for mount in container.mounts:
            copy = self.copy(container.node, mount.source)
            is_on_disk = bool(copy.path) and copy.is_local
            if not is_on_disk or not may_hold_data(mount.source):
                continue
            is_renamed = copy.inode == files.inode and not copy.is_empty
            if is_renamed or is_within(files.path, copy.path):
                yield mount


@dataclass(frozen=True, slots=True)
class Unseen:
    """Files that no task sees. ``path`` is "" on a device, or if their node does not answer."""

    service: str
    node: str
    source: str
    target: str
    path: str = ""
    is_late: bool = field(default=False, compare=False)

    def __str__(self) -> str:
        place = self.path or self.source
        text = f"{place} on {self.node}, for {self.target} of service {self.service}"
        if self.is_late:
            text += ", which saved them only as it ended"
        if ANONYMOUS.fullmatch(self.source):
            return f"{text}, until Swarm deletes that anonymous volume"
        return text


def without_leaving(containers: Iterable[Container], tasks: Iterable[Task]) -> list[Container]:
    """Return the containers without those that still run, although Swarm is stopping them."""
    ended = {container_of(task) for task in tasks if task["DesiredState"] in ("shutdown", "remove")}

    def is_leaving(container: Container) -> bool:
        return container.is_running and container.id in ended

    return [container for container in containers if not is_leaving(container)]


def sources_of(containers: Collection[Container]) -> set[str]:
    """Return the sources that ``Sight`` needs for some containers."""
    sources = (mount.source for container in containers for mount in container.mounts)
    return set(filter(may_hold_data, sources))


def abandoned(before: Sight, after: Sight, services: Collection[str]) -> Iterator[Unseen]:
    """Yield the files that tasks of some services could write to, and that no task sees now."""
    earlier = {container.id for container in before.containers}

    def is_working(service: str) -> bool:
        """Return whether a service has a new task, or an earlier one that still runs."""
        return any(task.id not in earlier or task.is_running for task in after.tasks(service))

    for container in before.containers:
        if container.service not in services:
            continue
        heirs = _heirs(before, after, container.service)
        all_heirs_work = all(is_working(heir) for heir in heirs)
        node_answers = container.node in after.copies
        if node_answers and all_heirs_work:
            yield from _abandoned_by(before, after, container)


def _heirs(before: Sight, after: Sight, service: str) -> Collection[str]:
    """Return the services that may continue one. If it is gone, it may have any new name."""
    if service in after.specs:
        return [service]
    return after.specs.keys() - before.specs.keys()


def _abandoned_by(before: Sight, after: Sight, container: Container) -> Iterator[Unseen]:
    """Yield the files that one earlier container could write to, and that no task sees now."""
    service, node = container.service, container.node
    for target, source in container.sources.items():
        files = before.copy(node, source)
        if files.is_empty:
            continue
        if _is_declared_disposable(before, after, service, target):
            continue
        is_scratch = ANONYMOUS.fullmatch(source) and SCRATCH.fullmatch(target)
        if is_scratch:
            continue
        if files.is_device:  # It has no path, so only its volume's name identifies it.
            if not _is_mounted(after, node, source):
                yield Unseen(service, node, source, target)
        elif may_hold_data(source) and not _is_seen(after, service, node, files):
            yield Unseen(service, node, source, target, files.path)


def _is_declared_disposable(before: Sight, after: Sight, service: str, target: str) -> bool:
    """Return whether a path is disposable for a service, before or after, or for all its heirs."""
    own_specs = [sight.specs[service] for sight in (before, after) if service in sight.specs]
    if any(is_disposable(spec, target) for spec in own_specs):
        return True
    heirs = _heirs(before, after, service)
    if not heirs:
        return False
    return all(is_disposable(after.specs[heir], target) for heir in heirs)


def still_empty(before: Sight) -> set[str]:
    """Return the sources without files to which containers that run may yet write."""
    sources = set()
    for container in before.containers:
        if not container.is_running:
            continue
        for source in filter(may_hold_data, container.sources.values()):
            if before.copy(container.node, source).is_empty:
                sources.add(source)
    return sources


def saved_late(before: Sight, after: Sight, services: Collection[str]) -> Iterator[Unseen]:
    """Yield the files that tasks have put into an empty source since, and that no task sees.

    No plan can name these. A program such as Redis may write its first file only when it stops.
    """
    filled = {}
    for node, copies in after.copies.items():
        were_empty = [source for source in copies if before.copy(node, source).is_empty]
        filled[node] = {source: copies[source] for source in were_empty}
    running = [container for container in before.containers if container.is_running]
    examined = [container for container in running if container.node in before.copies]
    for files in abandoned(Sight(examined, filled, before.specs), after, services):
        yield replace(files, is_late=True)


def goes_on(before: Sight, after: Sight, service: str) -> bool:
    """Return whether a service still exists, or a new one runs its image in its place."""
    image = repository(image_of(before.specs[service]))
    heirs = _heirs(before, after, service)
    return service in heirs or any(repository(image_of(after.specs[h])) == image for h in heirs)


def _is_mounted(after: Sight, node: str, volume: str) -> bool:
    tasks = (task for name in after.specs for task in after.tasks_on(node, name))
    return any(mount.source == volume for task in tasks for mount in task.mounts)


def _is_seen(after: Sight, service: str, node: str, files: Copy) -> bool:
    is_gone = service not in after.specs
    for name in after.specs:
        # Another service that only reads the files is no successor of one that still runs.
        reading_counts = name == service or is_gone
        for task in after.tasks_on(node, name):
            if any(mount.writes or reading_counts for mount in after.mounts_of(task, files)):
                return True
    return False


def out_of_reach(
    before: Sight, after: Sight, services: Collection[str], holders: Mapping[str, Collection[str]]
) -> Iterator[Unseen]:
    """Yield the files of silent nodes in whose place a task has got an empty volume or folder.

    Parameters:
        holders: for each source, the silent nodes on which it was written.
    """
    in_use = sources_of(before.containers)
    tasks = [task for name in services for task in after.tasks(name)]
    for task in tasks:
        for target, source in task.sources.items():
            is_new = source not in in_use and before.copy(task.node, source).is_empty
            if not is_new:
                continue
            if is_disposable(after.specs[task.service], target):
                continue
            for node in holders.get(source, ()):
                yield Unseen(task.service, node, source, target)


def ignored(after: Sight, node: str, expected: Mapping[str, Sequence[Mount]]) -> Iterator[Unseen]:
    """Yield the files that were put on a node for services whose tasks there mount others."""
    for name, own in expected.items():
        running = [task for task in after.tasks_on(node, name) if task.is_running]
        for task in running:
            for mount in own:
                files = after.copy(node, mount.source)
                if files.is_empty:
                    continue
                sees_files = any(after.mounts_of(task, files))
                if not sees_files:
                    yield Unseen(name, node, mount.source, mount.target, files.path)


def require_none(unseen: Collection[Unseen], hint: str) -> None:
    """Raise TaskFailed with the places of these files, if there are any."""
    if unseen:
        lines = "".join(f"\n  {clean(line)}" for line in sorted(set(map(str, unseen))))
        raise TaskFailed(
            f"no task sees these files any more, although the plan did not say so:{lines}",
            hint=hint,
        )

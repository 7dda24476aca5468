"""What a cluster has at one moment, as far as it concerns a stack. This is plain data."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from provision.access.homes import Copies, Layout, data_of, has_home
from provision.access.swarm import container_of
from provision.access.usage import Usage, read_usage
from provision.agent.docker.service_state import Health, assess
from provision.compose.conflicts import SwarmObjects
from provision.docker_types import Row, Service, ServiceSpec, Task
from provision.stacks.releases import Releases
from provision.stacks.specs import (
    is_within,
    stack_of,
    unplaced,
    usual_path,
    volume_sources,
    with_names,
)


@dataclass(frozen=True, slots=True)
class Image:
    """An image on one Engine.

    Parameters:
        content: the digest from ``content_of``, which is equal on all Engines.
        digest: the digest in its registry, or "" if it was pushed or built.
        volumes, command: its ``VOLUME``s and its ``CMD``.
    """

    id: str = field(compare=False)
    content: str
    digest: str = ""
    volumes: Sequence[str] = ()
    command: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Mount:
    source: str
    target: str
    writes: bool


@dataclass(frozen=True, slots=True)
class Container:
    """A container, running or not. ``service`` and ``stack`` are "" for a plain container."""

    id: str
    name: str
    node: str
    service: str
    stack: str
    is_running: bool
    image_name: str
    image_id: str
    labels: Mapping[str, str]
    mounts: Sequence[Mount]

    @property
    def sources(self) -> dict[str, str]:
        """Return the volumes and paths that it can write to, by their targets."""
        return {mount.target: mount.source for mount in self.mounts if mount.writes}


@dataclass(frozen=True, slots=True)
class AskRegistry:
    """Which digest does a name have in its registry? The answer is a ``Resolved``."""

    image: str


@dataclass(frozen=True, slots=True)
class AskImage:
    """What does an image declare? The answer is an ``Image`` or None.

    Parameters:
        node: pulls the image if no node has it, except in a dry run.
    """

    image: str
    node: str


@dataclass(frozen=True, slots=True)
class AskFiles:
    """Does an image have files in a folder? The answer is a bool, or None if no node has it."""

    image: str
    folder: str


@dataclass(frozen=True, slots=True)
class AskOpenFiles:
    """Which files does a container hold open in some mounts? The answer is a list, or None."""

    node: str
    container: str
    targets: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class AskLockFiles:
    """Which lock files and PID files do some sources have? The answer is a list, or None."""

    node: str
    sources: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class AskIsEmpty:
    """Is a path on a node missing or without files? The answer is a bool, or None."""

    node: str
    path: str


@dataclass(frozen=True, slots=True)
class AskIsUntouched:
    """Is a volume unchanged since a container has started? The answer is a bool, or None."""

    node: str
    container: str
    volume: str


@dataclass(frozen=True, slots=True)
class AskIsGone:
    """Is a Compose file of an earlier deployment missing on this machine? The answer is a bool."""

    file: str


@dataclass(frozen=True, slots=True)
class AskProgram:
    """Has a container copied its image's program to a volume? The answer is a ``Program`` or None.

    Parameters:
        targets: those of all the container's mounts, which are no part of its image.
    """

    node: str
    container: str
    volume: str
    targets: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Program:
    """The other files in a volume that is mostly a copy of an image's files.

    Parameters:
        generated: those that were written together with the copy.
        later_file: one that was written afterward, or "".
    """

    generated: Sequence[str] = ()
    later_file: str = ""


Question = (
    AskRegistry
    | AskImage
    | AskFiles
    | AskOpenFiles
    | AskLockFiles
    | AskIsEmpty
    | AskIsUntouched
    | AskIsGone
    | AskProgram
)


@dataclass(frozen=True)
class StackSnapshot:
    """The swarm's objects, and what the nodes that answer have.

    Parameters:
        engines: the nodes whose Engines answer; ``managers`` and ``containerd`` are parts of them.
        silent: the other nodes. They may hold anything.
        images: by name or ID, and then by node.
        paths: the mounted paths that exist, by node.
        stopped: the services whose tasks exited with 0 only because they were told to.
        mtu: for new overlay networks, or 0 for Docker's default.
        answers: facts that are slow to get, so they are observed only if a planner asks.
        volumes: the Engines' rows, by node and then by name.
    """

    stack: str
    objects: SwarmObjects
    tasks: Sequence[Task]
    layout: Layout
    engines: Sequence[str] = ()
    managers: Collection[str] = ()
    containerd: Collection[str] = ()
    silent: Sequence[str] = ()
    containers: Sequence[Container] = ()
    images: Mapping[str, Mapping[str, Image]] = field(default_factory=dict)
    copies: Copies = field(default_factory=dict)
    paths: Mapping[str, Collection[str]] = field(default_factory=dict)
    stopped: Collection[str] = ()
    without_ipvs: Sequence[str] = ()
    mtu: int = 0
    answers: Mapping[Question, Any] = field(default_factory=dict)
    volumes: Mapping[str, Mapping[str, Row]] = field(default_factory=dict)

    @cached_property
    def services(self) -> dict[str, Service]:
        """Return the rows of the stack's services."""
        rows = sorted(self.objects.services, key=lambda row: row["Spec"]["Name"])
        return {row["Spec"]["Name"]: row for row in rows if stack_of(row["Spec"]) == self.stack}

    @cached_property
    def running(self) -> dict[str, ServiceSpec]:
        """Return the Specs of the stack's services, with networks by name."""
        networks = {row["Id"]: row["Name"] for row in self.objects.networks}
        return {name: with_names(row["Spec"], networks) for name, row in self.services.items()}

    @cached_property
    def live(self) -> dict[str, ServiceSpec]:
        """Return these Specs in the form of a release."""
        return {name: unplaced(spec) for name, spec in self.running.items()}

    @cached_property
    def releases(self) -> Releases:
        return Releases(self.objects.configs, self.stack)

    @cached_property
    def usage(self) -> dict[str, Usage]:
        return read_usage(self.objects.configs)

    def tasks_of(self, service: str) -> list[Task]:
        """Return the tasks of a service of any stack, the latest first."""
        ids = [row["ID"] for row in self.objects.services if row["Spec"]["Name"] == service]
        tasks = [task for task in self.tasks if task.get("ServiceID") in ids]
        return sorted(tasks, key=lambda task: task["CreatedAt"], reverse=True)

    def health(self, service: str) -> Health:
        nodes = [row for _, row in self.layout.entries]
        return assess(self.services[service], self.tasks_of(service), nodes)

    def last_node(self, service: str) -> str:
        return self.layout.node_of_latest(self.tasks_of(service))

    def containers_of(self, service: str) -> list[Container]:
        """Return a service's running containers by their slots, or else those that ran last."""
        own = {c.id: c for c in self.containers if c.service == service}
        if running := [c for c in own.values() if c.is_running]:
            return sorted(running, key=lambda c: c.name)
        started = [
            task
            for task in self.tasks_of(service)
            if task["Status"]["State"] in ("running", "complete", "failed", "shutdown", "rejected")
            if container_of(task) in own
        ]
        by_replica: dict[object, Container] = {}
        for task in started:
            if task["Spec"] == started[0]["Spec"]:
                by_replica.setdefault(task.get("Slot") or task["NodeID"], own[container_of(task)])
        return list(by_replica.values())

    def holders(self, source: str) -> list[str]:
        """Return the nodes on which a volume or path has files."""
        return [n for n, own in self.copies.items() if source in own and not own[source].is_empty]

    def has_files(self, node: str, source: str) -> bool:
        return node in self.holders(source)

    def contains(self, outer: str, inner: str) -> bool:
        """Return whether a source is another one or a part of it, under whatever name."""
        if not (outer and inner):
            return False
        if is_within(usual_path(inner), usual_path(outer)):
            return True
        pairs = ((own.get(inner), own.get(outer)) for own in self.copies.values())
        return any(
            first.is_local and second.is_local and is_within(first.path, second.path)
            for first, second in pairs
            if first and second and first.path and second.path
        )

    def is_same(self, first: str, second: str) -> bool:
        return self.contains(first, second) and self.contains(second, first)

    def overlapping(self, sources: Iterable[str], others: Iterable[str]) -> list[str]:
        """Return the sources that share files with any of the others."""
        others = list(others)
        return sorted(
            source
            for source in sources
            if any(self.contains(source, other) or self.contains(other, source) for other in others)
        )

    def nodes_of(self, service: str) -> set[str]:
        """Return the nodes on which Swarm lists a container of a service, running or not."""
        identities = {task["NodeID"] for task in self.tasks_of(service) if container_of(task)}
        return {name for name, row in self.layout.entries if row["ID"] in identities}

    def silent_holders_for(self, spec: ServiceSpec, source: str) -> list[str]:
        """Return the silent nodes on which a service's mount of a source leads to known data.

        A volume that exists keeps its options, so there it may lead to another source.
        """
        sources = {source}
        for volume, volume_source in volume_sources(spec).items():
            if volume_source == source:
                sources |= self._known_sources_of(volume)
        return sorted({node for other in sources for node in self.silent_holders(other)})

    def _known_sources_of(self, volume: str) -> set[str]:
        """Return a volume's name, and the folders that it is known to bind on some node."""
        sources = {volume}
        for usage in self.usage.values():
            sources.update(usage.folders.get(volume, ()))
        return sources

    def silent_holders(self, source: str) -> list[str]:
        """Return the silent nodes on which a service is known to have written to a source."""
        if not self.silent:
            return []
        records = self.layout.records.values()
        nodes = {home.node for home in records if self.overlapping([source], home.data)}
        for usage in self.usage.values():
            for other, used in usage.nodes.items():
                if usual_path(other) == usual_path(source):
                    nodes.update(used)
        for name, spec in self.layout.specs.items():
            if not has_home(spec) and source in data_of(spec):
                nodes |= self.nodes_of(name)
        return sorted(nodes.intersection(self.silent))

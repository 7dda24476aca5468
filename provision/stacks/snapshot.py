"""What a cluster has at one moment, as far as it concerns a stack. This is plain data."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from provision.access.homes import Copies, Layout
from provision.access.swarm import container_of
from provision.agent.docker.service_state import Health, assess
from provision.compose.conflicts import SwarmObjects
from provision.stacks.releases import Releases
from provision.stacks.specs import Row, Spec, stack_of, unplaced, with_names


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


Question = AskRegistry | AskImage | AskFiles


@dataclass(frozen=True)
class Snapshot:
    """The swarm's objects, and what the nodes that answer have.

    Parameters:
        engines: the nodes whose Engines answer; ``managers`` and ``containerd`` are parts of them.
        silent: the other nodes. They may hold anything.
        images: by name or ID, and then by node.
        paths: the mounted paths that exist, by node.
        stopped: the services whose tasks exited with 0 only because they were told to.
        mtu: for new overlay networks, or 0 for Docker's default.
        answers: facts that are slow to get, so they are observed only if a planner asks.
    """

    stack: str
    objects: SwarmObjects
    tasks: Sequence[Row]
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

    @cached_property
    def services(self) -> dict[str, Row]:
        """Return the rows of the stack's services."""
        rows = sorted(self.objects.services, key=lambda row: row["Spec"]["Name"])
        return {row["Spec"]["Name"]: row for row in rows if stack_of(row["Spec"]) == self.stack}

    @cached_property
    def running(self) -> dict[str, Spec]:
        """Return the Specs of the stack's services, with networks by name."""
        networks = {row["Id"]: row["Name"] for row in self.objects.networks}
        return {name: with_names(row["Spec"], networks) for name, row in self.services.items()}

    @cached_property
    def live(self) -> dict[str, Spec]:
        """Return these Specs in the form of a release."""
        return {name: unplaced(spec) for name, spec in self.running.items()}

    @cached_property
    def releases(self) -> Releases:
        return Releases(self.objects.configs, self.stack)

    def tasks_of(self, service: str) -> list[Row]:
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
        """Return a service's running containers by their slots, or else the one that ran last."""
        own = {c.id: c for c in self.containers if c.service == service}
        if running := [c for c in own.values() if c.is_running]:
            return sorted(running, key=lambda c: c.name)
        ids = (
            container_of(task)
            for task in self.tasks_of(service)
            if task["Status"]["State"] in ("running", "complete", "failed", "shutdown", "rejected")
        )
        return [own[identity] for identity in ids if identity in own][:1]

    def holders(self, source: str) -> list[str]:
        """Return the nodes on which a volume or path has files."""
        return [n for n, own in self.copies.items() if source in own and not own[source].is_empty]

"""The data and the images that a cluster has at one moment. This is plain data.

A source is the name of a volume, or an absolute path on a node.
"""

import posixpath
import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from provision.access import homes
from provision.access.homes import Copies, Copy, Home, Layout
from provision.agent.cluster.sources import bound_folder
from provision.agent.docker.service_state import Health, assess
from provision.docker_types import Row, Service, ServiceSpec, Task, replicas
from provision.stacks.snapshot import Container, Mount
from provision.stacks.snapshot import Image as Image
from provision.stacks.specs import is_within, mounts, named_volumes
from provision.stacks.steps.data import KeepVolume

INCLUDE = "provision.backup"
"""The label with further targets to save. On a volume, its value is ``true``."""


@dataclass(frozen=True)
class DataSnapshot:
    """The swarm's services, and what the nodes that answer have.

    Parameters:
        nodes: all nodes of the cluster, the managers first.
        earlier: the Specs of all recorded releases.
        volumes: the labels of each node's volumes.
        copies: the nodes that are missing here may hold anything.
        images: by reference, and then by node.
        registries: ``public`` or ``private`` for each reference whose registry answers.
        unnamed: by service, the anonymous volumes with data. All other fields already show them
            under the names that they get before their task stops. So it is with the volumes whose
            options differ from those in the service.
        engine_volumes: the Engines' rows, by node and then by name.
        from_images: the nodes and names of the anonymous volumes that only show an image's files.
    """

    layout: Layout
    nodes: Sequence[str]
    managers: Collection[str] = ()
    services: Sequence[Service] = ()
    tasks: Sequence[Task] = ()
    earlier: Sequence[ServiceSpec] = ()
    has_autolock: bool = False
    containers: Sequence[Container] = ()
    volumes: Mapping[str, Mapping[str, Mapping[str, str]]] = field(default_factory=dict)
    copies: Copies = field(default_factory=dict)
    images: Mapping[str, Mapping[str, Image]] = field(default_factory=dict)
    registries: Mapping[str, str] = field(default_factory=dict)
    unnamed: Mapping[str, Sequence[KeepVolume]] = field(default_factory=dict)
    engine_volumes: Mapping[str, Mapping[str, Row]] = field(default_factory=dict)
    from_images: Collection[tuple[str, str]] = ()

    @property
    def specs(self) -> Mapping[str, ServiceSpec]:
        return self.layout.specs

    @property
    def silent(self) -> list[str]:
        return [node for node in self.nodes if node not in self.copies]

    @cached_property
    def places(self) -> dict[str, Home]:
        """Return all homes, and the last node of each single replica that has data but no home."""
        result = dict(self.layout.records)
        for row in self.services:
            name = row["Spec"]["Name"]
            if not homes.has_home(spec := self.specs[name]):
                result.pop(name, None)
                if replicas(spec) in (0, 1) and (data := homes.data_of(spec)):
                    tasks = [task for task in self.tasks if task.get("ServiceID") == row["ID"]]
                    result[name] = Home(name, self.layout.node_of_latest(tasks), "", list(data))
        return dict(sorted(result.items()))

    @cached_property
    def health(self) -> dict[str, Health]:
        members = [row for _, row in self.layout.entries]
        return {row["Spec"]["Name"]: assess(row, self.tasks, members) for row in self.services}

    def replicas_by_node(self, service: str) -> Counter[str]:
        names, health = {row["ID"]: n for n, row in self.layout.entries}, self.health[service]
        tasks = (*health.running, *health.resting, *health.finished)
        return Counter(names[task["NodeID"]] for task in tasks if task.get("NodeID") in names)

    def copy(self, node: str, source: str) -> Copy:
        return self.copies.get(node, {}).get(source, Copy())

    def is_intact(self, home: Home) -> bool:
        return home.is_on(home.node, self.copies)

    def labels(self, node: str, source: str) -> Mapping[str, str]:
        """Return a volume's labels. Docker keeps the first ones, so those of a service win."""
        declared = (homes.data_of(spec, disposable=True) for spec in self.specs.values())
        present = self.volumes.get(node, {}).get(source, {})
        return next((data[source] for data in declared if data.get(source)), present)

    def volume_source(self, node: str, name: str) -> str | None:
        """Return where a node's volume has its files, or None if the node lacks it."""
        row = self.engine_volumes.get(node, {}).get(name)
        return homes.volume_source(name, row["Driver"], row.get("Options")) if row else None

    def bound_folder(self, volume: str) -> str:
        """Return the one folder that services bind under a volume's name, or else that name."""
        own = (m for spec in self.specs.values() for m in named_volumes(spec))
        sources = {homes.declared_source(mount) for mount in own if mount["Source"] == volume}
        return (sources.pop() if len(sources) == 1 else "") or volume

    def contains(self, node: str, outer: str, inner: str) -> bool:
        """Return whether a source is another one or a part of it, by its name or through a link."""
        paths = [c.path for s in (inner, outer) if (c := self.copy(node, s)).path and c.is_local]
        return is_within(inner, outer) or (len(paths) == 2 and is_within(*paths))

    def overlap(self, node: str, first: Iterable[str], second: Collection[str]) -> bool:
        return any(
            self.contains(node, a, b) or self.contains(node, b, a) for a in first for b in second
        )

    def users(self, node: str, sources: Collection[str]) -> Iterator[tuple[Container, bool]]:
        """Yield the running containers that mount these sources, and whether each can write."""
        for container in (c for c in self.containers if c.node == node and c.is_running):
            if own := [
                mount
                for mount in container.mounts
                if any(self.contains(node, source, mount.source) for source in sources)
            ]:
                yield container, any(mount.writes for mount in own)


def declared_mounts(spec: ServiceSpec) -> Iterator[Mount]:
    """Yield a service's named volumes and paths. Sources that depend on the node are patterns."""
    for target, mount in mounts(spec).items():
        _, options = homes.driver_of(mount)
        if text := source_of(mount.get("Source") or "", options):
            text = re.sub(r"{{\s*\.Service\.Name\s*}}", spec["Name"], text)
            slots = range(1, (replicas(spec) or 1) + 1)
            for source in sorted({re.sub(r"{{\s*\.Task\.Slot\s*}}", str(n), text) for n in slots}):
                yield Mount(source, target, not mount.get("ReadOnly"))


def source_of(name: str, options: Mapping[str, str] | None) -> str:
    """Return the source for a path or volume. A volume that binds a folder stands for that."""
    return bound_folder("local", options) or (name and posixpath.normpath(name))


def included_targets(label: str) -> list[str]:
    return [posixpath.normpath(text.strip()) for text in label.split(",") if text.strip()]

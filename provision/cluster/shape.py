"""The declared shape of a cluster: the number, size and roles of its nodes."""

from __future__ import annotations

import dataclasses
import itertools
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from provision import deprecation
from provision.access.view import Node
from provision.errors import UsageError
from provision.machines.driver import MachineSpec
from provision.terminal import quantity

DEFAULT_NODES = 3

MAX_MANAGERS = 7
"""More managers only slow raft down:
https://docs.docker.com/engine/swarm/admin_guide/#add-manager-nodes-for-fault-tolerance"""

MIN_MEMORY = 512
"""The memory in MiB that systemd, dockerd and a Consul server need together."""

_IMAGE_SUFFIXES = (".box", ".qcow2", ".img", ".raw", ".vmdk", ".vdi")
_CHECKSUM = "#sha"
"""The beginning of the checksum that may follow an image, as in ``#sha256=HEX``."""


@dataclass(frozen=True, slots=True)
class Shape:
    """A declared cluster.

    Parameters:
        nodes: number of machines that are named ``CLUSTER-node-N``.
        managers: number of swarm managers, which are the Consul servers too.
        cpus: CPUs per node.
        memory: memory per node in MiB.
        disk: disk size per node in GiB; None for the driver's default.
        subnet: the cluster's network in CIDR notation; None lets the driver choose.
        image: node image or box; None for the driver's default.
        releases: maps the numbers of nodes that do not use ``image`` to Debian codenames.
        named: machines with custom names. They come after the numbered ones.
        insecure_consul: run Consul without TLS and ACLs, for throw-away labs.
        numbers: the N of each machine ``CLUSTER-node-N``, in order; empty for 1 to ``nodes``.
        leaders: indexes of the managers; empty if the first machines are the managers.
        availability: maps nodes to ``drain`` or ``pause``. Others are active.
        labels: maps nodes to their labels in the swarm.
        drain_managers: run no tasks on managers.
        autolock: require the swarm's key when a manager restarts; None leaves it unchanged.
        has_consul: whether Consul is installed, formed and checked.
    """

    nodes: int = DEFAULT_NODES
    managers: int = 3
    cpus: float = 2
    memory: int = 2048
    disk: int | None = None
    subnet: str | None = None
    image: str | None = None
    releases: Mapping[int, str] = field(default_factory=dict)
    named: Sequence[Named] = ()
    insecure_consul: bool = False
    numbers: Sequence[int] = ()
    leaders: Sequence[int] = ()
    availability: Mapping[str, str] = field(default_factory=dict)
    labels: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    drain_managers: bool = False
    autolock: bool | None = None
    has_consul: bool = True

    def __post_init__(self) -> None:
        named = tuple(to_named(entry) for entry in self.named)
        object.__setattr__(self, "named", named)
        object.__setattr__(self, "numbers", tuple(self.numbers))
        object.__setattr__(self, "leaders", tuple(self.leaders))
        # The keys are text in the state file, because JSON only allows string keys.
        releases = {int(index): name for index, name in self.releases.items()}
        releases = {index: name for index, name in releases.items() if index in self.counted}
        object.__setattr__(self, "releases", releases)
        if self.nodes < (0 if named else 1):
            raise UsageError(
                f"a cluster cannot have {self.nodes} nodes", hint="set nodes to at least 1"
            )
        if named and self.nodes >= FIRST_NAMED_INDEX:
            raise UsageError(
                f"a cluster with named machines cannot have {self.nodes} other nodes",
                hint=f"set nodes to at most {FIRST_NAMED_INDEX - 1}",
            )
        if self.managers < 1:
            raise UsageError("a cluster needs a manager", hint="set managers to at least 1")
        if self.managers > self.total:
            raise _too_many_managers(self.managers, self.total)
        if self.cpus <= 0:
            raise UsageError(
                f"a node cannot have {self.cpus:g} CPUs", hint="set cpus to 1, for example"
            )
        if self.memory < MIN_MEMORY:
            raise UsageError(
                f"{self.memory} MiB of memory per node is not enough for Docker and Consul",
                hint=f"set memory to at least {MIN_MEMORY}, or add a unit, as in 2G",
            )
        if self.disk is not None and self.disk < 1:
            raise UsageError(
                f"a node cannot have {self.disk} GiB of disk", hint="set disk to 10, for example"
            )

    @classmethod
    @deprecation.keywords(asked="options", before="present")
    def declare(cls, options: Mapping[str, Any], present: Shape | None = None) -> Shape:
        """Return the shape that options and provision.yaml declare.

        Parameters:
            options: option values. None keeps the current or default value.
            present: the cluster's current shape, or None for a new cluster.

        Raises:
            UsageError: the shape is impossible, or would change existing machines.
        """
        options = {key: value for key, value in options.items() if value is not None}
        _refuse_even_managers(options.get("managers"))
        if "image" in options:
            options["image"] = absolute_image(options["image"])
        if present is None:
            named = options.get("named", ())
            options.setdefault("nodes", 0 if named else DEFAULT_NODES)
            return cls(**{"managers": default_managers(options["nodes"] + len(named)), **options})
        if "named" in options:
            options["named"] = add_named(present.named, options["named"])
        numbers = _resized(present.counted, options.get("nodes", present.nodes))
        managers = options.pop("managers", None)
        shape = present._reshaped(numbers, options.pop("named", present.named), managers)
        shape = dataclasses.replace(shape, **options)
        present._refuse_changed_machines(shape)
        return shape

    def for_state(self) -> dict[str, Any]:
        """Return the values that ``state.json`` holds. ``has_consul`` has a file of its own."""
        values = dataclasses.asdict(self)
        del values["has_consul"]
        return values

    def as_created(self) -> Shape:
        """Return the shape that an imported cluster has in its home workspace.

        An import stores numbered nodes as existing servers. This converts them back.
        """
        numbers = [entry.index for entry in self.named if entry.index < FIRST_NAMED_INDEX]
        if not numbers:
            return self
        named = [entry for entry in self.named if entry.index >= FIRST_NAMED_INDEX]
        return self._reshaped([*self.counted, *numbers], named, self.managers)

    def without(self, index: int) -> Shape:
        """Return the shape without a machine. Removing a manager also reduces ``managers``."""
        numbers = tuple(number for number in self.counted if number != index)
        named = tuple(entry for entry in self.named if entry.index != index)
        leaders = [leader for leader in self.manager_indexes if leader != index]
        return self._reshaped(numbers, named, max(1, len(leaders)))

    def with_role(self, index: int, role: str) -> Shape:
        """Return the shape with a machine in another role: ``manager`` or ``worker``."""
        leaders = {*self.manager_indexes, index} - ({index} if role == "worker" else set())
        return self.with_managers([number for number in self.indexes if number in leaders])

    def with_availability(self, name: str, availability: str) -> Shape:
        """Return the shape with a node's availability set to active, pause or drain."""
        availabilities = {node: value for node, value in self.availability.items() if node != name}
        if availability != "active":
            availabilities[name] = availability
        return dataclasses.replace(self, availability=availabilities)

    def with_labels(self, name: str, labels: Mapping[str, str]) -> Shape:
        """Return the shape with a node's labels replaced."""
        node_labels = {node: value for node, value in self.labels.items() if node != name}
        if labels:
            node_labels[name] = dict(labels)
        return dataclasses.replace(self, labels=node_labels)

    def _reshaped(
        self, numbers: Sequence[int], named: Sequence[Named], managers: int | None
    ) -> Shape:
        """Return the shape with a different set of machines.

        Present managers keep their role. If more are needed, the first workers become managers.

        Parameters:
            managers: the number of managers. None keeps the current number if possible.
        """
        is_consecutive = tuple(numbers) == tuple(range(1, len(numbers) + 1))
        indexes = (*numbers, *(entry.index for entry in named))
        if managers is None:
            managers = min(self.managers, len(indexes))
            managers = _round_down_to_odd(managers) if len(indexes) < self.total else managers
        if managers > len(indexes):
            raise _too_many_managers(managers, len(indexes))
        leaders = [index for index in indexes if index in self.manager_indexes][:managers]
        workers = [index for index in indexes if index not in leaders]
        leaders += workers[: managers - len(leaders)]
        shape = dataclasses.replace(
            self,
            nodes=len(numbers),
            numbers=() if is_consecutive else tuple(numbers),
            named=tuple(named),
            managers=managers,
            leaders=(),
        )
        return shape.with_managers([index for index in indexes if index in leaders])

    def with_managers(self, leaders: Sequence[int]) -> Shape:
        """Return the shape with exactly these managers."""
        is_default = tuple(leaders) == self.indexes[: len(leaders)]
        return dataclasses.replace(
            self, managers=len(leaders), leaders=() if is_default else tuple(leaders)
        )

    def _refuse_changed_machines(self, shape: Shape) -> None:
        for name in ("cpus", "memory", "disk", "subnet", "image"):
            present, declared = getattr(self, name), getattr(shape, name)
            if name == "image" and is_same_image(present, declared):
                continue
            if present != declared and present is not None:
                raise UsageError(
                    f"existing nodes have {name} {present}, and cannot be changed to {declared}",
                    hint=f"set {name} to {present}, or remove the cluster with `provision down` "
                    "first",
                )

    @property
    def total(self) -> int:
        """Return the number of machines."""
        return self.nodes + len(self.named)

    @property
    def counted(self) -> tuple[int, ...]:
        """Return the N of each machine ``CLUSTER-node-N``."""
        return tuple(self.numbers) or tuple(range(1, self.nodes + 1))

    @property
    def indexes(self) -> tuple[int, ...]:
        """Return the indexes of all machines, in order."""
        return (*self.counted, *(entry.index for entry in self.named))

    @property
    def manager_indexes(self) -> tuple[int, ...]:
        """Return the indexes of the managers, in order."""
        return tuple(self.leaders) or self.indexes[: self.managers]

    def specs(self, cluster: str) -> list[MachineSpec]:
        """Return the specifications of all machines, first those named ``CLUSTER-node-N``."""
        numbered_specs = [
            MachineSpec(
                name=f"{cluster}-node-{index}",
                index=index,
                cpus=self.cpus,
                memory=self.memory,
                disk=self.disk,
                image=self.releases.get(index, self.image),
            )
            for index in self.counted
        ]
        return [*numbered_specs, *(entry.spec() for entry in self.named)]

    def node(self, spec: MachineSpec, address: str) -> Node:
        """Return a machine as a node with its roles."""
        is_manager = spec.index in self.manager_indexes
        default_availability = "drain" if is_manager and self.drain_managers else "active"
        consul_role = "server" if is_manager else "client"
        return Node(
            name=spec.name,
            address=address,
            swarm="manager" if is_manager else "worker",
            consul=consul_role if self.has_consul else "",
            availability=self.availability.get(spec.name, default_availability),
        )


def default_managers(nodes: int) -> int:
    """Return the default number of managers for a number of nodes."""
    return 3 if nodes >= 3 else 1


def absolute_image(image: str | None) -> str | None:
    """Return an image with an absolute path if it is a file, so that it works in every folder."""
    if image is None or not _is_file(image):
        return image
    path, separator, checksum = image.partition(_CHECKSUM)
    return f"{Path(os.path.expanduser(path)).absolute()}{separator}{checksum}"  # noqa: PTH111 (keeps an unknown ~user)


def is_same_image(first: str | None, second: str | None) -> bool:
    """Return whether two images are equal. A file may have moved together with its project."""
    if first and second and _is_file(first) and _is_file(second):
        return Path(first).name == Path(second).name
    return first == second


def _is_file(image: str) -> bool:
    """Return whether an image is a path, and not a URL or the name of a box or container image."""
    path = image.partition(_CHECKSUM)[0]
    return path.startswith(("/", "./", "../", "~")) or (
        ":" not in path and path.endswith(_IMAGE_SUFFIXES)
    )


def _round_down_to_odd(limit: int) -> int:
    """Return the largest odd number up to a limit."""
    return limit - (limit % 2 == 0)


def _resized(numbers: Sequence[int], count: int) -> list[int]:
    """Return ``count`` numbers: add the lowest free ones, or remove the highest ones."""
    if count <= len(numbers):
        return list(numbers)[:count]
    free_numbers = (number for number in range(1, count + 1) if number not in numbers)
    return sorted([*numbers, *itertools.islice(free_numbers, count - len(numbers))])


def _refuse_even_managers(managers: int | None) -> None:
    if managers is not None and (managers % 2 == 0 or not 1 <= managers <= MAX_MANAGERS):
        raise UsageError(
            f"a cluster cannot have {managers} managers",
            hint=f"set managers to an odd number from 1 to {MAX_MANAGERS}: 3 tolerate one failure, "
            "and 5 tolerate two",
        )


def _too_many_managers(managers: int, nodes: int) -> UsageError:
    return UsageError(
        f"a cluster of {quantity(nodes, 'node')} cannot have {managers} managers",
        hint=f"set managers to {default_managers(nodes)}, or nodes to at least {managers}",
    )


FIRST_NAMED_INDEX = 101
"""The index of the first machine with a custom name. The address of a machine depends on its index,
so the lower indexes stay free for new numbered nodes."""


@dataclass(frozen=True, slots=True)
class Named:
    """A machine with a custom name.

    Parameters:
        driver: the driver that creates it, or ``static`` for an existing server.
        options: options of the driver, such as the address of a server.
        tls_sans: additional names and addresses for its certificate.
    """

    name: str
    index: int
    driver: str
    cpus: float = 2
    memory: int = 2048
    disk: int | None = None
    image: str | None = None
    options: Mapping[str, str] = field(default_factory=dict)
    tls_sans: tuple[str, ...] = ()

    def spec(self) -> MachineSpec:
        return MachineSpec(
            self.name, self.index, self.cpus, self.memory, self.disk, self.image, self.options
        )


def to_named(entry: Named | Mapping[str, Any]) -> Named:
    """Convert an entry of the state file to ``Named``, unless it already is one."""
    if isinstance(entry, Named):
        return entry
    return Named(**{**entry, "tls_sans": tuple(entry.get("tls_sans", ()))})


def add_named(present: Sequence[Named], new: Sequence[Named]) -> tuple[Named, ...]:
    """Add machines, or replace those with the same name. A replaced machine keeps its index."""
    named = {entry.name: entry for entry in present}
    next_index = max((entry.index for entry in present), default=FIRST_NAMED_INDEX - 1) + 1
    for entry in new:
        if entry.name in named:
            index = named[entry.name].index
        else:
            index = next_index
            next_index += 1
        named[entry.name] = dataclasses.replace(entry, index=index)
    return tuple(named.values())

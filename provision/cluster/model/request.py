"""The changes to a cluster that options and provision.yaml request, and how they apply."""

import dataclasses
import itertools
import os
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from provision.cluster.model.declaration import (
    FIRST_NAMED_INDEX,
    MAX_NODES,
    Declaration,
    DeclaredNode,
    NodeDefaults,
    impossible_node_count,
    refuse_too_many_nodes,
    with_roles,
)
from provision.errors import UsageError
from provision.machines.releases import DEFAULT_RELEASE, release
from provision.terminal import quantity

DEFAULT_NODES = 3

MAX_MANAGERS = 7
"""More managers only slow raft down:
https://docs.docker.com/engine/swarm/admin_guide/#add-manager-nodes-for-fault-tolerance"""

_SIZE = ("cpus", "memory", "disk")
_SETTINGS = (
    "subnet",
    "has_consul",
    "insecure_consul",
    "drain_managers",
    "autolock",
    "limit",
    "machine_overrides",
    "is_rehearsal",
    "playbook_folder",
    "plain_memory",
)
_IMAGE_SUFFIXES = (".box", ".qcow2", ".img", ".raw", ".vmdk", ".vdi")
_CHECKSUM = "#sha"
"""The beginning of the checksum that may follow an image, as in ``#sha256=HEX``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterRequest:
    """What a user asks of a cluster. None and empty values keep the present or default value.

    Parameters:
        nodes: the number of numbered nodes, which are named ``CLUSTER-node-N``.
        numbers: the N of exactly these nodes, in place of ``nodes``.
        named: machines to add or to update, such as existing servers. ``apply`` sets their index.
        managers: the number of managers, which must be odd.
        manager_names: exactly these managers, in place of ``managers``. Their number may be even.
        roles: the roles that inventories declare, by node. The other fields must agree with them.
        cpus, memory, disk, image: see ``NodeDefaults``.
        release: the release of new nodes, in place of ``image``.
        node_releases: maps the names or numbers of nodes to their releases.
        availability, labels: map the names of nodes to their values; see ``DeclaredNode``.
        subnet, has_consul, insecure_consul, drain_managers, autolock: see ``Declaration``.
        can_resize: whether the driver can change the CPUs and the memory of existing machines.
        machines: the path of an inventory whose nodes become machines. `up` adds them to ``named``.
        limit, machine_overrides: see ``Declaration``. An empty value ends an override.
        is_rehearsal, playbook_folder, plain_memory: see ``Declaration``.
        plain_machines: like ``named``, for the machines of a rehearsal that are no nodes.
    """

    nodes: int | None = None
    numbers: Sequence[int] = ()
    named: Sequence[DeclaredNode] = ()
    managers: int | None = None
    manager_names: Collection[str] = ()
    roles: Mapping[str, str] = field(default_factory=dict)
    cpus: float | None = None
    memory: int | None = None
    disk: int | None = None
    image: str | None = None
    release: str | None = None
    node_releases: Mapping[str, str] = field(default_factory=dict)
    availability: Mapping[str, str] = field(default_factory=dict)
    labels: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    subnet: str | None = None
    has_consul: bool | None = None
    insecure_consul: bool | None = None
    drain_managers: bool | None = None
    autolock: bool | None = None
    can_resize: bool = False
    machines: str = ""
    limit: str | None = None
    machine_overrides: Mapping[str, str] | None = None
    is_rehearsal: bool | None = None
    playbook_folder: str | None = None
    plain_machines: Sequence[DeclaredNode] = ()
    plain_memory: int | None = None

    @property
    def selects_releases(self) -> bool:
        return self.release is not None or bool(self.node_releases)


def apply(
    request: ClusterRequest,
    cluster: str,
    present: Declaration | None = None,
    *,
    has_machines: bool = True,
) -> Declaration:
    """Return the declaration that results from a request.

    Parameters:
        cluster: the cluster's name.
        present: its declaration; None for a new cluster.
        has_machines: whether any of its machines exists. If not, every value can change.

    Raises:
        UsageError: the result is impossible, or would change existing machines.
    """
    existing = present if has_machines else None
    defaults = node_defaults(request, present, existing)
    numbered = _numbered_nodes(request, cluster, present, existing, defaults)
    refuse_too_many_nodes(len(numbered) + len(request.named))
    numbered = _with_releases(numbered, request, cluster, existing)
    machines = _with_named_nodes(numbered, request, present, existing)
    if not machines:
        raise impossible_node_count(0)
    nodes = [machine for machine in machines if not machine.is_plain]
    declaration = Declaration(
        tuple(with_roles(nodes, _managers(nodes, request, present, existing))),
        defaults,
        plain_machines=tuple(machine for machine in machines if machine.is_plain),
        **{**_given(present, _SETTINGS), **_given(request, _SETTINGS)},
    )
    if existing is not None:
        _refuse_changed_machines(existing, declaration, can_resize=request.can_resize)
    if request.manager_names:
        declaration = declaration.with_managers(request.manager_names)
    for node in declaration.nodes:
        if (role := request.roles.get(node.name, node.role)) != node.role:
            raise UsageError(
                f"{node.name} is requested as a {node.role}, but the inventory has it in "
                f"swarm_{role}s",
                hint="change the inventory's groups, or the names of the managers",
            )
    for name, availability in request.availability.items():
        declaration = declaration.with_availability(name, availability)
    for name, labels in request.labels.items():
        declaration = declaration.with_labels(name, labels)
    return declaration


def default_managers(nodes: int) -> int:
    """Return the default number of managers for a number of nodes."""
    return 3 if nodes >= 3 else 1


def too_many_managers(managers: int, nodes: int) -> UsageError:
    """Return the error for a cluster with more managers than nodes."""
    return UsageError(
        f"a cluster of {quantity(nodes, 'node')} cannot have {managers} managers",
        hint=f"set managers to {default_managers(nodes)}, or nodes to at least {managers}",
    )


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


def _given(source: object, names: Sequence[str]) -> dict[str, Any]:
    """Return those of an object's attributes that have a value."""
    return {name: value for name in names if (value := getattr(source, name, None)) is not None}


def node_defaults(
    request: ClusterRequest, present: Declaration | None, existing: Declaration | None
) -> NodeDefaults:
    """Return the size of new nodes. ``existing`` is ``present`` if it has machines."""
    defaults = present.defaults if present else NodeDefaults()
    image = defaults.image
    if request.image is not None:
        if request.selects_releases:
            raise UsageError(
                "image and release both select the image of new nodes", hint="omit one of them"
            )
        image = absolute_image(request.image)
    elif request.selects_releases and existing is None:
        image = None if request.release is None else release(request.release)
    return dataclasses.replace(defaults, **_given(request, _SIZE), image=image)


def _numbered_nodes(
    request: ClusterRequest,
    cluster: str,
    present: Declaration | None,
    existing: Declaration | None,
    defaults: NodeDefaults,
) -> list[DeclaredNode]:
    """Return the numbered nodes. New ones get the lowest free numbers, and the highest go first."""
    known = {node.index: node for node in present.numbered} if present else {}
    count = request.nodes
    if count is None:
        has_machines = present or request.named or request.plain_machines
        count = len(known) if has_machines else DEFAULT_NODES
    if not 0 <= count <= MAX_NODES:
        raise impossible_node_count(count)
    numbers = list(known)[:count]
    free_numbers = (number for number in itertools.count(1) if number not in known)
    numbers += itertools.islice(free_numbers, count - len(numbers))

    def node(number: int) -> DeclaredNode:
        if present is None or number not in known:
            return defaults.node(cluster, number)
        changes = {name: getattr(defaults, name) for name in _SIZE}
        has_own_image = known[number].image not in (None, present.defaults.image)
        if not has_own_image or (existing is None and request.selects_releases):
            changes["image"] = defaults.image
        return dataclasses.replace(known[number], **changes)

    return [node(number) for number in sorted(request.numbers or numbers)]


def _with_releases(
    numbered: list[DeclaredNode],
    request: ClusterRequest,
    cluster: str,
    existing: Declaration | None,
) -> list[DeclaredNode]:
    """Return the numbered nodes with the requested releases. Existing machines keep their image."""
    if not request.selects_releases:
        return numbered
    codename = None if request.release is None else release(request.release)
    codenames = {_number(n, cluster): release(text) for n, text in request.node_releases.items()}
    if not numbered:
        raise UsageError(
            "release applies to new machines only, and the cluster has only existing servers",
            hint="omit the release",
        )
    if unknown := codenames.keys() - {node.index for node in numbered}:
        raise UsageError(
            f"the cluster has no {cluster}-node-{min(unknown)}",
            hint=f"use one of: {', '.join(node.name for node in numbered)}",
        )
    running: dict[int, str] = {}
    if existing is not None:
        default = existing.defaults.image or DEFAULT_RELEASE
        running = {node.index: node.image or default for node in existing.numbered}
    for number, wanted in codenames.items():
        if running.get(number, wanted) != wanted:
            raise UsageError(
                f"{cluster}-node-{number} runs {running[number]}, and {wanted} needs a new machine",
                hint=f"run `provision node replace {number} --release {wanted}` to create it, or "
                "omit --node-release for this node",
            )
    new_numbers = [node.index for node in numbered if node.index not in running]
    # If the release is in use, the user may have repeated the command that created the nodes.
    if codename and not new_numbers and codename not in running.values():
        raise UsageError(
            f"the nodes run {', '.join(sorted(set(running.values())))}, and release {codename} "
            "applies to new nodes only",
            hint=f"run `provision up --nodes {len(running) + 1} --release {codename}` to add a "
            "node",
        )
    images = {**dict.fromkeys(new_numbers, codename), **codenames}
    return [dataclasses.replace(n, image=images.get(n.index) or n.image) for n in numbered]


def _number(node: str, cluster: str) -> int:
    """Return the number of a node that is given by name or by number."""
    match = re.fullmatch(rf"(?:{re.escape(cluster)}-node-)?([1-9]\d*)", node)
    if match is None:
        raise UsageError(
            f"--node-release {node}=...: cluster '{cluster}' has no such node",
            hint=f"use a number, or a name such as {cluster}-node-1",
        )
    return int(match[1])


def _with_named_nodes(
    numbered: list[DeclaredNode],
    request: ClusterRequest,
    present: Declaration | None,
    existing: Declaration | None,
) -> list[DeclaredNode]:
    """Return all nodes. A named machine that is requested again keeps its place in the cluster."""
    requested = [*request.named, *request.plain_machines]
    machines = present.machines if present else []
    known = {node.name: node for node in machines if not node.is_numbered}
    # As long as no machine exists, the request replaces the list, which may have had a mistake.
    named = dict(known) if existing or not requested else {}
    for new in requested:
        index = max((node.index for node in named.values()), default=FIRST_NAMED_INDEX - 1) + 1
        old = known.get(new.name, new)
        named[new.name] = dataclasses.replace(
            new,
            index=named[new.name].index if new.name in named else index,
            tls_sans=new.tls_sans or old.tls_sans,
            availability=old.availability,
            labels=old.labels,
            host_name=new.host_name or old.host_name,
        )
    if twins := [node.name for node in numbered if node.name in named]:
        raise UsageError(
            f"'{twins[0]}' is the name of both a numbered node and another machine",
            hint="give the other machine another name, or lower the number of nodes",
        )
    return [*numbered, *named.values()]


def _managers(
    nodes: Sequence[DeclaredNode],
    request: ClusterRequest,
    present: Declaration | None,
    existing: Declaration | None,
) -> list[str]:
    """Return the managers' names. Present managers keep their role, then the first nodes follow."""
    names = [node.name for node in nodes]
    count = request.managers
    if count is not None and (count % 2 == 0 or not 1 <= count <= MAX_MANAGERS):
        raise UsageError(
            f"a cluster cannot have {count} managers",
            hint=f"set managers to an odd number from 1 to {MAX_MANAGERS}: 3 tolerate one failure, "
            "and 5 tolerate two",
        )
    if count is not None and count > len(names):
        raise too_many_managers(count, len(names))
    if request.roles.keys() & set(names):
        return _managers_with_roles(names, request, existing)
    # Without machines, the roles of an attempt count only while its nodes stay the same.
    if present is None or (existing is None and names != present.names):
        return names[: count or default_managers(len(names))]
    if count is None:
        count = min(len(present.managers), len(names))
        if len(names) < len(present.nodes) and count % 2 == 0:
            count -= 1
    managers = {node.name for node in present.managers}
    return sorted(names, key=lambda name: name not in managers)[:count]


def _managers_with_roles(
    names: Sequence[str], request: ClusterRequest, existing: Declaration | None
) -> list[str]:
    """Return the declared managers, and those among the nodes that have no declared role."""
    declared = [name for name in names if request.roles.get(name) == "manager"]
    present = {node.name for node in existing.managers} if existing else set()
    free = sorted((n for n in names if n not in request.roles), key=lambda n: n not in present)
    if request.managers is None:
        managers = [*declared, *(name for name in free if name in present)]
        if managers := managers or free[: default_managers(len(free))]:
            return managers
        raise UsageError(
            "the inventory declares only workers, but a cluster needs a manager",
            hint="move 1, 3 or 5 hosts to swarm_managers and consul_servers",
        )
    if not 0 <= request.managers - len(declared) <= len(free):
        workers = len(names) - len(declared) - len(free)
        raise UsageError(
            f"the cluster cannot have {quantity(request.managers, 'manager')}, because the "
            f"inventory declares {quantity(len(declared), 'manager')} and "
            f"{quantity(workers, 'worker')}",
            hint="omit --managers and `managers` in provision.yaml, or change the groups "
            "swarm_managers and swarm_workers",
        )
    return [*declared, *free][: request.managers]


def _refuse_changed_machines(present: Declaration, new: Declaration, *, can_resize: bool) -> None:
    old_values, new_values = (
        {**dataclasses.asdict(declaration.defaults), "subnet": declaration.subnet}
        for declaration in (present, new)
    )
    for name, old in old_values.items():
        if can_resize and name in ("cpus", "memory"):
            continue
        is_same = (
            is_same_image(old, new_values[name]) if name == "image" else old == new_values[name]
        )
        if old is not None and not is_same:
            raise UsageError(
                f"existing nodes have {name} {old}, and cannot be changed to {new_values[name]}",
                hint=f"set {name} to {old}, or create another cluster with --cluster NAME",
            )

"""Turn the hosts of an inventory into machines that the cluster's driver creates."""

import os
import re
import shlex
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any

from provision.cluster.inventories import description, names, passwords, roles, source
from provision.cluster.model import sizes
from provision.cluster.model.declaration import (
    MIN_MEMORY,
    PLAIN,
    Declaration,
    DeclaredNode,
    NodeDefaults,
    refuse_too_many_nodes,
)
from provision.cluster.model.request import ClusterRequest, node_defaults
from provision.errors import Location, UsageError, did_you_mean
from provision.inventory import Host, Inventory
from provision.machines.releases import DEFAULT_RELEASE, release
from provision.machines.store import ClusterStore
from provision.paths import is_missing
from provision.runner.connections.resolver import LOCAL_NAMES

VARIABLES: Mapping[str, tuple[str, Callable[[str], Any]]] = {
    "machine_cpus": ("cpus", sizes.cpu_count),
    "machine_memory": ("memory", sizes.memory_mib),
    "machine_disk": ("disk", sizes.disk_gib),
    "machine_release": ("image", release),
}
"""Maps each variable that sizes a machine to its field of ``NodeDefaults``, and to its reader."""

SMALLER_HINT = (
    "add `-e machine_memory=1G -e machine_cpus=1` for smaller machines, or give `up` the option "
    "`--limit PATTERN` for fewer of them"
)

_SHARED_MEMORY = 6144
"""The MiB that the machines of a new rehearsal share by default. A hosted CI runner has 7 GB."""

_MEMORY_STEP = 128

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,99}")
_RESERVED = ("all", "ungrouped", "localhost", "127.0.0.1", *names.ROLE_GROUPS)
_MAX_LABEL = 63


def with_machines(
    store: ClusterStore,
    present: Declaration | None,
    existing: Collection[str],
    request: ClusterRequest,
) -> ClusterRequest:
    """Return a request that has a named machine for each node of ``request.machines``.

    Parameters:
        existing: the names of the machines that the cluster has.

    Raises:
        UsageError: a name or a size is not valid, or needs a new machine.
        ProvisionError: the inventory cannot be read.
    """
    path = os.path.abspath(request.machines)  # noqa: PTH100 - keeps links, as Ansible does
    inventory = source.of_cluster(store, path)
    declared = present.machines if present else ()
    known = {machine.name: machine for machine in declared if machine.name in existing}
    _refuse_servers(store, known.values())
    request, defaults = _with_defaults(request, present, has_machines=bool(known))
    request = _with_kind(store, request, present, has_machines=bool(known))
    plain: set[str] = set()
    if request.is_rehearsal:
        inventory = description.beside_playbook(store, path, request.playbook_folder or "")
        hosts = _imitated_hosts(store, path, inventory, request)
        plain = hosts.keys() - _in_role_groups(inventory)
        memory = _plain_memory(request, present if known else None, len(hosts))
        request = replace(request, plain_memory=memory)
        # A node that has left the groups stays a member until it is removed, as a server does.
        former_nodes = {name for name in plain if name in known and not known[name].is_plain}
        hosts = {name: host for name, host in hosts.items() if name not in former_nodes}
        _require_manager(inventory, hosts.keys() - plain, known, request.limit)
    else:
        hosts = {str(host.name): host for host in _selected_hosts(inventory, request.limit)}
    refuse_too_many_nodes(len(hosts) + len(request.named) + (request.nodes or 0))
    host_names = _host_names(list(hosts), known)
    nodes = []
    for name, host in hosts.items():
        size = _size(inventory, host, request.machine_overrides or {})
        if name in known:
            _refuse_new_machine(known[name], size)
            size |= {"disk": known[name].disk, "image": known[name].image}
        host_name = "" if host_names[name] == name else host_names[name]
        node = DeclaredNode(name, 0, host_name=host_name, inventory=path, is_inventory_machine=True)
        if name in plain:
            node = replace(node, role=PLAIN)
            size.setdefault("memory", request.plain_memory)
        fields = asdict(defaults) | size
        nodes.append(replace(node, **fields))
    return replace(
        request,
        machines=path,
        named=[*request.named, *(node for node in nodes if not node.is_plain)],
        plain_machines=[node for node in nodes if node.is_plain],
    )


def hosts_without_machines(store: ClusterStore, declaration: Declaration) -> list[str]:
    """Return the hosts that `up --create` has left out. A lost inventory has none."""
    path = next((machine.inventory for machine in declaration.inventory_machines), "")
    if declaration.is_rehearsal or not path or is_missing(path):
        return []
    present = {*declaration.names, *LOCAL_NAMES}
    return [str(name) for name in source.of_cluster(store, path).hosts if name not in present]


def _with_kind(
    store: ClusterStore, request: ClusterRequest, present: Declaration | None, *, has_machines: bool
) -> ClusterRequest:
    """Return a request that says whether it is for a rehearsal. Existing machines decide that."""
    is_kind_fixed = has_machines and request.is_rehearsal is not None
    if present and is_kind_fixed and request.is_rehearsal != present.is_rehearsal:
        option = "--rehearse" if present.is_rehearsal else "--create"
        raise UsageError(
            f"cluster '{store.name}' was created {'with' if present.is_rehearsal else 'without'} "
            "--rehearse, and its machines cannot change that",
            hint=f"use {option}, or create another cluster with --cluster NAME",
        )
    if present and request.is_rehearsal is None:
        request = replace(request, is_rehearsal=present.is_rehearsal)
    if not request.is_rehearsal:
        return request
    remembered_folder = present.playbook_folder if present else ""
    folder = request.playbook_folder or remembered_folder
    # The numbers in provision.yaml describe production. Here, only the groups select nodes.
    return replace(request, playbook_folder=folder, nodes=None, managers=None)


def _in_role_groups(inventory: Inventory) -> set[str]:
    groups = inventory.groups_map()
    return {name for group in names.ROLE_GROUPS for name in groups.get(group, ())}


def _plain_memory(request: ClusterRequest, existing: Declaration | None, machines: int) -> int:
    """Return the default of plain machines. It stays when hosts are added, so that none shrinks."""
    if request.memory is not None:
        return request.memory
    if existing and existing.plain_memory:
        return existing.plain_memory
    share = _SHARED_MEMORY // machines // _MEMORY_STEP * _MEMORY_STEP
    return max(MIN_MEMORY, min(share, NodeDefaults().memory))


def _require_manager(
    inventory: Inventory, nodes: set[str], known: Mapping[str, DeclaredNode], limit: str | None
) -> None:
    """Raise UsageError if a limit selects workers for a rehearsal that would have no manager."""
    managers = inventory.groups_map().get(names.MANAGERS, ())
    if not limit or not managers:
        return
    selects_only_workers = bool(nodes) and nodes.isdisjoint(managers)
    has_manager = any(machine.is_manager for machine in known.values())
    if selects_only_workers and not has_manager:
        raise UsageError(
            f"--limit {limit} selects workers, but no manager for their swarm",
            at=Location(inventory.sources[0]),
            hint=f"use --limit {shlex.quote(f'{limit},{managers[0]}')}",
        )


def _imitated_hosts(
    store: ClusterStore, path: str, inventory: Inventory, request: ClusterRequest
) -> dict[str, Host]:
    """Return a host for each machine of a rehearsal, by the machine's name."""
    servers = description.read(store, path, request.playbook_folder or "", request.limit or "")
    hosts = {
        server.name: inventory.hosts.get(server.name) or inventory.hosts[server.hosts[0]]
        for server in servers
        if not server.absence
    }
    if not hosts:
        reason = ""
        if servers:
            reason = f"; {servers[0].hosts[0]} gets none, because {servers[0].absence}"
        hint = "name an inventory and a limit that select servers which are reached by SSH"
        if request.limit and not inventory.limit(request.limit, strict=False):
            known = [str(name) for name in (*inventory.groups, *inventory.hosts)]
            hint = did_you_mean(request.limit, known) or "give --limit a group or a host"
        raise UsageError(
            f"no host of the inventory can get a machine{reason}",
            at=Location(path),
            hint=hint,
        )
    _require_valid_names(hosts, Location(path))
    return hosts


def _with_defaults(
    request: ClusterRequest, present: Declaration | None, *, has_machines: bool
) -> tuple[ClusterRequest, NodeDefaults]:
    """Return the request with what the cluster remembers, and the size of a host that has none."""
    if request.node_releases:
        raise UsageError(
            "a release per node cannot be selected for the machines of an inventory",
            hint="set machine_release for these hosts in the inventory",
        )
    overrides = dict(present.machine_overrides) if present else {}
    overrides |= request.machine_overrides or {}
    overrides = {variable: text for variable, text in overrides.items() if text}
    request = replace(request, machine_overrides=overrides)
    if request.limit is None and present:
        request = replace(request, limit=present.limit)
    defaults = node_defaults(request, present, present if has_machines else None)
    if request.release:
        defaults = replace(defaults, image=release(request.release))
        request = replace(request, release=None, image=None if has_machines else defaults.image)
    return request, defaults


def _selected_hosts(inventory: Inventory, limit: str | None) -> list[Host]:
    at = Location(inventory.sources[0])
    hosts = roles.members(inventory)
    if not hosts:
        raise UsageError("the inventory has no hosts", at=at)
    if limit:
        selected = inventory.limit(limit, strict=False)
        hosts = [host for host in hosts if host.name in selected]
        managers = inventory.groups_map().get(names.MANAGERS, ())
        omits_all_managers = managers and selected.isdisjoint(managers)
        if not hosts or omits_all_managers:
            raise UsageError(
                f"--limit {limit} selects no {'manager' if managers else 'node'}",
                at=at,
                hint="name hosts or groups of the inventory, or use `--limit all`",
            )
    _require_valid_names([host.name for host in hosts], at)
    return hosts


def _require_valid_names(machines: Collection[str], at: Location) -> None:
    for name in machines:
        if name in _RESERVED or name.isdigit() or not _NAME.fullmatch(name):
            raise UsageError(
                f"'{name}' cannot be the name of a machine",
                at=at,
                hint=f"list only the nodes in {names.MANAGERS} and {names.WORKERS}, or give this "
                "host a name of letters, digits, '.', '-' and '_', and set its ansible_host",
            )


def _host_names(nodes: Sequence[str], known: Mapping[str, DeclaredNode]) -> dict[str, str]:
    """Return a distinct host name for each node: if possible, its name without the domain."""

    def label(text: str) -> str:
        return re.sub(r"[._]", "-", text)[:_MAX_LABEL].rstrip("-")

    chosen = {name: node.host_name or name for name, node in known.items()}
    taken = {host_name.lower() for host_name in chosen.values()}
    node_names = Counter(name.lower() for name in {*known, *nodes})

    def is_free(text: str, name: str) -> bool:
        is_own_name = text.lower() == name.lower()
        names_other_node = node_names[text.lower()] > (1 if is_own_name else 0)
        is_taken = names_other_node or text.lower() in taken
        return not is_taken and not text.isdigit()

    for name in nodes:
        if name in chosen:
            continue
        candidates = (label(name.partition(".")[0]), label(name))
        free = [text for text in candidates if is_free(text, name)]
        if not free:
            raise UsageError(
                f"{name} would have the same host name as another machine: {label(name).lower()}",
                hint="rename one of them in the inventory, or leave it out with --limit",
            )
        chosen[name] = free[0]
        taken.add(free[0].lower())
    return chosen


def _size(inventory: Inventory, host: Host, overrides: Mapping[str, str]) -> dict[str, Any]:
    """Return the fields of ``NodeDefaults`` that a host's variables set."""
    given = passwords.current().variables
    extra = {name: value for name, value in given.items() if name not in VARIABLES}
    size = {}
    with source.without_excerpts():
        scope = source.scope_of(inventory, host, {**extra, **overrides}, inventory.vault)
        for variable, (field, read) in VARIABLES.items():
            is_set = variable in scope and scope[variable] not in (None, "")
            if not is_set:
                continue
            try:
                size[field] = read(str(scope[variable]))
                NodeDefaults(**size)
            except UsageError as error:
                error.message = f"{variable} of {host.name} is not valid: {error.message}"
                if variable not in overrides:
                    error.at = source.place_of(inventory, host, variable)
                raise
    return size


def _refuse_servers(store: ClusterStore, nodes: Collection[DeclaredNode]) -> None:
    if any(node.is_server and not node.is_inventory_machine for node in nodes):
        raise UsageError(
            f"cluster '{store.name}' has existing servers, which --create cannot replace",
            hint="add `--cluster rehearsal` to create them as another cluster",
        )


def _refuse_new_machine(node: DeclaredNode, size: Mapping[str, Any]) -> None:
    """Raise UsageError if an existing machine cannot become what the inventory says."""
    if not node.is_inventory_machine:
        raise UsageError(
            f"the cluster has a machine {node.name} that is not from an inventory",
            hint="rename the host in the inventory, or create another cluster with --cluster NAME",
        )
    if node.is_server:  # The cluster is imported, and only its owner knows the machines.
        return
    running = node.image or DEFAULT_RELEASE
    changes_release = size.get("image", running) != running
    changes_disk = size.get("disk", node.disk) != node.disk
    if node.is_plain and (changes_release or changes_disk):
        raise UsageError(
            f"another machine_release or machine_disk needs a new machine for {node.name}",
            hint=f"undo the change, or run `provision machine rm {node.name}` and then `provision "
            f"up {shlex.quote(node.inventory)} --rehearse` for a new, empty machine",
        )
    if changes_release:
        raise UsageError(
            f"{node.name} runs {running}, and machine_release {size['image']} needs a new machine",
            hint=f"run `provision node replace {node.name} --release {size['image']}`, which keeps "
            "its data, or undo the change",
        )
    if changes_disk:
        raise UsageError(
            f"the disk of {node.name} cannot be changed to {size['disk']} GiB",
            hint=f"undo the change of machine_disk, or run `provision node remove {node.name}` and "
            "then `provision up` for a new, empty machine",
        )

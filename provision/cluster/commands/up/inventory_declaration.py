"""Apply the users' inventories to the declaration of `up`. This reaches no node."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from provision.cluster.cluster import requested_declaration, stored_declaration
from provision.cluster.commands.up import inventory_resets, inventory_values
from provision.cluster.commands.up.inventory_values import Hosts
from provision.cluster.inventories import machines, merged, names, roles, source
from provision.cluster.model.declaration import Declaration, DeclaredNode, no_servers_error
from provision.cluster.model.request import ClusterRequest
from provision.errors import Location, UsageError
from provision.inventory import Inventory
from provision.machines.state import ClusterState
from provision.machines.store import ClusterStore
from provision.paths import is_missing


def declare(
    store: ClusterStore, state: ClusterState | None, request: ClusterRequest
) -> tuple[Declaration, ClusterRequest]:
    """Return the requested declaration, and the request with what the inventories add to it.

    Raises:
        UsageError: the inventories contradict the request, or a cluster cannot follow them.
        ProvisionError: an inventory cannot be read.
    """
    present = stored_declaration(store, state) if state else None
    is_imported = store.imported.exists()
    names_servers = any(node.is_server for node in request.named)
    if request.machines:
        request = machines.with_machines(store, present, state.machines if state else (), request)
    elif present and present.inventory_machines and names_servers:
        raise no_servers_error(is_rehearsal=present.is_rehearsal)
    if present and is_imported:
        request = replace(request, named=[_as_imported(present, node) for node in request.named])

    paths = _inventory_paths(store, state, request)
    sources = {path: source.of_cluster(store, path) for path in paths.values() if _exists(path)}
    hosts = inventory_values.listed_hosts(paths, sources)
    request = _with_switches(request, hosts)
    request = _with_availabilities(request, hosts)
    given = inventory_values.given_values(hosts)
    request = inventory_resets.without_lost_switches(request, present, given)
    request = _with_roles(store, request, hosts)

    declaration = requested_declaration(store, state, request)
    declaration = inventory_resets.recorded(declaration, present, given)
    declaration = _with_inventories(declaration, paths, sources)
    if request.machines:  # It may have moved, also for the machines that it no longer lists.
        plain = (replace(m, inventory=request.machines) for m in declaration.plain_machines)
        declaration = replace(declaration, plain_machines=tuple(plain))
    if declaration.is_rehearsal and not is_imported:
        source.require_rehearsed(store, declaration)
    merged.read_all(store, declaration)  # This refuses a lost inventory that had settings.
    return declaration, request


def _as_imported(present: Declaration, node: DeclaredNode) -> DeclaredNode:
    """Return a host of an inventory with the login of the import, and without the owner's key."""
    if not node.inventory:
        return node
    if node.name in present.names:
        return replace(present.node(node.name), inventory=node.inventory)
    return replace(node, options={key: text for key, text in node.options.items() if key != "key"})


def _exists(path: str) -> bool:
    return bool(path) and not is_missing(path)


def _inventory_paths(
    store: ClusterStore, state: ClusterState | None, request: ClusterRequest
) -> dict[str, str]:
    """Return the inventory of each node. Those that the request names replace lost ones."""
    requested = {node.name: node.inventory for node in request.named}
    if state is None:
        return requested
    if request.named and not state.machines:  # The request replaces an attempt without machines.
        return requested
    named_paths = list(dict.fromkeys(node.inventory for node in request.named if node.inventory))
    declaration = stored_declaration(store, state)
    paths = {}
    for node in declaration.servers:
        if named_paths and not _exists(node.inventory):
            paths[node.name] = _first_that_lists(store, named_paths, node.name)
        else:
            paths[node.name] = node.inventory
    for node in declaration.inventory_machines:
        if not node.is_plain:
            paths[node.name] = request.machines or node.inventory
    return paths | requested


def _first_that_lists(store: ClusterStore, paths: Sequence[str], name: str) -> str:
    """Return the path of the first inventory with this host, or ""."""
    for path in paths:
        if name in source.of_cluster(store, path).hosts:
            return path
    return ""


def _with_switches(request: ClusterRequest, hosts: Hosts) -> ClusterRequest:
    """Return the request with the inventories' switches. Its own values have priority."""
    values: dict[str, Any] = {
        switch.field: switch.field_value
        for switch in inventory_values.switches(hosts)
        if getattr(request, switch.field) is None
    }
    return replace(request, **values)


def _with_availabilities(request: ClusterRequest, hosts: Hosts) -> ClusterRequest:
    """Return the request with the inventories' availabilities. Its own values have priority."""
    availability = {}
    for name, inventory in hosts.items():
        value = inventory_values.value_of(inventory, name, names.AVAILABILITY)
        if value is None:
            continue
        if value not in ("active", "pause", "drain"):
            place = source.place_of(inventory, inventory.hosts[name], names.AVAILABILITY)
            raise UsageError(
                f"{names.AVAILABILITY} cannot be {value!r}",
                host=name,
                at=Location(str(place)),
                hint="use active, pause or drain",
            )
        availability[name] = str(value)
    return replace(request, availability={**availability, **request.availability})


def _with_roles(store: ClusterStore, request: ClusterRequest, hosts: Hosts) -> ClusterRequest:
    """Return the request with the roles that groups select. Its own roles have priority."""
    has_consul = request.has_consul
    if has_consul is None:
        has_consul = not store.consul_disabled.exists()
    declared_roles = {}
    for name, inventory in hosts.items():
        if role := roles.role_of(inventory, name, has_consul=has_consul):
            declared_roles[name] = role
    return replace(request, roles={**declared_roles, **request.roles})


def _with_inventories(
    declaration: Declaration, paths: Mapping[str, str], sources: Mapping[str, Inventory]
) -> Declaration:
    """Record each node's inventory, and the names of the variables that it gets from them all."""
    nodes = [replace(node, inventory=paths.get(node.name, "")) for node in declaration.nodes]
    used_paths = [node.inventory for node in nodes]
    ordered = {path: sources[path] for path in used_paths if path in sources}

    def with_names(node: DeclaredNode) -> DeclaredNode:
        is_lost = bool(node.inventory) and node.inventory not in ordered
        if is_lost:  # It may come back.
            return node
        layers = merged.layers_of(node, ordered)
        used = names.recorded(name for _, variables in layers for name in variables)
        return replace(node, inventory_variables=used)

    return declaration.with_nodes(map(with_names, nodes))

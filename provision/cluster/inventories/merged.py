"""Lay the groups and variables of the user's inventories under those of the cluster."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

from provision.cluster.inventories import names, passwords, source
from provision.cluster.inventories.logins import first_inventory
from provision.cluster.model.declaration import Declaration, DeclaredNode
from provision.inventory import Host, Inventory, load_inventory
from provision.inventory.inventory import Layers
from provision.inventory.vault import HEADER, is_encrypted
from provision.machines.store import ClusterStore
from provision.runner.connections import resolver

_DEFAULTS = frozenset(
    {"group all (inventory)", "00-reclaimed.yml", "adopted_consul.yml", "proxies.yml"}
)
"""The layers of the cluster's inventory with values that provision has found or chosen itself."""

_LEFT_OUT = (resolver.NAMES - names.PASSWORDS) | names.GENERATED | names.DECLARED
"""The cluster's own inventory has the valid values of these variables."""


def load(store: ClusterStore, declaration: Declaration) -> Inventory:
    """Return the cluster's inventory. It has no hosts if the cluster has not been saved yet.

    Raises:
        LostInventory: an inventory that has settings of the cluster does not exist.
        InventoryError: an inventory is not valid, or cannot be decrypted.
    """
    given, path = passwords.current(), first_inventory(declaration)
    inventory = load_inventory(
        [str(store.inventory)] if store.inventory.exists() else [],
        vault=given.for_vault(path),
        **(given.inventory_settings(path) if path else {}),
    )
    add_to(inventory, store, declaration)
    return inventory


def add_to(inventory: Inventory, store: ClusterStore, declaration: Declaration) -> None:
    """Add the user's groups and variables to the cluster's inventory. See ``load``."""
    sources = read_all(store, declaration)
    if not sources:
        return
    _add_groups(inventory, declaration, sources)
    base = {node.name: layers_of(node, sources) for node in declaration.nodes}

    def with_base(host: Host, own: Layers) -> Layers:
        theirs = base.get(host.name, [])
        given = {name for _, variables in theirs for name in variables}
        return theirs + [
            (label, _without(variables, given) if Path(label).name in _DEFAULTS else variables)
            for label, variables in own
        ]

    inventory.change_layers(with_base)


def add_planned_nodes(inventory: Inventory, store: ClusterStore, declaration: Declaration) -> None:
    """Add the declared nodes that are not saved yet to the cluster's inventory."""
    if planned := [node for node in declaration.nodes if node.name not in inventory.hosts]:
        for node in planned:
            inventory.add_host(node.name, _role_groups(node))
        _add_groups(inventory, declaration, read_all(store, declaration))


def _role_groups(node: DeclaredNode) -> tuple[str, str]:
    if node.is_manager:
        return names.MANAGERS, names.CONSUL_SERVERS
    return names.WORKERS, names.CONSUL_CLIENTS


def _add_groups(
    inventory: Inventory, declaration: Declaration, sources: Mapping[str, Inventory]
) -> None:
    for path, theirs in sources.items():
        members = {node.name for node in declaration.nodes if node.inventory == path}
        members &= inventory.hosts.keys() & theirs.hosts.keys()
        for name in members:
            inventory.hosts[name].source = theirs.hosts[name].source  # for inventory_dir
        for group, hosts in theirs.groups_map().items():
            if group not in ("all", "ungrouped", *names.ROLE_GROUPS):
                inventory.add_group(str(group), [str(name) for name in hosts if name in members])


def read_all(store: ClusterStore, declaration: Declaration) -> dict[str, Inventory]:
    """Return the user's inventories by path. A lost one is left out if it had no settings."""
    nodes = [node for node in declaration.nodes if _has_settings(node)]
    if nodes and not any(node.inventory for node in declaration.nodes):
        raise source.LostInventory(
            f"cluster '{store.name}' has settings from an inventory that this workspace does not "
            "know",
            hint="run `provision up INVENTORY` with a copy of that inventory",
        )
    sources: dict[str, Inventory] = {}
    for path in dict.fromkeys(node.inventory for node in declaration.nodes if node.inventory):
        if Path(path).exists() or any(node.inventory == path for node in nodes):
            sources[path] = source.of_cluster(store, path)
    return sources


def layers_of(node: DeclaredNode, sources: Mapping[str, Inventory]) -> Layers:
    """Return the variables that inventories give a node.

    Settings such as the datacenter must be the same everywhere. The nodes that the first inventory
    does not list therefore get the variables of its group ``all`` and of their roles' groups.
    """
    if not sources:
        return []
    first, own = next(iter(sources.values())), sources.get(node.inventory)

    def layers_in(inventory: Inventory) -> Layers:
        groups = [inventory.groups[name] for name in _role_groups(node) if name in inventory.groups]
        host = inventory.hosts.get(node.name) if inventory is own else None
        with source.without_excerpts():
            return inventory.layers(host or Host("", groups))

    layers: Layers = []
    if own is not first:
        layers += [(label, _without(v, names.PASSWORDS)) for label, v in layers_in(first)]
    if own is not None:
        layers += layers_in(own)
    return [(label, _without(variables, _LEFT_OUT)) for label, variables in layers]


def encrypted_names(store: ClusterStore, declaration: Declaration) -> set[str]:
    """Return the names of the variables whose values may come from a vault."""
    sources = read_all(store, declaration)

    def is_encrypted_file(path: str) -> bool:
        return Path(path).is_file() and is_encrypted(Path(path).read_bytes())

    def is_encrypted_layer(label: str) -> bool:
        if not label.endswith("(inventory)"):
            return is_encrypted_file(label)
        files = (file for path in sources for file in (path, *map(str, Path(path).rglob("*"))))
        return any(is_encrypted_file(file) for file in files if "_vars/" not in file)

    layers = dict(layer for node in declaration.nodes for layer in layers_of(node, sources))
    return {
        name
        for label, variables in layers.items()
        if (is_secret := is_encrypted_layer(label)) or HEADER in str(variables)
        for name, value in variables.items()
        if is_secret or HEADER in str(value)
    }


def _has_settings(node: DeclaredNode) -> bool:
    return any(map(names.is_setting, node.inventory_variables))


def _without(variables: Mapping[str, Any], left_out: Collection[str]) -> dict[str, Any]:
    return {name: value for name, value in variables.items() if name not in left_out}

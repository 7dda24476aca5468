"""Lay the groups and variables of the user's inventories under those of the cluster."""

from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

from provision.cluster.inventories import names, passwords, rehearsal, source, vaults, whole
from provision.cluster.inventories.logins import first_inventory
from provision.cluster.model.declaration import Declaration, DeclaredNode
from provision.inventory import Host, Inventory, load_inventory
from provision.inventory.inventory import Layers
from provision.inventory.model import merge_variables
from provision.inventory.vault import HEADER, is_encrypted
from provision.located import trust
from provision.machines.store import ClusterStore
from provision.paths import is_missing
from provision.runner.connections import resolver

_DEFAULTS = frozenset(
    {"group all (inventory)", "00-reclaimed.yml", "adopted_consul.yml", "proxies.yml"}
)
"""The layers of the cluster's inventory with values that provision has found or chosen itself."""

_GENERATED_LAYER = "the cluster"

_LEFT_OUT = (resolver.NAMES - names.PASSWORDS) | names.GENERATED | names.DECLARED
"""The cluster's own inventory has the valid values of these variables."""

_FOR_PLAYS = resolver.ONLY_FOR_PLAYS | {
    "ansible_become",
    "ansible_become_user",
    "ansible_sudo_user",
}
"""The connection variables that apply to the user's playbooks, but not to the shipped roles."""


def load(store: ClusterStore, declaration: Declaration) -> Inventory:
    """Return the cluster's inventory. It has no hosts if the cluster has not been saved yet.

    Raises:
        LostInventory: an inventory that has settings of the cluster does not exist.
        InventoryError: an inventory is not valid, or cannot be decrypted.
    """
    given, path = passwords.current(), first_inventory(declaration)
    inventory = load_inventory(
        [str(store.inventory)] if store.inventory.exists() else [],
        vault=vaults.of_cluster(store, path),
        **(given.inventory_settings(path) if path else {}),
    )
    add_to(inventory, store, declaration)
    return inventory


def add_to(
    inventory: Inventory,
    store: ClusterStore,
    declaration: Declaration,
    sources: Mapping[str, Inventory] | None = None,
    *,
    keeps_become: bool = False,
) -> None:
    """Add the user's groups and variables to the cluster's inventory. See ``load``.

    Parameters:
        sources: the user's inventories by path. The default is ``read_all``.
        keeps_become: let these inventories decide which user runs the tasks.
    """
    if sources is None:
        sources = read_all(store, declaration)
    if not sources:
        return
    origins = {node.name: sources.get(node.inventory) for node in declaration.nodes}
    left_out = _LEFT_OUT - _FOR_PLAYS if keeps_become else _LEFT_OUT
    base = {node.name: layers_of(node, sources) for node in declaration.nodes}
    labels = {node.name: node.labels for node in declaration.nodes}
    first = next(iter(sources.values()))
    real_hosts = rehearsal.real_hosts(first) if declaration.inventory_machines else None
    _add_groups(inventory, declaration, sources)

    def with_base(host: Host, own: Layers) -> Layers:
        theirs = base.get(host.name, [])
        if real_hosts:
            theirs, own = _without_links(real_hosts, store, host, theirs, own)
        given = _combined(theirs, merges=inventory.merges)
        layers = list(theirs)
        origin = origins.get(host.name)
        if origin is not None and host.name in origin.hosts and not real_hosts:
            written = whole.layers_in(origin, inventory, host, origin.hosts[host.name].vars)
            own = _without_overridden(own, written)
            if origin is first:
                layers = []
            layers += [(label, _without(variables, left_out)) for label, variables in written]
        if host.name in base:
            kept = {name: given[name] for name in names.KEPT_BY_SWARM if name in given}
            layers.append((_GENERATED_LAYER, {"provision_inventory_settings": kept}))
        has_both_labels = labels.get(host.name) and given.get(names.LABELS)
        for label, variables in own:
            if Path(label).name in _DEFAULTS:
                layers.append((label, _without(variables, given)))
            elif variables is host.vars and has_both_labels:
                layers.append((label, _with_both_labels(variables)))
            else:
                layers.append((label, variables))
        return layers

    inventory.change_layers(with_base)


def _without_overridden(own: Layers, written: Layers) -> Layers:
    """Return the cluster's layers without the values that the user's inventory overrides.

    The group_vars beside a playbook are among both lists. They override the cluster's settings,
    but not the host variables of the user's inventory.
    """
    files = {label for label, _ in written if not label.endswith("(inventory)")}
    winners = {name: label for label, variables in written for name in variables}
    layers: Layers = []
    for label, variables in own:
        overridden = set()
        if label in files:
            overridden = {name for name in variables if winners.get(name) != label}
        layers.append((label, _without(variables, overridden) if overridden else variables))
    return layers


def _without_links(
    real_hosts: rehearsal.RealHosts, store: ClusterStore, host: Host, theirs: Layers, own: Layers
) -> tuple[Layers, Layers]:
    """Return both lists of layers without the user's variables that lead to real hosts.

    The layers of the cluster's inventory include the group_vars and host_vars beside a playbook.
    """
    folder = store.directory.resolve()

    def is_users(label: str) -> bool:
        if label.endswith("(inventory)"):
            return False
        return not Path(label).resolve().is_relative_to(folder)

    beside_playbook = {label: variables for label, variables in own if is_users(label)}
    users_variables = _combined([*theirs, *beside_playbook.items()])
    dropped = real_hosts.links(real_hosts.rendered(host, users_variables))
    theirs = [(label, rehearsal.without(variables, dropped)) for label, variables in theirs]
    own = [
        (label, rehearsal.without(variables, dropped) if label in beside_playbook else variables)
        for label, variables in own
    ]
    return [*theirs, (_GENERATED_LAYER, {"cluster_is_created": True})], own


def _with_both_labels(variables: Mapping[str, Any]) -> dict[str, Any]:
    """Let the labels of `node label` add to those of the inventory, which may be a template."""
    template = "{{ provision_inventory_settings.swarm_node_labels | combine(provision_labels) }}"
    stored = variables.get(names.LABELS, {})
    return {**variables, "provision_labels": stored, names.LABELS: trust(template)}


def _combined(layers: Layers, *, merges: bool = False) -> dict[str, Any]:
    combined: dict[str, Any] = {}
    for _, variables in layers:
        combined = merge_variables(combined, variables) if merges else {**combined, **variables}
    return combined


def add_planned_nodes(inventory: Inventory, store: ClusterStore, declaration: Declaration) -> None:
    """Add the declared nodes that are not saved yet to the cluster's inventory."""
    planned = [node for node in declaration.nodes if node.name not in inventory.hosts]
    if not planned:
        return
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
    paths = dict.fromkeys(node.inventory for node in declaration.nodes if node.inventory)
    with_settings = [node for node in declaration.nodes if _has_settings(node)]
    if with_settings and not paths:
        raise source.LostInventory(
            f"cluster '{store.name}' has settings from an inventory that this workspace does not "
            "know",
            hint="run `provision up INVENTORY` with a copy of that inventory",
        )
    sources: dict[str, Inventory] = {}
    for path in paths:
        had_settings = any(node.inventory == path for node in with_settings)
        if had_settings or not is_missing(path):
            sources[path] = source.of_cluster(store, path)
    return sources


def layers_of(node: DeclaredNode, sources: Mapping[str, Inventory]) -> Layers:
    """Return the variables that inventories give a node.

    Settings such as the datacenter must be the same everywhere. The nodes that the first inventory
    does not list therefore get the variables of its group ``all`` and of their roles' groups.
    """
    if not sources:
        return []
    first = next(iter(sources.values()))
    own = sources.get(node.inventory)

    def layers_in(inventory: Inventory) -> Layers:
        groups = [inventory.groups[name] for name in _role_groups(node) if name in inventory.groups]
        host = inventory.hosts.get(node.name) if inventory is own else None
        with source.without_excerpts():
            return inventory.layers(host or Host("", groups))

    layers: Layers = []
    if own is not first:
        for label, variables in layers_in(first):
            layers.append((label, _without(variables, names.PASSWORDS)))
    if own is not None:
        layers += layers_in(own)
    return [(label, _without(variables, _LEFT_OUT)) for label, variables in layers]


def for_machines(
    store: ClusterStore, declaration: Declaration, variables: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the variables of provision.yaml without those that lead to real hosts."""
    inventory = next(iter(read_all(store, declaration).values()), None) or load_inventory([])
    return rehearsal.without(variables, rehearsal.real_hosts(inventory).links(variables))


def encrypted_names(store: ClusterStore, declaration: Declaration) -> set[str]:
    """Return the names of the variables whose values may come from a vault."""
    sources = read_all(store, declaration)

    def is_encrypted_file(path: str) -> bool:
        return Path(path).is_file() and is_encrypted(Path(path).read_bytes())

    def is_encrypted_layer(label: str) -> bool:
        if not label.endswith("(inventory)"):
            return is_encrypted_file(label)
        for path in sources:
            for file in (path, *map(str, Path(path).rglob("*"))):
                has_own_layer = "_vars/" in file
                if not has_own_layer and is_encrypted_file(file):
                    return True
        return False

    layers = dict(layer for node in declaration.nodes for layer in layers_of(node, sources))
    encrypted: set[str] = set()
    for label, variables in layers.items():
        if is_encrypted_layer(label):
            encrypted.update(variables)
        elif HEADER in str(variables):
            encrypted.update(name for name, value in variables.items() if HEADER in str(value))
    return encrypted


def _has_settings(node: DeclaredNode) -> bool:
    return any(map(names.is_setting, node.inventory_variables))


def _without(variables: Mapping[str, Any], left_out: Collection[str]) -> dict[str, Any]:
    return {name: value for name, value in variables.items() if name not in left_out}

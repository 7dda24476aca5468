"""Lay a cluster's settings over the user's inventory, which keeps its hosts and its logins."""

from collections.abc import Mapping
from typing import Any

from provision.cluster.inventories import names, rehearsal, whole
from provision.inventory import Host, Inventory
from provision.inventory.inventory import Layers

_CONNECTION_PREFIXES = ("ansible_", "provision_ssh_")


def add_settings(inventory: Inventory, of_cluster: Inventory) -> None:
    """Give the hosts that are nodes the roles and variables that they have in their cluster."""
    nodes = [name for name in of_cluster.hosts if name in inventory.hosts]
    for group in names.ROLE_GROUPS:
        members = of_cluster.groups_map().get(group, ())
        inventory.add_group(group, [name for name in members if name in nodes])

    def with_settings(host: Host, layers: Layers) -> Layers:
        if host.name not in nodes:
            return layers
        node = of_cluster.hosts[host.name]
        for folder in inventory.playbook_folders:  # Their variables keep their precedence.
            of_cluster.load_adjacent(folder)
        settings = {}
        for name, value in of_cluster.variables(node).items():
            is_for_connection = str(name).startswith(_CONNECTION_PREFIXES)
            if not is_for_connection and _is_of_cluster(str(name), layers):
                settings[name] = value
        return [*layers, ("the cluster", settings)]

    inventory.change_layers(with_settings)
    inventory.consul = of_cluster.consul


def add_rehearsals_settings(inventory: Inventory, of_cluster: Inventory) -> None:
    """Like ``add_settings``, and take away the members and settings that `up` has left out."""
    written, own = inventory.groups_map(), of_cluster.groups_map()
    written_roles = [name for name in names.ROLE_GROUPS if name in written]
    groups = [name for name in written_roles if written[name] != own.get(name)]
    if groups:
        whole.empty_groups(inventory, groups)

    def without_dropped(host: Host, layers: Layers) -> Layers:
        if host.name not in of_cluster.hosts:
            return layers
        return [(label, _never_dropped(variables)) for label, variables in layers]

    inventory.change_layers(without_dropped)
    add_settings(inventory, of_cluster)  # It adds those of them that the cluster has kept.


def _never_dropped(variables: Mapping[str, Any]) -> dict[str, Any]:
    return {
        name: value for name, value in variables.items() if not rehearsal.may_be_dropped(str(name))
    }


def _is_of_cluster(name: str, layers: Layers) -> bool:
    """Return whether the cluster decides a variable. The user's own may come from other sources."""
    is_for_roles = names.is_setting(name) or name in names.GENERATED or name in names.DECLARED
    if is_for_roles:
        return True
    is_written_by_user = any(name in variables for _, variables in layers)
    return not is_written_by_user

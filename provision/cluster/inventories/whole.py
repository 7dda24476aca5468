"""Show a playbook on a cluster of servers the user's whole inventory, in its own order.

The cluster's inventory has only the nodes. A template that lists other hosts, such as databases,
would drop them from the servers' files.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace

from provision.cluster.inventories import names
from provision.inventory import Host, Inventory
from provision.inventory.inventory import Layers
from provision.inventory.model import Group, InventoryData

_AUTOMATIC_GROUPS = ("all", "ungrouped")
_SWARM_GROUPS = (names.MANAGERS, names.WORKERS)
_CONSUL_GROUPS = (names.CONSUL_SERVERS, names.CONSUL_CLIENTS)


def add_other_hosts(
    inventory: Inventory, sources: Sequence[Inventory], *, keeps_roles: bool
) -> set[str]:
    """Give a cluster's inventory the hosts and groups of the user's, and return the added hosts.

    Parameters:
        keeps_roles: keep the members and the order of the four groups of roles. The shipped roles
            wait for each member, and put the registry and monitoring on the first one.
    """
    origins: dict[str, Inventory] = {}
    for source in sources:
        for name in source.hosts.keys() - inventory.hosts.keys():
            origins.setdefault(name, source)

    def arrange(own: InventoryData) -> InventoryData:
        data = own.new()
        for source in sources:
            _copy_hosts(data, source, own)
            _copy_groups(data, source, skipped=names.ROLE_GROUPS if keeps_roles else ())
        _add_nodes(data, own)
        return data

    def with_own_variables(host: Host, layers: Layers) -> Layers:
        if host.name not in origins:
            return layers
        return layers_in(origins[host.name], inventory, host, host.vars)

    inventory.arrange(arrange)
    inventory.change_layers(with_own_variables)
    return set(origins)


def follow_order(inventory: Inventory, sources: Sequence[Inventory], *, keeps_roles: bool) -> None:
    """Give `all` and the groups of roles the order of the user's inventories, and add no host.

    Parameters:
        keeps_roles: as for ``add_other_hosts``.
    """

    def arrange(own: InventoryData) -> InventoryData:
        for name in ("all", *(() if keeps_roles else names.ROLE_GROUPS)):
            group = own.group(name)
            members = {host.name: host for host in group.members()}
            written = [host for source in sources for host in source.groups_map().get(name, ())]
            for host in dict.fromkeys([*written, *members]):
                if host in members:
                    group.remove_host(members[host])
                    group.add_host(members[host])
        return own

    inventory.arrange(arrange)


def empty_groups(inventory: Inventory, groups: Collection[str]) -> None:
    """Take all hosts and children out of some groups, which keep their variables."""

    def arrange(written: InventoryData) -> InventoryData:
        data = written.new()
        source = Inventory(written)
        _copy_hosts(data, source, written)
        _copy_groups(data, source, skipped=groups)
        for name, group in written.groups.items():
            data.groups[name].vars = group.vars
        return data

    inventory.arrange(arrange)


def layers_in(
    source: Inventory, inventory: Inventory, host: Host, variables: dict[str, object]
) -> Layers:
    """Return the variables that a playbook would see for a host if it ran on the user's inventory.

    Parameters:
        inventory: the one of the run, which knows the playbook's folder and the groups that
            ``group_by`` has added.
        variables: the host's own variables in the user's inventory.
    """
    listed = source.hosts[host.name]
    added_groups = [
        source.groups.get(group.name, group)
        for group in host.groups
        if group.name not in (*_AUTOMATIC_GROUPS, *names.ROLE_GROUPS)
    ]
    groups = [*listed.groups, *added_groups]
    return source.beside(inventory).layers(replace(listed, groups=groups, vars=variables))


def _copy_hosts(data: InventoryData, source: Inventory, own: InventoryData) -> None:
    for name, host in source.hosts.items():
        if name not in data.hosts:
            variables = own.hosts[name].vars if name in own.hosts else dict(host.vars)
            data.hosts[name] = replace(host, groups=[], vars=variables)
    for name in source.groups_map()["all"]:
        data.groups["all"].add_host(data.hosts[name])


def _copy_groups(data: InventoryData, source: Inventory, skipped: Collection[str]) -> None:
    for name, group in source.groups.items():
        data.groups.setdefault(name, Group(name, priority=group.priority, at=group.at))
    for name, group in source.groups.items():
        if name in skipped:
            continue
        parent = data.groups[name]
        for child in (data.groups[child.name] for child in group.children):
            if not child.contains(parent):  # Two inventories may nest their groups differently.
                parent.add_child(child)
        for host in group.hosts:
            parent.add_host(data.hosts[host.name])


def _add_nodes(data: InventoryData, own: InventoryData) -> None:
    """Add the nodes that the user's inventories lack, and the roles that they leave open."""
    for name, host in own.hosts.items():
        node = data.hosts.setdefault(name, replace(host, groups=[]))
        data.groups["all"].add_host(node)
    data.groups["all"].vars = own.groups["all"].vars
    for alternatives in (_SWARM_GROUPS, _CONSUL_GROUPS):
        groups = [data.group(name) for name in alternatives]
        declared = {host.name for group in groups for host in group.members()}
        for group in groups:
            for host in own.group(group.name).members():
                if host.name not in declared:
                    group.add_host(data.hosts[host.name])

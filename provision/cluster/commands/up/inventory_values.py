"""Read the values in the users' inventories that `up` stores in the declaration."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from provision.cluster.cluster import Cluster
from provision.cluster.commands.up import inventory_resets
from provision.cluster.inventories import merged, names, passwords, source
from provision.cluster.model.declaration import Declaration
from provision.errors import UsageError
from provision.inventory import Inventory
from provision.runner.keywords import as_bool

Hosts = Mapping[str, Inventory]
"""The inventory of each node that one lists."""


@dataclass(frozen=True, slots=True)
class Switch:
    """A setting of the whole cluster that an inventory turns on or off.

    Parameters:
        field: the field of the declaration that stores it.
        is_on: the value of the variable.
    """

    variable: str
    field: str
    is_on: bool

    @property
    def field_value(self) -> bool:
        """Return the value of the field, which may say the opposite of the variable."""
        return not self.is_on if self.field == "insecure_consul" else self.is_on

    def holds_in(self, declaration: Declaration) -> bool:
        """Return whether a declaration has this value."""
        return bool(getattr(declaration, self.field)) == self.field_value

    def differs(self, before: Declaration, after: Declaration) -> bool:
        """Return whether two declarations disagree about this setting."""
        return self.holds_in(before) != self.holds_in(after)


def hosts_of(cluster: Cluster) -> Hosts:
    """Return the inventory of each node that one lists."""
    sources = merged.read_all(cluster.store, cluster.declaration)
    paths = {node.name: node.inventory for node in cluster.declaration.nodes}
    return listed_hosts(paths, sources)


def listed_hosts(paths: Mapping[str, str], sources: Mapping[str, Inventory]) -> Hosts:
    """Return the inventories that still list their nodes. ``paths`` has the path of each node's."""
    return {
        name: sources[path]
        for name, path in paths.items()
        if path in sources and name in sources[path].hosts
    }


def value_of(inventory: Inventory, name: str, variable: str) -> Any:
    """Return a rendered variable that the inventory gives a host, or None."""
    host = inventory.hosts[name]
    with source.without_excerpts():
        if variable not in inventory.variables(host):
            return None
        extra = dict(passwords.current().variables)
        extra.pop(variable, None)
        value = source.scope_of(inventory, host, extra, inventory.vault)[variable]
    return None if value == "" else value


def switches(hosts: Hosts) -> list[Switch]:
    """Return the switches that the inventories set. Raises UsageError if hosts disagree."""
    result = []
    for variable, field in names.SWITCHES.items():
        values = {name: value_of(inventory, name, variable) for name, inventory in hosts.items()}
        hosts_by_value = {as_bool(v): name for name, v in values.items() if v is not None}
        if len(hosts_by_value) > 1:
            raise UsageError(
                f"{variable} is true for {hosts_by_value[True]} and false for "
                f"{hosts_by_value[False]}, but it applies to the whole cluster",
                hint="set it only for the group all",
            )
        result += [Switch(variable, field, is_on) for is_on in hosts_by_value]
    return result


def given_values(hosts: Hosts) -> inventory_resets.Given:
    """Return each node's switches and availability as the text that the declaration records."""
    given: dict[str, dict[str, str]] = {name: {} for name in hosts}
    for name, inventory in hosts.items():
        for variable in inventory_resets.VARIABLES:
            value = value_of(inventory, name, variable)
            if value is None:
                continue
            if variable in names.SWITCHES:
                value = as_bool(value)
            given[name][variable] = str(value).lower()
    return given

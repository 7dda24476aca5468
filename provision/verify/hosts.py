"""Select the nodes of a test file, and look up their variables, in the cluster's inventory."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from copy import deepcopy
from functools import cached_property
from typing import TYPE_CHECKING, Any

from provision.errors import UsageError

if TYPE_CHECKING:
    from provision.inventory import Inventory

_SCHEMES = ("ansible", "ssh", "safe-ssh", "paramiko", "docker")
"""testinfra's connections whose host can be a node. provision uses its own connection for all."""


class _Variables(dict[str, Any]):
    """Variables that show only their names in pytest's explanations, because some are secret."""

    def __repr__(self) -> str:
        return f"<variables {', '.join(self)}>"


class NodeInventory:
    """The groups and variables of nodes. The inventory is read only if a test needs it.

    Parameters:
        load: returns the cluster's inventory; without it, nodes have no groups or variables.
    """

    def __init__(self, nodes: Sequence[str], load: Callable[[], Inventory] | None = None) -> None:
        self._nodes = nodes
        self._load = load

    def select(self, specifications: object) -> list[str]:
        """Return the nodes that a value of ``testinfra_hosts`` selects, in the cluster's order.

        Raises:
            ProvisionError: the value is invalid, or names something that is no node or group.
        """
        if isinstance(specifications, str):
            specifications = [specifications]
        entries = list(specifications) if isinstance(specifications, Iterable) else [None]
        selected: set[str] = set()
        for entry in entries:
            if not isinstance(entry, str):
                raise UsageError("it is not a list of strings", hint=self._hint())
            selected |= self._match(entry)
        return [name for name in self._nodes if name in selected]

    def variables(self, node: str) -> dict[str, Any]:
        """Return a node's variables as testinfra's Ansible connection does: without rendering."""
        groups = {name: sorted(hosts) for name, hosts in self._inventory.groups_map().items()}
        variables = {
            "inventory_hostname": node,
            "group_names": sorted(name for name, hosts in groups.items() if node in hosts),
            "groups": groups,
            **deepcopy(self._hostvars.get(node, {})),
        }
        return _Variables(variables)

    def _match(self, entry: str) -> set[str]:
        scheme, separator, pattern = entry.partition("://")
        if not separator:
            pattern = entry
        elif scheme in _SCHEMES:
            pattern = pattern.partition("?")[0].rpartition("@")[2]
        else:
            raise UsageError(f"'{entry}' is not a node of the cluster", hint=self._hint())
        for name, _ in self._inventory.unknown_names(pattern):
            raise UsageError(f"the cluster has no node or group '{name}'", hint=self._hint())
        names = {host.name for host in self._inventory.match(pattern)}
        if not pattern.strip() or (names and names.isdisjoint(self._nodes)):
            raise UsageError(f"'{entry}' is not a node of the cluster", hint=self._hint())
        return names

    def _hint(self) -> str:
        from provision import grouping

        groups = ", ".join(sorted(set(self._inventory.groups) - {"ungrouped"}))
        return f"list nodes ({grouping.names(self._nodes)}) or groups ({groups})"

    @cached_property
    def _inventory(self) -> Inventory:
        from provision.inventory.sources import load_inventory

        return self._load() if self._load else load_inventory([",".join(self._nodes) + ","])

    @cached_property
    def _hostvars(self) -> dict[str, dict[str, Any]]:
        from provision.inventory.export import as_list

        return dict(as_list(self._inventory)["_meta"]["hostvars"])

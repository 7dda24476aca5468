"""Select the nodes of a test file, and look up their variables, in the cluster's inventory."""

import re
from collections.abc import Callable, ItemsView, Iterable, Mapping, Sequence, ValuesView
from copy import deepcopy
from functools import cached_property
from typing import Any

from provision.errors import InventoryError, UsageError
lazy from provision import grouping
lazy from provision.inventory import Inventory
lazy from provision.inventory.export import as_list
lazy from provision.inventory.sources import load_inventory

_SCHEMES = ("ansible", "ssh", "safe-ssh", "paramiko", "docker")
"""testinfra's connections whose host can be a node. provision uses its own connection for all."""


class _Variables(dict[str, Any]):
    """Variables that show only their names in pytest's explanations, because some are secret."""

    def __repr__(self) -> str:
        return f"<variables {', '.join(self)}>"

    def copy(self) -> _Variables:
        return _Variables(self)

    def values(self) -> Any:
        return _Values(self)

    def items(self) -> Any:
        return _Items(self)


# These inherit a repr that shows the repr of the mapping.
class _Values(ValuesView[Any]):
    pass


class _Items(ItemsView[str, Any]):
    pass


def explain_comparison(operator: str, left: object, right: object) -> list[str] | None:
    """Explain a failed comparison of all variables without values; return None for others."""
    if not any(isinstance(side, _Variables | _Values | _Items) for side in (left, right)):
        return None
    lines = [f"{left!r} {operator} {right!r}"]
    if operator == "==" and isinstance(left, Mapping) and isinstance(right, Mapping):
        names = [
            str(name)
            for name in {**left, **right}
            if name not in left or name not in right or left[name] != right[name]
        ]
        lines.append(f"these variables differ: {', '.join(names)}")
    return lines


class NodeInventory:
    """The groups and variables of nodes. The inventory is read only if a test needs it.

    Parameters:
        load: returns the cluster's inventory; without it, nodes have no groups or variables.
    """

    def __init__(self, nodes: Sequence[str], load: Callable[[], Inventory] | None = None) -> None:
        self._nodes = nodes
        self._load = load

    def select(self, specifications: object, warn: Callable[[str], None]) -> list[str]:
        """Return the nodes that a value of ``testinfra_hosts`` selects, in the cluster's order.

        Raises:
            UsageError: an entry names nothing in the inventory.
            ProvisionError: the inventory cannot be read.
        """
        if isinstance(specifications, str) or not isinstance(specifications, Iterable):
            specifications = [specifications]
        selected = {name for entry in specifications for name in self._match(entry)}
        if not selected:
            warn(f"testinfra_hosts matches no node, so tests with host are skipped; {self._hint()}")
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

    def _match(self, entry: object) -> set[str]:
        """Return the nodes of an entry. A host without a machine is none."""
        inventory, pattern = self._inventory, _pattern(entry)
        if not pattern:
            raise self._refusal(f"{_shown(entry)} is no node or group")
        try:
            unknown = [name for name, _ in inventory.unknown_names(pattern)]
            names = {host.name for host in inventory.match(pattern)}
        except InventoryError as error:
            raise self._refusal(f"{_shown(entry)} is not valid: {error.message}") from None
        if unknown:
            raise self._refusal(f"{unknown[0]!r} is no node or group")
        return names.intersection(self._nodes)

    def _refusal(self, problem: str) -> UsageError:
        return UsageError(problem, hint=f"{self._hint()}, or give `provision test` --group NAME")

    def _hint(self) -> str:
        groups = ", ".join(sorted(set(self._inventory.groups) - {"ungrouped"}))
        return f"list nodes ({grouping.names(self._nodes)}) or groups ({groups})"

    @cached_property
    def _inventory(self) -> Inventory:
        return self._load() if self._load else load_inventory([",".join(self._nodes) + ","])

    @cached_property
    def _hostvars(self) -> dict[str, dict[str, Any]]:
        return dict(as_list(self._inventory)["_meta"]["hostvars"])


def _pattern(entry: object) -> str:
    """Return the host pattern in an entry of ``testinfra_hosts``; "" if it has none."""
    if not isinstance(entry, str):
        return ""
    scheme, separator, address = entry.partition("://")
    if not separator:
        return entry.strip()
    if scheme not in _SCHEMES:
        return ""
    return re.sub(r":\d+$", "", address.partition("?")[0].rpartition("@")[2])


def _shown(entry: object) -> str:
    """Return an entry without its user and options, which can contain passwords."""
    return repr(re.sub(r"(?<=://).*@|\?.*", "", entry) if isinstance(entry, str) else entry)

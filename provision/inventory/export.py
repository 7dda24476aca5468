"""Export an inventory in the formats of ``ansible-inventory``."""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from provision.inventory.inventory import Inventory
from provision.inventory.model import Group, Host
from provision.located import VaultText


def as_list(
    inventory: Inventory, variables_of: Callable[[Host], Mapping[str, Any]] | None = None
) -> dict[str, Any]:
    """Return the groups with their hosts and children, and the hosts' variables in ``_meta``.

    Parameters:
        variables_of: replaces ``Inventory.variables``.
    """
    variables_of = variables_of or inventory.variables
    hostvars = {
        host.name: _json_value(variables_of(host))
        for host in inventory.hosts.values()
        if inventory.variables(host)
    }
    exported: dict[str, Any] = {"_meta": {"hostvars": hostvars, "profile": "inventory_legacy"}}
    queue = [inventory.groups["all"]]
    while queue:
        group = queue.pop(0)
        if group.name in exported:
            continue
        body: dict[str, list[str]] = {}
        if hosts := [host.name for host in group.hosts]:
            body["hosts"] = hosts
        if children := [child.name for child in group.children]:
            body["children"] = children
        if body:
            exported[group.name] = body
        queue[:0] = group.children
    if "all" in exported:
        exported["all"].pop("hosts", None)
    return exported


def as_graph(inventory: Inventory) -> str:
    """Return the groups and hosts as an indented tree."""
    return "\n".join(_lines(inventory.groups["all"], 0)) + "\n"


def _lines(group: Group, depth: int) -> Iterator[str]:
    yield f"{_indent(depth)}@{group.name}:"
    for child in group.children:
        yield from _lines(child, depth + 1)
    if group.name != "all":
        for host in group.hosts:
            yield f"{_indent(depth + 1)}{host.name}"


def _indent(depth: int) -> str:
    return "  |" * depth + ("--" if depth else "")


def _json_value(value: Any) -> Any:
    """Return a value for JSON. Encrypted text stays encrypted, under ``__ansible_vault``."""
    if isinstance(value, VaultText):
        return {"__ansible_vault": str(value)}
    if isinstance(value, str):
        return str(value)
    if isinstance(value, dict):
        return {str(key): _json_value(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_json_value(item) for item in value]
    if value is None or isinstance(value, bool | int | float):
        return value
    return str(value)

"""Undo the switches and availabilities that an inventory has set, and no longer has.

The roles undo other settings themselves; ``roles/swarm/tasks/inventory.yml`` does it for labels.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import Any

from provision.cluster.inventories import names
from provision.cluster.model.changes import Change
from provision.cluster.model.declaration import Declaration
from provision.cluster.model.request import ClusterRequest

RESET = "reset"
VARIABLES = (*names.SWITCHES, names.AVAILABILITY)

Given = Mapping[str, Mapping[str, str]]
"""The values of ``VARIABLES`` that inventories have, for each node that one lists."""


def without_lost_switches(
    request: ClusterRequest, present: Declaration | None, given: Given
) -> ClusterRequest:
    """Return the request with the default of each lost switch, unless it has a value itself."""
    lost = {variable for name in given for variable in _lost(present, name, given)}
    lost -= {variable for values in given.values() for variable in values}
    defaults: dict[str, Any] = {}
    for variable, field in names.SWITCHES.items():
        if variable in lost and getattr(request, field) is None:
            is_set_by_default = field == "has_consul"
            defaults[field] = is_set_by_default
    return replace(request, **defaults)


def recorded(declaration: Declaration, present: Declaration | None, given: Given) -> Declaration:
    """Return the declaration without lost availabilities, and with what inventories have set."""
    nodes = []
    for node in declaration.nodes:
        if node.name not in given:
            nodes.append(node)
            continue
        stored = _stored(declaration, node.name)
        in_effect = {key: text for key, text in given[node.name].items() if stored[key] == text}
        is_lost = names.AVAILABILITY in _lost(present, node.name, given)
        availability = None if is_lost else node.availability
        nodes.append(replace(node, availability=availability, inventory_values=in_effect))
    return declaration.with_nodes(nodes)


def changes(before: Declaration, after: Declaration, given: Given) -> Iterator[Change]:
    """Yield a change for each value that goes back to its default."""
    for name in given:
        for variable in _lost(before, name, given):
            old, new = _stored(before, name)[variable], _stored(after, name)[variable]
            if old != new:
                yield Change(RESET, name, f"no longer in the inventory: {variable}: {old} -> {new}")


def _lost(present: Declaration | None, name: str, given: Given) -> Collection[str]:
    """Return the variables that a node's inventory has lost, unless a command has changed them."""
    if present is None or name not in present.names:
        return ()
    stored = _stored(present, name)
    earlier = present.node(name).inventory_values
    unchanged = [variable for variable, text in earlier.items() if stored.get(variable) == text]
    return [variable for variable in unchanged if variable not in given[name]]


def _stored(declaration: Declaration, name: str) -> dict[str, str]:
    """Return the values of ``VARIABLES`` that apply to a node."""
    values = {names.AVAILABILITY: declaration.resolve(declaration.node(name)).availability}
    for variable, field in names.SWITCHES.items():
        is_set = bool(getattr(declaration, field))
        is_on = not is_set if field == "insecure_consul" else is_set
        values[variable] = str(is_on).lower()
    return values

"""Bring ``state.json`` from each earlier format to the next one."""

from collections.abc import Callable, Mapping
from typing import Any

from provision.machines.destination import Destination
from provision.machines.migrations.shape import to_declaration

Document = dict[str, Any]


def _add_published_ports(document: Document) -> None:
    """Format 1 was written both with and without the ports that a remote Engine publishes."""
    for record in document.get("machines", {}).values():
        record["endpoint"].setdefault("published", {})


def _list_nodes(document: Document) -> None:
    """Format 2 described the nodes in counts and parallel lists."""
    document["declaration"] = to_declaration(document.pop("shape", {}), document["cluster"])


def _add_destinations(document: Document) -> None:
    """Format 3 did not distinguish the endpoints of servers from those of created machines."""
    drivers = {
        node["name"]: node.get("driver") for node in document["declaration"].get("nodes", ())
    }
    for name, record in document.get("machines", {}).items():
        if (drivers.get(name) or document["driver"]) == "static":
            add_destination(record["endpoint"])


def add_destination(endpoint: Document) -> Document:
    """Give the JSON of a server's endpoint a destination, if it is from format 3 or earlier."""
    destination = Destination(endpoint["address"], endpoint["user"], endpoint.get("port", 22))
    endpoint.setdefault("destination", str(destination))
    return endpoint


MIGRATIONS: Mapping[int, Callable[[Document], None]] = {
    1: _add_published_ports,
    2: _list_nodes,
    3: _add_destinations,
    4: lambda document: None,  # Formats 5 and 6 only add fields, which have defaults.
    5: lambda document: None,
}
"""Functions that change a document of a format into one of the next format.

To change the layout of the state, including the declaration, add a function. Exports contain the
state, so they need a new number too. See docs/reference/formats.md.
"""

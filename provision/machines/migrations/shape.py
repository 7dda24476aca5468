"""Convert between the ``shape`` of state formats 1 and 2 and the ``declaration`` of format 3.

A shape has counts and parallel lists where a declaration has one entry per node.
"""

from collections.abc import Mapping
from typing import Any

_SIZE = {"cpus": 2, "memory": 2048, "disk": None, "image": None}
_MACHINE: dict[str, Any] = {**_SIZE, "options": {}, "tls_sans": []}
_NAMED = ("name", "index", "driver", *_MACHINE)
_OF_INVENTORY = ("is_inventory_machine", "host_name", "inventory")
_SETTINGS = {"subnet": None, "insecure_consul": False, "drain_managers": False, "autolock": None}
_LISTS = {"nodes", "numbers", "named", "managers", "leaders", "releases", "availability", "labels"}
_PLAIN = "plain_machines"
"""Only a shape that has such machines has this key. They are the same as in a declaration."""

_LAST_NUMBER = 100
"""An import has stored numbered nodes as named ones. Only their index tells them apart."""


def to_declaration(shape: Mapping[str, Any], cluster: str) -> dict[str, Any]:
    """Return the declaration with the same nodes as a shape.

    Raises:
        TypeError, KeyError, AttributeError, ValueError: the shape is not valid.
    """
    if unknown := shape.keys() - {*_SIZE, *_SETTINGS, *_LISTS, "has_consul", _PLAIN}:
        raise TypeError(f"a shape has no {min(unknown)}")
    defaults = {name: shape.get(name, default) for name, default in _SIZE.items()}
    releases = {int(number): image for number, image in shape.get("releases", {}).items()}
    nodes: list[dict[str, Any]] = [
        {
            **_MACHINE,
            **defaults,
            "name": f"{cluster}-node-{number}",
            "index": number,
            "driver": None,
            "image": releases.get(number, defaults["image"]),
        }
        for number in shape.get("numbers") or range(1, shape.get("nodes", 3) + 1)
    ]
    nodes += [{**_MACHINE, **entry} for entry in shape.get("named", ())]
    indexes = [node["index"] for node in nodes]
    leaders = set(shape.get("leaders", ())) & set(indexes) or indexes[: shape.get("managers", 3)]
    for node in nodes:
        node["role"] = "manager" if node["index"] in leaders else "worker"
        node["availability"] = shape.get("availability", {}).get(node["name"])
        node["labels"] = shape.get("labels", {}).get(node["name"], {})
        node["is_numbered"] = _is_counted(node) or node["index"] <= _LAST_NUMBER
    settings = {name: shape.get(name, default) for name, default in _SETTINGS.items()}
    return {"nodes": nodes, "defaults": defaults, **settings, **_plain_machines(shape)}


def to_shape(declaration: Mapping[str, Any]) -> dict[str, Any]:
    """Return the shape with the same nodes as a declaration."""
    nodes, defaults = declaration["nodes"], declaration["defaults"]
    counted = [node for node in nodes if _is_counted(node)]
    named = [node for node in nodes if not _is_counted(node)]
    numbers = [node["index"] for node in counted]
    indexes = [node["index"] for node in (*counted, *named)]
    leaders = [node["index"] for node in (*counted, *named) if node["role"] == "manager"]
    return {
        **defaults,
        **{name: declaration[name] for name in _SETTINGS},
        **_plain_machines(declaration),
        "nodes": len(numbers),
        "numbers": [] if numbers == list(range(1, len(numbers) + 1)) else numbers,
        "named": [_named_entry(node) for node in named],
        "managers": len(leaders),
        "leaders": [] if leaders == indexes[: len(leaders)] else leaders,
        "releases": {
            str(node["index"]): node["image"]
            for node in counted
            if node["image"] != defaults["image"]
        },
        "availability": {n["name"]: n["availability"] for n in nodes if n["availability"]},
        "labels": {node["name"]: node["labels"] for node in nodes if node["labels"]},
    }


def _plain_machines(values: Mapping[str, Any]) -> dict[str, Any]:
    return {_PLAIN: list(values[_PLAIN])} if values.get(_PLAIN) else {}


def _is_counted(node: Mapping[str, Any]) -> bool:
    return node["driver"] is None and not node.get("is_inventory_machine")


def _named_entry(node: Mapping[str, Any]) -> dict[str, Any]:
    names = (*_NAMED, *_OF_INVENTORY) if node.get("is_inventory_machine") else _NAMED
    return {name: node[name] for name in names}

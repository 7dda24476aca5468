"""Merge the role's settings into those of the user, and separate them again.

An edit is a setting that the role wrote: ``{"path", "new"}`` for a value, with ``old`` if it
replaced one of the user, or ``{"path", "item"}`` for an item of a list. An edit belongs to the role
only while the file still has that value.
"""

from __future__ import annotations

import copy
import json
import re

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence
    from typing import Any, TypedDict  # novermin

    Settings = dict[str, Any]
    Keys = tuple[str, ...]

    class Edit(TypedDict, total=False):
        path: Sequence[str]
        new: object
        old: object
        item: object


TLS: Settings = {
    "tlsverify": True,
    "tlscacert": "/etc/docker/tls/ca.pem",
    "tlscert": "/etc/docker/tls/cert.pem",
    "tlskey": "/etc/docker/tls/key.pem",
}

# If one of these changes, Docker no longer sees its containers and images.
STORAGE = [
    ("data-root",),
    ("storage-driver",),
    ("userns-remap",),
    ("features", "containerd-snapshotter"),
]

_ROTATION = {("log-opts", "max-size"): "10m", ("log-opts", "max-file"): "3"}
_ROLE_KEYS = "log-driver registry-mirrors insecure-registries dns metrics-addr cluster-store"
_ROLE_PATHS = {(key,) for key in [*_ROLE_KEYS.split(), "cluster-advertise"]} | set(_ROTATION)
_SECRET = re.compile("token|passw|secret|credential|auth[^o]", re.IGNORECASE)


def leaves(settings: Settings, prefix: Keys = ()) -> dict[Keys, Any]:
    """Return all values by their path. Empty lists and mappings count as not set."""
    values = {}
    for key, value in settings.items():
        path = (*prefix, key)
        if isinstance(value, dict):
            values.update(leaves(value, path))
        elif value != []:
            values[path] = value
    return values


def reversible(edits: list[Edit]) -> list[Edit]:
    """Drop the edits that stay, since data would disappear or ports would open without them."""
    return [edit for edit in edits if tuple(edit["path"]) not in [*STORAGE, ("ip",)]]


def undo(settings: Settings, edits: list[Edit]) -> Settings:
    """Return the user's part of the settings."""
    settings = copy.deepcopy(settings)
    for edit in edits:
        path = tuple(edit["path"])
        value = leaves(settings).get(path, [])
        if "item" in edit and isinstance(value, list) and edit["item"] in value:
            _put(settings, path, [item for item in value if item != edit["item"]])
        elif "new" in edit and value == edit["new"]:
            _put(settings, path, edit.get("old", []))
    return settings


def merge(
    own: Settings, wanted: Settings, options: Settings, flags: dict[str, str]
) -> tuple[Settings, list[Edit]]:
    """Return the merged settings, and the edits that lead to them.

    Parameters:
        own: the user's settings.
        wanted: the role's settings, including ``options``.
        options: docker_daemon_options, which replace any value.
        flags: the settings on dockerd's command line.
    """
    merged, present, forced = copy.deepcopy(own), leaves(own), leaves(options)
    edits: list[Edit] = []
    driver = options.get("log-driver") or own.get("log-driver") or flags.get("log-driver")
    for path, value in leaves(wanted).items():
        is_set = path in present or path[0] in flags
        if path not in forced and _gives_way(path, value, is_set, driver, options):
            continue
        old = present.get(path, [])
        if path == ("metrics-addr",) and path not in forced and _includes(old, value):
            continue
        if isinstance(value, list) and isinstance(old, list):
            items = [item for item in value if item not in old]
            edits += [{"path": path, "item": item} for item in items]
            # Only the first name server that answers is asked for names in Consul.
            _put(merged, path, items + old if path == ("dns",) else old + items)
        elif value != old:
            replaced: Edit = {"old": old} if path in present else {}
            edits.append({"path": path, "new": value, **replaced})
            _put(merged, path, value)
    return merged, edits


def _gives_way(
    path: Keys, value: object, is_set: bool, driver: str | None, options: Settings
) -> bool:
    """Return whether a setting for logs would replace or contradict the user's choice."""
    if path == ("log-driver",):
        return is_set
    if path not in _ROTATION:
        return False
    if driver not in (None, "json-file", "local"):
        return True
    # The driver `local` has its own rotation, which keeps more lines.
    has_rotation = is_set or (driver == "local" and "log-driver" not in options)
    return has_rotation and value == _ROTATION[path]


def _includes(address: object, wanted: str) -> bool:
    """Return whether a listener on all addresses also serves the wanted one."""
    port = wanted.rpartition(":")[2]
    return address in (":" + port, "0.0.0.0:" + port, "[::]:" + port)


def earlier_edits(text: str, settings: Settings, wanted: Settings) -> list[Edit]:
    """Return the edits in a file that a release without a record wrote.

    These releases wrote the whole file with sorted keys. In any other layout, someone has edited
    it since, and only the values that the role still wants are known to be its own.
    """
    wanted_values = leaves(wanted)
    is_untouched = text.strip() == json.dumps(settings, indent=2, sort_keys=True)
    edits: list[Edit] = []
    for path, value in leaves(settings).items():
        is_own = is_untouched and (path in _ROLE_PATHS or path in wanted_values)
        wanted_value = wanted_values.get(path, [])
        if isinstance(value, list):
            wanted_items = wanted_value if isinstance(wanted_value, list) else []
            edits += [{"path": path, "item": i} for i in value if is_own or i in wanted_items]
        elif is_own or value == wanted_value:
            edits.append({"path": path, "new": value})
    return edits


def differences(before: Settings, after: Settings) -> list[list[object]]:
    """Return the name, the old and the new value of each setting that differs, without secrets."""
    old, new = leaves(before), leaves(after)
    return [
        [".".join(path), _shown(path, old.get(path)), _shown(path, new.get(path))]
        for path in sorted({*old, *new})
        if old.get(path) != new.get(path)
    ]


def without_passwords(text: str) -> str:
    return re.sub(r"//[^/\s]*@", "//***@", text)


def _shown(path: Keys, value: object) -> object:
    if value is not None and _SECRET.search(".".join(path)):
        return "***"
    return json.loads(without_passwords(json.dumps(value)))


def _put(settings: Settings, path: Keys, value: object) -> None:
    """Set a value. An empty list removes it, and the mappings that become empty."""
    key = path[0]
    if len(path) > 1:
        inner = settings[key] if isinstance(settings.get(key), dict) else {}
        _put(inner, path[1:], value)
        value = inner or []
    if value == []:
        settings.pop(key, None)
    else:
        settings[key] = value

"""Read an inventory with ansible-core, and print what some of its sources have changed.

This program runs with Ansible's Python, whose version may differ from provision's, and imports
nothing of provision. Its arguments are a JSON list of those sources, and then the arguments of
``ansible-inventory``. It prints a mapping from each of these sources to its changes.
"""

from __future__ import annotations

import datetime as dt
import json
import os
import sys
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from importlib import import_module
from typing import Any

_SET_BY_ANSIBLE = ("inventory_file", "inventory_dir")


class _Snapshot:
    """The hosts, groups and variables of Ansible's inventory before it reads a source."""

    def __init__(self, inventory: Any) -> None:
        self._inventory = inventory
        groups = inventory.groups.values()
        self._hosts = {name: dict(host.vars) for name, host in inventory.hosts.items()}
        self._variables = {group.name: dict(group.vars) for group in groups}
        self._members = {group.name: set(_names(group.hosts)) for group in groups}

    def changes(self) -> dict[str, Any]:
        """Return what differs now. Hosts, groups and members keep their order."""
        hosts, groups = self._inventory.hosts, self._inventory.groups
        return {
            "removed_hosts": [name for name in self._hosts if name not in hosts],
            "hosts": {
                name: _changed(self._hosts.get(name, {}), host.vars) for name, host in hosts.items()
            },
            "groups": {name: self._changes_of(group) for name, group in groups.items()},
        }

    def _changes_of(self, group: Any) -> dict[str, Any]:
        earlier_members = self._members.get(group.name, set())
        return {
            "hosts": [name for name in _names(group.hosts) if name not in earlier_members],
            "children": _names(group.child_groups),
            "priority": group.priority,
            "vars": _changed(self._variables.get(group.name, {}), group.vars),
        }


def _names(members: Any) -> list[str]:
    return [member.name for member in members]


def _changed(before: Mapping[str, Any], after: Mapping[str, Any]) -> Any:
    names = [name for name in after if name not in before or before[name] is not after[name]]
    return _encode({name: after[name] for name in names if name not in _SET_BY_ANSIBLE})


def _encode(value: Any) -> Any:
    """Return a value for JSON. What JSON cannot express becomes ``{kind: content}``."""
    if hasattr(value, "_ciphertext"):
        text = value._ciphertext
        return {"vault": text.decode() if isinstance(text, bytes) else str(text)}
    if isinstance(value, str):
        return {"trusted" if _is_trusted(value) else "unsafe": value}
    if isinstance(value, Mapping):
        return {"mapping": [[_encode(key), _encode(item)] for key, item in value.items()]}
    if isinstance(value, (list, tuple, set)):
        return [_encode(item) for item in value]
    if isinstance(value, dt.date):
        kind = "datetime" if isinstance(value, dt.datetime) else "date"
        return {kind: value.isoformat()}
    if value is None or isinstance(value, (bool, int, float)):
        return value
    return {"unsafe": value.decode(errors="replace") if isinstance(value, bytes) else str(value)}


def _is_trusted(text: str) -> bool:
    is_trusted = getattr(import_module("ansible.template"), "is_trusted_as_template", None)
    if is_trusted is None:  # Before 2.19, ansible-core marks the untrusted text instead.
        return not hasattr(text, "__UNSAFE__")
    return bool(is_trusted(text))


def _compile_once() -> None:
    """Keep ansible-core from compiling each expression of a plugin again for every host."""
    with suppress(ImportError, AttributeError):
        engine = import_module("ansible._internal._templating._engine").TemplateEngine
        engine._compile_expression = cache(engine._compile_expression)


def main(wanted: list[str], arguments: list[str]) -> None:
    report = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)  # Plugins and verbose output must not mix with the report.
    cli = import_module("ansible.cli").CLI
    manager = import_module("ansible.inventory.manager").InventoryManager
    parse_source = manager.parse_source
    changes: dict[str, Any] = {}

    def parse_and_record(self: Any, source: str, cache: bool = False) -> Any:
        if source not in wanted:
            return parse_source(self, source, cache=cache)
        snapshot = _Snapshot(self)
        is_parsed = parse_source(self, source, cache=cache)
        changes.setdefault(source, snapshot.changes())
        return is_parsed

    manager.parse_source = parse_and_record
    _compile_once()
    command = import_module("ansible.cli.inventory").InventoryCLI(["ansible-inventory", *arguments])
    try:
        cli.run(command)
        command._play_prereqs()
    except import_module("ansible.errors").AnsibleError as error:
        sys.exit(str(error))
    with report:
        json.dump(changes, report)


if __name__ == "__main__":
    sys.path.remove("")  # The current folder may have a folder `ansible`.
    main(json.loads(sys.argv[1]), sys.argv[2:])

"""Inventories in INI format: ``[group]``, ``[group:vars]``, and ``[group:children]``.

https://docs.ansible.com/ansible/latest/plugins/inventory/ini.html
"""

import ast
import re
import shlex
import warnings
from typing import Any

from provision import text_files
from provision.errors import InventoryError, Location, did_you_mean
from provision.inventory.model import Group, InventoryData
from provision.located import LocatedStr

_SECTION = r"\[(?P<name>[^:\]\s]+)(?::(?P<kind>[^\]\s]*))?\]\s*(?:[#;].*)?"
_CHILD = r"(?P<name>[^\s#;:]+)\s*(?:[#;].*)?"
_NOT_UTF_8 = re.compile("[\udc80-\udcff]")
_KINDS = ("hosts", "vars", "children")
_SECTION_HINT = "use [group], [group:vars], or [group:children]"


def read_ini(text: str, file: str, inventory: InventoryData) -> None:
    """Add the hosts and groups of an INI inventory.

    Raises:
        InventoryError: a line or section is invalid, or a section names an undefined group.
    """
    _Reader(file, inventory).read(text)


class _Reader:
    """Read the lines of an INI inventory.

    Attributes:
        group, kind: the current section.
        defined: the groups that have a section or were defined by another source.
        undefined: for each other group, the start of an error message and a location.
        waiting: the parents of each group that has no section yet. As in Ansible, it becomes
            their child only at its section, so the order of the sections is that of the hosts.
    """

    def __init__(self, file: str, inventory: InventoryData) -> None:
        self.file = file
        self.inventory = inventory
        self.group: Group = inventory.groups["ungrouped"]
        self.kind = "hosts"
        self.defined: set[str] = set(inventory.groups)
        self.undefined: dict[str, tuple[str, Location]] = {}
        self.waiting: dict[str, list[tuple[Group, Location]]] = {}

    def read(self, text: str) -> None:
        for number, raw in enumerate(text.splitlines(), 1):
            line = raw.strip()
            if not line or line[0] in "#;":
                continue
            at = Location(self.file, number, len(raw) - len(raw.lstrip()) + 1)
            if _NOT_UTF_8.search(line):
                raise text_files.not_text(at)
            if line.startswith("[") and (section := re.fullmatch(_SECTION, line)):
                self._begin_section(section["name"], section["kind"] or "hosts", at)
            elif line.startswith("[") and line.endswith("]") and self.kind != "hosts":
                raise InventoryError(
                    f"this is not a section: {line}",
                    at=at,
                    hint=_SECTION_HINT,
                )
            elif self.kind == "hosts":
                self._read_host(line, at)
            elif self.kind == "vars":
                self._read_variable(line, at)
            else:
                self._read_child(line, at)
        for name, (reference, at) in self.undefined.items():
            raise InventoryError(
                f"{reference} the group '{name}', which no section defines",
                at=at,
                hint=did_you_mean(name, self.defined) or f"add a section [{name}]",
            )

    def _begin_section(self, name: str, kind: str, at: Location) -> None:
        if kind not in _KINDS:
            raise InventoryError(
                f"the section [{name}:{kind}] has an unknown kind",
                at=at,
                hint=did_you_mean(kind, _KINDS) or _SECTION_HINT,
            )
        self.group, self.kind = self.inventory.group(name, at), kind
        name = self.group.name
        if kind != "vars":
            self.defined.add(name)
            self.undefined.pop(name, None)
            for parent, child_at in self.waiting.pop(name, ()):
                self.inventory.add_child(parent, self.group, child_at)
        elif name not in self.defined:
            self.undefined.setdefault(name, (f"[{name}:vars] sets variables of", at))

    def _read_host(self, line: str, at: Location) -> None:
        if line == "---":
            raise InventoryError(
                "this file looks like YAML, but is read as INI because of its name",
                at=at,
                hint="rename it to end in .yml",
            )
        try:
            entry, *words = shlex.split(line, comments=True)
        except ValueError as error:
            raise InventoryError(
                f"cannot read this host line: {str(error).lower()}",
                at=at,
                hint="escape quotes that belong to a value: \\'",
            ) from None
        if entry.endswith(":"):
            raise InventoryError(
                f"a host name cannot end with a colon: '{entry}'",
                at=at,
                hint="add a port after the colon, or rename a YAML file to end in .yml",
            )
        values = []
        for word in words:
            name, equals, value = word.partition("=")
            if not equals or not name:
                raise InventoryError(
                    f"'{word}' is not of the form variable=value",
                    at=at,
                    hint="write one host per line, and quote values that contain spaces",
                )
            values.append((LocatedStr(name, at), parse_literal(value, at)))
        for host in self.inventory.add_entry(entry, self.group, at):
            host.vars = self.inventory.combine(host.vars, dict(values))

    def _read_variable(self, line: str, at: Location) -> None:
        name, equals, value = (part.strip() for part in line.partition("="))
        if not equals or not name:
            raise InventoryError(f"'{line}' is not of the form variable=value", at=at)
        self.inventory.set_group_var(self.group, LocatedStr(name, at), parse_literal(value, at), at)

    def _read_child(self, line: str, at: Location) -> None:
        match = re.fullmatch(_CHILD, line)
        if not match:
            raise InventoryError(
                f"'{line}' is not a group name", at=at, hint="write one group name per line"
            )
        name = self.inventory.group_name(match["name"])
        if name in self.inventory.groups:
            self.inventory.add_child(self.group, self.inventory.groups[name], at)
        else:
            self.waiting.setdefault(name, []).append((self.group, at))
        if name not in self.defined:
            self.undefined.setdefault(name, (f"[{self.group.name}:children] contains", at))


def parse_literal(text: str, at: Location | None) -> Any:
    """Return the value of a Python literal, or the text itself if it is not a literal.

    As in Ansible, ``5`` is an int, ``[1, 2]`` a list, and ``True`` a bool, but ``true`` is text.
    """
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")  # unknown escapes
            value = ast.literal_eval(text)
    except ValueError, SyntaxError, TypeError, MemoryError, RecursionError:
        return LocatedStr(text, at)
    return _located(value, at)


def _located(value: Any, at: Location | None) -> Any:
    """Convert a literal's value to the types that YAML has, and add the location to its strings."""
    if isinstance(value, bytes):
        value = value.decode("utf-8", "surrogateescape")
    if isinstance(value, str):
        return LocatedStr(value, at)
    if isinstance(value, bool | int | float) or value is None:
        return value
    if isinstance(value, list | tuple | set):
        return [_located(item, at) for item in value]
    if isinstance(value, dict):
        return {
            _located(key, at) if isinstance(key, str) else key: _located(item, at)
            for key, item in value.items()
        }
    return LocatedStr("..." if value is ... else str(value), at)  # a complex number

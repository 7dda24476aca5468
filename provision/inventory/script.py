"""Run inventory scripts.

A script prints JSON for ``--list``, and for ``--host NAME`` unless the list contains ``_meta``.

https://docs.ansible.com/ansible/latest/dev_guide/developing_inventory.html#inventory-scripts
"""

import json
import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from provision import processes
from provision.agent.guard import active as guard
from provision.errors import InventoryError, Location
from provision.inventory.model import InventoryData
from provision.inventory.variable_files import type_name
from provision.located import LocatedStr, VaultText, trust

_GROUP_KEYS = ("hosts", "vars", "children")
_TIMEOUT = 300


def is_script(path: Path) -> bool:
    """Return whether a file is executable and begins like a script or a binary."""
    if not os.access(path, os.X_OK):
        return False
    with path.open("rb") as file:
        return file.read(4).startswith((b"#!", b"\x7fELF"))


def read_script(path: Path, inventory: InventoryData) -> None:
    """Run an inventory script, and add its hosts and groups.

    Raises:
        InventoryError: the script fails, or does not print Ansible's inventory JSON.
    """
    at = Location(str(path))

    def run(*arguments: str) -> dict[str, Any]:
        title = " ".join((path.name, *arguments))
        return dict(trust(run_for_json([str(path.absolute()), *arguments], at, title=title), at))

    groups = run("--list")
    meta = groups.pop("_meta", None)
    if meta is not None and not isinstance(meta, dict):
        raise InventoryError(f"_meta must be a mapping, not a {type_name(meta)}", at=at)
    host_names: dict[str, None] = {}
    for name, body in groups.items():
        host_names.update(dict.fromkeys(_read_group(name, body, at, inventory)))
    hostvars = meta.get("hostvars") if meta else None
    if hostvars is not None and not isinstance(hostvars, dict):
        raise InventoryError(
            f"hostvars in _meta must be a mapping, not a {type_name(hostvars)}", at=at
        )
    for name in host_names:
        variables = run("--host", name) if hostvars is None else hostvars.get(name) or {}
        if not isinstance(variables, dict):
            raise InventoryError(
                f"the variables of '{name}' must be a mapping, not a {type_name(variables)}", at=at
            )
        host = inventory.hosts[name]
        host.vars = inventory.combine(host.vars, variables)


def _read_group(name: str, body: Any, at: Location, inventory: InventoryData) -> list[str]:
    """Add a group, and return the names of its hosts."""
    group = inventory.group(name, at)
    if isinstance(body, dict) and body and not any(key in body for key in _GROUP_KEYS):
        body = {"hosts": [name], "vars": body}
    parts = {"hosts": body} if isinstance(body, list) else body or {}
    if not isinstance(parts, dict):
        raise InventoryError(
            f"the group '{name}' must be a mapping or a list, not a {type_name(body)}", at=at
        )
    for key, type_ in (("hosts", list), ("vars", dict), ("children", list)):
        if not isinstance(parts.get(key) or type_(), type_):
            raise InventoryError(
                f"'{key}' of the group '{name}' must not be a {type_name(parts[key])}",
                at=at,
                hint="print lists for hosts and children, and a mapping for vars",
            )
    hosts = [inventory.host(host_name, at) for host_name in parts.get("hosts") or ()]
    for host in hosts:
        group.add_host(host)
    for variable, value in (parts.get("vars") or {}).items():
        inventory.set_group_var(group, variable, value, at)
    for child in parts.get("children") or ():
        inventory.add_child(group, inventory.group(child, at), at)
    return [host.name for host in hosts]


def run_for_json(
    command: Sequence[str],
    at: Location,
    *,
    title: str,
    shows_warnings: bool = False,
    **options: Any,
) -> dict[str, Any]:
    """Run a command, and return the JSON mapping that it prints. Raises InventoryError."""
    try:
        # Ansible refuses to start with a stream that another program has made non-blocking.
        with guard.unchecked():  # The inventory is the same during a rehearsal as before it.
            process = processes.run(command, capture_output=True, timeout=_TIMEOUT, **options)
    except OSError as error:
        raise InventoryError(f"cannot run this script: {error.strerror}", at=at) from None
    except subprocess.TimeoutExpired:
        raise InventoryError(f"{title} timed out after {_TIMEOUT} s", at=at) from None
    if shows_warnings:
        sys.stderr.write(process.stderr.decode(errors="replace"))
    if process.returncode:
        errors = (process.stderr or b"").decode(errors="replace").strip().splitlines()
        reason = f": {errors[-1]}" if errors else " and printed no error"
        raise InventoryError(f"{title} failed with exit code {process.returncode}{reason}", at=at)
    try:
        output = json.loads(process.stdout.decode() or "{}", object_hook=_decode_tagged)
    except (ValueError, RecursionError) as error:
        raise InventoryError(f"the output of {title} is not JSON: {error}", at=at) from None
    if not isinstance(output, dict):
        raise InventoryError(
            f"the output of {title} must be a mapping, not a {type_name(output)}", at=at
        )
    return output


def _decode_tagged(data: dict[str, Any]) -> Any:
    """Return the text in a mapping such as ``{"__ansible_unsafe": "text"}``."""
    if len(data) == 1:
        if isinstance(text := data.get("__ansible_unsafe"), str):
            return LocatedStr(text, unsafe=True)
        if isinstance(text := data.get("__ansible_vault"), str):
            return VaultText(text)
    return data

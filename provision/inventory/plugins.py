"""Add the hosts, groups and variables of sources that need an inventory plugin.

A plugin such as ``constructed`` uses what earlier sources have defined, so ansible-core reads them
all. Only the changes that plugins and scripts make are taken from it. provision reads the other
files itself, and their values keep their order, types and locations.
"""

import datetime as dt
import json
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from provision.errors import InventoryError, Location
from provision.installed_ansible import how_to_install, installed_ansible
from provision.inventory.model import InventoryData
from provision.inventory.script import run_for_json
from provision.inventory.vault import Vault
from provision.located import LocatedStr, VaultText

Changes = Mapping[str, Any]
"""What one source adds to an inventory, as ``plugin_reader`` prints it."""


def changes_of(
    files: Sequence[Path], sources: Sequence[str], vault: Vault | None, strict: bool, at: Location
) -> dict[Path, Changes]:
    """Let ansible-core read the sources, and return the changes that some of their files make.

    Parameters:
        strict: treat an unreadable source as an error instead of a warning.
        at: the place that names an inventory plugin.

    Raises:
        InventoryError: ansible-core is not installed or rejects a source.
    """
    ansible = installed_ansible()
    if ansible is None:
        hint = how_to_install("ansible.builtin")
        raise InventoryError("inventory plugins need ansible-core", at=at, hint=hint)
    names = {file: os.path.abspath(file) for file in files}  # noqa: PTH100 - keeps links
    program = Path(__file__).with_name("plugin_reader.py").read_text(encoding="utf-8")
    command = [ansible.python, "-c", program, json.dumps(list(names.values())), "--list"]
    for source in sources:
        command += ["-i", source]
    environment = {
        **os.environ,
        "ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED": str(strict),
        "PYTHONWARNINGS": "ignore",
    }
    with (vault or Vault({})).as_files() as passwords:
        for name, descriptor in passwords.items():
            command += ["--vault-id", f"{name}@/dev/fd/{descriptor}"]
        changes = run_for_json(
            command,
            at,
            title=f"the inventory plugin (ansible-core {ansible.version})",
            shows_warnings=True,
            pass_fds=tuple(passwords.values()),
            env=environment,
        )
    return {file: changes[name] for file, name in names.items() if name in changes}


def apply_changes(changes: Changes, at: Location, inventory: InventoryData) -> None:
    """Make the changes of one source to an inventory that has all sources before it."""
    for name in changes["removed_hosts"]:
        if host := inventory.hosts.pop(name, None):
            for group in list(host.groups):
                group.remove_host(host)
    for name, variables in changes["hosts"].items():
        inventory.host(name, at).vars.update(_decode(variables, at))
    groups = [inventory.group(name, at) for name in changes["groups"]]
    for group, entry in zip(groups, changes["groups"].values(), strict=True):
        group.priority = entry["priority"]
        group.vars.update(_decode(entry["vars"], at))
        for name in entry["hosts"]:
            group.add_host(inventory.host(name, at))
        for name in entry["children"]:
            inventory.add_child(group, inventory.group(name, at), at)


def _decode(value: Any, at: Location) -> Any:
    match value:
        case list():
            return [_decode(item, at) for item in value]
        case {"mapping": pairs}:
            return {_decode(key, at): _decode(item, at) for key, item in pairs}
        case {"trusted": text}:
            return LocatedStr(text, at)
        case {"unsafe": text}:
            return LocatedStr(text, at, unsafe=True)
        case {"vault": text}:
            return VaultText(text, at)
        case {"date": text}:
            return dt.date.fromisoformat(text)
        case {"datetime": text}:
            return dt.datetime.fromisoformat(text)
    return value

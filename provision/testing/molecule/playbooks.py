"""Read from a scenario's playbooks which parts of create.yml it needs."""

import re
from pathlib import Path
from typing import Any

from provision.errors import DataError
from provision.located import load_yaml
from provision.testing.molecule.inventory import LOCALHOST, write_yaml

_INVENTORY = re.compile(r"molecule_ephemeral_directory.*\binventory(/|['\"])", re.I | re.S)
_PLAY_KEYS = ("name", "hosts", "connection", "gather_facts", "vars", "vars_files")


def is_for_localhost(playbook: Path) -> bool:
    """Return whether all plays of a playbook name only localhost."""
    plays = _plays(playbook)
    return bool(plays) and all(play.get("hosts") in LOCALHOST for play in plays)


def is_empty(playbook: Path) -> bool:
    """Return whether a playbook has only plays without tasks, as templates for roles do."""
    keys = ("pre_tasks", "roles", "tasks", "post_tasks")
    plays = _plays(playbook)
    return bool(plays) and all("hosts" in play and not any(map(play.get, keys)) for play in plays)


def inventory_part(create: Path, folder: Path) -> list[Path]:
    """Write a playbook with the tasks of create.yml that write the inventory, if it has any.

    Parameters:
        folder: receives the playbook, and links to the templates and variables beside create.yml.
    """
    plays = []
    for play in _plays(create):
        tasks = _mappings(play.get("tasks"))
        if play.get("hosts") in LOCALHOST and any(map(_writes_inventory, tasks)):
            # These tasks may use the results of those that would have created machines.
            kept = [
                task | {"ignore_errors": True}
                for task in tasks
                if _writes_inventory(task) or _arguments(task, "set_fact", "include_vars")
            ]
            plays.append({key: play[key] for key in _PLAY_KEYS if key in play} | {"tasks": kept})
    if not plays:
        return []
    folder.mkdir()
    for entry in (entry for entry in create.parent.iterdir() if entry != create):
        (folder / entry.name).symlink_to(entry)
    write_yaml(folder / create.name, plays)
    return [folder / create.name]


def _plays(playbook: Path) -> list[dict[str, Any]]:
    try:
        return _mappings(load_yaml(playbook))
    except DataError:  # The runner reports this, if the playbook runs.
        return []


def _mappings(value: Any) -> list[dict[str, Any]]:
    return [entry for entry in value if isinstance(entry, dict)] if isinstance(value, list) else []


def _arguments(task: dict[str, Any], *modules: str) -> Any:
    keys = (key for key in task if str(key).removeprefix("ansible.builtin.") in modules)
    return next((task[key] for key in keys), None)


def _writes_inventory(task: dict[str, Any]) -> bool:
    arguments = _arguments(task, "copy", "template")
    destination = arguments.get("dest") if isinstance(arguments, dict) else arguments
    return bool(_INVENTORY.search(str(destination)))

"""Read the lists of targets, and find the place at which a target has failed.

A line of a list is ``NAME`` for a target that passes, or ``NAME | KIND | PLACE | REASON``.
"""

import re
from dataclasses import dataclass
from pathlib import Path

KINDS = {
    "wording": "only a message, a warning or other output differs",
    "internals": "it inspects or patches the internals of ansible-core",
    "deliberate": "compatibility.md lists the difference, with its reason",
    "behavior": "behavior differs, in a way that a playbook is unlikely to meet",
    "unrunnable": "it fails here under ansible-playbook too, or needs the internet",
}

_COMMAND = re.compile(r"^\++ ([\w.-]+:\d+): ", re.MULTILINE)
_TRAP = re.compile(r"^\++ [\w.-]*:1: ", re.MULTILINE)
"""Bash counts the command of a trap as line 1."""
_FAILED_TASK = re.compile(r"^(?:\[ERROR\]|error): .*\n(?:.*\n){0,3}?Origin: (\S+?:\d+)", re.M)
_TARGETS = "/targets/"


@dataclass(frozen=True)
class Entry:
    """A target. ``kind`` is empty if it passes, and ``place`` is the first one that differs."""

    name: str
    kind: str = ""
    place: str = ""
    reason: str = ""


def read(file: Path) -> dict[str, Entry]:
    entries = [Entry(*line.split(" | ")) for line in file.read_text().splitlines()]
    return {entry.name: entry for entry in entries}


def place(log: str, name: str) -> str:
    """Return the last failed task after the script's last playbook, or else its last command."""
    log = _TRAP.split(log, maxsplit=1)[0]
    traced = list(_COMMAND.finditer(log))
    since = traced[-1].end() if traced else 0
    if origins := _FAILED_TASK.findall(log, since):
        return origins[-1].rpartition(_TARGETS)[2].rpartition("../")[2].removeprefix(f"{name}/")
    return traced[-1][1] if traced else "the start"

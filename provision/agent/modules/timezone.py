"""Set the node's time zone."""

from __future__ import annotations

import os
from typing import Any, Dict

from provision.agent.filesystem import files
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="timezone",
    collection="community.general",
    summary="Set the node's time zone, and whether its hardware clock shows UTC or local time.",
    params=(
        Param("name", "The time zone, such as Europe/Berlin."),
        Param(
            "hwclock",
            "What the hardware clock shows.",
            choices=("local", "UTC"),
            aliases=("rtc",),
        ),
    ),
    required_one_of=(("hwclock", "name"),),
    diff=True,
    source="https://docs.ansible.com/ansible/latest/collections/community/general/timezone_module.html",
)

_ZONES = "/usr/share/zoneinfo"
_LINK = "/etc/localtime"
_NAME_FILE = "/etc/timezone"
"""Only some distributions have this file."""
_CLOCK_FILE = "/etc/adjtime"


def run(task: ModuleTask) -> Dict[str, Any]:
    requested = {key: value for key, value in task.args.items() if value is not None}
    if "name" in requested and not _exists(requested["name"]):
        raise task.fail(f"{_ZONES} has no time zone '{requested['name']}' (package tzdata)")
    current = {"name": _zone(), "hwclock": _hardware_clock()}
    before = {key: current[key] for key in requested}
    if not task.check:
        if before.get("name") != requested.get("name"):
            _set_zone(task, requested["name"])
        if before.get("hwclock") != requested.get("hwclock"):
            local = "1" if requested["hwclock"] == "local" else "0"
            task.run(["timedatectl", "set-local-rtc", local], must_succeed=True)
    return {"changed": before != requested, "diff": {"before": before, "after": requested}}


def _exists(name: str) -> bool:
    """Return whether the node has this time zone. Other files in the folder are lists of zones."""
    # Debian's "localtime" is a link to /etc/localtime, which would then lead to itself.
    if os.path.basename(name) == "localtime":
        return False
    try:
        with open(os.path.join(_ZONES, name), "rb") as file:
            return file.read(4) == b"TZif"
    except OSError:
        return False


def _zone() -> str:
    """Return the current time zone, or "" if its name is unknown."""
    if os.path.islink(_LINK):
        return os.readlink(_LINK).partition("/zoneinfo/")[2]
    if os.path.exists(_NAME_FILE):
        return files.read_bytes(_NAME_FILE).decode().strip()
    return "" if os.path.exists(_LINK) else "UTC"


def _set_zone(task: ModuleTask, name: str) -> None:
    temporary = f"{_LINK}.{os.getpid()}"
    try:
        os.symlink(os.path.join(_ZONES, name), temporary)
        os.replace(temporary, _LINK)
    except OSError as error:
        if os.path.lexists(temporary):
            os.unlink(temporary)
        raise task.fail(f"cannot link {_LINK} to the time zone: {error.strerror}") from None
    if os.path.exists(_NAME_FILE):
        files.replace(_NAME_FILE, (name + "\n").encode())


def _hardware_clock() -> str:
    if os.path.exists(_CLOCK_FILE) and b"LOCAL" in files.read_bytes(_CLOCK_FILE).split():
        return "local"
    return "UTC"

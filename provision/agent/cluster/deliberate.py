"""Read what an administrator has switched off, held or left unfinished on a node."""

from __future__ import annotations

import os
import re
import subprocess
from typing import Dict, List

UNIT_FOLDERS = ("/etc/systemd/system", "/run/systemd/system")
_PROPERTIES = "UnitFileState,ActiveState,FreezerState,InactiveEnterTimestampMonotonic"


def units(names: List[str]) -> Dict[str, Dict[str, str]]:
    """Return some properties of each systemd unit."""
    command = ["systemctl", "show", "--property", _PROPERTIES, "--", *names]
    output = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    result = {
        name: dict(line.partition("=")[::2] for line in block.splitlines())
        for name, block in zip(names, output.strip().split("\n\n"))
    }
    for name, unit in result.items():
        # systemd also reports an empty file as masked, but a power cut leaves that behind.
        is_link = any(os.path.islink(os.path.join(folder, name)) for folder in UNIT_FOLDERS)
        if unit.get("UnitFileState", "").startswith("masked") and not is_link:
            unit["UnitFileState"] = "bad"
    return result


def held_packages(database: str = "/var/lib/dpkg/status") -> List[str]:
    """Return the installed packages that are on hold. `apt-mark` would first read all lists."""
    return _packages("hold ok installed", database)


def unconfigured_packages(database: str = "/var/lib/dpkg/status") -> List[str]:
    """Return the packages whose installation has failed, or was interrupted."""
    return _packages(r"\S+ \S+ (half-configured|half-installed|unpacked)", database)


def _packages(status: str, database: str) -> List[str]:
    if not os.path.exists(database):
        return []
    with open(database, encoding="utf-8", errors="replace") as file:
        entries = file.read().split("\n\n")
    matching = "\n".join(filter(re.compile("\nStatus: " + status).search, entries))
    return sorted(set(re.findall(r"(?m)^Package: (\S+)", matching)))

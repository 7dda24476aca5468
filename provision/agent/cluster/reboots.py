"""Find out whether a node has to reboot before its updates take effect."""

from __future__ import annotations

import os
import re
from typing import List


def reason(root: str = "/") -> str:
    """Return why the node needs a reboot, or "" if it does not. This starts no program."""
    if os.path.exists(os.path.join(root, "run/reboot-required")):
        packages = sorted(set(_read(root, "run/reboot-required.pkgs").split()))
        return "requested by " + (", ".join(packages) or "/run/reboot-required")
    kernels = _new_kernels(root)
    return f"kernel {max(kernels, key=_version)} is installed" if kernels else ""


def _new_kernels(root: str) -> List[str]:
    """Return the kernels that were installed since the boot, and are not older than its own.

    A reboot would not start one that the boot loader has already passed over, or a container's.
    Debian also updates kernels without changing their names.
    """
    folder = os.path.join(root, "boot")
    boot = re.search(r"(?m)^btime (\d+)", _read(root, "proc/stat"))
    if not boot or _read(root, "run/systemd/container") or not os.access(folder, os.R_OK):
        return []
    running = _version(_read(root, "proc/sys/kernel/osrelease"))
    return [
        name.partition("-")[2]
        for name in os.listdir(folder)
        if name.startswith("vmlinuz-")
        and _version(name) >= running
        and os.lstat(os.path.join(folder, name)).st_ctime > int(boot.group(1))
    ]


def _version(text: str) -> List[int]:
    return [int(number) for number in re.findall(r"\d+", text)]


def _read(root: str, path: str) -> str:
    try:
        with open(os.path.join(root, path), encoding="utf-8", errors="replace") as file:
            return file.read()
    except OSError:
        return ""

"""Find out whether a node has to reboot before its updates take effect."""

from __future__ import annotations

import os
import re
from functools import cmp_to_key
from typing import Any, List

from provision.agent.facts.sources import read_text
from provision.agent.packages import dpkg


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
        and _version(name.partition("-")[2]) >= running
        and os.lstat(os.path.join(folder, name)).st_ctime > int(boot.group(1))
    ]


def _version(release: str) -> Any:
    """Return a key that sorts kernels as dpkg does, without flavors such as ``-cloud-amd64``."""
    release = re.sub(r"-(rc\d)", r"~\1", release.strip())
    return cmp_to_key(dpkg.compare)(re.sub(r"-[A-Za-z].*", "", release))


def _read(root: str, path: str) -> str:
    return read_text(os.path.join(root, path))

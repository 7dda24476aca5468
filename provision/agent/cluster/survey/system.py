"""Read the state of a node's operating system: its services, its mounts and its packages."""

from __future__ import annotations

import os
import shutil
import subprocess
from typing import Any, Dict, List, Mapping, Sequence, Tuple

from provision.agent.packages import aptget
from provision.agent.system import systemd

_PROPERTIES = "LoadState,UnitFileState,ActiveState,Job"
_DPKG_JOURNAL = "/var/lib/dpkg/updates"
_TIMEOUT = 30


def read(request: Mapping[str, Any], info: Mapping[str, Any]) -> Dict[str, Any]:
    """Return this part of the survey; nothing if the request is empty.

    Parameters:
        request: the ``units``, ``folders`` and ``programs`` to describe.
        info: the Engine's ``/info``; empty if it is not known.
    """
    if not request:
        return {}
    has_systemd = os.path.isdir("/run/systemd/system")  # as in sd_booted(3)
    units, error = _units(request["units"]) if has_systemd else ({}, "")
    missing = [program for program in request["programs"] if not shutil.which(program)]
    lock = aptget.lock_holder(aptget.LOCKS) or ""
    folders = [*request["folders"], info.get("DockerRootDir") or "/var/lib/docker"]
    return {
        "has_systemd": has_systemd,
        "systemd_error": error,
        "units": units,
        "folders": {folder: _file_system(folder) for folder in folders},
        "missing_programs": missing,
        "apt_lock": lock,
        "apt_error": _apt_error() if missing and not lock else "",
        "is_dpkg_interrupted": not lock and _is_dpkg_interrupted(),
    }


def _units(names: Sequence[str]) -> Tuple[Dict[str, Dict[str, str]], str]:
    """Return some properties of each unit, or why systemd does not answer."""
    status, output, error = _run(["systemctl", "show", "--property", _PROPERTIES, "--", *names])
    if status:
        return {}, error
    return dict(zip(names, map(systemd.properties, output.strip().split("\n\n")))), ""


def _file_system(folder: str) -> Dict[str, Any]:
    """Describe the mount on which a folder is, or would be created."""
    mount = os.path.realpath(folder)
    while not os.path.exists(mount):
        mount = os.path.dirname(mount)
    status = os.statvfs(mount)
    mount_points = _mount_points()
    while mount != "/" and mount not in mount_points:
        mount = os.path.dirname(mount)
    return {
        "mount": mount,
        "is_read_only": bool(status.f_flag & os.ST_RDONLY),
        "is_noexec": bool(status.f_flag & os.ST_NOEXEC),
        "free_mib": status.f_bavail * status.f_frsize >> 20 if status.f_blocks else None,
        "free_inodes": status.f_favail if status.f_files else None,  # Btrfs has no limit.
    }


def _mount_points() -> List[str]:
    # os.path.ismount misses bind mounts.
    with open("/proc/self/mounts", encoding="utf-8", errors="replace") as file:
        return [line.split()[1].replace("\\040", " ") for line in file]


def _is_dpkg_interrupted() -> bool:
    return os.path.isdir(_DPKG_JOURNAL) and any(map(str.isdigit, os.listdir(_DPKG_JOURNAL)))


def _apt_error() -> str:
    """Return why apt would refuse to install anything, such as unmet dependencies, or ""."""
    if not shutil.which("apt-get"):
        return ""
    # These options keep apt from taking locks and from writing its cache.
    options = ["Debug::NoLocking=1", "Dir::Cache::pkgcache=", "Dir::Cache::srcpkgcache="]
    status, _, error = _run(["apt-get", "check", *("-o" + option for option in options)])
    errors = [line[3:] for line in error.splitlines() if line.startswith("E: ")]
    return errors[0] if status and errors else ""


def _run(command: Sequence[str]) -> Tuple[int, str, str]:
    try:
        process = subprocess.run(
            command,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            env={**os.environ, "LC_ALL": "C"},
            timeout=_TIMEOUT,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return 1, "", str(error)
    return process.returncode, process.stdout, process.stderr.strip()

"""Tell a repository whose disk is not mounted from one that was moved or deleted."""

from __future__ import annotations

import json
import os
from contextlib import suppress
from pathlib import Path

from provision.agent.cluster.data import unescape
from provision.machines.store import ClusterStore

MOUNTS, FSTAB = Path("/proc/self/mounts"), Path("/etc/fstab")

_FILE = "backup-disks.json"


def remember(store: ClusterStore, repository: str) -> None:
    """Record the mount point of a repository on this machine. Raises OSError."""
    if Path(repository).is_absolute():
        folder = Path(os.path.realpath(repository))
        disk = next(filter(_is_mounted, (folder, *folder.parents)), Path("/"))
        disks = {**_read(store), str(folder): str(disk)}
        store.write_file(store.directory / _FILE, json.dumps(disks))


def unmounted_disk(store: ClusterStore, repository: Path) -> Path | None:
    """Return the mount point of a repository's disk, if nothing is mounted there now."""
    folder = Path(os.path.realpath(repository))
    if recorded := _read(store).get(str(folder)):
        disks = {Path(recorded)}
    else:  # Releases up to 0.6.0 recorded no disk.
        disks = set()
        with suppress(OSError):
            disks = {Path(os.path.realpath(path)) for path in _mount_points(FSTAB)}
    for path in (folder, *folder.parents[:-1]):
        if path in disks and not _is_mounted(path):
            return path
    return None


def _read(store: ClusterStore) -> dict[str, str]:
    with suppress(OSError, ValueError, AttributeError):
        disks = json.loads((store.directory / _FILE).read_bytes())
        return {folder: str(disk) for folder, disk in disks.items()}
    return {}


def _is_mounted(path: Path) -> bool:
    try:
        return path in _mount_points(MOUNTS)  # `ismount` misses a bind mount of the same disk.
    except OSError:
        return os.path.ismount(path)


def _mount_points(table: Path) -> set[Path]:
    """Return the mount points in a file of the format fstab(5)."""
    points = set()
    for line in table.read_bytes().splitlines():
        fields = line.split()
        is_entry = len(fields) > 1 and not fields[0].startswith(b"#")
        if is_entry and fields[1].startswith(b"/"):
            points.add(Path(unescape(fields[1])))
    return points

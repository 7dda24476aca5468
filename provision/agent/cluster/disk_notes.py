"""Note which disk has a folder of data, and notice when that disk is gone.

A path alone does not identify data. If its disk is not mounted after a boot, the same path leads
to a folder on the system disk, where a service starts empty or with outdated files.
"""

from __future__ import annotations

import json
import os
import time
from contextlib import suppress
from typing import Collection, NamedTuple, Optional

from provision.agent.cluster.sources import is_in

NOTE = "provision-disk"
"""The name of the file, beside the marks of a source, that has a ``_Note`` as JSON."""

FORMAT = 1

LATER_VERSION = "a later version of provision has written"
"""How the error for a note with a later format begins."""

BY_UUID = "/dev/disk/by-uuid"


class _Note(NamedTuple):
    """The disk that a folder was on.

    Parameters:
        uuid: that of its file system, or "" if it is unknown.
        time: when this was observed, in seconds since 1970.
    """

    mount: str
    uuid: str
    time: float
    format: int = FORMAT


def write(notes: str, path: str, mount: str) -> None:
    """Note that a path is on the file system at a mount point.

    Parameters:
        notes: the folder with the marks of its source.
    """
    if is_in(notes, mount):  # The marks vanish together with this disk.
        forget(notes)
        return
    _read(notes)  # A note with a later format stays as it is.
    os.makedirs(notes, exist_ok=True)
    with open(f"{notes}/{NOTE}.new", "w", encoding="ascii") as file:
        json.dump(_Note(mount, _uuid(path), time.time())._asdict(), file)
        file.flush()
        os.fsync(file.fileno())
    os.replace(file.name, f"{notes}/{NOTE}")


def forget(notes: str) -> None:
    _read(notes)  # A note with a later format stays as it is.
    with suppress(FileNotFoundError):
        os.remove(f"{notes}/{NOTE}")


def exists(notes: str) -> bool:
    return _read(notes) is not None


def missing_disk(notes: str, path: str, mounts: Collection[str]) -> str:
    """Return the mount point at which the disk with a path's data is missing, or ""."""
    note = _read(notes)
    if note is None or not is_in(path, note.mount):  # A link may lead elsewhere by now.
        return ""
    if not any(is_in(mount, note.mount) and is_in(path, mount) for mount in mounts):
        return note.mount
    uuid = _uuid(path)
    is_other_disk = bool(note.uuid and uuid) and uuid != note.uuid
    # Files that were copied to a new disk keep their dates, unlike those of a new database.
    if is_other_disk and not _has_files_from_before(path, note.time):
        return note.mount
    return ""


def _read(notes: str) -> Optional[_Note]:
    """Return a source's note, or None if it is missing or damaged.

    Raises:
        OSError: the note has a later format.
    """
    path = f"{notes}/{NOTE}"
    with suppress(FileNotFoundError, ValueError, TypeError, AttributeError):
        with open(path, "rb") as file:
            fields = json.load(file)
        if fields.get("format", FORMAT) > FORMAT:
            raise OSError(f"{LATER_VERSION} {path}: format {fields['format']}")
        return _Note(**fields)
    return None


def _uuid(path: str) -> str:
    with suppress(OSError):
        device = os.stat(path).st_dev
        for name in os.listdir(BY_UUID):
            if os.stat(f"{BY_UUID}/{name}").st_rdev == device:
                return name
    return ""


def _has_files_from_before(path: str, moment: float) -> bool:
    if not os.path.isdir(path):
        return os.stat(path).st_mtime < moment
    with os.scandir(path) as entries:
        own = (entry for entry in entries if entry.name != "lost+found")
        return any(entry.stat(follow_symlinks=False).st_mtime < moment for entry in own)

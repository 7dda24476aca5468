"""Note which disk has a folder of data, and notice when that disk is gone.

A path alone does not identify data. If its disk is not mounted after a boot, the same path leads
to a folder on the system disk, where a service starts empty or with outdated files. Swarm
starts tasks by itself, so each note also makes Docker's unit require the disk.
"""

from __future__ import annotations

import hashlib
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

DROP_INS = "/usr/local/lib/systemd/system/docker.service.d"
"""A new file in the folder below /etc would count as a reason to restart Docker."""

DOCKER_RECORD = "/var/lib/provision/docker/record.json"
"""Exists while the role docker manages the Engine. The role removes the drop-ins with it."""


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
    if os.path.exists(DOCKER_RECORD):
        _require_at_boot(notes, mount)


def _drop_in(notes: str) -> str:
    return f"{DROP_INS}/{NOTE}-{hashlib.sha256(os.fsencode(notes)).hexdigest()[:16]}.conf"


def _require_at_boot(notes: str, mount: str) -> None:
    """Let Docker start only after a mount. systemd ignores one without an entry or a unit."""
    if not mount.isprintable():  # A unit cannot name it.
        return
    quoted = mount.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%")
    os.makedirs(DROP_INS, exist_ok=True)
    with open(f"{_drop_in(notes)}.new", "w", encoding="utf-8") as file:
        file.write("# Written by provision, because this disk has the data of a service.\n")
        file.write(f'[Unit]\nRequiresMountsFor="{quoted}"\n')
        file.flush()
        os.fsync(file.fileno())
    os.replace(file.name, _drop_in(notes))


def forget(notes: str) -> None:
    _read(notes)  # A note with a later format stays as it is.
    for path in (_drop_in(notes), f"{notes}/{NOTE}"):
        with suppress(FileNotFoundError):
            os.remove(path)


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

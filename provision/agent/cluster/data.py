"""Find, examine and mark the data of services. A source is a volume's name or an absolute path.

``data_packing`` writes archives of sources, ``data_extraction`` reads them, and ``data_staging``
puts their files in place.
"""

from __future__ import annotations

import fcntl
import glob
import hashlib
import http.client
import json
import os
import re
import socket
import stat
import subprocess
import sys
import time
from contextlib import suppress
from typing import (
    Any,
    Callable,
    Dict,
    Iterator,
    List,
    Mapping,
    NamedTuple,
    Optional,
    Sequence,
    Tuple,
)
from urllib.parse import quote

from provision.agent.cluster import disk_notes
from provision.agent.cluster import sources as kinds
from provision.agent.cluster.sources import KERNEL_TYPES as KERNEL_TYPES
from provision.agent.cluster.sources import innermost as innermost
from provision.agent.cluster.sources import is_in as is_in
from provision.agent.cluster.sources import mounts as mounts
from provision.agent.cluster.sources import unescape as unescape
from provision.agent.cluster.survey.stored import SERVICE_LABEL, may_hold_data

MARK = "provision-home-"
"""The beginning of a file's name. The rest is the token of a home that this copy belongs to."""

OUTDATED = "provision-outdated"
"""The name of a file that says that a move or a restore has replaced this copy with another."""

STACK_FOLDERS = "/srv/provision-stacks"
"""Has the data that Compose files keep in their project, such as ``./data``. Only root enters."""

FOLDER_MARKS = "/var/lib/provision/homes"
REMOVED = ".provision-removed"
"""The last file of an archive. It lists the paths that were deleted during the copy."""

TAR = ("tar", "--numeric-owner", "--acls", "--xattrs", "--xattrs-include=*")

LEFTOVER = r"\.provision-(new|before-[0-9]{8}T[0-9]{6}Z(-[0-9]+)?)"
"""Matches the end of the names of unpacked files, and of those that they have replaced."""

OPTIONS = "provision.options"
"""Among the labels of a volume to create, the key of its driver's options as JSON."""

UNREADABLE = "unreadable: "
"""The beginning of the reason for a source that cannot be examined, and may still have data."""

_WALK_SECONDS = 10
_DIGEST_BYTES = 16 << 20


class Disturbed(OSError):
    """Files keep changing during their copy. ``main`` then exits with ``EX_TEMPFAIL``."""

    def __init__(self, path: str) -> None:
        super().__init__(
            f"something else wrote to {path} while the containers that use it were paused"
        )


class Place(NamedTuple):
    """The location of a source on this node.

    Parameters:
        path: its real path, or "" for a volume that does not exist.
        foreign: the type of its file system or its plugin, unless its kind is ``DISK``.
        kind: one of those in ``sources``.
    """

    path: str
    marks: str
    foreign: str = ""
    kind: str = kinds.DISK


def _engine(method: str, path: str, body: Any = None) -> Any:
    connection = http.client.HTTPConnection("localhost")
    with socket.socket(socket.AF_UNIX) as connection.sock:
        connection.sock.settimeout(25)
        connection.sock.connect("/var/run/docker.sock")
        connection.request(
            method, path, body and json.dumps(body), {"Content-Type": "application/json"}
        )
        response = connection.getresponse()
        answer = json.loads(response.read())
    if response.status >= 400 and response.status != 404:
        raise OSError(answer["message"])
    return None if response.status == 404 else answer


def first_process(container: str) -> int:
    """Return the ID of a container's first process, or 0 if it does not run."""
    row = _engine("GET", f"/containers/{quote(container, safe='')}/json")
    return int(row["State"]["Pid"]) if row else 0


def file_system(path: str) -> str:
    types = mounts()
    return types.get(innermost(path, types), "")


def notes_of(source: str) -> str:
    """Return the path at which this node keeps notes about a source."""
    return f"{FOLDER_MARKS}/{hashlib.sha256(os.fsencode(source)).hexdigest()[:16]}"


def locate(source: str) -> Place:
    if source.startswith("/"):
        path = os.path.realpath(source)
        if os.path.exists(path) and not (os.path.isdir(path) or os.path.isfile(path)):
            return Place(path, notes_of(source), "special file", kinds.UNKNOWN)
        system = file_system(path)
        return _place(path, notes_of(source), system, kinds.kind_of_file_system(system))
    volume = _engine("GET", "/volumes/" + quote(source, safe=""))
    if volume is None:
        return Place("", "")
    options, driver = volume.get("Options") or {}, volume["Driver"]
    if kinds.bound_folder(driver, options):
        return locate(options["device"])
    system = (options.get("type") or "device") if driver == "local" else driver
    # A plugin's volume may have no path while it is not mounted.
    path = os.path.realpath(volume.get("Mountpoint") or notes_of(source) + "/unmounted")
    # Beside the files, a mark is invisible to the service, and is deleted with the volume.
    return _place(path, os.path.dirname(path), system, kinds.kind_on_node(driver, options))


def _place(path: str, marks: str, system: str, kind: str) -> Place:
    return Place(path, marks, "" if kind == kinds.DISK else system, kind)


def is_empty(path: str) -> bool:
    if not os.path.isdir(path):
        return not os.path.lexists(path)
    with os.scandir(path) as entries:
        return all(re.fullmatch(LEFTOVER, entry.name) for entry in entries)


def _marks(place: Place) -> List[str]:
    return glob.glob(f"{glob.escape(place.marks)}/{MARK}*") if place.marks else []


def _walk(top: str) -> Iterator[Tuple[str, os.stat_result]]:
    pending = [top]
    while pending:
        path = pending.pop()
        with suppress(FileNotFoundError, NotADirectoryError):
            status = os.lstat(path)
            yield path, status
            if stat.S_ISDIR(status.st_mode):
                pending += [f"{path}/{name}" for name in sorted(os.listdir(path), reverse=True)]


def existing(paths: Sequence[str]) -> List[str]:
    return [path for path in paths if os.path.exists(path)]


def examine(
    sources: Sequence[str],
    measure: bool,
    options: Optional[Mapping[str, Mapping[str, str]]] = None,
) -> Dict[str, Any]:
    """Return the fields of ``access.homes.Copy`` for each source that exists, or lacks its disk.

    If a source is not local, or cannot be examined, its ``path`` is the reason.

    Parameters:
        options: those of volumes that may not exist yet. They are listed if they would be remote.
    """
    copies: Dict[str, Any] = {}
    for source in sources:
        try:
            fields = _examine(locate(source), _WALK_SECONDS / len(sources) if measure else 0)
        except OSError as error:
            if not source.startswith("/"):
                _engine("GET", "/info")  # Without the Engine, nothing is known about any volume.
            reason = f"{UNREADABLE}{error.strerror or error}"
            fields = {"is_local": False, "path": reason, "kind": kinds.UNKNOWN}
        if not fields and kinds.kind_on_node(None, (options or {}).get(source)) == kinds.NETWORK:
            fields = {"is_local": False, "path": "shared device", "kind": kinds.NETWORK}
        if fields:
            copies[source] = fields
    return copies


def _examine(place: Place, seconds: float) -> Dict[str, Any]:
    """Return the fields of one copy, or none if it does not exist. It is measured for a time."""
    if not place.path:
        return {}
    missing_disk = disk_notes.missing_disk(place.marks, place.path, mounts())
    tokens = [path.rpartition(MARK)[2] for path in _marks(place)]
    fields: Dict[str, Any] = {"missing_disk": missing_disk} if missing_disk else {}
    if place.foreign:
        fields.update(is_local=False, path=place.foreign, kind=place.kind)
        if place.kind == kinds.DEVICE:  # Its files are out of sight, and unknown is not empty.
            fields.update(is_empty=False, tokens=tokens)
        return fields
    with suppress(FileNotFoundError, NotADirectoryError):
        status = os.stat(place.path)
        fields.update(
            path=place.path,
            inode=f"{status.st_dev}:{status.st_ino}",
            is_outdated=os.path.exists(f"{place.marks}/{OUTDATED}"),
            is_empty=is_empty(place.path),
            tokens=tokens,
            **(_measure(place.path, seconds) if seconds else {}),
        )
    return fields


def _measure(top: str, seconds: float) -> Dict[str, Any]:
    size, modified, digest = 0, 0.0, hashlib.sha256()
    deadline = time.monotonic() + seconds
    for path, status in _walk(top):
        if time.monotonic() > deadline:
            return {"size": size, "modified": modified, "is_partial": True}
        modified = max(modified, status.st_mtime)
        digest.update(os.fsencode(path[len(top) :]) + b"\0")
        if stat.S_ISREG(status.st_mode):
            size += status.st_size
            if size <= _DIGEST_BYTES:
                with suppress(FileNotFoundError), open(path, "rb") as file:
                    digest.update(file.read(_DIGEST_BYTES))
    return {
        "size": size,
        "modified": modified,
        "digest": digest.hexdigest() if size <= _DIGEST_BYTES else "",
    }


def create(source: str, labels: Mapping[str, str], folder: str = "") -> Place:
    """Create a volume if it is missing, optionally as another name of a folder."""
    if is_in(source, STACK_FOLDERS):
        os.makedirs(locate(STACK_FOLDERS).path, mode=0o700, exist_ok=True)
    if not locate(source).path:
        own_labels = {key: value for key, value in labels.items() if key != OPTIONS}
        options = json.loads(labels.get(OPTIONS, "{}"))
        if folder:
            options = {"type": "none", "o": "bind", "device": folder}
        body = {"Name": source, "Labels": own_labels}
        _engine("POST", "/volumes/create", {**body, "DriverOpts": options} if options else body)
    return locate(source)


def rename_volume(old: str, new: str, labels: Mapping[str, str]) -> None:
    """Give the files of a volume to one that is missing or empty."""
    move_files(locate(old).path, create(new, labels).path)


def move_files(origin: str, target: str) -> None:
    """Rename a folder durably, and leave an empty one in its place. Raises OSError.

    A mount follows its folder, so a running container goes on writing, now to the target.
    """
    os.rename(origin, target)  # This fails if the target has files.
    os.mkdir(origin)
    _sync_parents(origin, target)


def put_in_place(new: str, path: str, old: str) -> None:
    """Rename files durably to a path. Those that are there now get the name ``old``."""
    if os.path.lexists(path):
        os.rename(path, old)
    os.rename(new, path)
    _sync_parents(new, path)


def _sync_parents(*paths: str) -> None:
    for path in paths:
        parent = os.open(os.path.dirname(path), os.O_RDONLY)
        try:
            os.fsync(parent)
        finally:
            os.close(parent)


def mark(sources: Mapping[str, Mapping[str, str]], token: str) -> None:
    """Mark sources as the data of a home. Missing volumes are created with the given labels."""
    for source, labels in sources.items():
        place = create(source, labels)
        folder = place.marks
        os.makedirs(folder, exist_ok=True)
        remove(f"{folder}/{OUTDATED}")
        _note_disk(place)
        with open(f"{folder}/{MARK}{token}", "wb") as file:
            subprocess.run(["sync", file.name, folder], check=True)


def _note_disk(place: Place) -> None:
    if place.foreign:
        disk_notes.forget(place.marks)
    else:
        disk_notes.write(place.marks, place.path, innermost(place.path, mounts()) or "/")


def confirm_disks(sources: Sequence[str]) -> None:
    """Note which disks have these sources now. Raises OSError if the noted one is missing."""
    for source in sources:
        place = locate(source)
        mount = disk_notes.missing_disk(place.marks, place.path, mounts())
        if mount:
            raise OSError(f"the disk with {source} is not mounted on {mount}")
        with suppress(OSError):  # A full system disk must not prevent a backup.
            _note_disk(place)


def unmark(sources: Sequence[str]) -> None:
    """Forget what is known about these copies, because their files are replaced."""
    for source in sources:
        place = locate(source)
        if place.marks:
            disk_notes.exists(place.marks)  # It refuses a later format before any change.
        for path in _marks(place):
            os.remove(path)
        if place.marks:
            remove(f"{place.marks}/{OUTDATED}")
            disk_notes.forget(place.marks)


def mark_outdated(sources: Sequence[str]) -> None:
    """Record that another node's copies have replaced these."""
    unmark(sources)
    for source in sources:
        folder = locate(source).marks
        if folder:
            os.makedirs(folder, exist_ok=True)
            open(f"{folder}/{OUTDATED}", "wb").close()


def _mounted_path(mount: Mapping[str, Any]) -> str:
    if mount["Type"] not in ("volume", "bind"):
        return ""
    if (mount.get("Driver") or "local") != "local":  # Its plugin may not answer.
        return str(mount.get("Source") or "")
    return locate(mount.get("Name") or mount["Source"]).path


def users(
    sources: Sequence[str], states: Sequence[str] = ("running", "paused"), parents: bool = True
) -> List[Dict[str, Any]]:
    """Return the containers that mount sources, or parts of them.

    Parameters:
        parents: include those that can write to a folder above a source, unless it is the system's.
    """
    paths = [path for path in (locate(source).path for source in sources) if path]

    def is_affected(mount: Mapping[str, Any]) -> bool:
        mounted = _mounted_path(mount)
        if not mounted or innermost(mounted, paths):
            return bool(mounted)
        is_data = mount["Type"] == "volume" or may_hold_data(mount["Source"])
        return parents and mount["RW"] and is_data and any(is_in(path, mounted) for path in paths)

    containers = []
    for row in _engine("GET", "/containers/json" + "?all=1" * ("created" in states)):
        affected = list(filter(is_affected, row.get("Mounts") or ()))
        if affected and row["State"] in states:
            targets: Dict[str, List[str]] = {}
            for mount in affected:
                targets.setdefault(_mounted_path(mount), []).append(mount.get("Destination", ""))
            containers.append(
                {
                    "id": row["Id"],
                    "name": min(row["Names"], key=len).lstrip("/"),
                    "service": (row.get("Labels") or {}).get(SERVICE_LABEL, ""),
                    "writes": any(mount["RW"] for mount in affected),
                    "targets": targets,
                    "state": row["State"],
                    "age": time.time() - row.get("Created", 0),
                }
            )
    return containers


def writers(sources: Sequence[str], states: Sequence[str] = ("running", "paused")) -> List[str]:
    """Return the names of the containers that mount sources, or parts of them, for writing."""
    return [user["name"] for user in users(sources, states, parents=False) if user["writes"]]


def remove(path: str) -> None:
    if is_folder(path):
        # Unlike shutil, rm needs neither memory for each file nor a call for each level.
        subprocess.run(["rm", "-rf", "--one-file-system", "--", path], check=True)
    elif os.path.lexists(path):
        os.remove(path)


def is_folder(path: str) -> bool:
    return os.path.isdir(path) and not os.path.islink(path)


def main(step: Callable[..., None], arguments: Sequence[Any]) -> None:
    """Run ``pack`` or ``unpack``, after those of a killed command have ended.

    Archives do not fit into the agent's messages, so these steps run alone, over SSH.
    """
    with open("/run/provision-volumes.lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            step(*arguments)
        except (OSError, subprocess.CalledProcessError) as error:
            sys.stderr.write(f"{error}\n")
            sys.exit(os.EX_TEMPFAIL if isinstance(error, Disturbed) else 1)

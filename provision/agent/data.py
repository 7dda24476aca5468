"""Examine, mark and copy the data of services. A source is a volume's name or an absolute path.

Archives do not fit into the agent's messages, so this file also runs alone, over SSH.
"""

from __future__ import annotations

import fcntl
import glob
import hashlib
import http.client
import json
import os
import re
import shutil
import socket
import stat
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager, suppress
from typing import (
    IO,
    Any,
    Callable,
    Dict,
    Iterable,
    Iterator,
    List,
    Mapping,
    NamedTuple,
    Optional,
    Sequence,
    Set,
    Tuple,
)
from urllib.parse import quote

MARK = "provision-home-"
"""The beginning of a file's name. The rest is the token of a home that this copy belongs to."""

STACK_FOLDERS = "/srv/provision-stacks"
"""Has the data that Compose files keep in their project, such as ``./data``. Only root enters."""

FOLDER_MARKS = "/var/lib/provision/homes"
REMOVED = ".provision-removed"
"""The last file of an archive. It lists the paths that were deleted during the copy."""

TAR = ("tar", "--numeric-owner", "--acls", "--xattrs", "--xattrs-include=*")

_REMOTE = re.compile(r"nfs4?|cifs|smb3|ceph|(fuse\.)?glusterfs|tmpfs")
_CHANGED = re.compile(
    r"tar: (.*?): (file changed as we read it|File shrank|File removed|socket ignored"
    r"|Warning: Cannot \w+: (No such file|Not a directory))"
)
_WALK_SECONDS = 10
_DIGEST_BYTES = 16 << 20
_CLOCK_TICK = 1.0
"""Two writes within this many seconds may leave the same time stamp on a file."""


class Place(NamedTuple):
    """Where a source is on this node. ``path`` is "" for a volume that does not exist."""

    path: str
    marks: str
    is_local: bool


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


def _locate(source: str) -> Place:
    if source.startswith("/"):
        path = os.path.realpath(source)
        with open("/proc/mounts", encoding="utf-8", errors="replace") as file:
            types = {fields[1]: fields[2] for fields in map(str.split, file)}
        system = types[max((mount for mount in types if _is_in(path, mount)), key=len)]
        is_special = os.path.exists(path) and not (os.path.isdir(path) or os.path.isfile(path))
        marks = f"{FOLDER_MARKS}/{hashlib.sha256(os.fsencode(source)).hexdigest()[:16]}"
        return Place(path, marks, not (is_special or _REMOTE.fullmatch(system)))
    volume = _engine("GET", "/volumes/" + quote(source, safe=""))
    if volume is None:
        return Place("", "", True)
    options = volume.get("Options") or {}
    if volume["Driver"] == "local" and "bind" in options.get("o", ""):
        return _locate(options["device"])
    # Beside the files, a mark is invisible to the service, and is deleted with the volume.
    path = os.path.realpath(volume["Mountpoint"])
    return Place(
        path, os.path.dirname(path), volume["Driver"] == "local" and "device" not in options
    )


def _is_in(path: str, folder: str) -> bool:
    return (path + "/").startswith(folder.rstrip("/") + "/")


def _is_empty(path: str) -> bool:
    return not (os.listdir(path) if os.path.isdir(path) else os.path.isfile(path))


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


def examine(sources: Sequence[str], measure: bool) -> Dict[str, Any]:
    """Return the fields of ``access.homes.Copy`` for each source that exists."""
    copies: Dict[str, Any] = {}
    for source in sources:
        place = _locate(source)
        if not place.is_local:
            copies[source] = {"is_local": False}
        elif os.path.exists(place.path):
            copies[source] = {
                "path": place.path,
                "is_empty": _is_empty(place.path),
                "tokens": [path.rpartition(MARK)[2] for path in _marks(place)],
                **(_measure(place.path, _WALK_SECONDS / len(sources)) if measure else {}),
            }
    return copies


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


def _create(source: str, labels: Mapping[str, str]) -> Place:
    if _is_in(source, STACK_FOLDERS):
        os.makedirs(_locate(STACK_FOLDERS).path, mode=0o700, exist_ok=True)
    if not _locate(source).path:
        _engine("POST", "/volumes/create", {"Name": source, "Labels": labels})
    return _locate(source)


def create_folder(source: str, is_unpacked: bool, owner: Optional[Sequence[int]]) -> None:
    """Create a missing folder in one move: an empty one, or from the files of ``unpack``."""
    path = _create(source, {}).path
    staging = _beside(path, "new")
    new = f"{staging}/.complete"
    if not os.path.lexists(path):
        if not is_unpacked:
            _remove(staging)
            os.makedirs(new)
            # Only the image knows its user. The node's users cannot get past STACK_FOLDERS.
            os.chmod(new, 0o755 if owner else 0o777)
            if owner:
                os.chown(new, *owner)
        os.rename(new, path)
    _remove(staging)


def rename_volume(old: str, new: str, labels: Mapping[str, str]) -> None:
    """Give the files of a volume to one that is missing or empty.

    A mount follows its folder, so a running container goes on writing, now to the new volume.
    """
    origin, target = _locate(old).path, _create(new, labels).path
    os.rename(origin, target)  # This fails if the target has files.
    os.mkdir(origin)
    subprocess.run(["sync", os.path.dirname(origin), os.path.dirname(target)], check=True)


def mark(sources: Mapping[str, Mapping[str, str]], token: str) -> None:
    """Mark sources as the data of a home. Missing volumes are created with the given labels."""
    for source, labels in sources.items():
        folder = _create(source, labels).marks
        os.makedirs(folder, exist_ok=True)
        with open(f"{folder}/{MARK}{token}", "wb") as file:
            subprocess.run(["sync", file.name, folder], check=True)


def unmark(sources: Sequence[str]) -> None:
    """Record that these copies are outdated."""
    for source in sources:
        for path in _marks(_locate(source)):
            os.remove(path)


def writers(sources: Sequence[str], states: Sequence[str] = ("running", "paused")) -> List[str]:
    """Return the names of the containers that can write to sources."""
    paths = [path for path in (_locate(source).path for source in sources) if path]

    def is_affected(mount: Mapping[str, Any]) -> bool:
        mounted = _locate(mount.get("Name") or mount["Source"]).path
        return any(_is_in(mounted, path) for path in paths)

    return [
        min(row["Names"], key=len).lstrip("/")
        for row in _engine("GET", "/containers/json")
        if row["State"] in states
        and any(
            is_affected(m)
            for m in row.get("Mounts") or ()
            if m["RW"] and m["Type"] in ("volume", "bind")
        )
    ]


@contextmanager
def _paused(containers: Sequence[str]) -> Iterator[None]:
    """Pause containers. A process of its own resumes them, even if this one is killed."""
    script = 'trap "" HUP PIPE TERM; docker pause "$@" >&2; echo; read _; docker unpause "$@" >&2'
    if not containers:
        yield
        return
    with subprocess.Popen(
        ["sh", "-c", script, "sh", *containers],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    ) as guard:
        assert guard.stdout is not None
        guard.stdout.readline()
        yield


class _Stamp(NamedTuple):
    changed: int
    inode: int
    kind: int


def _scan(tops: Sequence[str]) -> Dict[str, _Stamp]:
    return {
        path[1:]: _Stamp(status.st_ctime_ns, status.st_ino, stat.S_IFMT(status.st_mode))
        for top in tops
        for path, status in _walk(top)
    }


def _archive(folder: str, names: Iterable[str], target: IO[bytes]) -> Set[str]:
    """Write exactly these files as a tar archive, and return those that changed meanwhile."""
    options = ["--format=posix", "--sparse", "--blocking-factor=512", "--no-recursion"]
    # Without volatile fields, equal files give equal bytes, which restic stores only once.
    options += ["--pax-option=exthdr.name=%d/PaxHeaders/%f,delete=atime,delete=ctime"]
    options += ["--ignore-failed-read", "--quoting-style=literal", "--null"]
    result = subprocess.run(
        [*TAR, *options, "-C", folder, "-T", "-", "-cf", "-"],
        input=os.fsencode("".join(name + "\0" for name in names)),
        stdout=target,
        stderr=subprocess.PIPE,
        env={**os.environ, "LC_ALL": "C"},
        check=False,
    )
    lines = os.fsdecode(result.stderr).splitlines()
    errors = [line for line in lines if not _CHANGED.match(line) and "No such file" not in line]
    if errors or result.returncode not in (0, 1):
        raise OSError("; ".join(errors[:3]) or f"tar ended with exit code {result.returncode}")
    return {match[1] for match in map(_CHANGED.match, lines) if match}


def pack(sources: Sequence[str]) -> None:
    """Print an archive with the files of sources as they were at one moment.

    All files are copied while the containers run. These are then paused only while the files that
    have changed are copied again, to the node's own disk. Later entries replace earlier ones.
    """
    tops, output = [_locate(source).path for source in sources], sys.stdout.buffer
    if not all(map(os.path.exists, tops)):
        raise OSError(f"not all of {', '.join(sources)} exist")
    recent = (time.time() - _CLOCK_TICK) * 1e9
    before = _scan(tops)
    # A write to mapped memory changes a file's time stamp only if the page was clean.
    subprocess.run(["sync", "-f", *tops], check=True)
    # tar cannot replace a link with a later entry, so links and folders wait for the second pass.
    copied = {p: s for p, s in before.items() if s.kind == stat.S_IFREG}
    unsure = _archive("/", copied, output) | {p for p in copied if copied[p].changed >= recent}
    with tempfile.TemporaryFile(dir=os.path.dirname(tops[0]), buffering=0) as changes:
        with _paused(writers(sources, ["running"])):
            after = _scan(tops)
            _archive("/", (p for p in after if p in unsure or after[p] != copied.get(p)), changes)
            if after != _scan(tops):
                raise OSError(
                    "something else wrote to the files while their containers were paused"
                )
        replaced = [
            p for p in after if p in before and before[p].kind == stat.S_IFDIR != after[p].kind
        ]
        if replaced:
            raise OSError(f"the folder /{replaced[0]} was replaced during the copy")
        changes.seek(0)
        shutil.copyfileobj(changes, output, 1 << 20)
        output.flush()
    with tempfile.TemporaryDirectory() as folder:
        with open(f"{folder}/{REMOVED}", "w", encoding="ascii") as file:
            json.dump(sorted(before.keys() - after.keys()), file)
        _archive(folder, [REMOVED], output)


def _beside(path: str, suffix: str) -> str:
    """Return a path on the same file system, which may be mounted at ``path`` itself."""
    with open("/proc/mounts", encoding="utf-8", errors="replace") as file:
        is_mounted = any(line.split()[1].replace("\\040", " ") == path for line in file)
    return f"{path}{'/' if is_mounted else ''}.provision-{suffix}"


def _remove(path: str) -> None:
    if os.path.isdir(path) and not os.path.islink(path):
        shutil.rmtree(path)
    elif os.path.lexists(path):
        os.remove(path)


def unpack(source: str, labels: Mapping[str, str], origin: str) -> None:
    """Read an archive of ``pack``, and keep the files of the path ``origin`` for ``switch``."""
    staging, member = _beside(_create(source, labels).path, "new"), origin.lstrip("/")
    _remove(staging)
    os.makedirs(staging, mode=0o700)
    try:
        command = [
            *TAR,
            "--ignore-zeros",
            "--no-unquote",
            "-C",
            staging,
            "-xpf",
            "-",
            "--",
            member,
            REMOVED,
        ]
        if subprocess.run(command, check=False).returncode:
            raise OSError(f"cannot unpack {source} in {staging}")
        with open(f"{staging}/{REMOVED}", encoding="ascii") as file:
            removed = [f"{staging}/{name}" for name in json.load(file)]
        top = f"{staging}/{member}"
        if os.path.realpath(top) != top:
            raise OSError(f"the archive has a link in place of {origin}")
        for path in map(os.path.normpath, removed):
            if _is_in(os.path.realpath(os.path.dirname(path)), top):
                _remove(path)
        os.rename(top, f"{staging}/.complete")
        subprocess.run(["sync", "-f", staging], check=True)
    except BaseException:
        _remove(staging)
        raise


def switch(sources: Sequence[str], stamp: str, empty: bool) -> List[str]:
    """Replace sources with their unpacked files, or empty them. Return where the old files are."""
    unmark(sources)
    kept = []
    places = (_create(s, {}) if s.startswith("/") else _locate(s) for s in sources)
    for path in filter(None, (place.path for place in places)):
        staging, old = _beside(path, "new"), _beside(path, "before-" + stamp)
        new = f"{staging}/.complete"
        if empty:
            _remove(staging)
            os.makedirs(staging if os.path.isfile(path) else new)
            if os.path.exists(path):
                subprocess.run(["touch", new], check=True)
                _copy_owner(path, new)
        os.lstat(new)
        if not _is_empty(path):
            kept.append(old)
        if _is_in(staging, path):
            os.mkdir(old, 0o700)
            for origin, target in ((path, old), (new, path)):
                for name in os.listdir(origin):
                    if not name.startswith(".provision-"):
                        os.rename(f"{origin}/{name}", f"{target}/{name}")
            _copy_owner(new, path)
        else:
            if old in kept:
                os.rename(path, old)
            os.rename(new, path)
        _remove(staging)
        subprocess.run(["sync", path, os.path.dirname(path)], check=True)
    return kept


def _copy_owner(model: str, path: str) -> None:
    status = os.stat(model)
    os.chown(path, status.st_uid, status.st_gid)
    shutil.copystat(model, path)


STEPS: Dict[str, Callable[..., Any]] = {
    step.__name__: step
    for step in (
        examine,
        existing,
        create_folder,
        rename_volume,
        mark,
        unmark,
        writers,
        pack,
        unpack,
        switch,
    )
}


def main(step: str, arguments: Sequence[Any]) -> None:
    """Run ``pack`` or ``unpack``, after those of a killed command have ended."""
    with open("/run/provision-volumes.lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            STEPS[step](*arguments)
        except (OSError, subprocess.CalledProcessError) as error:
            sys.exit(str(error))

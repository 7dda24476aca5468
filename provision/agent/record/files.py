"""List the files of a machine. The content of a file that not everybody can read stays here."""

from __future__ import annotations

import contextlib
import functools
import glob
import hashlib
import os
import re
import stat
from typing import Any, Dict, Iterator, List, NamedTuple, Optional, Sequence, Tuple

from provision.agent.filesystem import file_info

DPKG_RUNS = "/var/lib/provision/dpkg-runs"
"""playbooks/rehearsal/ lets dpkg write a line with the time before and after each of its runs."""

_NOT_LISTED = re.compile(
    r"/(dev|lost\+found|proc|run|sys|tmp|var/tmp)|/var/lib/(apt|containerd|docker|dpkg|provision.*)"
    r"|/usr/lib/provision-simulation|/usr/local/lib/provision-rehearsal-network"
)
_NOT_READ = ("/var/log/", "/var/cache/")
_MERGED = ("/bin/", "/lib/", "/lib64/", "/sbin/")
_LARGEST_TEXT, _LARGEST_STATE, _LARGEST_HASHED, _ALL_TEXTS = 128 << 10, 16 << 10, 32 << 20, 16 << 20
_CLOCK_TICK = 0.01
"""The times of files come from a clock that lags by up to this many seconds."""
_GENERATED = re.compile(
    rb"(?<![\w+/$.])(?=[\w+/$.]*\d)(?=[\w+/$.]*[A-Z])[\w+/$.]{32,}"
    rb"|\b[0-9a-fA-F]{8}(-?[0-9a-fA-F]{4}){4}[0-9a-fA-F]*\b"
    rb"|\b[0-9a-fA-F]{12,}\b|\b\d{8,}\b|\d\d:\d\d:\d\d(\.\d+)?"
    rb"|\b(?=[A-Za-z]*\d)(?=[a-z\d]*[A-Z])[A-Za-z\d]{16,}\b|-----BEGIN [^\0]*?-----END "
    rb"|\[\d+:\d+\](?=\n| -A )|(?<=counter )packets \d+ bytes \d+"  # a saved firewall's counters
)


class File(NamedTuple):
    """A file, folder or link.

    Parameters:
        mode: as `ls -l` shows it.
        content: differs if the content differs; the target of a link.
        outline: like ``content``, but without what looks like a time, a key or a random value.
        package: the package that lists the file.
        by_dpkg: whether it was last changed while dpkg ran.
        text: the content, if it is a small text that everybody can read.
        is_original: whether it is still as its package has shipped it.
    """

    mode: str
    owner: str
    content: str = ""
    outline: str = ""
    package: str = ""
    by_dpkg: bool = False
    is_private: bool = False
    text: Optional[str] = None
    is_original: bool = False


def read(replacements: Sequence[Sequence[str]], root: str = "") -> Dict[str, File]:
    """Return all files by path.

    Parameters:
        replacements: pairs of a text that is only valid for this machine and its substitute.
        root: the folder that stands for /.
    """
    reader = _Reader(replacements, root)
    return {path: reader.file(path, status, is_open) for path, status, is_open in _walk(root, "")}


def _walk(root: str, folder: str, is_open: bool = True) -> Iterator[Tuple[str, Any, bool]]:
    """Yield each path, its status, and whether everybody can enter the folders above it."""
    try:
        entries = list(os.scandir(root + folder + "/"))
    except OSError:
        return
    for entry in sorted(entries, key=lambda entry: (entry.name != "etc", entry.name)):
        path = folder + "/" + entry.name
        if _NOT_LISTED.fullmatch(path):
            continue
        with contextlib.suppress(OSError):  # It has just been removed.
            status = entry.stat(follow_symlinks=False)
            if not stat.S_ISSOCK(status.st_mode):
                yield path, status, is_open
            if stat.S_ISDIR(status.st_mode):
                yield from _walk(root, path, is_open and bool(status.st_mode & stat.S_IXOTH))


class _Reader:
    def __init__(self, replacements: Sequence[Sequence[str]], root: str) -> None:
        self._root = root
        self._replacements = [
            (re.compile(re.escape(old.encode()) + rb"(?!\d)"), old.encode(), new.encode())
            for old, new in replacements
        ]
        self._packages = _packages_by_path(root)
        self._dpkg_runs = _dpkg_runs(root)
        self._room = _ALL_TEXTS
        self._user = functools.lru_cache(maxsize=None)(file_info.user_name)
        self._group = functools.lru_cache(maxsize=None)(file_info.group_name)

    def file(self, path: str, status: os.stat_result, is_open: bool) -> File:
        package, installed = self._packages.get(path, ("", 0))
        file = File(
            mode=stat.filemode(status.st_mode),
            owner=self._user(status.st_uid) + ":" + self._group(status.st_gid),
            package=package,
            by_dpkg=any(begin <= status.st_ctime <= end for begin, end in self._dpkg_runs),
            is_private=not (is_open and status.st_mode & stat.S_IROTH),
        )
        if stat.S_ISLNK(status.st_mode):
            target = os.readlink(self._root + path) if os.path.lexists(self._root + path) else ""
            return file._replace(content=target, outline=target)
        if not stat.S_ISREG(status.st_mode):
            return file
        # dpkg gives a file the time of its archive, in whole seconds.
        is_untouched = status.st_mtime_ns % 10**9 == 0 and status.st_mtime < installed
        largest = _LARGEST_TEXT if path.startswith("/var/lib/") else _LARGEST_HASHED
        is_skipped = path.startswith(_NOT_READ) or status.st_size > largest
        if is_skipped or (is_untouched and not path.startswith("/etc/")):
            return file._replace(content="{}@{}".format(status.st_size, int(status.st_mtime)))
        return self._with_content(file._replace(is_original=is_untouched), path)

    def _with_content(self, file: File, path: str) -> File:
        try:
            with open(self._root + path, "rb") as stream:
                content = stream.read()
        except OSError:
            return file
        if b"\0" in content or len(content) > _LARGEST_TEXT:
            return file._replace(content=_digest(content))
        for pattern, old, new in self._replacements:
            if old in content:
                content = pattern.sub(new.replace(b"\\", b"\\\\"), content)
        # The search takes most of the time, and a package ships nothing that a machine generates.
        outline = _digest(content if file.is_original else _GENERATED.sub(b"", content))
        file = file._replace(content=_digest(content), outline=outline)
        largest = _LARGEST_STATE if path.startswith("/var/lib/") else self._room
        if file.is_private or len(content) > min(largest, self._room) or self._has_acl(path):
            return file
        self._room -= len(content)
        return file._replace(text=content.decode("utf-8", "replace"))

    def _has_acl(self, path: str) -> bool:
        """Return whether an access list may keep somebody from reading a file."""
        with contextlib.suppress(OSError):
            return "system.posix_acl_access" in os.listxattr(self._root + path)
        return False


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:24]


def _packages_by_path(root: str) -> Dict[str, Tuple[str, int]]:
    """Return the package of each path, and the time of its installation."""
    merged = tuple(folder for folder in _MERGED if os.path.islink(root + folder.rstrip("/")))
    packages = {}
    for listing in sorted(glob.glob(glob.escape(root) + "/var/lib/dpkg/info/*.list")):
        name = os.path.basename(listing)[: -len(".list")].partition(":")[0]
        package = (name, int(os.stat(listing).st_mtime))
        with open(listing, encoding="utf-8", errors="surrogateescape") as file:
            for path in file.read().splitlines():
                packages["/usr" + path if path.startswith(merged) else path] = package
    return packages


def _dpkg_runs(root: str) -> List[Tuple[float, float]]:
    runs, begin = [], None
    with contextlib.suppress(OSError, ValueError), open(root + DPKG_RUNS, encoding="ascii") as file:
        for word, moment in map(str.split, file):
            if word == "begin":
                begin = float(moment) - _CLOCK_TICK
            elif begin is not None:
                runs.append((begin, float(moment)))
    return runs

"""Extract some paths of an archive of ``data_packing``, in one pass and to several file systems.

Python reads only the headers, and hands each entry to the tar processes that need it.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import tempfile
from contextlib import ExitStack, suppress
from decimal import Decimal
from typing import IO, Dict, Iterator, List, Mapping, NamedTuple, Optional, Sequence, Set

from provision.agent.cluster import data

_BLOCK = 512
_END = bytes(_BLOCK)
_KINDS = {b"0": "f", b"1": "hard link", b"2": "l", b"3": "c", b"4": "b", b"5": "d", b"6": "p"}
"""The types of entries, with the letters that find has for them."""


class _Section(NamedTuple):
    """The properties of the entries that follow a global header.

    Parameters:
        kind: their type in the scan. A file that had another when tar read it follows again.
        owners: for files with hard links, the real paths of the sources that have a name of each.
        is_final: whether they were copied during the pause.
    """

    kind: str = ""
    owners: Sequence[str] = ()
    is_final: bool = False


class _Member(NamedTuple):
    """An entry. ``link`` is a hard link's first name, and ``size`` includes the padding."""

    path: str
    kind: str
    link: str
    modified: bytes
    size: int
    headers: bytes
    section: _Section


def _read(archive: IO[bytes], size: int) -> bytes:
    content = archive.read(size)
    if len(content) != size:
        raise OSError("the archive is incomplete")
    return content


def _padded(size: int) -> int:
    if size < 0:
        raise ValueError("a size is negative")
    return size + -size % _BLOCK


def _fields(content: bytes) -> Dict[bytes, bytes]:
    """Parse the records of an extended header, which have the form "LENGTH KEY=VALUE"."""
    fields, start = {}, 0
    while start < len(content):
        space = content.index(b" ", start)
        start += abs(int(content[start:space]))
        key, value = content[space + 1 : max(space, start - 1)].split(b"=", 1)
        fields[key] = value
    return fields


def _path(name: bytes) -> str:
    path = "/" + os.fsdecode(name.partition(b"\0")[0]).rstrip("/")
    if re.search(r"/\.{0,2}/", path + "/"):
        raise ValueError(f"it has the path {path!r}")
    return path


def _members(archive: IO[bytes]) -> Iterator[_Member]:
    """Yield entries without end. The caller has to read the content of each."""
    section, extension = _Section(), b""
    fields: Dict[bytes, bytes] = {}
    while True:
        header = _read(archive, _BLOCK)
        if header == _END:
            if not section.kind:  # Without global headers, each pass is one section.
                section = _Section(is_final=True)
            continue
        flag, size = header[156:157], int(fields.get(b"size") or int(header[124:135], 8))
        if flag in (b"g", b"x") and not extension and size < 1 << 24:
            content = _read(archive, _padded(size))
            if flag == b"g":
                section = _Section(**json.loads(_fields(content[:size])[b"comment"]))
            else:
                fields, extension = _fields(content[:size]), header + content
            continue
        if flag not in _KINDS or (size and flag != b"0") or header[345]:
            raise ValueError("it has an unknown header")
        yield _Member(
            _path(fields.get(b"GNU.sparse.name") or fields.get(b"path") or header[:100]),
            _KINDS[flag],
            _path(fields.get(b"linkpath") or header[157:257]) if flag == b"1" else "",
            fields.get(b"mtime") or b"%d" % int(header[136:147], 8),
            _padded(size),
            extension + header,
            section,
        )
        fields, extension = {}, b""


class _Tree(ExitStack):
    """A folder that receives entries under their full paths, from one run of tar per pass."""

    def __init__(self, folder: str) -> None:
        super().__init__()
        self._folder, self._is_final = folder, False
        self._tar: Optional[subprocess.Popen[bytes]] = None
        self._links: Set[str] = set()
        self._times = self.enter_context(tempfile.TemporaryFile("w+", dir=folder))  # noqa: SIM115

    def add(self, member: _Member) -> IO[bytes]:
        """Begin an entry, and return the file for its content."""
        if member.section.is_final and not self._is_final:
            self._wait()
            self._is_final = True
        if self._is_final:
            self._make_room(member)
        if member.kind == "d":
            nanoseconds = int(Decimal(member.modified.decode()) * 10**9)
            self._times.write(json.dumps([member.path, nanoseconds]) + "\n")
        if self._tar is None:
            command = [*data.TAR, "--warning=none", "-b", "128", "-ixpf", "-"]
            self._tar = self.enter_context(
                subprocess.Popen(
                    [*command, "--no-unquote", "-C", self._folder],
                    stdin=subprocess.PIPE,
                    bufsize=1 << 16,
                )
            )
        assert self._tar.stdin is not None
        self._tar.stdin.write(member.headers)
        return self._tar.stdin

    def _is_inside(self, path: str) -> bool:
        """Return whether no link leads to a path, not even one that tar has yet to create."""
        while path:
            path = path.rpartition("/")[0]
            if path in self._links or os.path.islink(self._folder + path):
                return False
        return True

    def _make_room(self, member: _Member) -> None:
        # tar would follow the links of the first pass, and cannot replace a folder that has files.
        if not (self._is_inside(member.path) and self._is_inside(member.link)):
            raise ValueError(f"{member.path} is behind a link")
        path = self._folder + member.path
        if member.kind == "d" and data.is_folder(path):
            with suppress(OSError):  # The file system has no extended attributes.
                for name in set(os.listxattr(path)) - {"security.selinux"}:
                    os.removexattr(path, name)
        else:
            data.remove(path)
        if member.kind in ("l", "hard link"):
            self._links.add(member.path)

    def _wait(self) -> None:
        tar, self._tar = self._tar, None
        if tar:
            tar.communicate(2 * _END)
            if tar.returncode:
                raise OSError(f"cannot unpack the archive in {self._folder}")

    def finish(self, removed: IO[bytes]) -> None:
        """Delete the paths of a JSON list, and give the folders their times again."""
        self._wait()
        removed.seek(0)
        for match in (m for line in removed for m in re.finditer(rb'"([^"\\]|\\.)*"', line)):
            path = os.path.normpath("/" + json.loads(match[0]))
            if self._is_inside(path):
                data.remove(self._folder + path)
        self._times.seek(0)
        for path, modified in map(json.loads, self._times):
            if self._is_inside(path) and data.is_folder(self._folder + path):
                os.utime(self._folder + path, ns=(modified, modified))


def _pass_on(archive: IO[bytes], size: int, targets: Sequence[IO[bytes]]) -> None:
    while size:
        chunk = _read(archive, min(size, 1 << 18))
        size -= len(chunk)
        for target in targets:
            target.write(chunk)


def _receivers(member: _Member, trees: Mapping[str, _Tree]) -> List[_Tree]:
    """Return the trees that need an entry."""
    top, owners = data.innermost(member.path, trees), member.section.owners
    if owners:  # The content comes with the first name, which may be in any of these sources.
        tops = [t for t in trees if any(data.is_in(t, o) or data.is_in(o, t) for o in owners)]
    elif member.kind == "d" and member.section.is_final:
        tops = list(trees)  # It may replace a file above such a name.
    else:
        tops = [top] if top else []
        if top and member.link and trees.get(data.innermost(member.link, trees)) is not trees[top]:
            raise OSError(
                f"{member.path} is a hard link to {member.link}, and older archives have no second "
                "copy: restore all data of the service, to one file system"
            )
    return list(dict.fromkeys(trees[top] for top in tops))


def extract(archive: IO[bytes], folders: Mapping[str, str]) -> None:
    """Extract each path to its folder, where ``folder + path`` has it afterwards.

    A folder may also get other files, which the caller discards.
    """
    with ExitStack() as stack:
        by_folder = {folder: stack.enter_context(_Tree(folder)) for folder in set(folders.values())}
        trees = {path: by_folder[folder] for path, folder in folders.items()}
        removed = stack.enter_context(tempfile.TemporaryFile(dir=min(by_folder, default=None)))
        skipped: Set[str] = set()
        try:
            for member in _members(archive):
                if member.path == "/" + data.REMOVED:
                    _pass_on(archive, member.size, [removed])
                    break
                if member.link:
                    is_outdated = member.link in skipped and not member.section.is_final
                else:
                    is_outdated = member.section.kind not in ("", member.kind)
                if is_outdated:
                    skipped.add(member.path)
                receivers = [] if is_outdated else _receivers(member, trees)
                _pass_on(archive, member.size, [tree.add(member) for tree in receivers])
            while archive.read(1 << 16):  # The sender fails if its padding is not read.
                pass
            for tree in by_folder.values():
                tree.finish(removed)
        except (ValueError, KeyError, TypeError, ArithmeticError) as error:
            raise OSError(f"the archive is damaged: {error}") from None

"""A folder on this machine as the world of modules that work on files."""

import os
import re
import shutil
import stat
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

PAST = 1_600_000_000
"""The default modification time of the starting state."""
FUTURE = 4_000_000_000
_BACKUP = re.compile(r"\.\d+\.\d{4}-\d\d-\d\d@\d\d:\d\d:\d\d~$")


class Entry(NamedTuple):
    """A file, a folder or a link.

    Parameters:
        kind: ``file``, ``folder``, ``link`` or ``hard``. A snapshot can also contain ``other``.
        content: the bytes of a file, the target of a link, or the name that a hard link shares.
        owner: the IDs of user and group. None stands for those of this process.
        mtime: None stands for a time during the test.
    """

    kind: str
    content: bytes | str = b""
    mode: int = 0o644
    owner: tuple[int, int] | None = None
    mtime: int | None = PAST


def file(content: bytes = b"", mode: int = 0o644, **more: object) -> Entry:
    return Entry("file", content, mode, **more)


def folder(mode: int = 0o755, **more: object) -> Entry:
    return Entry("folder", b"", mode, **more)


def link(target: str, **more: object) -> Entry:
    return Entry("link", target, 0o777, **more)


OWNERS = (None, (1, 1), (65534, 65534)) if os.geteuid() == 0 else (None,)
"""The owners that this process can give to files."""


class Folder:
    """A state is a mapping from relative paths to entries, in which parents come first.

    ``root`` lies three levels inside the observed folder, so a snapshot shows what escapes
    through ``..``.
    """

    def __init__(self, parent: Path) -> None:
        self._outer = parent / "world"
        self.root = self._outer / "a" / "b" / "root"

    def path(self, name: str) -> str:
        """Return the absolute path of a name, without normalizing it."""
        return f"{self.root}/{name}"

    def reset(self, state: Mapping[str, Entry] | None) -> None:
        if self._outer.exists():
            for path in self._paths():
                if path.is_dir() and not path.is_symlink():
                    path.chmod(0o700)
            shutil.rmtree(self._outer)
        self.root.mkdir(parents=True)
        entries = {self.root / name: entry for name, entry in (state or {}).items()}
        for path, entry in entries.items():
            path.parent.mkdir(parents=True, exist_ok=True)
            if entry.kind == "folder":
                path.mkdir(exist_ok=True)
            elif entry.kind == "link":
                path.symlink_to(entry.content)
            elif entry.kind == "hard":
                path.hardlink_to(self.root / entry.content)
            else:
                path.write_bytes(entry.content)
        for path, entry in reversed(entries.items()):
            if entry.kind != "hard":
                _set_attributes(path, entry)

    def snapshot(self) -> dict[str, Entry]:
        """Return all entries. Backups lose the time in their name, and folders their mtime."""
        entries, first_names = {}, {}
        for path in self._paths():
            if path in self.root.parents:
                continue
            name = _BACKUP.sub(".BACKUP", os.path.relpath(path, self.root))
            status = path.lstat()
            if stat.S_ISLNK(status.st_mode):
                kind, content = "link", str(os.readlink(path))  # noqa: PTH115 - Path normalizes
            elif stat.S_ISDIR(status.st_mode):
                kind, content = "folder", b""
            elif not stat.S_ISREG(status.st_mode):
                kind, content = "other", b""
            elif first_names.setdefault(status.st_ino, name) != name:
                kind, content = "hard", first_names[status.st_ino]
            else:
                kind, content = "file", path.read_bytes()
            owner = (status.st_uid, status.st_gid)
            is_recent = PAST + 10**8 < status.st_mtime < FUTURE - 10**8
            entries[name] = Entry(
                kind,
                content,
                stat.S_IMODE(status.st_mode),
                None if owner == (os.geteuid(), os.getegid()) else owner,
                None if is_recent or kind == "folder" else int(status.st_mtime),
            )
        return entries

    def _paths(self):
        pending = [self._outer]
        while pending:
            for path in sorted(pending.pop(0).iterdir()):
                yield path
                if path.is_dir() and not path.is_symlink():
                    pending.append(path)


def _set_attributes(path: Path, entry: Entry) -> None:
    if entry.owner:
        os.chown(path, *entry.owner, follow_symlinks=False)
    if entry.kind != "link":
        path.chmod(entry.mode)
    if entry.mtime is not None:
        os.utime(path, (entry.mtime, entry.mtime), follow_symlinks=False)

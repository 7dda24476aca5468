"""Unpack the members of an archive into a directory, and never outside it.

A `Plan` first reads the whole archive, compares it with the directory and finds everything that
would stop the unpacking. Only then does it write the members that differ.
"""

from __future__ import annotations

import os
import stat
from typing import Dict, Iterable, List, NamedTuple, Optional, Set, Tuple

from provision.agent.filesystem import permissions, safe_path
from provision.agent.filesystem.archives import Member
from provision.agent.filesystem.unpack_member import (
    CHUNK,
    check_inside,
    escape_error,
    is_exact,
    member_differs,
    set_attributes,
    write_member,
)
from provision.agent.filesystem.unpack_options import Options, destination_of, hard_target
from provision.agent.task import ModuleFailed


class _Step(NamedTuple):
    """A selected member.

    Parameters:
        path: its path below ``dest``.
        real_path: the same without links in its directories.
        keep: leave what is there, which is newer or a link to a directory.
        differs: what is there differs in a way that makes the archive worth unpacking.
        exists: something is there.
    """

    member: Member
    path: str
    real_path: str
    keep: bool
    differs: bool
    exists: bool


class Plan:
    """The changes that an archive makes to ``dest``. Methods raise ModuleFailed or OSError.

    Parameters:
        stale_links: links to directories that are not kept, because the archive breaks them.
    """

    def __init__(self, dest: str, options: Options, stale_links: Iterable[str] = ()) -> None:
        self._stale_links = set(stale_links)
        self._kept_links: Set[str] = set()
        self._dest = dest
        self._root = os.path.realpath(dest)
        self._options = options
        self._steps: List[_Step] = []
        self._last_steps: Dict[str, _Step] = {}
        # These describe dest as it will be after the steps so far, by paths without links.
        self._written: Dict[str, Member] = {}
        self._filled: Set[str] = set()
        self._real_folders: Dict[str, str] = {}

    def add(self, member: Member) -> None:
        """Compare the next member with ``dest``, and check that it can be unpacked."""
        options = self._options
        path = destination_of(member, self._dest, options)
        if path is None:
            return
        if member.kind == "other":
            raise ModuleFailed(
                f"the archive is not safe: '{member.name}' is a device or a pipe; exclude it"
            )
        real_path = self._real_path(path, member)
        kind = self._kind(real_path)
        keep = member.kind == "directory" and kind == "link" and self._is_usable(real_path)
        if keep:
            self._kept_links.add(real_path)
        if options.keep_newer and not keep:
            keep = self._is_newer(real_path, kind, member)
        if not keep:
            self._check(member, path, real_path, kind)
        differs = not keep and member_differs(member, real_path, options, self._dest)
        step = _Step(member, path, real_path, keep, differs, os.path.lexists(real_path))
        self._steps.append(step)
        if not keep or real_path not in self._last_steps:
            self._last_steps[real_path] = step
        if not keep:
            self._written[real_path] = member
            if kind not in (None, member.kind) or member.kind == "link":
                self._real_folders.clear()

    def finished(self) -> Plan:
        """Return the final plan, which replaces the links whose directory a later member takes."""
        stale = {link for link in self._kept_links if not self._is_usable(link)}
        if not stale:
            return self
        plan = Plan(self._dest, self._options, self._stale_links | stale)
        for step in self._steps:
            plan.add(step.member)
        return plan.finished()

    def _is_usable(self, link: str) -> bool:
        if link in self._stale_links:
            return False
        return self._kind(link) != "link" or self._kind(self._follow(link)) == "directory"

    def _check(self, member: Member, path: str, real_path: str, kind: Optional[str]) -> None:
        if kind == "directory" and member.kind != "directory" and self._has_content(real_path):
            raise ModuleFailed(
                f"{path} is a directory with content, but not a directory in the archive; move "
                f"it away, or exclude '{member.name}'"
            )
        if member.in_zip and kind and (kind == "directory") != (member.kind == "directory"):
            # Unlike tar, unzip never exchanges a file and a directory.
            raise ModuleFailed(
                f"{path} is a {kind}, but not a {kind} in the archive; move it away, or exclude "
                f"'{member.name}'"
            )
        if member.kind != "hard":
            return
        target = self._real_path(hard_target(member, self._dest, self._options), member)
        self._require_inside(self._follow(target), member)
        if self._kind(target) in (None, "directory"):
            raise ModuleFailed(
                f"'{member.name}' is a hard link to '{member.target}', which is not unpacked; "
                "select both or neither"
            )

    def _is_newer(self, real_path: str, kind: Optional[str], member: Member) -> bool:
        if kind == "directory":
            # tar leaves the mode and owner of a directory with content.
            is_same_kind = member.kind == "directory" and os.path.isdir(real_path)
            return is_same_kind and bool(os.listdir(real_path))
        if real_path in self._written:
            return self._written[real_path].mtime >= member.mtime
        return kind is not None and os.lstat(real_path).st_mtime >= member.mtime

    def _kind(self, real_path: str) -> Optional[str]:
        if real_path in self._written:
            return self._written[real_path].kind
        if real_path in self._filled:
            return "directory"
        if os.path.islink(real_path):
            return "link"
        if os.path.isdir(real_path):
            return "directory"
        return "file" if os.path.exists(real_path) else None

    def _has_content(self, folder: str) -> bool:
        return folder in self._filled or (os.path.isdir(folder) and bool(os.listdir(folder)))

    def _follow(self, path: str) -> str:
        """Return what os.path.realpath will return for an absolute path after the steps so far."""
        current, pending, links = "/", path.split("/")[::-1], 0
        while pending:
            folder, current = current, os.path.normpath(os.path.join(current, pending.pop()))
            if self._kind(current) == "link":
                links += 1
                if links > safe_path.MAX_LINKS:
                    return current
                member = self._written.get(current)
                target = member.target if member else os.readlink(current)
                pending += target.split("/")[::-1]
                current = "/" if target.startswith("/") else folder
        return current

    def _real_path(self, path: str, member: Member) -> str:
        folder, name = os.path.split(path)
        return os.path.join(self._real_folder(folder, member), name)

    def _real_folder(self, folder: str, member: Member) -> str:
        if folder == self._dest or folder == os.path.dirname(folder):
            return self._root
        if folder not in self._real_folders:
            name = self._real_path(folder, member)
            real_folder = self._follow(name) if self._kind(name) == "link" else name
            if self._kind(name) is not None and self._kind(real_folder) != "directory":
                self._require_inside(real_folder, member)
                raise ModuleFailed(
                    f"cannot unpack '{member.name}', because {folder} is not a directory; "
                    "move it away"
                )
            self._require_inside(real_folder, member)
            self._filled.add(real_folder)
            self._real_folders[folder] = real_folder
        return self._real_folders[folder]

    def _require_inside(self, real_path: str, member: Member) -> None:
        if os.path.commonpath([self._root, real_path]) != self._root:
            raise escape_error(member)

    @property
    def differs(self) -> bool:
        """Return whether any member has to be written."""
        return any(step.differs for step in self._last_steps.values())

    @property
    def replaces(self) -> bool:
        """Return whether unpacking replaces anything."""
        return any(step.differs and step.exists for step in self._last_steps.values())

    def read_all(self) -> None:
        """Read the content of all selected files, to find damage."""
        for step in self._steps:
            if step.member.kind == "file":
                with step.member.open() as file:
                    while file.read(CHUNK):
                        pass

    def write(self) -> None:
        """Make all members match the archive, except for those that are kept."""
        folders = []
        written: Set[str] = set()
        for member, path, real_path, keep, differs, exists in self._steps:
            if keep:
                continue
            if member.kind == "directory":
                if differs or not member.in_zip:
                    write_member(member, path, self._options, self._dest)
                    folders.append((member, path))
            elif (
                differs
                or real_path in written
                or not (exists and is_exact(member, path, self._options, self._dest))
            ):
                write_member(member, path, self._options, self._dest)
                written.add(real_path)
        # Directories come last, because their mode may forbid writing, which changes their time.
        for member, path in self._present(reversed(folders)):
            if stat.S_ISDIR(os.lstat(path).st_mode):
                with safe_path.pinned(path) as pinned:
                    set_attributes(member, pinned, self._options)

    def set_permissions(self, check: bool) -> bool:
        """Give all members the task's mode and owner, and return whether that changes anything."""
        args = self._options.args
        if all(value in (None, "") for value in args.values()):
            return False
        pairs = [(step.member, step.path) for step in self._last_steps.values()]
        changed = False
        for _, path in self._present(reversed(pairs)):
            changed |= permissions.apply(path, args, check, follow=False).changed
        return changed

    def _present(self, pairs: Iterable[Tuple[Member, str]]) -> Iterable[Tuple[Member, str]]:
        """Yield the members that still exist. A later member can change a link in their path."""
        checked: Set[str] = set()
        for member, path in pairs:
            folder = os.path.dirname(path)
            if os.path.lexists(path):
                if folder not in checked:
                    check_inside(folder, self._dest, member)
                    checked.add(folder)
                yield member, path

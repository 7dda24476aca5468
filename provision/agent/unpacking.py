"""Unpack the members of an archive into a directory, and never outside it.

A `Plan` first reads the whole archive, compares it with the directory and finds everything that
would stop the unpacking. Only then does it write the members that differ.
"""

from __future__ import annotations

import os
import shutil
import stat
from typing import Dict, Iterable, List, NamedTuple, Optional, Set, Tuple

from provision.agent import files, modes, permissions, safe_path, temporary_files
from provision.agent.archives import Member
from provision.agent.task import ModuleFailed
from provision.agent.unpack_options import Options, destination_of, hard_target

_CHUNK = 1 << 20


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
    """The changes that an archive makes to ``dest``. Methods raise ModuleFailed or OSError."""

    def __init__(self, dest: str, options: Options) -> None:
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
        if member.kind == "directory" and kind == "link":
            keep = self._kind(self._follow(real_path)) == "directory"
        else:
            keep = False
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
            raise _escape(member)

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
                    while file.read(_CHUNK):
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
                or not (exists and _is_exact(member, path, self._options, self._dest))
            ):
                write_member(member, path, self._options, self._dest)
                written.add(real_path)
        # Directories come last, because their mode may forbid writing, which changes their time.
        for member, path in self._present(reversed(folders)):
            if stat.S_ISDIR(os.lstat(path).st_mode):
                with safe_path.pinned(path) as pinned:
                    _set_attributes(member, pinned, self._options)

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
                    _check_inside(folder, self._dest, member)
                    checked.add(folder)
                yield member, path


def _check_inside(folder: str, dest: str, member: Member) -> None:
    root = os.path.realpath(dest)
    if os.path.commonpath([root, os.path.realpath(folder)]) != root:
        raise _escape(member)


def _escape(member: Member) -> ModuleFailed:
    return ModuleFailed(
        f"the archive is not safe: '{member.name}' would be written through a link that "
        "leads out of dest"
    )


def member_differs(member: Member, path: str, options: Options, dest: str) -> bool:
    """Return whether a path differs from the member, other than in time or the task's values."""
    try:
        info = os.lstat(path)
    except OSError:
        return True
    if member.kind == "link":
        return not stat.S_ISLNK(info.st_mode) or os.readlink(path) != member.target
    if member.kind == "hard":
        target = hard_target(member, dest, options)
        return not os.path.lexists(target) or not os.path.samestat(info, os.lstat(target))
    has_own_mode = options.args["mode"] in (None, "") and member.mode is not None
    mode_differs = has_own_mode and stat.S_IMODE(info.st_mode) not in (
        member.mode,
        _mode(member, options),
    )
    if member.kind == "directory":
        # unzip leaves the mode of a directory that exists.
        return not stat.S_ISDIR(info.st_mode) or (mode_differs and not member.in_zip)
    if not stat.S_ISREG(info.st_mode) or info.st_size != member.size or mode_differs:
        return True
    uid, gid = _owner(member, options)
    if options.args["owner"] in (None, "") and uid not in (-1, info.st_uid):
        return True
    if options.args["group"] in (None, "") and gid not in (-1, info.st_gid):
        return True
    return not _same_content(member, path)


def _is_exact(member: Member, path: str, options: Options, dest: str) -> bool:
    """Return whether writing a member that has the right content would change nothing."""
    if member.kind == "hard":
        return not member_differs(member, path, options, dest)
    if member.kind == "link" and member.in_zip:  # it gets the current time
        return False
    info = os.lstat(path)
    uid, gid = _owner(member, options)
    return (
        (member.kind == "link" or stat.S_IMODE(info.st_mode) == _mode(member, options))
        and info.st_uid == (os.geteuid() if uid == -1 else uid)
        and info.st_gid == (os.getegid() if gid == -1 else gid)
        and int(info.st_mtime) == int(member.mtime)
    )


def _same_content(member: Member, path: str) -> bool:
    with member.open() as packed, open(path, "rb") as other:
        while True:
            left, right = packed.read(_CHUNK), other.read(_CHUNK)
            if left != right:
                return False
            if not left:
                return True


def write_member(member: Member, path: str, options: Options, dest: str) -> None:
    """Write one member. A directory stays writable. Raises ModuleFailed or OSError."""
    _check_inside(os.path.dirname(path), dest, member)
    _make_parents(os.path.dirname(path), dest, options)
    with safe_path.pinned_name(path) as name:
        is_directory = os.path.isdir(name) and not os.path.islink(name)
        if member.kind == "directory":
            if not is_directory:
                _unlink(name)
                safe_path.make_directories(path, _mode(member, options) & 0o755 | 0o700)
            return
        if is_directory:
            os.rmdir(name)
        if member.kind == "link":
            _unlink(name)
            os.symlink(member.target, name)
            os.chown(name, *_owner(member, options), follow_symlinks=False)
            if not member.in_zip:  # as with unzip
                os.utime(name, (member.mtime, member.mtime), follow_symlinks=False)
        elif member.kind == "hard":
            target = hard_target(member, dest, options)
            _check_inside(target, dest, member)
            if member_differs(member, path, options, dest):
                with safe_path.pinned_name(target) as source:
                    _unlink(name)
                    os.link(source, name, follow_symlinks=False)
        else:
            _write_file(member, name, options)


def _unlink(name: str) -> None:
    if os.path.lexists(name):
        os.unlink(name)


def _make_parents(folder: str, dest: str, options: Options) -> None:
    if os.path.isdir(folder):
        return
    _make_parents(os.path.dirname(folder), dest, options)
    safe_path.make_directories(folder)
    mode = options.args["mode"]
    # The top folder guards the rest, but a mode for files, such as 0644, would lock everyone out.
    is_top = os.path.dirname(folder) == dest
    if mode in (None, "") or not is_top or ~modes.parse_mode(mode, 0o755, True) & 0o700:
        mode = None
    permissions.apply(folder, dict(options.args, mode=mode, attributes=None), False)


def _write_file(member: Member, name: str, options: Options) -> None:
    with temporary_files.temporary(os.path.dirname(name), ".tmp") as (handle, temporary):
        with os.fdopen(handle, "wb") as file, member.open() as source:
            shutil.copyfileobj(source, file, _CHUNK)
            file.flush()
            # Use the descriptor, because the directory's owner can replace the file with a link.
            _set_attributes(member, safe_path.of_descriptor(handle, temporary), options)
        os.replace(temporary, name)


def _set_attributes(member: Member, path: str, options: Options) -> None:
    """Set the time, and set mode and owner to the task's values, or else to the archive's."""
    try:
        os.utime(path, (member.mtime, member.mtime))
    except PermissionError:
        if member.kind == "directory":  # another user's, in which this user may write
            return
        raise
    # Set the mode once and after the owner, so that nobody else can read the file in between.
    os.chown(path, *_owner(member, options))
    os.chmod(path, _mode(member, options))


def _mode(member: Member, options: Options) -> int:
    is_directory = member.kind == "directory"
    mode = member.mode
    if mode is None:
        mode = (0o755 if is_directory else 0o644) & ~files.umask()
    elif not options.same_permissions:
        mode &= 0o777 & ~files.umask()
    if options.args["mode"] in (None, ""):
        return mode
    return modes.parse_mode(options.args["mode"], mode, is_directory)


def _owner(member: Member, options: Options) -> Tuple[int, int]:
    """Return the task's user and group, or else the archive's, or else -1."""
    args = options.args
    use_archive = options.same_owner and os.geteuid() == 0
    user = args["owner"] or (member.owner if use_archive else "")
    group = args["group"] or (member.group if use_archive else "")
    uid = permissions.user_id(user) if user else None
    gid = permissions.group_id(group) if group else None
    return (
        uid if uid is not None else member.uid if use_archive else -1,
        gid if gid is not None else member.gid if use_archive else -1,
    )

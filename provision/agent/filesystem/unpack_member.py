"""Compare one member of an archive with what is at its path, and write it."""

from __future__ import annotations

import os
import shutil
import stat
from typing import Tuple

from provision.agent import temporary_files
from provision.agent.filesystem import files, modes, permissions, safe_path
from provision.agent.filesystem.archives import Member
from provision.agent.filesystem.unpack_options import Options, hard_target
from provision.agent.task import ModuleFailed

CHUNK = 1 << 20


def check_inside(folder: str, dest: str, member: Member) -> None:
    """Raise ModuleFailed if a link takes the member's folder out of ``dest``."""
    root = os.path.realpath(dest)
    if os.path.commonpath([root, os.path.realpath(folder)]) != root:
        raise escape_error(member)


def escape_error(member: Member) -> ModuleFailed:
    """Return the error for a member that would be written outside ``dest``."""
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


def is_exact(member: Member, path: str, options: Options, dest: str) -> bool:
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
        and info.st_nlink == 1  # or the task's mode and owner would reach its other names
    )


def _same_content(member: Member, path: str) -> bool:
    with member.open() as packed, open(path, "rb") as other:
        while True:
            left, right = packed.read(CHUNK), other.read(CHUNK)
            if left != right:
                return False
            if not left:
                return True


def write_member(member: Member, path: str, options: Options, dest: str) -> None:
    """Write one member. A directory stays writable. Raises ModuleFailed or OSError."""
    check_inside(os.path.dirname(path), dest, member)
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
            check_inside(target, dest, member)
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
            shutil.copyfileobj(source, file, CHUNK)
            file.flush()
            # Use the descriptor, because the directory's owner can replace the file with a link.
            set_attributes(member, safe_path.of_descriptor(handle, temporary), options)
        os.replace(temporary, name)


def set_attributes(member: Member, path: str, options: Options) -> None:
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

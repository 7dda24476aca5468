"""Reach files without following symbolic links that another user planted.

The agent often runs as root in directories that other users control, such as their homes. There,
a user can replace any name with a link to one of root's files at any time. Therefore:

    A symbolic link is only followed if it belongs to root, to the agent's user, or to the owner
    of the file or directory that it leads to.

The functions here open a file or directory and check on the open descriptor how it was reached.
They return a path below /proc that leads to exactly this file, even if its name changes later.
All code that changes files or copies their content uses such a path.

Only Linux has such paths. On other systems, such as a controller with macOS, the functions apply
the same rule and return the path without links. That does not stop a user who swaps a name between
the check and its use.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from typing import Iterator, List, Optional, Tuple

from provision.agent.task import ModuleFailed

MAX_LINKS = 40
"""The maximum number of links that one path may contain, as in the kernel."""

CAN_PIN = hasattr(os, "O_PATH") and os.path.isdir("/proc/self/fd")
"""Whether pinned paths are links below /proc. Otherwise they are ordinary paths without links."""


@contextlib.contextmanager
def pinned(path: str, follow: bool = True) -> Iterator[str]:
    """Open a file or directory, and yield a path to it that child processes can use too.

    Parameters:
        follow: follow a link at ``path`` itself. Links in its directories are always followed.

    Raises:
        OSError: there is no such file.
        ModuleFailed: another user's link leads to it.
    """
    with _reach(path, follow) as file:
        _refuse_hard_link(file)
        yield file


@contextlib.contextmanager
def pinned_name(path: str) -> Iterator[str]:
    """Open the directory of ``path``, and yield a path to the same name in it.

    Use it to create, replace and remove the name. A link at ``path`` itself is not followed.
    Raises the same as ``pinned``.
    """
    if not path:
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)
    folder, name = os.path.split(without_trailing_slashes(path))
    with _reach(folder or ".", True) as pinned_folder:
        yield os.path.join(pinned_folder, name)


def of_descriptor(handle: int, name: str) -> str:
    """Return a path to an open file that has the path ``name`` now."""
    return f"/proc/self/fd/{handle}" if CAN_PIN else name


def without_trailing_slashes(path: str) -> str:
    """Remove the slashes at the end of a path, except from ``/``. An empty path stays empty."""
    return path.rstrip("/") or path[:1]


def status(path: str) -> Optional[os.stat_result]:
    """Return the result of os.stat, or None if the file is missing or the path is unsafe."""
    try:
        with pinned(path) as file:
            return os.stat(file)
    except (OSError, ModuleFailed):
        return None


def resolve(path: str) -> str:
    """Return the path without symbolic links, as os.path.realpath does.

    Raises:
        ModuleFailed: the path contains another user's link.
    """
    path = os.path.join(os.getcwd(), path)
    for _ in range(MAX_LINKS):
        try:
            with pinned(path) as file:
                return _real_name(file)
        except FileNotFoundError:
            pass
        except OSError as error:
            raise ModuleFailed(f"cannot open {path}: {error.strerror}", path=path) from None
        folder, name = os.path.split(path)
        path = os.path.join(resolve(folder), name)
        try:
            owner, target = _read_link(path)
        except OSError:
            return path
        if owner not in (0, os.geteuid()):
            raise _refusal(path, owner)
        path = os.path.join(os.path.dirname(path), target)
    raise ModuleFailed(f"{path}: {os.strerror(errno.ELOOP)}", path=path)


def make_directories(path: str, mode: int = 0o777) -> None:
    """Create a directory and its missing parents. ``mode`` applies to the last one.

    Raises the same as ``pinned``.
    """
    if os.path.isdir(path):
        return
    parent = os.path.dirname(path.rstrip("/"))
    if parent:
        make_directories(parent)
    with pinned_name(path) as name:
        try:
            os.mkdir(name, mode)
        except FileExistsError:
            # The task of another host may have created it, for example with delegate_to.
            if not stat.S_ISDIR(os.lstat(name).st_mode):
                raise


def remove(path: str) -> None:
    """Remove a file, a link or a directory with its content. Raises the same as ``pinned``."""
    with pinned_name(path) as name:
        if stat.S_ISDIR(os.lstat(name).st_mode):
            import shutil

            shutil.rmtree(name)
        else:
            os.unlink(name)


@contextlib.contextmanager
def _reach(path: str, follow: bool) -> Iterator[str]:
    if not CAN_PIN:
        os.lstat(path)  # for the kernel's errors, such as that for an empty path
        yield _walk_names("/" if os.path.isabs(path) else os.getcwd(), path, follow, 0)
        return
    handle = _open(path, follow)
    try:
        yield f"/proc/{os.readlink('/proc/self')}/fd/{handle}"
    finally:
        os.close(handle)


def _real_name(pinned_path: str) -> str:
    return os.readlink(pinned_path) if CAN_PIN else pinned_path


def _read_link(path: str) -> Tuple[int, str]:
    """Return the owner and the target of a link. Raises OSError if it is not a link."""
    if not CAN_PIN:
        return os.lstat(path).st_uid, os.readlink(path)
    handle = os.open(path, os.O_PATH | os.O_NOFOLLOW)
    try:
        return os.fstat(handle).st_uid, os.readlink("", dir_fd=handle)
    finally:
        os.close(handle)


def _open(path: str, follow: bool) -> int:
    handle = os.open(path, os.O_PATH | (0 if follow else os.O_NOFOLLOW))
    # The kernel reports a path without links. If the given path equals it, no link was followed.
    if os.readlink(f"/proc/self/fd/{handle}") == os.path.abspath(path):
        return handle
    os.close(handle)
    folder = os.open(".", os.O_PATH)
    try:
        return _walk(folder, path, follow, 0)
    finally:
        os.close(folder)


def _walk(start: int, path: str, follow: bool, links: int) -> int:
    """Open a path one component at a time, and check each link on the way."""
    if links > MAX_LINKS:
        raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), path)
    names = [name for name in path.split("/") if name not in ("", ".")]
    handles: List[int] = [os.open("/", os.O_PATH) if path.startswith("/") else os.dup(start)]
    foreign_link: Optional[int] = None  # the last link of another user that was followed
    try:
        for number, name in enumerate(names, 1):
            folder = handles[-1]
            handles.append(os.open(name, os.O_PATH | os.O_NOFOLLOW, dir_fd=folder))
            info = os.fstat(handles[-1])
            if name == ".." and foreign_link and os.fstat(foreign_link).st_uid != info.st_uid:
                raise _refusal_of(foreign_link)
            if not stat.S_ISLNK(info.st_mode) or (number == len(names) and not follow):
                continue
            link = handles[-1]
            if info.st_dev == os.stat("/proc").st_dev:
                # The text of links such as /proc/1/root does not tell where they lead.
                handles.append(os.open(name, os.O_PATH, dir_fd=folder))
            else:
                handles.append(_walk(folder, os.readlink("", dir_fd=link), True, links + 1))
            if info.st_uid not in (0, os.geteuid()):
                foreign_link = link
                if os.fstat(handles[-1]).st_uid != info.st_uid:
                    raise _refusal_of(link)
        return os.dup(handles[-1])
    finally:
        for handle in handles:
            os.close(handle)


def _walk_names(start: str, path: str, follow: bool, links: int) -> str:
    """Check each link in a path as ``_walk`` does, and return the path without links."""
    if links > MAX_LINKS:
        raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), path)
    names = [name for name in path.split("/") if name not in ("", ".")]
    current = "/" if path.startswith("/") else start
    foreign_link: Optional[Tuple[str, int]] = None  # the path and the owner
    for number, name in enumerate(names, 1):
        folder, current = current, os.path.join(current, name)
        info = os.lstat(current)
        if name == "..":
            current = os.path.dirname(folder)
            if foreign_link and foreign_link[1] != info.st_uid:
                raise _refusal(*foreign_link)
        if not stat.S_ISLNK(info.st_mode) or (number == len(names) and not follow):
            continue
        link, current = current, _walk_names(folder, os.readlink(current), True, links + 1)
        if info.st_uid not in (0, os.geteuid()):
            foreign_link = (link, info.st_uid)
            if os.lstat(current).st_uid != info.st_uid:
                raise _refusal(*foreign_link)
    return current


def _refuse_hard_link(pinned_path: str) -> None:
    """Refuse a hard link in a user's directory to a file that someone else owns.

    The kernel prevents users from creating these, unless fs.protected_hardlinks is off.
    """
    info = os.stat(pinned_path, follow_symlinks=CAN_PIN)
    if not stat.S_ISREG(info.st_mode) or info.st_nlink == 1:
        return
    path = _real_name(pinned_path)
    user = foreign_folder_owner(path, info.st_uid)
    if user:
        raise ModuleFailed(
            f"{path} is a hard link in a directory of {user} to a file of "
            f"{_user_name(info.st_uid)}; remove it, or run the task with become_user: {user}",
            path=path,
        )


def foreign_folder_owner(path: str, owner: int) -> Optional[str]:
    """Return the user who could plant a hard link at ``path`` to a file of ``owner``, if any."""
    try:
        user = os.stat(os.path.dirname(path) or ".").st_uid
    except OSError:
        return None
    return None if user in (0, os.geteuid(), owner) else _user_name(user)


def _refusal_of(link: int) -> ModuleFailed:
    return _refusal(os.readlink(f"/proc/self/fd/{link}"), os.fstat(link).st_uid)


def _refusal(path: str, owner: int) -> ModuleFailed:
    user = _user_name(owner)
    return ModuleFailed(
        f"{path} is a symbolic link of {user} that does not lead to a file of {user}; remove the "
        f"link, or run the task with become_user: {user}",
        path=path,
    )


def _user_name(uid: int) -> str:
    import pwd

    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)

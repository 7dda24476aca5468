"""Read user accounts and groups from the system's files."""

from __future__ import annotations

import grp
import os
import pwd
from contextlib import suppress
from typing import Iterator, List, NamedTuple, Optional, Set

from provision.agent.filesystem import safe_path

PASSWD, GROUP, SHADOW = "/etc/passwd", "/etc/group", "/etc/shadow"


class Shadow(NamedTuple):
    """A line of shadow(5): the hash, and dates and periods in days ("" if unset)."""

    password: str
    minimum: str
    maximum: str
    warning: str
    inactive: str
    expires: str


def _lines(path: str) -> Iterator[List[str]]:
    """Yield the fields of each line, or nothing if the file is not readable."""
    with suppress(OSError), open(path, encoding="utf-8", errors="surrogateescape") as file:
        for line in file:
            yield line.rstrip("\n").split(":")


def find(name: str, local: bool = False) -> Optional[pwd.struct_passwd]:
    """Return the account with this name, if it exists.

    Parameters:
        local: look in /etc/passwd only, not in directories such as LDAP.
    """
    if local:
        for fields in _lines(PASSWD):
            if fields[0] == name and len(fields) == 7:
                numbers = int(fields[2]), int(fields[3])
                return pwd.struct_passwd((*fields[:2], *numbers, *fields[4:]))
        return None
    try:
        return pwd.getpwnam(name)
    except KeyError:
        return None


def shadow(name: str) -> Optional[Shadow]:
    """Return the account's line in /etc/shadow, or None if it is missing or not readable."""
    for fields in _lines(SHADOW):
        if fields[0] == name and len(fields) >= 8:
            return Shadow(fields[1], *fields[3:8])
    return None


def local_groups() -> Iterator[grp.struct_group]:
    """Yield the groups of /etc/group."""
    for fields in _lines(GROUP):
        if len(fields) == 4 and fields[2].isdigit():
            members = [name for name in fields[3].split(",") if name]
            yield grp.struct_group((fields[0], fields[1], int(fields[2]), members))


def local_group(name: str) -> Optional[grp.struct_group]:
    """Return the group with this name in /etc/group."""
    return next((group for group in local_groups() if group.gr_name == name), None)


def supplementary(name: str, local: bool = False) -> Set[str]:
    """Return the groups that list the user as a member."""
    groups = local_groups() if local else grp.getgrall()
    return {group.gr_name for group in groups if name in group.gr_mem}


def missing_groups(groups: List[str]) -> List[str]:
    """Return the groups that do not exist. Each can be given by name or number."""
    return [group for group in groups if group_entry(group) is None]


def group_entry(group: str) -> Optional[grp.struct_group]:
    """Return the group with this name or number, or None."""
    with suppress(KeyError):
        return grp.getgrnam(group)
    try:
        return grp.getgrgid(int(group))
    except (KeyError, ValueError):
        return None


def default_umask_mode() -> int:
    """Return the mode that useradd gives a new home: HOME_MODE or UMASK of /etc/login.defs."""
    values = {"UMASK": 0o022}
    with suppress(OSError, ValueError), open("/etc/login.defs") as file:
        for line in file:
            words = line.split()
            if len(words) >= 2 and words[0] in ("HOME_MODE", "UMASK"):
                values[words[0]] = int(words[1], 8)
    return values.get("HOME_MODE", 0o777 & ~values["UMASK"])


def own_tree(path: str, uid: int, gid: int) -> None:
    """Make a user the owner of a directory and everything in it."""
    with safe_path.pinned(path) as root:
        # The directory itself comes last, so that the user cannot change its content meanwhile.
        for _, directories, names, handle in os.fwalk(f"{root}/."):
            for name in directories + names:
                os.chown(name, uid, gid, dir_fd=handle, follow_symlinks=False)
        os.chown(root, uid, gid)

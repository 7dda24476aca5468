"""Notice when a new login, sudo or su would start a process that differs from the agent."""

from __future__ import annotations

import os
import sys
import time
from typing import Any, Dict, Iterable, List, Optional, Tuple

SUDO_RULES = "/etc/sudoers.d"
_ACCOUNTS = ("/etc/passwd", "/etc/group", "/etc/shadow")
_SETTINGS = (
    *("/etc/sudoers", SUDO_RULES, "/etc/sudoers-rs", "/etc/sudo.conf", "/etc/login.defs"),
    *("/etc/pam.d/" + name for name in ("sudo", "sudo-i", "su", "su-l", "system-auth")),
    *("/etc/pam.d/common-" + name for name in ("auth", "account", "session")),
    *("/etc/pam.d/common-session-noninteractive", "/etc/security/limits.d", "/etc/nsswitch.conf"),
    *("/etc/security/" + name + ".conf" for name in ("limits", "pam_env", "group", "access")),
    *("/etc/environment", "/etc/default/locale", "/etc/locale.conf", "~/.pam_environment"),
)
_PROFILES = (
    *("/etc/profile", "/etc/profile.d", "/etc/bash.bashrc", "/etc/bashrc", "/etc/zsh"),
    *("~/.profile", "~/.bash_profile", "~/.bash_login", "~/.bashrc", "~/.zshenv", "~/.zprofile"),
)
_READ_AT_START = (
    *("/etc/localtime", "/etc/nsswitch.conf"),
    *("~/.bashrc", "~/.zshenv"),  # These shells read them even for a command of sshd.
)

_Version = Optional[Tuple[int, int, int]]


def _version(path: str) -> _Version:
    try:
        info = os.stat(path)
    except OSError:
        return None
    return info.st_ino, info.st_size, info.st_ctime_ns


def versions(paths: Iterable[str]) -> Dict[str, _Version]:
    """Return values that change with these files, and with the files directly in these folders."""
    files: List[str] = []
    for path in paths:
        try:
            files += [entry.path for entry in os.scandir(path) if not entry.is_dir()]
        except OSError:
            files.append(path)
    return {path: _version(path) for path in files}


def _are_settled(current: List[_Version]) -> bool:
    """Return whether the next change gets another timestamp. File systems have coarse clocks."""
    limit = time.time_ns() - 20_000_000
    return all(version[2] < limit for version in current if version)


class _Files:
    """Files and folders as they were when the agent started."""

    def __init__(self, paths: Iterable[str]) -> None:
        self._paths = [os.path.expanduser(path) for path in paths]
        self._versions = versions(self._paths)
        # Each request pays for these. A missing file cannot appear without changing its folder.
        self._watched = {
            path if os.path.lexists(path) else os.path.dirname(path)
            for path in {*self._paths, *self._versions}
        }
        self._last_seen: List[_Version] = []

    def have_changed(self) -> bool:
        current = list(map(_version, self._watched))
        if current == self._last_seen:
            return False
        self._last_seen = current if _are_settled(current) else []
        return versions(self._paths) != self._versions


class ProcessState:
    """What this process has loaded or inherited at its start, and cannot read again."""

    def __init__(self) -> None:
        self._folder = _working_folder()
        # The agent imports its own modules and Python's library only when it needs them.
        self._files = _Files([__file__, sys.executable, os.__file__, *_READ_AT_START])
        self._is_outdated = False

    def is_outdated(self, *, looks_again: bool) -> bool:
        """Return whether a new process could differ from this one. Once true, it stays true."""
        if looks_again and not self._is_outdated:
            self._is_outdated = self._files.have_changed() or _working_folder() != self._folder
        return self._is_outdated


def _working_folder() -> Optional[str]:
    try:
        return os.getcwd()
    except OSError:  # It has been removed.
        return None


class LoginState:
    """The accounts and settings from which sudo or su has made this process."""

    def __init__(self) -> None:
        # The rules of sudo depend on the account of the user who ran it, too.
        self._users = {os.environ.get(name, "") for name in ("USER", "SUDO_USER")} - {""}
        self._uid = os.geteuid()
        self._account_versions = [_version(path) for path in _ACCOUNTS]
        self._accounts = self._read_accounts()
        # This file disappears with the user's home, and so do the modules not yet imported.
        self._settings = _Files([*_SETTINGS, __file__])
        self._profiles = _Files(_PROFILES)
        self._is_outdated = False

    def is_outdated(self, reads_profiles: bool) -> bool:
        """Return whether a new process could differ from this one. Once true, it stays true."""
        self._is_outdated = (
            self._is_outdated
            or self._have_accounts_changed()
            or self._settings.have_changed()
            or (reads_profiles and self._profiles.have_changed())
        )
        return self._is_outdated

    def _have_accounts_changed(self) -> bool:
        previous, current = self._account_versions, list(map(_version, _ACCOUNTS))
        self._account_versions = current if _are_settled(current) else []
        return previous != current and self._read_accounts() != self._accounts

    def _read_accounts(self) -> List[Any]:
        """Return the users' own entries, so that changes to other accounts do not count."""
        passwd, groups, shadow = map(_entries, _ACCOUNTS)
        users = self._users | {entry[0] for entry in passwd if entry[2] == str(self._uid)}
        own = [entry for entry in passwd if entry[0] in users]
        primary_groups = {entry[3] for entry in own}
        state: List[Any] = [*own, *(entry for entry in shadow if entry[0] in users)]
        for name, _, gid, members, *_ in groups:
            own_members = users.intersection(members.split(","))
            if own_members or gid in primary_groups:
                state.append((name, gid, own_members))
        return state


def _entries(path: str) -> List[List[str]]:
    try:
        with open(path, encoding="utf-8", errors="surrogateescape") as file:
            return [line.rstrip("\n").split(":") for line in file if line.count(":") >= 3]
    except OSError:
        return []

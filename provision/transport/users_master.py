"""Decide whether the user's own ssh master may carry the sessions of a target.

ssh checks no host key when it shares a master, and the master has not used the target's pin.
"""

import base64
import subprocess
from dataclasses import replace
from pathlib import Path

from provision import processes
from provision.transport import known_hosts, login_errors, openssh
from provision.transport.openssh import Settings, as_options
from provision.transport.target import Target

_PUBLIC_KEYS = "cat /etc/ssh/ssh_host_*_key.pub"
_GROUPS = """sh -c 'echo; echo groups $(id -G); echo groups $(id -G "$LOGNAME")'"""
_AS_CLIENT = as_options("ControlMaster=no", "BatchMode=yes", "ClearAllForwardings=yes")


def can_share(target: Target, settings: Settings) -> bool:
    """Return whether the user's master is running, and leads to the machine with the pinned key.

    Raises:
        Unreachable: the host shows another key than the pinned one.
    """
    if not settings.given("controlpath") or _ssh(target, "-O", "check") is None:
        return False
    if not (target.known_hosts and target.host_key_checking):
        return True
    pinned = _known_keys(settings)
    if shown := login_errors.shown_key(target):
        if error := login_errors.key_error(target, settings, shown):
            raise error
    elif pinned.isdisjoint(_users_keys(target)):  # A jump host may need the second factor, too.
        return False
    return not _is_another_machine(target, pinned)


def has_old_groups(target: Target) -> bool:
    """Return whether the user has joined or left a group since the master's login."""
    output = _ssh(target, *_AS_CLIENT, remote=_GROUPS) or b""
    lines = [line for line in output.splitlines() if line.startswith(b"groups ")]
    return len({frozenset(line.split()) for line in lines}) > 1


def _known_keys(settings: Settings) -> set[bytes]:
    files = [*settings.files("userknownhostsfile"), *settings.files("globalknownhostsfile")]
    alias = settings.given("hostkeyalias")
    name, port = (alias, 22) if alias else (settings["hostname"], int(settings["port"]))
    keys = known_hosts.known_keys([Path(file).expanduser() for file in files], name, port)
    return {key.blob for key in keys} - {key.blob for key in keys if key.revoked}


def _users_keys(target: Target) -> set[bytes]:
    """Return the keys against which the user's own ssh checks the target's destination."""
    words = openssh.without(target.ssh_arguments, openssh.HOST_KEY_SETTINGS)
    lines = [
        line
        for line in target.ssh_options
        if openssh.split_setting(line)[0] not in openssh.HOST_KEY_SETTINGS
    ]
    settings = openssh.settings(
        replace(target, known_hosts=None, ssh_arguments=words, ssh_options=tuple(lines))
    )
    is_checked = settings.get("stricthostkeychecking") not in ("false", "no", "off")
    return _known_keys(settings) if is_checked else set()


def _is_another_machine(target: Target, pinned: set[bytes]) -> bool:
    """Return whether the machine at the master's end has only other host keys, or is silent.

    Equal addresses behind different jump hosts have the same ControlPath.
    """
    output = _ssh(target, *_AS_CLIENT, remote=f"sh -c '{_PUBLIC_KEYS}; true'")
    if output is None:
        return True
    keys = {word for word in output.split() if word.startswith(b"AAAA")}
    return bool(keys) and keys.isdisjoint(map(base64.b64encode, pinned))


def _ssh(target: Target, *first: str, remote: str = "") -> bytes | None:
    """Return the output of ssh, or None if it fails."""
    try:
        process = processes.run(
            [*openssh.command(target, *first), *([remote] if remote else [])],
            capture_output=True,
            timeout=openssh.DEAD_AFTER,
            check=True,
        )
    except subprocess.SubprocessError, OSError:
        return None
    return bytes(process.stdout)

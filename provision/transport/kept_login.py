"""Keep a login for the next run, where the user's configuration asks for ControlPersist.

The master does not listen on the user's ControlPath. ssh checks nothing when it shares a master,
so the name of the socket depends on everything that decides where and whether a login succeeds.
"""

import contextlib
import hashlib
import os
import re
import subprocess
from dataclasses import dataclass
from pathlib import Path

from provision import processes
from provision.agent.loader import is_private
from provision.agent.login_state import versions
from provision.transport import openssh
from provision.transport.openssh import Settings, as_options
from provision.transport.target import Target

PRINT_STATE = (
    'sh -c \'echo login-state $({ id "$LOGNAME"; exec cat /etc/passwd /etc/environment '
    "/etc/default/locale /etc/locale.conf /etc/security/limits.conf /etc/security/limits.d/* "
    "/etc/pam.d/sshd /etc/ssh/sshd_config /etc/ssh/sshd_config.d/* .ssh/authorized_keys; } "
    "2>/dev/null | cksum)'"
)
"""Prints a checksum of the groups and files that sshd reads only once per login."""
_STATE = re.compile(r"login-state \d+ \d+")
_FILE_SETTINGS = ("userknownhostsfile", "globalknownhostsfile", "identityfile", "certificatefile")


@dataclass(frozen=True, eq=False, repr=False)
class KeptLogin:
    """The place of a master that outlives provision. ssh ends it when it has been idle."""

    target: Target
    socket: Path

    def is_current(self) -> bool:
        """Return whether the host answers through the master, and a new login would be the same."""
        try:
            recorded = self._record.read_text(encoding="ascii")
        except OSError:
            return False
        return recorded in _STATE.findall(self._ssh("-T", "--", "host", PRINT_STATE))

    def record(self, output: str) -> None:
        """Store what ``PRINT_STATE`` has printed at the login."""
        if state := _STATE.search(output):
            with contextlib.suppress(OSError):  # The next run then logs in again.
                self._record.write_text(state[0], encoding="ascii")

    def end(self) -> None:
        """Let the master end with its last session, which may be that of another run."""
        self._record.unlink(missing_ok=True)
        self._ssh("-O", "stop", "--", "host")
        self.socket.unlink(missing_ok=True)

    @property
    def _record(self) -> Path:
        return self.socket.with_suffix(".state")

    def _ssh(self, *arguments: str) -> str:
        if not self.socket.exists():
            return ""
        # Without the proxy, ssh would connect by itself if the master has gone.
        lines = [f"ControlPath={openssh.quoted_path(self.socket)}", "ProxyCommand=false"]
        argv = [self.target.ssh_executable, "-F", os.devnull, *as_options(*lines), *arguments]
        try:
            process = processes.run(
                argv, capture_output=True, timeout=self.target.connect_timeout, mode="background"
            )
        except subprocess.SubprocessError, OSError:
            return ""
        return os.fsdecode(process.stdout)


def find(target: Target, settings: Settings) -> KeptLogin | None:
    """Return where a target's login is kept, or None if it ends with provision."""
    if not _is_wanted(target, settings) or (folder := _folder()) is None:
        return None
    files = [file for name in _FILE_SETTINGS for file in settings.files(name)]
    paths = {*map(os.path.expanduser, files), str(openssh.config_file(target))} - {os.devnull}
    # A ProxyCommand with a relative path can lead to another network from another folder.
    identity = (target.name, target.ssh_executable, Path.cwd(), settings, versions(sorted(paths)))
    return KeptLogin(target, folder / hashlib.sha256(ascii(identity).encode()).hexdigest()[:16])


def _is_wanted(target: Target, settings: Settings) -> bool:
    if settings.get("controlpersist", "no") == "no":
        return False
    named = {
        openssh.split_setting(value)[0] if flag == "-o" else flag
        for flag, value in openssh.split_arguments(target.ssh_arguments)
    }
    # Ansible supplies the ControlPath if its arguments only have ControlPersist.
    has_default_path = "controlpersist" in named and named.isdisjoint({"controlpath", "-S"})
    forwards = (
        settings.get("clearallforwardings") != "yes"
        or settings.get("forwardagent") != "no"
        or settings.get("forwardx11") != "no"
    )
    return (
        settings.get("controlmaster") in ("auto", "true", "yes")
        and (has_default_path or bool(settings.given("controlpath")))
        and not forwards
    )


def _folder() -> Path | None:
    """Return the folder of the sockets, or None if another user could reach it."""
    folder = Path(processes.folder_for_sockets(), f"provision-{os.geteuid():x}")
    with contextlib.suppress(OSError):
        folder.mkdir(mode=0o700)
    return folder if is_private(str(folder), 0o077) else None

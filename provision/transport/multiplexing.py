"""Connections through the system's ssh: one login per host, which all programs on it share.

A master process logs in and holds the connection. Each program is started by another ssh process,
which hands its stdin and stdout to the master. See ControlMaster in ssh_config(5).
"""

import contextlib
import math
import os
import select
import shlex
import socket
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path

from provision import processes
from provision.agent.loader import MAGIC
from provision.errors import LoginRefused, Unreachable
from provision.transport import children, kept_login, login_errors, openssh, users_master
from provision.transport.local import LocalChannel
from provision.transport.logins import Deadline
from provision.transport.openssh import as_options
from provision.transport.target import Target

BUFFER_SIZE = 1 << 20
LOGIN_STEPS = 3
"""A login may take this many times the target's timeout: connect, exchange keys, authenticate."""
HANDSHAKE_SECONDS = 2.0
"""After this time, a login waits for the network, and no longer counts as using the CPU."""
_SSH_FAILED = 255
_OVERRIDES = {"stdinnull": "no", "forkafterauthentication": "no", "sessiontype": "default"}
"""Settings that would detach a program. Older versions of ssh reject their names."""
_FAST_CIPHERS = ("aes128-gcm@openssh.com", "aes256-gcm@openssh.com")


class KeyFileIsOpen(LoginRefused):
    """ssh has ignored a private key because other users can read it."""


class OpenSshChannel(LocalChannel):
    """Implements ``channel.Channel`` over an ssh process.

    stderr is only passed on until the agent's loader has answered, so that neither ssh's messages
    nor a login script's background jobs can end up between frames.
    """

    def __init__(self, connection: OpenSshConnection, command: str) -> None:
        self._end, theirs = socket.socketpair()
        self._errors, their_errors = socket.socketpair()
        with theirs, their_errors:
            for end in (self._end, theirs):
                with contextlib.suppress(OSError):
                    end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, BUFFER_SIZE)
            super().__init__(connection.spawn(command, theirs, theirs, their_errors), self._end)
        self._poller = select.poll()
        self._poller.register(self._end, select.POLLIN)
        self._poller.register(self._errors, select.POLLIN)
        self._has_agent = False
        self._recent_output = b""

    def recv(self, timeout: float) -> bytes:
        deadline = time.monotonic() + timeout
        while ready := dict(self._poller.poll(max(0.0, deadline - time.monotonic()) * 1000)):
            if self._errors.fileno() not in ready:
                return self._read_output()
            if not (data := self._errors.recv(1 << 16)):
                self._poller.unregister(self._errors)
            elif not self._has_agent:
                return data
        raise TimeoutError

    def _read_output(self) -> bytes:
        try:
            data = self._end.recv(1 << 18)
        except ConnectionResetError:
            return b""
        if not self._has_agent:
            self._recent_output = self._recent_output[-len(MAGIC) :] + data
            self._has_agent = MAGIC.encode() in self._recent_output
        return data

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._end.shutdown(socket.SHUT_RDWR)
        children.stop(self._process)

    def __del__(self) -> None:
        # close() must not do this, because another thread may be reading.
        self._end.close()
        self._errors.close()


class OpenSshConnection:
    """Implements ``channel.Connection`` with the system's ssh.

    Parameters:
        is_repeated: the host was connected before. The user's own master is then only a last
            resort, because a reboot may have broken it, or the user's groups may have changed.
        may_keep: use and leave a login that outlives provision, if the user asks for one.

    Raises:
        Unreachable: the login failed.
        UsageError: ssh is missing, or rejects its options.
    """

    def __init__(
        self, target: Target, *, is_repeated: bool = False, may_keep: bool = False
    ) -> None:
        self._target = target
        self._settings = settings = openssh.settings(target)
        self.user = settings["user"]
        self.where = settings.where
        self._master: children.Child | None = None
        self._socket: Path | None = None
        self._is_closed = self._is_left = False
        overrides = [f"{name}={value}" for name, value in _OVERRIDES.items() if name in settings]
        first = [*as_options(*overrides), *openssh.pin_options(target, settings)]
        self._program, *self._arguments = openssh.command(target, *first)
        self._kept = kept_login.find(target, settings) if may_keep else None
        if self._kept and not is_repeated and self._kept.is_current():
            self._socket = self._kept.socket
            return
        self._stop_master()
        if is_repeated or not users_master.can_share(target, settings):
            self._log_in(may_share=is_repeated)
        elif may_keep and users_master.has_old_groups(target):
            with contextlib.suppress(Unreachable):  # The old login is better than none.
                self._log_in(may_share=False)

    @property
    def alive(self) -> bool:
        if self._is_closed:
            return False
        if self._master is None:
            return Path(self._socket or self._settings["controlpath"]).exists()
        if self._master.poll() is not None:
            self.close()
        return not self._is_closed

    def start(self, argv: Sequence[str]) -> OpenSshChannel:
        return OpenSshChannel(self, shlex.join(argv))

    def spawn(self, command: str, stdin: object, stdout: object, stderr: object) -> children.Child:
        """Start a shell command on the host. The caller must pass it to ``children.stop``.

        If the server refuses another session (MaxSessions), ssh logs in again by itself.
        """
        lines = ["ControlMaster=no", "BatchMode=yes", "ClearAllForwardings=yes", "LogLevel=ERROR"]
        first = ["-T", *as_options(*lines), *self.control_path()]
        argv = [self._program, *first, *self._arguments, command]
        try:
            return children.start(argv, stdin=stdin, stdout=stdout, stderr=stderr)
        except OSError as error:
            raise self._cannot_run(error) from None

    def has_broken(self, status: int) -> bool:
        """Return whether a command's exit status stands for a broken connection."""
        if status != _SSH_FAILED and status >= 0:
            return False
        if self._is_closed or not self._master_answers():
            self.close()
        return self._is_closed

    def close(self) -> None:
        self._is_closed = True
        self._stop_master()
        self.leave()  # The next master gets the same socket.

    def leave(self) -> None:
        """Keep ``close`` from ending a login that is kept for the next run."""
        self._is_left = True

    def _stop_master(self) -> None:
        if self._master is not None:
            children.stop(self._master)
        if self._kept is not None:
            if not self._is_left:
                self._kept.end()
        elif self._socket is not None:
            self._socket.unlink(missing_ok=True)

    def _master_answers(self) -> bool:
        try:
            processes.run(
                [self._program, "-O", "check", *self.control_path(), *self._arguments],
                capture_output=True,
                timeout=openssh.DEAD_AFTER,
                check=True,
            )
        except subprocess.SubprocessError, OSError:
            return False
        return True

    def control_path(self) -> list[str]:
        """Return the option that names the socket of the master, which may be the user's."""
        path = self._socket or self._settings.given("controlpath")
        return as_options(f"ControlPath={openssh.quoted_path(path)}") if path else []

    def _log_in(self, *, may_share: bool) -> None:
        log = self._start_master()
        if log is not None and login_errors.TOO_MANY_KEYS in log and self._target.key_files:
            # ssh offers all keys of ssh-agent before the named ones.
            self._arguments[:0] = as_options("IdentitiesOnly=yes")
            log = self._start_master()
        if log is None:
            return
        self._master = self._socket = None
        may_share = may_share and login_errors.is_denied(log)
        if may_share and users_master.can_share(self._target, self._settings):
            return
        error = login_errors.login_error(self._target, log, self._settings)
        if login_errors.is_denied(log) and login_errors.open_key_files(log):
            raise KeyFileIsOpen(error.message, hint=error.hint, host=error.host)
        raise error

    def _start_master(self) -> str | None:
        """Log in. Return ssh's log if that fails."""
        target, settings = self._target, self._settings
        jump = next(iter(target.jump_hosts), None) or settings.given("proxyjump")
        proxy = jump or settings.given("proxycommand")
        first_server = (proxy, 0) if proxy else (settings["hostname"], int(settings["port"]))
        attempts = int(settings.get("connectionattempts", 1))
        steps = LOGIN_STEPS * (1 + bool(proxy)) + attempts - 1
        deadline = Deadline(math.ceil(target.connect_timeout) * steps)
        with deadline.turn_at(*first_server, target.name) as server:
            log = self._run_master(deadline)
            if log is not None and not proxy and "timed out" in login_errors.last_lines(log):
                server.silent(login_errors.login_error(target, log, settings))
            return log

    def _run_master(self, deadline: Deadline) -> str | None:
        kept, path = self._kept, children.private_path()
        self._socket = kept.socket if kept else path
        lines = ["BatchMode=yes", "LogLevel=DEBUG1", *self._cipher_order()]
        arguments = [*as_options(*lines), *self.control_path(), *self._arguments]
        if kept:  # ssh moves the master to the background, runs the command, and exits.
            first, last = ["-T", *as_options("ControlMaster=auto")], [kept_login.PRINT_STATE]
        else:
            first, last = ["-N", *as_options("ControlMaster=yes", "ControlPersist=no")], []
        argv = [self._program, *first, *arguments, *last]
        log_file = path.with_suffix(".log")
        with log_file.open("a+b") as log, contextlib.ExitStack() as turn:
            log_file.unlink()
            turn.enter_context(deadline.turn())
            try:
                master = children.start(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
            except OSError as error:
                raise self._cannot_run(error) from None
            self._master, began = master, time.monotonic()
            try:
                # ssh creates the socket after the login.
                while master.poll() is None and not deadline.over:
                    if not kept and path.exists():
                        return None
                    elapsed = time.monotonic() - began
                    if elapsed > HANDSHAKE_SECONDS:
                        turn.close()
                    time.sleep(min(0.05, 0.002 + elapsed / 50))
            except BaseException:
                self._stop_master()
                raise
            status = master.poll()
            children.stop(master)
            text = os.pread(log.fileno(), BUFFER_SIZE, 0).decode(errors="replace")
        if kept and status in range(_SSH_FAILED):
            kept.record(text)
            self._master = None
            return None
        self._stop_master()
        return text + ("\nThe login timed out." if status is None else "")

    def _cipher_order(self) -> list[str]:
        """Prefer the allowed AES-GCM ciphers to ssh's default, which takes more CPU time."""
        ciphers = self._settings.get("ciphers", "").split(",")
        if not ciphers[0].startswith("chacha20") or len(ciphers) == 1:
            return []
        return [f"Ciphers={','.join(sorted(ciphers, key=lambda name: name not in _FAST_CIPHERS))}"]

    def _cannot_run(self, error: OSError) -> Unreachable:
        return Unreachable(
            f"{self.where}: cannot run {self._program}: {error.strerror}",
            hint="check this machine's limits on processes and open files (ulimit -a)",
            host=self._target.name,
        )

"""Run shell commands without the agent, for nodes that have no Python yet.

The system's ssh runs the commands itself. Otherwise, Fabric runs them over Paramiko, and Invoke on
this machine. Both have the same ``run`` method, which can also answer sudo's password prompt.
"""

import contextlib
import os
import re
import secrets
import selectors
import shlex
import subprocess
import time
from typing import IO, Any, cast

lazy from invoke.exceptions import CommandTimedOut, Failure, WatcherError
lazy from invoke.watchers import StreamWatcher
lazy from paramiko import SSHException

from provision.errors import PasswordWrong, TaskFailed, Unreachable
from provision.transport import children, lazy_invoke
from provision.transport.become import (
    WRONG_PASSWORD,
    elevate,
    explain,
    may_ask,
    open_question,
    prompt_pattern,
    unknown_prompt,
)
from provision.transport.channel import Connection, InvokeConnection, limited
from provision.transport.login_errors import last_lines
from provision.transport.multiplexing import OpenSshConnection
from provision.transport.startup import START_TIMEOUT
from provision.transport.target import Become, Target

OUTPUT_LIMIT = 8 * 1024 * 1024
"""The maximum output in characters. Invoke copies the whole output whenever more arrives."""
TIMEOUT_GRACE = 30.0
"""Extra seconds to wait after a command's timeout before closing the connection."""
_POLL_SECONDS = 0.02


class _Elevation:
    """Follows sudo or su until the command starts, and limits the time until then.

    Parameters:
        marker: a word that the command prints first. Without one, there is no limit.

    Attributes:
        line: the shell command.
        prompt: a pattern for the password prompt, if there is a password.
    """

    def __init__(
        self, become: Become, command: str, target: Target, where: str, marker: str | None
    ) -> None:
        self.become = become
        self._target = target
        self._where = where
        self._marker = re.compile(rf"{marker}\r?\n") if marker else None
        if marker:
            # A wrapper of sudo may close or redirect one of the streams.
            command = f"echo {marker};echo {marker} >&2;{command}"
        elevated = elevate(become, ["/bin/sh", "-c", command])
        self.line = shlex.join(elevated.argv)
        self.prompt = None
        if elevated.prompt and become.password is not None:
            self.prompt = prompt_pattern(become, elevated.prompt)
        self.has_started = False
        self.has_answered = False
        self._question = ""
        self._began = self._asked_at = time.monotonic()

    def read(self, output: str) -> None:
        """Take note of a stream that has grown. ``output`` is all of it."""
        if self._marker and self._marker.search(output):
            self.has_started = True
        self._question, self._asked_at = open_question(output), time.monotonic()

    def check(self) -> None:
        """Raise Unreachable if the command should have started by now."""
        if self.has_started or self._marker is None:
            return
        now, timeout = time.monotonic(), self._target.connect_timeout
        if self._question and not self.has_answered and now > self._asked_at + timeout:
            reason, hint = unknown_prompt(self.become, self._question)
        elif now > self._began + max(START_TIMEOUT, timeout):  # sudo may wait for DNS or LDAP.
            reason = f"timed out waiting for privilege escalation with {self.become.method}"
            hint = "the node may be overloaded, or PAM or a login script may wait for input"
        else:
            return
        raise Unreachable(f"{self._where}: {reason}", hint=hint, host=self._target.name)

    def without_marker(self, output: str) -> str:
        return self._marker.sub("", output) if self._marker else output


def run_raw(
    connection: Connection,
    target: Target,
    command: str,
    become: Become | None,
    timeout: float | None,
) -> tuple[int, str, str]:
    """Run a shell command, and return its exit status, stdout and stderr.

    Raises:
        TaskFailed: the command timed out, its output was too long, or sudo refused.
        Unreachable: the connection broke, or sudo or su did not start the command in time.
    """
    if become is None or become.user == connection.user:
        return _run(connection, target, command, None, timeout)
    if not may_ask(become):
        line = shlex.join(elevate(become, ["/bin/sh", "-c", command]).argv)
        return _run(connection, target, line, None, timeout)
    marker = f"provision-started-{secrets.token_hex(8)}"
    elevation = _Elevation(become, command, target, connection.where, marker)
    status, stdout, stderr = _run(connection, target, elevation.line, elevation, timeout)
    if elevation.has_started or not status or marker not in stderr:
        return status, stdout, stderr
    # sudo has refused the command and quoted it. Its rules may allow only the unchanged one.
    elevation = _Elevation(become, command, target, connection.where, None)
    return _run(connection, target, elevation.line, elevation, timeout)


def _run(
    connection: Connection,
    target: Target,
    command: str,
    elevation: _Elevation | None,
    timeout: float | None,
) -> tuple[int, str, str]:
    if isinstance(connection, OpenSshConnection):
        status, stdout, stderr = _run_with_ssh(connection, target, command, elevation, timeout)
    else:
        with_invoke = cast(InvokeConnection, connection)
        status, stdout, stderr = _run_with_invoke(with_invoke, target, command, elevation, timeout)
    if elevation is None:
        return status, stdout, stderr
    return status, elevation.without_marker(stdout), elevation.without_marker(stderr)


def _run_with_ssh(
    connection: OpenSshConnection,
    target: Target,
    command: str,
    elevation: _Elevation | None,
    timeout: float | None,
) -> tuple[int, str, str]:
    pipe = subprocess.PIPE
    stdin = pipe if elevation and elevation.prompt else subprocess.DEVNULL
    child = connection.spawn(command, stdin, pipe, pipe)
    assert child.stdout is not None
    assert child.stderr is not None
    stdout, stderr = bytearray(), bytearray()
    deadline = time.monotonic() + timeout if timeout else None
    with child, selectors.DefaultSelector() as selector, contextlib.ExitStack() as cleanup:
        cleanup.callback(children.stop, child)
        selector.register(child.stdout, selectors.EVENT_READ, stdout)
        selector.register(child.stderr, selectors.EVENT_READ, stderr)
        while selector.get_map():
            remaining = deadline and deadline - time.monotonic()
            if remaining is not None and remaining <= 0:
                raise _timed_out(timeout, target)
            if elevation and not elevation.has_started:
                elevation.check()
                remaining = _POLL_SECONDS
            for key, _ in selector.select(remaining):
                if not (data := os.read(key.fd, 1 << 16)):
                    selector.unregister(key.fileobj)
                key.data.extend(data)
                if data and elevation and not elevation.has_started:
                    _follow(elevation, key.data.decode("utf-8", "replace"), child.stdin)
            if max(len(stdout), len(stderr)) > OUTPUT_LIMIT:
                raise _too_much_output(target)
        status = child.wait()
    errors = stderr.decode("utf-8", "replace")
    if connection.has_broken(status):
        raise Unreachable(
            f"{connection.where}: the connection broke: {last_lines(errors) or 'it was closed'}",
            host=target.name,
        )
    if status and elevation:
        is_password_refused = elevation.has_answered and not elevation.has_started
        if is_password_refused and re.search(WRONG_PASSWORD, errors):
            raise _refused(elevation, "incorrect password", target)
    return status, stdout.decode("utf-8", "replace"), errors


def _follow(elevation: _Elevation, output: str, stdin: IO[bytes] | None) -> None:
    """Answer the password prompt, and close the input once no password is needed any more."""
    elevation.read(output)
    if stdin is None or stdin.closed:
        return
    if elevation.has_started:
        stdin.close()
    elif elevation.prompt and re.search(elevation.prompt, output):
        elevation.has_answered = True
        with contextlib.suppress(BrokenPipeError), stdin:
            stdin.write(f"{elevation.become.password}\n".encode())


def _run_with_invoke(
    connection: InvokeConnection,
    target: Target,
    command: str,
    elevation: _Elevation | None,
    timeout: float | None,
) -> tuple[int, str, str]:
    lazy_invoke.load()

    class TooMuch(WatcherError):
        pass

    class Limit(StreamWatcher):
        def submit(self, stream: str) -> list[str]:
            if len(stream) > OUTPUT_LIMIT:
                raise TooMuch
            return []

    class Password(StreamWatcher):
        def submit(self, stream: str) -> list[str]:
            if elevation is None or elevation.has_started:
                return []
            elevation.read(stream)
            if elevation.has_started or elevation.prompt is None:
                return []
            if elevation.has_answered and re.search(WRONG_PASSWORD, stream):
                raise WatcherError
            if elevation.has_answered or not re.search(elevation.prompt, stream):
                return []
            elevation.has_answered = True
            return [f"{elevation.become.password}\n"]

    runner: Any = connection.runner()
    # Invoke's own timeout begins only after the node confirms that the command has started.
    deadline = (
        limited(timeout + TIMEOUT_GRACE, connection.close) if timeout else contextlib.nullcontext()
    )
    try:
        with deadline:
            result = runner.run(
                command,
                hide=True,
                warn=True,
                in_stream=False,
                encoding="utf-8",
                timeout=timeout,
                watchers=[Limit(), Password()],
                asynchronous=elevation is not None,
            )
            if elevation is not None:
                _wait_for_start(elevation, result.runner)
                result = result.join()
    except CommandTimedOut:
        raise _timed_out(timeout, target) from None
    except Failure as error:
        if isinstance(error.reason, TooMuch):
            raise _too_much_output(target) from None
        raise _refused(elevation, error.result.stderr, target) from None
    except (SSHException, OSError, EOFError) as error:
        raise Unreachable(
            f"{connection.where}: the connection broke: {error}", host=target.name
        ) from None
    return result.exited, result.stdout, result.stderr


def _wait_for_start(elevation: _Elevation, runner: Any) -> None:
    """Wait until Invoke's command has started or ended. End it if the wait fails."""
    try:
        while not (elevation.has_started or runner.process_is_finished or runner.has_dead_threads):
            elevation.check()
            time.sleep(_POLL_SECONDS)
    except BaseException:
        # A local sudo may not accept the signal, but it ends with its input.
        for end in (runner.close_proc_stdin, runner.kill, runner.stop):
            with contextlib.suppress(OSError, EOFError):
                end()
        raise


def _timed_out(timeout: float | None, target: Target) -> TaskFailed:
    return TaskFailed(f"Timed out after {timeout:g} second(s)", host=target.name)


def _too_much_output(target: Target) -> TaskFailed:
    return TaskFailed(
        f"the command wrote more than {OUTPUT_LIMIT >> 20} MiB",
        host=target.name,
        hint="write its output to a file on the node, or use the command module",
    )


def _refused(elevation: _Elevation | None, text: str, target: Target) -> TaskFailed:
    wrong = "the password is wrong", "check ansible_become_password", PasswordWrong
    reason, hint, kind = explain(text) or wrong
    user = elevation.become.user if elevation else ""
    return kind(f"cannot become {user}: {reason}", hint=hint, host=target.name)

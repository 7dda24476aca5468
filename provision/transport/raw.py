"""Run shell commands without the agent, for nodes that have no Python yet.

The system's ssh runs the commands itself. Otherwise, Fabric runs them over Paramiko, and Invoke on
this machine. Both have the same ``run`` method, which can also answer sudo's password prompt.
"""

from __future__ import annotations

import contextlib
import os
import re
import selectors
import shlex
import subprocess
import time
from typing import Any, cast

from provision.errors import PasswordWrong, TaskFailed, Unreachable
from provision.transport import children, lazy_invoke
from provision.transport.become import WRONG_PASSWORD, Elevated, elevate, explain
from provision.transport.channel import Connection, InvokeConnection, limited
from provision.transport.login_errors import last_lines
from provision.transport.multiplexing import OpenSshConnection
from provision.transport.target import Become, Target

OUTPUT_LIMIT = 8 * 1024 * 1024
"""The maximum output in characters. Invoke copies the whole output whenever more arrives."""
TIMEOUT_GRACE = 30.0
"""Extra seconds to wait after a command's timeout before closing the connection."""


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
        Unreachable: the connection broke.
    """
    elevated: Elevated | None = None
    if become is not None and become.user != connection.user:
        elevated = elevate(become, ["/bin/sh", "-c", command])
        command = shlex.join(elevated.argv)
    prompt = elevated.prompt if elevated and become and become.password is not None else None
    if isinstance(connection, OpenSshConnection):
        return _run_with_ssh(connection, target, command, become, prompt, timeout)
    return _run_with_invoke(
        cast(InvokeConnection, connection), target, command, become, prompt, timeout
    )


def _run_with_ssh(
    connection: OpenSshConnection,
    target: Target,
    command: str,
    become: Become | None,
    prompt: bytes | None,
    timeout: float | None,
) -> tuple[int, str, str]:
    pipe = subprocess.PIPE
    child = connection.spawn(command, pipe if prompt else subprocess.DEVNULL, pipe, pipe)
    assert child.stdout is not None
    assert child.stderr is not None
    stdout, stderr = bytearray(), bytearray()
    deadline = time.monotonic() + timeout if timeout else None
    has_answered = False
    with child, selectors.DefaultSelector() as selector, contextlib.ExitStack() as cleanup:
        cleanup.callback(children.stop, child)
        selector.register(child.stdout, selectors.EVENT_READ, stdout)
        selector.register(child.stderr, selectors.EVENT_READ, stderr)
        while selector.get_map():
            remaining = deadline and deadline - time.monotonic()
            if remaining is not None and remaining <= 0:
                raise _timed_out(timeout, target)
            for key, _ in selector.select(remaining):
                if not (data := os.read(key.fd, 1 << 16)):
                    selector.unregister(key.fileobj)
                key.data.extend(data)
            if max(len(stdout), len(stderr)) > OUTPUT_LIMIT:
                raise _too_much_output(target)
            if not has_answered and prompt and become and child.stdin and prompt in stderr:
                has_answered = True
                with contextlib.suppress(BrokenPipeError), child.stdin:
                    child.stdin.write(f"{become.password}\n".encode())
        status = child.wait()
    errors = stderr.decode("utf-8", "replace")
    if connection.has_broken(status):
        raise Unreachable(
            f"{connection.where}: the connection broke: {last_lines(errors) or 'it was closed'}",
            host=target.name,
        )
    if status and has_answered and re.search(WRONG_PASSWORD, errors):
        raise _refused(become, "incorrect password", target)
    return status, stdout.decode("utf-8", "replace"), errors


def _run_with_invoke(
    connection: InvokeConnection,
    target: Target,
    command: str,
    become: Become | None,
    prompt: bytes | None,
    timeout: float | None,
) -> tuple[int, str, str]:
    lazy_invoke.load()
    from invoke.exceptions import CommandTimedOut, Failure, WatcherError
    from invoke.watchers import FailingResponder, StreamWatcher
    from paramiko import SSHException

    class TooMuch(WatcherError):
        pass

    class Limit(StreamWatcher):
        def submit(self, stream: str) -> list[str]:
            if len(stream) > OUTPUT_LIMIT:
                raise TooMuch
            return []

    watchers: list[Any] = [Limit()]
    if prompt and become:
        pattern, response = re.escape(prompt.decode()), f"{become.password}\n"
        watchers.append(FailingResponder(pattern, response, sentinel=WRONG_PASSWORD))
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
                watchers=watchers,
            )
    except CommandTimedOut:
        raise _timed_out(timeout, target) from None
    except Failure as error:
        if isinstance(error.reason, TooMuch):
            raise _too_much_output(target) from None
        raise _refused(become, error.result.stderr, target) from None
    except (SSHException, OSError, EOFError) as error:
        raise Unreachable(
            f"{connection.where}: the connection broke: {error}", host=target.name
        ) from None
    return result.exited, result.stdout, result.stderr


def _timed_out(timeout: float | None, target: Target) -> TaskFailed:
    return TaskFailed(f"Timed out after {timeout:g} second(s)", host=target.name)


def _too_much_output(target: Target) -> TaskFailed:
    return TaskFailed(
        f"the command wrote more than {OUTPUT_LIMIT >> 20} MiB",
        host=target.name,
        hint="write its output to a file on the node, or use the command module",
    )


def _refused(become: Become | None, text: str, target: Target) -> TaskFailed:
    wrong = "the password is wrong", "check ansible_become_password", PasswordWrong
    reason, hint, kind = explain(text) or wrong
    user = become.user if become else ""
    return kind(f"cannot become {user}: {reason}", hint=hint, host=target.name)

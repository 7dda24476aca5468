"""Run OpenSSH's programs against a node, with the settings of ``Cluster.target``.

Servers are reached with the user's own SSH configuration, and created machines without it.
"""

import fcntl
import io
import os
import re
import secrets
import shlex
import stat
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import IO, Any

from provision import processes, whole_file
from provision.cluster.cluster import Cluster
from provision.errors import MachineError, Unreachable, UsageError
from provision.machines.installing import how_to_install
from provision.terminal import clean
from provision.transport import become, login_errors, openssh, users_master
from provision.transport.target import Become, Target

NO_CONNECTION = 255
"""The exit code of ssh and scp if the connection failed. See ssh(1)."""

_TIMEOUT_FACTOR = 3
"""The factor for a target's connect_timeout, because these logins are not retried."""

_CHUNK = 1 << 20

_MARKER = f"provision-{secrets.token_hex(8)}"
"""The line that separates a stream's data from what precedes it."""

# Jump hosts ask through the same program, and must not get the password.
_ASKPASS = """#!/bin/sh
case $1 in
"$PROVISION_ASKPASS_LOGIN's password"* | "($PROVISION_ASKPASS_LOGIN) "*[Pp]assword*)
    printf '%s\\n' "$PROVISION_ASKPASS_ANSWER";;
*) exit 1;;
esac
"""


class RootRefused(MachineError):
    """sudo or su refuses to run a command."""


@dataclass(eq=False)
class ProgramFailed(MachineError):
    """A program on a node has failed, with the exit code ``code``."""

    code: int = field(default=0, kw_only=True)


def is_server(cluster: Cluster, node: str) -> bool:
    """Return whether the way to a node depends on the user's network and SSH configuration."""
    endpoint = cluster.endpoints[node]
    return bool(endpoint.destination or endpoint.proxy)


def dialed_host(cluster: Cluster, node: str) -> str | None:
    """Return the host to which ssh connects for a node now, or None if it uses a proxy."""
    settings = openssh.settings(cluster.target(node))
    if settings.given("proxyjump") or settings.given("proxycommand"):
        return None
    return settings["hostname"].lower()


def has_terminal() -> bool:
    """Return whether ssh can ask the user for a passphrase."""
    try:
        os.close(os.open("/dev/tty", os.O_RDONLY))
    except OSError:
        return False
    return True


def command(cluster: Cluster, node: str, *options: str) -> list[str]:
    """Return an ssh command line that ends with the destination. Run it with ``environment``.

    Raises:
        UsageError: this machine has no ssh client, or the node has no machine.
    """
    target = _target(cluster, node)
    if not openssh.is_installed(target):
        raise UsageError("this machine has no ssh client", hint=how_to_install("ssh"))
    # A connection that ssh keeps for later would hold this command's output open.
    first = [*options, "-o", "ControlMaster=no"]
    if cluster.endpoints[node].destination:  # The user's configuration applies.
        first += _only_pinned(target, options)
    words = openssh.command(target, *first)
    # Without "--", ssh accepts options after the destination. No destination begins with "-".
    return [word for word in words if word != "--"]


def _only_pinned(target: Target, options: Sequence[str]) -> list[str]:
    """Return the options that keep the user's configuration from bypassing the pinned keys."""
    settings = openssh.settings(target)
    words = openssh.pin_options(target, settings)
    if any(option.startswith("ControlPath=") for option in options):
        return words
    with suppress(Unreachable):  # ssh's own login then reports the wrong key.
        if users_master.can_share(target, settings):
            return words
    return [*words, "-o", "ControlPath=none"]


def environment(cluster: Cluster, node: str) -> dict[str, str]:
    """Return the environment for ssh."""
    return {**os.environ, **password_variables(cluster, node)}


def password_variables(cluster: Cluster, node: str) -> dict[str, str]:
    """Return the variables with which ssh gets the node's login password, if it has one."""
    password = cluster.target(node).password if is_server(cluster, node) else None
    if password is None:
        return {}
    settings = openssh.settings(cluster.target(node))
    program = cluster.store.directory / "askpass"
    whole_file.write(program, _ASKPASS, mode=0o700)
    host = settings.get("hostkeyalias", settings["hostname"])
    return {
        "SSH_ASKPASS": str(program),
        "SSH_ASKPASS_REQUIRE": "force",
        "PROVISION_ASKPASS_LOGIN": f"{settings['user']}@{host}",
        "PROVISION_ASKPASS_ANSWER": password,
    }


def start(
    cluster: Cluster, node: str, remote: str, *options: str, **streams: Any
) -> processes.Child:
    """Start a shell command on a node, without a terminal.

    Parameters:
        options: additional options of ssh.
        streams: arguments of ``subprocess.Popen``.
    """
    login = command(cluster, node, *options, "-o", "ClearAllForwardings=yes")
    streams.setdefault("stdin", processes.INHERIT)
    return processes.start([*login, remote], env=environment(cluster, node), **streams)


def as_root(cluster: Cluster, node: str, remote: str) -> tuple[str, bytes]:
    """Return a command that runs another as root, and the bytes that must precede its input."""
    if cluster.endpoints[node].user == "root":
        return remote, b""
    settings = cluster.become(node)
    if settings.password is None:
        return _elevated(settings, remote), b""
    # The first line of the input is tried alone, because after a wrong password sudo would take
    # the data for further attempts. sudo reads the second line only if it needs a password.
    skip = f'until [ "$line" = {_MARKER} ]; do read -r line || exit; done'
    script = (
        f"IFS= read -r password; printf '%s\\n' \"$password\" | {_elevated(settings, 'true')} && "
        f"exec {_elevated(settings, f'{skip}; {remote}')}"
    )
    lines = (settings.password, settings.password, _MARKER)
    return shlex.join(["sh", "-c", script]), "".join(f"{line}\n" for line in lines).encode()


def _elevated(settings: Become, remote: str) -> str:
    words, prompt = become.elevate(settings, ["sh", "-c", remote])
    return shlex.join("" if word.encode() == prompt else word for word in words)


def marked(remote: str) -> str:
    """Return a command whose output ``skip_login_output`` can tell from that of login scripts."""
    return f"echo {_MARKER}; {remote}"


def skip_login_output(read: Callable[[int], bytes]) -> None:
    """Read the output of a ``marked`` command up to the place where its own output begins."""
    end, tail = f"{_MARKER}\n".encode(), b""
    while tail != end and (byte := read(1)):
        tail = (tail + byte)[-len(end) :]


def feed(
    client: processes.Child,
    preamble: bytes,
    source: IO[bytes] | None,
    count: Callable[[int], None] = lambda size: None,
) -> None:
    """Write bytes and then a file to a process, in the background, because the file may not end."""
    assert client.stdin is not None
    pipe = client.stdin

    def write() -> None:
        with suppress(BrokenPipeError, ValueError), pipe:  # ValueError: the file was closed.
            pipe.write(preamble)
            pipe.flush()
            # Read without a buffer, because Python aborts at exit if this thread holds its lock.
            if source is not None:
                _copy(getattr(source, "raw", source), pipe, count)

    threading.Thread(target=write, daemon=True).start()


def _copy(source: IO[bytes], target: IO[bytes], count: Callable[[int], None]) -> None:
    """Copy a file that has no buffer. Between two pipes, Linux does so without reading the data."""
    if sys.platform == "linux" and _is_pipe(source) and _is_pipe(target):
        target.flush()
        for file in (source, target):
            with suppress(OSError):  # The user's pipes have reached their limit.
                fcntl.fcntl(file, fcntl.F_SETPIPE_SZ, _CHUNK)
        # Some systems lack the call. Any other error occurs again in the loop below.
        with suppress(AttributeError, OSError):
            while size := os.splice(source.fileno(), target.fileno(), _CHUNK):
                count(size)
    while chunk := source.read(_CHUNK):
        target.write(chunk)
        target.flush()
        count(len(chunk))


def _is_pipe(file: Any) -> bool:
    """Return whether a file is a pipe, and no wrapper that has to see the data."""
    raw = file.raw if type(file) is io.BufferedWriter else file
    return type(raw) is io.FileIO and stat.S_ISFIFO(os.fstat(raw.fileno()).st_mode)


def stream(
    cluster: Cluster,
    node: str,
    remote: str,
    *,
    root: bool = False,
    stdin: bytes | IO[bytes] | None = None,
    stdout: IO[bytes] | None = None,
    count: Callable[[int], None] = lambda size: None,
) -> bytes:
    """Run a program with input and output of any size. Return its output, unless that is a file.

    Parameters:
        count: gets the size of each piece that is copied from or to a file.

    Raises:
        MachineError: the program failed, or the node does not answer.
    """
    remote, preamble = as_root(cluster, node, remote) if root else (remote, b"")
    if isinstance(stdin, bytes):
        preamble, stdin = preamble + stdin, None
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    output = b""
    with tempfile.TemporaryFile() as errors:
        client = start(cluster, node, marked(remote), **pipes, stderr=errors)
        assert client.stdout is not None
        with client.stdout:
            try:
                feed(client, preamble, stdin, count)
                unbuffered = getattr(client.stdout, "raw", client.stdout)
                skip_login_output(unbuffered.read)
                if stdout is None:
                    output = client.stdout.read()
                else:
                    _copy(unbuffered, stdout, count)
                    stdout.flush()
                code = client.wait()
            finally:
                client.kill()
                client.wait()
        if code == 0:
            return output
        errors.seek(0)
        error_text = errors.read(2000).decode(errors="replace")
    message = clean((error_text + output[:2000].decode(errors="replace")).strip())
    hint = None
    if code == NO_CONNECTION:
        failure = login_error(cluster, node, error_text)
        message, hint = failure.message, failure.hint
    elif root and (refusal := _root_refusal(error_text)):
        raise RootRefused(f"cannot become root: {refusal.reason}", host=node, hint=refusal.hint)
    raise ProgramFailed(message or f"exit code {code}", host=node, hint=hint, code=code)


def _root_refusal(errors: str) -> become.Refusal | None:
    if not become.own_error(errors):
        return None
    # After a wrong password, sudo also complains that it got none for the next attempt.
    wrong_password = re.search(become.WRONG_PASSWORD, errors)
    return become.explain(wrong_password[0] if wrong_password else errors)


def login_error(cluster: Cluster, node: str, errors: str) -> Unreachable:
    """Return the error for a failed login, given the standard error of ssh."""
    return login_errors.login_error(_target(cluster, node), clean(errors))


def _target(cluster: Cluster, node: str) -> Target:
    if node not in cluster.endpoints:
        cluster.require_machines()
    target = cluster.target(node)
    return replace(target, connect_timeout=_TIMEOUT_FACTOR * target.connect_timeout)

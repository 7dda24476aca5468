"""Run a service's dump in one of its containers, and end it there if nobody waits for it.

A process of ``docker exec`` outlives its client, so this program looks for the dump's processes
among those of the node. It runs alone, over SSH, and imports nothing from the agent. Its input is
one line of JSON with the arguments of ``run``, followed by heartbeats.
"""

from __future__ import annotations

import json
import math
import os
import select
import signal
import subprocess
import sys
import threading
import time
from contextlib import suppress
from typing import Dict, NamedTuple, Set

EXIT_FAILED, EXIT_TIMED_OUT, EXIT_BROKEN_PIPE = 1, 124, 141
"""The exit codes of this program. The last is that of a shell's command after SIGPIPE."""

_GRACE = 5.0
"""Seconds between SIGTERM and SIGKILL, in which a client can cancel its query on its server."""
_POLL = 0.05

# The dash of Debian 12 has no pipefail, but such images have bash.
_STRICT_SHELL = (
    "(set -o pipefail) 2>/dev/null && exec sh -o pipefail -es; "
    "command -v bash >/dev/null && exec bash --posix -O xpg_echo -o pipefail -es; exec sh -es"
)
_PLAIN_SHELL = "exec sh -es"


class _Process(NamedTuple):
    """A process. Its start time tells it from a later one with the same ID."""

    pid: int
    started: int


class _Relations(NamedTuple):
    parent: int
    session: int


def run(service: str, command: str, pipefail: bool, timeout: float, patience: float) -> int:
    """Copy the output of a shell command in a service's container, and return an exit code.

    Parameters:
        pipefail: fail if any command of a pipeline fails, where the container's shells can.
        timeout: seconds for the dump, or 0 for no limit.
        patience: seconds without a heartbeat after which the connection counts as lost.
    """
    label = f"label=com.docker.swarm.service.name={service}"
    containers = subprocess.check_output(["docker", "ps", "-q", "-f", label]).decode().split()
    if not containers:
        sys.stderr.write("no task runs\n")
        return EXIT_FAILED
    mark = f"PROVISION_DUMP={os.urandom(8).hex()}"
    # This outer shell keeps the mark, whatever the command does with `exec` and `env`.
    shell = ["sh", "-c", f"({_STRICT_SHELL if pipefail else _PLAIN_SHELL}); exit $?", "sh", mark]
    client = subprocess.Popen(
        ["docker", "exec", "-i", "-e", mark, containers[0], *shell], stdin=subprocess.PIPE
    )
    # The command may have a password, and must not read the rest of itself as its input.
    script = f"{{\n{command}\n}} </dev/null\n".encode()
    threading.Thread(target=_send, args=(client, script), daemon=True).start()
    code = EXIT_FAILED
    try:
        code = _wait(client, timeout or math.inf, patience)
    finally:
        if code != 0:
            _end(client, mark.encode())
    return code


def _send(client: subprocess.Popen[bytes], script: bytes) -> None:
    assert client.stdin is not None
    with suppress(OSError), client.stdin:
        client.stdin.write(script)


def _wait(client: subprocess.Popen[bytes], timeout: float, patience: float) -> int:
    began = last_heartbeat = time.monotonic()
    while client.poll() is None:
        if select.select([0], [], [], _POLL)[0]:
            if not os.read(0, 4096):
                return EXIT_FAILED
            last_heartbeat = time.monotonic()
        if time.monotonic() - began > timeout:
            return EXIT_TIMED_OUT
        if time.monotonic() - last_heartbeat > patience:
            sys.stderr.write(f"the node has not heard from the backup for {patience:g} s\n")
            return EXIT_FAILED
    if client.returncode in (0, EXIT_BROKEN_PIPE):
        return client.returncode
    sys.stderr.write(f"exit code {client.returncode}\n")
    return EXIT_FAILED


def _end(client: subprocess.Popen[bytes], mark: bytes) -> None:
    """End the dump's processes. While the client runs, the Engine may still be starting them."""
    began = time.monotonic()
    signaled: Set[_Process] = set()
    while time.monotonic() - began < 2 * _GRACE:
        has_client_ended = client.poll() is not None
        processes = _processes_of_dump(mark, signaled, client.pid)
        if has_client_ended and not processes:
            return
        is_overdue = time.monotonic() - began > _GRACE
        for process in processes if is_overdue else processes - signaled:
            with suppress(OSError):
                os.kill(process.pid, signal.SIGKILL if is_overdue else signal.SIGTERM)
        signaled |= processes
        time.sleep(_POLL)
    client.kill()
    client.wait()


def _processes_of_dump(mark: bytes, known: Set[_Process], client: int) -> Set[_Process]:
    """Return the processes that are marked or known, with their descendants and their sessions."""
    table = {process: row for process, row in _process_table().items() if process.pid != client}
    members = {process for process in table if process in known or _has_mark(process, mark)}
    while True:
        pids = {process.pid for process in members}
        related = {p for p, row in table.items() if row.parent in pids or row.session in pids}
        if related <= members:
            return members
        members |= related


def _process_table() -> Dict[_Process, _Relations]:
    """Return the processes that have not ended. proc_pid_stat(5) describes the fields."""
    table = {}
    for name in filter(str.isdigit, os.listdir("/proc")):
        fields = _read(int(name), "stat").rpartition(b")")[2].split()
        if fields and fields[0] != b"Z":
            process = _Process(int(name), started=int(fields[19]))
            table[process] = _Relations(parent=int(fields[1]), session=int(fields[3]))
    return table


def _has_mark(process: _Process, mark: bytes) -> bool:
    return any(mark in _read(process.pid, name).split(b"\0") for name in ("cmdline", "environ"))


def _read(pid: int, name: str) -> bytes:
    with suppress(OSError), open(f"/proc/{pid}/{name}", "rb") as file:
        return file.read()
    return b""


def main() -> None:
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(EXIT_FAILED))
    try:
        sys.exit(run(**json.loads(sys.stdin.buffer.readline())))
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(str(error))

"""Run the agent as a child process of the controller (``connection: local``)."""

import contextlib
import os
import pwd
import select
import signal
import socket
import subprocess
from collections.abc import Sequence
from pathlib import Path

lazy from invoke.context import Context

from provision import processes
from provision.agent.guard import active as guard
from provision.errors import PythonMissing, TaskFailed
from provision.transport.target import Target


class LocalChannel:
    """Implements ``channel.Channel`` with a socket pair, whose shutdown interrupts a read."""

    def __init__(self, process: processes.Child, end: socket.socket) -> None:
        self._process = process
        self._end = end

    def recv(self, timeout: float) -> bytes:
        poller = select.poll()
        poller.register(self._end, select.POLLIN)
        if not poller.poll(timeout * 1000):
            raise TimeoutError
        try:
            return self._end.recv(1 << 18)
        except ConnectionResetError:
            return b""

    def send(self, data: bytes | memoryview) -> None:
        self._end.sendall(data)

    def exit_status(self, timeout: float) -> int | None:
        try:
            return self._process.wait(timeout)
        except subprocess.TimeoutExpired:
            return None

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._end.shutdown(socket.SHUT_RDWR)
        if self.exit_status(2.0) is None:
            processes.stop(self._process, signal.SIGKILL)


class LocalConnection:
    """Implements ``channel.Connection`` on this machine."""

    def __init__(self, target: Target) -> None:
        self._target = target
        self.user = pwd.getpwuid(os.geteuid()).pw_name
        self.where = f"{self.user}@local"
        self.alive = True

    def start(self, argv: Sequence[str]) -> LocalChannel:
        folder = self._target.directory
        if folder is not None and not Path(folder).is_dir():  # A task has removed it.
            folder = None
        ours, theirs = socket.socketpair()
        try:
            with theirs, guard.unchecked():  # Each request brings the agent its guard.
                end = theirs.fileno()
                process = processes.start(
                    argv,
                    stdin=end,
                    stdout=end,
                    stderr=end,
                    cwd=folder,
                    mode="detached",  # The agent ends by itself when its connection closes.
                )
        except OSError as error:
            ours.close()
            message = f"cannot run {argv[0]} on this machine: {error.strerror}"
            name = self._target.name
            if argv[0] != self._target.python:  # sudo or su
                raise TaskFailed(message, host=name, hint=f"install {argv[0]}") from None
            if isinstance(error, FileNotFoundError):
                message = f"The module interpreter '{argv[0]}' was not found."
            hint = "name a working Python 3 in ansible_python_interpreter"
            raise PythonMissing(message, host=name, hint=hint) from None
        return LocalChannel(process, ours)

    def runner(self) -> object:
        return Context()

    def close(self) -> None:
        self.alive = False

"""Copy the dump of a service from its node, where ``agent.cluster.dump`` supervises it."""

import inspect
import json
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import IO, cast

from provision.agent.cluster import dump
from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ssh
from provision.cluster.nodes.data import archives
from provision.errors import MachineError
from provision.notices import Notice
from provision.terminal import clean

HEARTBEAT, PATIENCE = 5.0, 300.0
"""Seconds between two signs of life for the node, and without one until it ends the dump."""

SILENCE = 30.0
"""Seconds without output before the first note. Each further one comes after twice the time."""


class BrokenPipeline(MachineError):
    """A command of a dump has got SIGPIPE, as the first one of ``sort | head`` does."""


@dataclass(frozen=True, slots=True)
class Dump:
    """A command in a task of a service.

    Parameters:
        timeout: seconds after which it is ended, or None.
        pipefail: whether a failure in the middle of a pipeline counts.
    """

    service: str
    node: str
    command: str = field(repr=False)
    timeout: float | None = None
    pipefail: bool = True

    def write(self, cluster: Cluster, progress: Callable[[str], None], target: IO[bytes]) -> None:
        """Run the dump, and write its output. Raises MachineError."""
        remote = archives.python_command(f"{inspect.getsource(dump)}\nmain()")
        channel = _Channel(self, target, progress)
        file = cast("IO[bytes]", channel)
        try:
            node_ssh.stream(cluster, self.node, remote, root=True, stdin=file, stdout=file)
        except node_ssh.ProgramFailed as error:
            if error.code == dump.EXIT_TIMED_OUT:
                message = f"it was ended after {self.timeout:g} s, the limit of --dump-timeout"
                raise MachineError(message, host=self.node) from error
            if error.code == dump.EXIT_BROKEN_PIPE:
                raise BrokenPipeline("a command got SIGPIPE", host=self.node) from error
            raise
        finally:
            channel.close()


class _Channel:
    """The input and the output of the program on the node. Another thread calls ``read``.

    The input ends with this process, however that ends, and the node then ends the dump.
    """

    def __init__(self, source: Dump, target: IO[bytes], progress: Callable[[str], None]) -> None:
        self._dump, self._target, self._progress = source, target, progress
        self._count = archives.counter(progress)
        self._closed = threading.Event()
        self._has_sent_request = False
        self._silent_since: float | None = time.monotonic()
        self._next_note = SILENCE

    def read(self, size: int) -> bytes:
        if not self._has_sent_request:
            self._has_sent_request = True
            return self._request()
        if self._closed.wait(HEARTBEAT):
            return b""
        self._report_silence()
        return b"\n"

    def write(self, data: bytes) -> None:
        self._silent_since = None  # A slow repository is not the dump's silence.
        self._target.write(data)
        self._target.flush()
        self._count(len(data))
        self._silent_since = time.monotonic()
        self._next_note = SILENCE

    def flush(self) -> None:
        """Do nothing, because ``write`` keeps no data."""

    def close(self) -> None:
        self._closed.set()

    def _request(self) -> bytes:
        arguments = {
            "service": self._dump.service,
            "command": self._dump.command,
            "pipefail": self._dump.pipefail,
            "timeout": self._dump.timeout or 0,
            "patience": PATIENCE,
        }
        return f"{json.dumps(arguments)}\n".encode()

    def _report_silence(self) -> None:
        since = self._silent_since
        if since is None or (seconds := time.monotonic() - since) < self._next_note:
            return
        self._next_note = 2 * seconds
        line = Notice.note(f"the dump of {self._dump.service} has been silent for {seconds:.0f} s")
        if not self._dump.timeout:
            line += "; deployments wait for this backup, and --dump-timeout sets a limit"
        self._progress(clean(line))

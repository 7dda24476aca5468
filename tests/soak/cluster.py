"""Run commands on the cluster of the soak test, as a user does."""

import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, TYPE_CHECKING

from provision.cluster.cluster import Cluster
from provision.transport.pool import SessionPool
from provision.verify.checks.base import ClusterView
from provision.waiting import attempts
from tests.integration.command_line import provision

if TYPE_CHECKING:
    from tests.soak.model import Kill

PROBE_IMAGE_PLAYBOOK = Path(__file__).parents[2] / "playbooks" / "verify.yml"
"""The playbook that builds the image of the services."""

COMMAND_TIMEOUT = 1800
"""Timeout of a command in seconds."""

TIMEOUT = 300.0
"""Seconds to wait for a condition."""

KILL_TIMEOUT = 120
"""Seconds within which a command has to end after a signal."""

DEFAULT_DURATION = 8.0
"""The assumed duration in seconds of a command that has never completed."""


class SoakFailure(Exception):
    """A command failed, or the cluster did not recover."""


@dataclass(frozen=True, slots=True)
class RunningCommand:
    """A ``provision`` command that was started."""

    arguments: Sequence[str]
    process: subprocess.Popen[str]
    output: IO[str]
    began: float

    def printed(self) -> str:
        """Return the output so far, without moving the position at which the command writes."""
        file = self.output.fileno()
        return os.pread(file, os.fstat(file).st_size, 0).decode(errors="replace")


@dataclass(frozen=True, slots=True)
class SoakCluster:
    """A cluster in its own folder.

    Parameters:
        log: the file to which the output of all commands is written.
        durations: seconds that each command took when it last completed.
        kills: signals for the next command, which is repeated after each one.
        killed: signals that were sent to a running command.
    """

    folder: Path
    name: str
    log: Path
    durations: dict[str, float] = field(default_factory=dict)
    kills: list[Kill] = field(default_factory=list)
    killed: list[Kill] = field(default_factory=list)

    def __post_init__(self) -> None:
        (self.folder / ".provision").mkdir(mode=0o700, exist_ok=True)

    def open(self) -> Cluster:
        """Open the cluster with its current state."""
        return Cluster.open(self.folder / ".provision", self.name)

    @contextmanager
    def view(self) -> Iterator[ClusterView]:
        """Connect to the nodes in the same way as the checks of `provision verify`."""
        with SessionPool() as sessions:
            yield self.open().view(sessions)

    def machine(self, number: int | None) -> str:
        """Return the name of a node."""
        return f"{self.name}-node-{number}"

    @property
    def command(self) -> list[str]:
        """The command line that starts ``provision`` for this cluster."""
        return [sys.executable, "-m", "provision", "--cluster", self.name]

    def run(self, *arguments: str) -> str:
        """Run a ``provision`` command and return its output.

        Return "" if the command completes before a scheduled signal can kill it.

        Raises:
            SoakFailure: the command failed.
        """
        while self.kills:
            kill = self.kills.pop(0)
            if not self._start_and_kill(arguments, kill):
                self.kills.clear()
                return ""
            self.killed.append(kill)
        began = time.monotonic()
        output = self.execute([*self.command, *arguments])
        self.durations[" ".join(arguments)] = time.monotonic() - began
        return output

    def start(self, *arguments: str, workspace: Path | None = None) -> RunningCommand:
        """Start a ``provision`` command in its own process group, as a terminal does."""
        output = tempfile.TemporaryFile("w+", errors="replace")  # noqa: SIM115 - `finish` closes it
        process = subprocess.Popen(
            [*self.command, *arguments],
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            text=True,
            env=dict(
                os.environ, NO_COLOR="1", **({"PROVISION_DIR": str(workspace)} if workspace else {})
            ),
            start_new_session=True,
        )
        return RunningCommand(arguments, process, output, time.monotonic())

    def finish(self, running: RunningCommand, note: str = "") -> tuple[int, str]:
        """Wait for a started command, and return its exit code and its output."""
        code = running.process.wait(COMMAND_TIMEOUT)
        output = running.printed()
        running.output.close()
        self._write_log([*self.command, *running.arguments], output, running.began, code, note)
        return code, output

    def succeed(self, running: RunningCommand) -> str:
        """Wait for a started command, and return its output. Raises SoakFailure if it fails."""
        code, output = self.finish(running)
        if code:
            command = " ".join(running.arguments)
            raise SoakFailure(f"{command}: exit code {code}\n{_last_lines(output)}")
        return output

    def on(self, number: int | None, command: str) -> str:
        """Run a shell command on a node as root and return its output.

        Raises:
            SoakFailure: the command failed.
        """
        config = self.open().store.ssh_config
        return self.execute(["ssh", "-F", str(config), self.machine(number), command])

    def read(self, number: int, file: str) -> bytes:
        """Return the content of a file on a node. The node's shell expands the file's name."""
        config = self.open().store.ssh_config
        arguments = ["ssh", "-F", str(config), self.machine(number), f'cat "{file}"']
        return subprocess.run(arguments, capture_output=True, check=True).stdout

    def execute(self, arguments: Sequence[str], *, check: bool = True) -> str:
        """Run any command in the cluster's folder and return its standard output.

        Raises:
            SoakFailure: the command failed and ``check`` is True.
        """
        began = time.monotonic()
        if arguments[: len(self.command)] == self.command:
            words = ("--cluster", self.name, *arguments[len(self.command) :])
            result = provision(*words, folder=self.folder, expect=None, timeout=COMMAND_TIMEOUT)
        else:
            result = subprocess.run(
                arguments,
                cwd=self.folder,
                capture_output=True,
                text=True,
                timeout=COMMAND_TIMEOUT,
                stdin=subprocess.DEVNULL,
                env=dict(os.environ, NO_COLOR="1"),
            )
        output = result.stdout + result.stderr
        self._write_log(arguments, output, began, result.returncode)
        if check and result.returncode:
            command = " ".join(arguments[2:])
            raise SoakFailure(f"{command}: exit code {result.returncode}\n{_last_lines(output)}")
        return result.stdout

    def _start_and_kill(self, arguments: Sequence[str], kill: Kill) -> bool:
        """Start a command and send a signal; return whether the command was still running.

        Raises:
            SoakFailure: the command failed before the signal, or did not end after it.
        """
        seconds = kill.moment * self.durations.get(" ".join(arguments), DEFAULT_DURATION)
        running = self.start(*arguments)
        process = running.process
        try:
            process.wait(seconds)
        except subprocess.TimeoutExpired:
            number = signal.Signals[kill.signal]
            began = time.monotonic()
            if number in (signal.SIGINT, signal.SIGHUP):  # a terminal sends these to all processes
                os.killpg(process.pid, number)
            else:
                process.send_signal(number)
            try:
                process.wait(KILL_TIMEOUT)
            except subprocess.TimeoutExpired:
                process.kill()
                raise SoakFailure(f"{' '.join(arguments)} ignores {kill.signal}") from None
            seconds_to_exit = time.monotonic() - began
            self.finish(
                running, f"{kill.signal} after {seconds:.1f} s, ended after {seconds_to_exit:.1f} s"
            )
            return True
        self.succeed(running)
        self.durations[" ".join(arguments)] = time.monotonic() - running.began
        return False

    def _write_log(
        self, arguments: Sequence[str], output: str, began: float, code: int, note: str = ""
    ) -> None:
        seconds = time.monotonic() - began
        with self.log.open("a") as log:
            log.write(f"\n$ {' '.join(arguments[2:])}\n{output}")
            log.write(f"({seconds:.1f} s, exit code {code}{', ' if note else ''}{note})\n")


def wait_until(condition: Callable[[], bool], description: str) -> None:
    if not any(condition() for _ in attempts(TIMEOUT, 1)):
        raise SoakFailure(f"timed out after {TIMEOUT:g} s waiting until {description}")


def _last_lines(output: str) -> str:
    return "\n".join(output.strip().splitlines()[-15:])

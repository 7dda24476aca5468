"""Run Vagrant through python-vagrant, with timeouts and readable errors."""

import contextlib
import os
import signal
import subprocess
import tempfile
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import IO, Any

from vagrant import Vagrant

from provision import processes
from provision.errors import MachineError
from provision.machines.vagrant.messages import clean as clean
from provision.machines.vagrant.messages import error_for
from provision.transport.channel import limited

QUERY_TIMEOUT = 120
"""Timeout in seconds for commands that change nothing. Ruby starts slowly on a busy machine."""

# Seconds that Vagrant has to stop and release its locks before it is killed.
_GRACE_PERIOD = 20

# Seconds between two reads of Vagrant's output.
_POLL_INTERVAL = 0.2


class Command(Vagrant):
    """The ``vagrant`` command in one directory, with a timeout for each run.

    Vagrant's output goes to files instead of pipes, so that Vagrant can finish if this process is
    killed. Vagrant 2.3.4 hangs and keeps its locks if its output is a pipe without a reader.

    Parameters:
        root: folder of the Vagrantfile.
        environment: complete environment of the process.
        timeout: timeout in seconds for commands that change something.
        log: file to which all output is appended.
        locks: descriptors of locks that Vagrant keeps if this process is killed.
    """

    def __init__(
        self,
        root: Path,
        environment: Mapping[str, str],
        timeout: float,
        log: Path,
        locks: Sequence[int] = (),
    ) -> None:
        super().__init__(root=str(root), env=dict(environment))
        self._timeout = timeout
        self._log = log
        self._locks = locks
        self.env["PROVISION_LOCKS"] = " ".join(map(str, locks))  # for the Vagrantfile

    def _call_vagrant_command(self, args: Sequence[str | None]) -> None:
        for _ in self._stream_vagrant_command(args):
            pass

    def _run_vagrant_command(self, args: Sequence[str | None]) -> str:
        command = self._make_vagrant_command(args)
        with tempfile.TemporaryFile() as stdout, tempfile.TemporaryFile() as stderr:
            try:
                completed = processes.run(
                    command,
                    cwd=self.root,
                    env=self.env,
                    stdout=stdout,
                    stderr=stderr,
                    timeout=QUERY_TIMEOUT,
                )
            except subprocess.TimeoutExpired:
                raise MachineError(
                    f"`{_command_line(command)}` did not answer within {QUERY_TIMEOUT} s",
                    hint="run `ps -ef | grep vagrant` to see whether another Vagrant runs in "
                    f"{self.root}",
                ) from None
            output = _read_all(stdout)
            if completed.returncode:
                raise failure(command, completed.returncode, f"{output}\n{_read_all(stderr)}")
        return output

    def _stream_vagrant_command(self, args: Sequence[str | None]) -> Iterator[str]:
        """Run a command and yield its output line by line."""
        command = self._make_vagrant_command(args)
        # Vagrant stays in this process group, so that Ctrl-C reaches it and it can clean up.
        with (
            self._log.open("ab") as log,
            self._log.open("rb") as output,
            tempfile.TemporaryFile() as stderr,
        ):
            output.seek(0, os.SEEK_END)
            with processes.running(
                command,
                cwd=self.root,
                env=self.env,
                stdout=log,
                stderr=stderr,
                pass_fds=self._locks,
                stop_signal=signal.SIGINT,
                grace=_GRACE_PERIOD,
            ) as process:
                stop = partial(processes.stop, process, signal.SIGINT, _GRACE_PERIOD)
                last_lines: deque[str] = deque(maxlen=12)
                try:
                    with limited(self._timeout, stop) as timed_out:
                        for raw in _follow(process, output):
                            line = clean(raw)
                            last_lines.append(line)
                            yield line
                finally:
                    errors = _read_all(stderr)
                    log.write(errors.encode())
        if timed_out.is_set():
            raise MachineError(
                f"`{_command_line(command)}` was stopped, because it took more than "
                f"{self._timeout:g} s",
                hint="use a longer --driver-option boot-timeout=SECONDS; last output:\n"
                + "\n".join(last_lines),
            )
        if process.returncode:
            raise failure(
                command, process.returncode, errors if errors.strip() else "\n".join(last_lines)
            )


def _follow(process: processes.Child, output: IO[bytes]) -> Iterator[str]:
    """Yield the lines that a process writes to a file, until it has ended."""
    incomplete = b""
    while True:
        has_ended = process.poll() is not None  # check first, then read the rest of the output
        *lines, incomplete = (incomplete + output.read()).split(b"\n")
        for line in lines:
            yield line.decode(errors="replace")
        if has_ended:
            break
        if not lines:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(_POLL_INTERVAL)
    if incomplete:
        yield incomplete.decode(errors="replace")


def _read_all(file: IO[bytes]) -> str:
    file.seek(0)
    return file.read().decode(errors="replace")


def failure(command: Sequence[str], code: int, text: str) -> MachineError:
    """Return Vagrant's error message, with a hint if the problem is known."""
    return error_for(_command_line(command), code, text)


def ssh_config(vagrant: Any, name: str) -> dict[str, str]:
    """Return the options from ``vagrant ssh-config``, with lower-case names.

    Raises:
        MachineError: the machine is not running.
    """
    options = vagrant.conf(ssh_config=vagrant.ssh_config(vm_name=name))
    return {str(key).lower(): str(value) for key, value in options.items()}


def _command_line(command: Sequence[str]) -> str:
    return " ".join(["vagrant", *command[1:]])

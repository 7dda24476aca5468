"""Run the ``provision`` command in a fork of a process that has already imported it.

Tests run more than a thousand commands, and imports take most of a command's CPU time. Each command
still gets its own process, folder, environment and output. Tests of signals, terminals and imports,
and the main job in tests/integration/ci, start the real program.
"""

import atexit
import gc
import multiprocessing
import os
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from provision.cli.app import main

_CONTEXT = multiprocessing.get_context("forkserver")
_CONTEXT.set_forkserver_preload(
    [
        __name__,
        *(f"provision.cli.{name}" for name in ("play", "up", "bootstrap", "verify", "status")),
        *(f"provision.cluster.{name}" for name in ("up", "commands.bootstrap", "commands.verify")),
        "provision.machines.docker.driver",
        "provision.stacks.commands",
        "provision.stacks.project",
        "provision.transport.ssh",
        "provision.verify.run",
        "cryptography.x509",
        "docker",
    ]
)


def run(
    arguments: Sequence[str | Path],
    *,
    cwd: Path,
    env: Mapping[str, str],
    timeout: float,
    merge_output: bool = False,
) -> subprocess.CompletedProcess[str]:
    """Run a command without input and with umask 022, and return its exit code and output.

    Parameters:
        env: the complete environment.
        timeout: the time limit in seconds.
        merge_output: write standard error to standard output.

    Raises:
        subprocess.TimeoutExpired: the command did not end in time, and was killed.
    """
    command = ["provision", *map(str, arguments)]
    with tempfile.NamedTemporaryFile("r") as stdout, tempfile.NamedTemporaryFile("r") as stderr:
        files = (os.devnull, stdout.name, stdout.name if merge_output else stderr.name)
        process = _CONTEXT.Process(target=_run_command, args=(command, cwd, dict(env), files))
        process.start()
        try:
            process.join(timeout)
            if process.exitcode is None:
                raise subprocess.TimeoutExpired(command, timeout, stdout.read(), stderr.read())
            return subprocess.CompletedProcess(
                command, process.exitcode, stdout.read(), stderr.read()
            )
        finally:
            process.kill()
            process.join()


def _run_command(command: list[str], cwd: Path, env: dict[str, str], files: Sequence[str]) -> None:
    gc.freeze()  # Collections would copy all the memory that the fork shares with its parent.
    for descriptor, file in enumerate(files):
        os.dup2(os.open(file, os.O_RDWR | os.O_APPEND), descriptor)
    os.chdir(cwd)
    os.umask(0o022)
    os.environ.clear()
    os.environ.update(env)
    sys.argv = command
    try:
        main(command[1:])
    finally:
        atexit._run_exitfuncs()  # multiprocessing skips exit handlers.

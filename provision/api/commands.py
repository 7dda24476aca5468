"""Run `provision` in a child process.

Playbooks load plugins and ansible.cfg into their process, and checks run pytest. Neither may
affect the calling program, which may be pytest itself.
"""

import os
import signal
import sys
import tempfile
from dataclasses import dataclass, field

from provision import processes
from provision.cluster.project.workspace import VARIABLE
from provision.errors import ProvisionError
from provision.machines.store import ClusterStore

_CLEANUP_TIMEOUT = 30.0
"""Seconds that an interrupted command gets to remove what it has created."""


@dataclass(eq=False)
class CommandFailed(ProvisionError):
    """A playbook or a check failed. The message ends with the output.

    Parameters:
        exit_code: the exit code of `provision play` or `provision verify`.
        output: everything that the command printed.
    """

    exit_code: int = field(default=1, kw_only=True)
    output: str = field(default="", kw_only=True)


def run_command(store: ClusterStore, command: str, *arguments: str) -> str:
    """Run a command on a cluster, and return its output. Raises CommandFailed."""
    environment = {**os.environ, VARIABLE: str(store.root)}
    environment.pop("PYTEST_ADDOPTS", None)  # These options are meant for the caller's pytest.
    # -P keeps files in the current folder from replacing Python's modules.
    program = [sys.executable, "-P", "-m", "provision", "--no-color", "--cluster", store.name]
    # A pipe could fill up while the command cleans up after Ctrl-C.
    with tempfile.TemporaryFile("w+", errors="replace") as log:
        process = processes.run(
            [*program, command, *arguments],
            env=environment,
            stdout=log,
            stderr=log,
            mode="background",
            stop_signal=signal.SIGINT,
            grace=_CLEANUP_TIMEOUT,
        )
        log.seek(0)
        output = log.read()
    if process.returncode:
        raise CommandFailed(
            f"`provision {command}` failed on cluster '{store.name}' with exit code "
            f"{process.returncode}:\n{output.strip()}",
            exit_code=process.returncode,
            output=output,
        )
    return output

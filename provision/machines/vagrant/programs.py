"""Run the hypervisors' own commands, such as VBoxManage and virsh."""

import os
import platform
import subprocess
from collections.abc import Sequence

from provision import processes
from provision.machines.vagrant.messages import error_for
from provision.waiting import attempts

_TIMEOUT = 60
_NO_SERVICE = "Failed to create the VirtualBox object"
"""VBoxManage has done nothing, because it met VirtualBox's service while that started or ended."""
_IS_MACOS = platform.system() == "Darwin"


def run(
    command: Sequence[str], timeout: float = _TIMEOUT
) -> subprocess.CompletedProcess[str] | None:
    """Return the result of a command, or None if it cannot be run or times out."""
    for _ in attempts(4, 1):
        completed = _run_once(command, timeout)
        if completed is None or not completed.returncode or _NO_SERVICE not in completed.stderr:
            break
    return completed


def _run_once(command: Sequence[str], timeout: float) -> subprocess.CompletedProcess[str] | None:
    try:
        return processes.run(
            command,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=timeout,
            # VirtualBox converts file names with the locale's encoding.
            env={**os.environ, "LC_ALL": "en_US.UTF-8" if _IS_MACOS else "C.UTF-8", "LANGUAGE": ""},
        )
    except OSError, subprocess.TimeoutExpired:
        return None


def succeeds(command: Sequence[str]) -> bool:
    completed = run(command)
    return completed is not None and completed.returncode == 0


def output_of(command: Sequence[str]) -> str:
    """Return the output of a command, or an empty string if it fails."""
    completed = run(command)
    return completed.stdout if completed and not completed.returncode else ""


def run_checked(command: Sequence[str], machine: str = "", timeout: float = _TIMEOUT) -> None:
    """Run a command.

    Raises:
        MachineError: the command failed.
    """
    completed = run(command, timeout)
    if completed is None or completed.returncode:
        output = completed.stderr or completed.stdout if completed else "no answer"
        error = error_for(" ".join(command), completed.returncode if completed else 1, output)
        error.host = machine or None
        raise error

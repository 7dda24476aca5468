"""Run the ``provision`` command in a folder, as a user does."""

import os
import re
import subprocess
from collections.abc import Mapping
from pathlib import Path

from tests import forked
from tests.software import with_software


def provision(
    *arguments: str,
    folder: Path,
    expect: int | None = 0,
    timeout: float = 900,
    env: Mapping[str, str] | None = None,
    adopts: bool = True,
) -> subprocess.CompletedProcess[str]:
    """Run a command without a terminal. If its exit code is unexpected, fail with its output.

    Parameters:
        expect: the expected exit code; None accepts any.
        env: variables to add to this process's environment.
        adopts: if the command needs confirmation to adopt servers, follow its hint and add --yes.
    """
    # The command stores its clusters in this folder.
    (folder / ".provision").mkdir(mode=0o700, exist_ok=True)
    environment = {**os.environ, "NO_COLOR": "1", **(env or {})}
    command = with_software(arguments, folder / ".provision")
    result = forked.run(command, cwd=folder, env=environment, timeout=timeout)
    if adopts and _needs_yes_to_adopt(result):
        result = forked.run([*command, "--yes"], cwd=folder, env=environment, timeout=timeout)
    if expect is not None:
        assert result.returncode == expect, (
            f"provision {' '.join(arguments)}: exit code {result.returncode}, not {expect}\n"
            f"{result.stdout[-6000:]}\n{result.stderr[-3000:]}"
        )
    return result


def _needs_yes_to_adopt(result: subprocess.CompletedProcess[str]) -> bool:
    error = " ".join(result.stderr.split())
    has_listed_servers = "will be adopted: existing server" in result.stdout
    is_unconfirmed = has_listed_servers and "use --yes to confirm it" in error
    return is_unconfirmed or "no password was sent, because the host key" in error


def changes(output: str) -> int:
    """Return how many tasks changed something, according to the output of a command's phases."""
    counts = re.findall(r" (no|\d+) changes?\b", output)
    assert counts, f"no phase reports a number of changes:\n{output}"
    return sum(int(count) for count in counts if count != "no")

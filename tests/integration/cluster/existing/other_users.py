"""Run commands as somebody who does not have the state of a cluster."""

import subprocess
from dataclasses import dataclass

from tests.integration.cluster.conftest import CommandLine
from tests.integration.command_line import provision


@dataclass(frozen=True)
class OtherUser(CommandLine):
    """The ``provision`` command with a state folder of its own, so it finds no other project."""

    def run(
        self, *arguments: str, expect: int | None = 0, timeout: float = 600
    ) -> subprocess.CompletedProcess[str]:
        command = ("--cluster", self.cluster, *arguments)
        variables = {"XDG_STATE_HOME": str(self.folder / "state")}
        return provision(
            *command, folder=self.folder, expect=expect, timeout=timeout, env=variables
        )

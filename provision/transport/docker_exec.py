"""Run the agent in a container with `docker exec`, which needs neither sshd nor Ansible."""

import shlex
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any

from provision import processes
from provision.errors import Unreachable
from provision.transport.local import LocalChannel, LocalConnection
from provision.transport.target import Target

NAME = "docker-exec"

# Like Ansible, prefer the newest Python. On Rocky Linux 8, python3 is too old for both.
_FIND_PYTHON = "for n in 14 13 12 11 10 9 8; do command -v python3.$n && exit; done; echo python3"


def command(target: Target) -> list[str]:
    """Return the words that precede a container's name and a command."""
    return ["docker", "exec", "-i", *([f"--user={target.user}"] if target.user else [])]


class DockerConnection(LocalConnection):
    """Implements ``channel.Connection`` for the container that the target's address names."""

    def __init__(self, target: Target) -> None:
        super().__init__(target)
        # As in Ansible, `become` needs sudo even for root, unless the user is named.
        self.user = target.user or ""
        self.where = f"{target.user or 'docker'}@{target.address}"
        self._shell = [*command(target), target.address, "/bin/sh", "-c"]

    def python(self) -> str:
        """Return the interpreter for the agent. Raises Unreachable."""
        if self._target.python != "python3":
            return self._target.python
        result = processes.run([*self._shell, _FIND_PYTHON], input=b"", capture_output=True)
        if result.returncode:
            reason = (result.stderr or result.stdout).decode(errors="replace").strip()
            raise Unreachable(f"{self.where}: {reason}", host=self._target.name)
        return str(result.stdout.decode().strip())

    def start(self, argv: Sequence[str]) -> LocalChannel:
        return super().start([*self._shell, '"$@" 2>&1', "sh", *argv])

    def runner(self) -> object:
        local: Any = super().runner()
        return SimpleNamespace(
            run=lambda line, **options: local.run(shlex.join([*self._shell, line]), **options)
        )

"""Run a case on a real node, and copy its files back."""

import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.compat.case import NODE_INVENTORY


@dataclass(frozen=True)
class Node:
    """A machine on which root can log in over SSH. Its host key is pinned."""

    address: str
    port: int
    user: str
    key_file: Path
    known_hosts: Path

    @property
    def inventory(self) -> str:
        return NODE_INVENTORY.format_map(vars(self))

    @contextmanager
    def folder(self, work: Path) -> Iterator[None]:
        """Create the work folder on the node. Afterwards, move its content to this machine."""
        path = shlex.quote(str(work))
        self._ssh(f"umask 022 && mkdir -p {path}")
        try:
            yield
            archive = self._ssh(f"tar -C {path} -c .")
            unpack = ["tar", "-C", str(work), "-xp", "--no-same-owner"]
            subprocess.run(unpack, input=archive, check=True)
        finally:
            self._ssh(f"rm -rf {shlex.quote(str(work.parent))}")

    def _ssh(self, command: str) -> bytes:
        options = [
            *("-i", str(self.key_file), "-p", str(self.port), "-o", "BatchMode=yes"),
            *("-o", f"UserKnownHostsFile={self.known_hosts}", "-o", "IdentitiesOnly=yes"),
        ]
        arguments = ["ssh", *options, f"{self.user}@{self.address}", command]
        return subprocess.run(
            arguments, stdin=subprocess.DEVNULL, capture_output=True, check=True
        ).stdout

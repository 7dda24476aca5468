"""The runner, commands and settings that a test gets from its caller."""

import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import chdir, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

from provision.cluster.cluster import Cluster
from provision.machines.store import ClusterStore
from provision.notices import announce
from provision.report.record import CommandRecord
from provision.terminal import clean
from provision.testing.verdict import PlaybookRun


class AnsibleConfig(Protocol):
    """The settings of ansible.cfg and the environment."""

    @property
    def roles_path(self) -> Sequence[Path]: ...

    def get(self, name: str, default: Any = None) -> Any: ...


class Commands(Protocol):
    """The commands that act on the test's cluster, and show their progress."""

    @property
    def store(self) -> ClusterStore:
        """Return the state of the cluster, which may not exist yet."""

    def record_in(self, record: CommandRecord) -> None:
        """Add the phases and checks of later commands to a record."""

    def ansible_config(self) -> AnsibleConfig:
        """Read Ansible's settings for the current folder and environment."""

    def announce(self, stage: str) -> None:
        """Show that a stage begins."""

    def create_cluster(self, up_options: Mapping[str, Any]) -> Cluster:
        """Create or update the cluster, and bootstrap it unless its nodes are plain."""

    def verify(self, arguments: Sequence[str]) -> int:
        """Run `provision verify`, and return its exit code."""


class Observer(Protocol):
    """Looks at the machines of the selected cluster before and after a run of the playbook."""

    def before(self, run: PlaybookRun) -> None: ...

    def after(self, record: CommandRecord, /) -> None: ...

    def conclude(self) -> None:
        """Raise ProvisionError to fail a test whose other stages have passed."""


class Runner(Protocol):
    """A program that takes the arguments of ansible-playbook. Both methods return its exit code."""

    def check(self, arguments: Sequence[str]) -> int:
        """Check the syntax, and print only what is wrong."""

    def play(self, arguments: Sequence[str], recorder: PlaybookRun) -> int:
        """Run the playbooks, and record the result of each task."""


@dataclass(frozen=True, slots=True)
class RunnerIn:
    """Runs another runner in a folder and with variables that must not affect the nodes' driver."""

    runner: Runner
    folder: Path
    variables: Mapping[str, str]

    def check(self, arguments: Sequence[str]) -> int:
        with environment(self.folder, self.variables):
            return self.runner.check(arguments)

    def play(self, arguments: Sequence[str], recorder: PlaybookRun) -> int:
        with environment(self.folder, self.variables):
            return self.runner.play(arguments, recorder)


@contextmanager
def environment(folder: Path, variables: Mapping[str, str]) -> Iterator[None]:
    """Change the current folder and the environment until the block ends."""
    previous = {name: os.environ[name] for name in variables if name in os.environ}
    os.environ.update(variables)
    try:
        with chdir(folder):
            yield
    finally:
        for name in variables:
            os.environ.pop(name, None)
        os.environ.update(previous)


def show(line: str) -> None:
    """Print a note or a warning."""
    announce(clean(line))

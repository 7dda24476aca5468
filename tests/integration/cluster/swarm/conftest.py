"""Create a cluster for each file of swarm operations: three managers and a worker."""

import uuid
from collections.abc import Iterator

import pytest

from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.swarm.queries import start_web


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CommandLine]:
    """Create and bootstrap the cluster, and remove it after the tests."""
    lab = CommandLine(tmp_path_factory.mktemp("workspace"), f"w{uuid.uuid4().hex[:6]}")
    try:
        lab.run("up", "--nodes", "4", "--cpus", "1", "--memory", "1024", "--driver", "docker")
        lab.run("bootstrap")
        yield lab
    finally:
        if lab.state.exists():
            lab.run("down", "--yes", expect=None)


@pytest.fixture(scope="module")
def web(lab: CommandLine) -> None:
    """Run a service during the tests."""
    start_web(lab)

"""Create a cluster for each file of monitoring tests."""

import uuid
from collections.abc import Iterator

import pytest

from tests.integration.cluster.conftest import CommandLine


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CommandLine]:
    """Create and bootstrap three nodes, and remove them after the tests."""
    lab = CommandLine(tmp_path_factory.mktemp("workspace"), f"m{uuid.uuid4().hex[:6]}")
    options = ("--nodes", "3", "--cpus", "1", "--memory", "1024", "--driver", "docker")
    try:
        result = lab.run("up", *options, timeout=900)
        (lab.folder / "up.log").write_text(result.stdout)
        result = lab.run("bootstrap", timeout=900)
        (lab.folder / "bootstrap.log").write_text(result.stdout)
        yield lab
    finally:
        if lab.state.exists():
            lab.run("down", "--yes", expect=None)


@pytest.fixture(scope="module")
def prometheus(lab: CommandLine) -> None:
    """Install Prometheus on the first node."""
    lab.run("monitoring", "install", "1", timeout=900)

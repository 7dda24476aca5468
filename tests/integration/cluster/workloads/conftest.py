"""Create a cluster for each file of workload tests."""

import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.cluster.conftest import CommandLine


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CommandLine]:
    """Create three nodes whose services are registered in Consul. Remove them afterwards."""
    lab = CommandLine(tmp_path_factory.mktemp("workspace"), f"w{uuid.uuid4().hex[:6]}")
    try:
        lab.run("up", "--nodes", "3", "--cpus", "1", "--memory", "1024", "--driver", "docker")
        variables = lab.state / "group_vars" / "all" / "own.yml"
        variables.write_text("consul_services: true\n")
        lab.run("bootstrap")
        yield lab
    finally:
        if lab.state.exists():
            lab.run("down", "--yes", expect=None)


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Create a folder for image archives and Compose files."""
    return tmp_path_factory.mktemp("files")

"""Provide fixtures for the machine tests."""

from collections.abc import Iterator

import docker
import pytest


@pytest.fixture(scope="package")
def engine() -> Iterator[docker.DockerClient]:
    """Connect to this machine's Docker Engine, on which nodes are containers."""
    client = docker.from_env()
    yield client
    client.close()

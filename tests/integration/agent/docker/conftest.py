"""Create three nodes with Docker, and run modules on them through the runner's sessions.

The nodes have Debian's Docker Engine. In `make test-long`, the third has a recent one from Debian
testing instead, with the containerd image store.
"""

import importlib
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from provision.transport.pool import SessionPool
from provision.transport.session import Request
from tests.differential.machine import Machine, node_machine
from tests.examples import IS_FULL_SIZE
from tests.integration.conftest import START_DOCKER, image_with_docker
from tests.integration.online.docker_packages import install_docker

Call = Callable[..., dict[str, Any]]

RECENT = 2
"""The index of the node with the recent Engine."""


@pytest.fixture(scope="session")
def call() -> Iterator[Call]:
    """Provide a function that runs a module on a node and returns its result.

    Its signature is ``call(node, module, check=False, diff=False, blob=b"", **args)``.
    """
    with SessionPool() as sessions:

        def call(
            node: Any,
            module: str,
            /,
            check: bool = False,
            diff: bool = False,
            blob: bytes = b"",
            **args: Any,
        ) -> dict[str, Any]:
            spec = importlib.import_module(f"provision.agent.modules.{module}").SPEC
            request = Request(module, spec.validate(args), check, diff, timeout=240.0, blob=blob)
            return sessions.get(node.target).call(request).result

        yield call


@pytest.fixture(scope="session")
def docker_nodes(
    request: pytest.FixtureRequest, node_factory: Callable[..., Sequence[Any]], call: Call
) -> Sequence[Any]:
    """Create three nodes that run a Docker Engine with its default settings, in no swarm."""
    has_recent = IS_FULL_SIZE or any(
        item.get_closest_marker("long") for item in request.session.items
    )
    image = image_with_docker()
    nodes = [*node_factory(2, image=image), *node_factory(1, image=None if has_recent else image)]

    def start(node: Any) -> dict[str, Any]:
        if has_recent and node is nodes[RECENT]:
            install_docker(node.ssh_config, node.name)
            return {}
        return call(node, "shell", cmd=START_DOCKER)

    with ThreadPoolExecutor(len(nodes)) as pool:
        for result in pool.map(start, nodes):
            assert not result.get("failed"), result
    return nodes


@pytest.fixture(
    scope="module",
    params=[0, pytest.param(RECENT, marks=pytest.mark.long)],
    ids=["old-engine", "recent-engine"],
)
def docker_node(request: pytest.FixtureRequest, docker_nodes: Sequence[Any]) -> Any:
    """Provide a node with the old Engine, then one with the recent Engine."""
    return docker_nodes[request.param]


@pytest.fixture(scope="session")
def machine(docker_nodes: Sequence[Any]) -> Iterator[Machine]:
    """Provide provision's modules and the reference's on the first node."""
    with node_machine(docker_nodes[0]) as machine:
        yield machine

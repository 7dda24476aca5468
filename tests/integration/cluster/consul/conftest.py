"""Create a cluster for each file of Consul tests, initially without TLS and ACLs."""

import time
import uuid
from collections.abc import Callable, Iterator

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.commands.drills.writers import KvWriter
from provision.transport.pool import SessionPool
from provision.verify.checks.base import ClusterView
from tests.integration.cluster.conftest import CommandLine


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CommandLine]:
    """Create three servers and a client, and remove them after the tests."""
    lab = CommandLine(tmp_path_factory.mktemp("workspace"), f"c{uuid.uuid4().hex[:6]}")
    try:
        lab.run("up", "--nodes", "4", "--cpus", "1", "--memory", "1024", "--driver", "docker")
        lab.run("bootstrap", "consul", "--insecure-consul")
        yield lab
    finally:
        if lab.state.exists():
            lab.run("down", "--yes", expect=None)


@pytest.fixture(scope="module")
def secured(lab: CommandLine) -> None:
    """Store the key ``kept``, and add TLS and ACLs to the cluster."""
    lab.run("consul", "kv", "put", "kept", "before")
    lab.run("bootstrap", "consul", "--secure-consul")


@pytest.fixture
def view(lab: CommandLine) -> Iterator[ClusterView]:
    """Provide the view of the cluster that the checks of `provision verify` use."""
    sessions = SessionPool()
    try:
        yield open_cluster(lab).view(sessions)
    finally:
        sessions.close()


def open_cluster(lab: CommandLine) -> Cluster:
    return Cluster.open(lab.folder / ".provision", lab.cluster)


@pytest.fixture
def assert_no_lost_writes(lab: CommandLine, view: ClusterView) -> Iterator[Callable[[], None]]:
    """Write keys continuously through two servers.

    The yielded function stops the writers, and fails if an acknowledged write is missing.
    """
    cluster = open_cluster(lab)
    writers = [KvWriter(cluster, node) for node in view.servers[:2]]
    try:
        for _ in range(600):
            if all(writer.acknowledged > 5 for writer in writers):
                break
            time.sleep(0.1)

        def check() -> None:
            acknowledged = [writer.acknowledged for writer in writers]
            assert min(acknowledged) > 5
            sessions = SessionPool()
            try:
                view = open_cluster(lab).view(sessions)
                for writer in writers:
                    writer.stop()
                    assert writer.lost(view, view.servers[2]) == []
                    writer.remove(view, view.servers[2])
            finally:
                sessions.close()

        yield check
    finally:
        for writer in writers:
            writer.stop()

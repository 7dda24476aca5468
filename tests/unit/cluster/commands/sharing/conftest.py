"""Provide a cluster without machines."""

from collections.abc import Callable
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.model.declaration import FIRST_NAMED_INDEX, DeclaredNode
from provision.machines.driver import Endpoint
from provision.machines.store import ClusterStore
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster

HOST_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGtO1VdOawGI+sHXudO5SKpsbKVSLNq+4JW1D5odKHaS"

Make = Callable[[Path], Cluster]


@pytest.fixture
def make_cluster() -> Make:
    """Return a function that creates a cluster of three nodes and a server with another SSH key."""

    def make(workspace: Path) -> Cluster:
        store = ClusterStore(workspace, "lab")
        named = DeclaredNode(
            "web-1", FIRST_NAMED_INDEX, "static", options={"address": "192.0.2.9", "key": "/k"}
        )
        endpoints = {
            f"lab-node-{n}": Endpoint(
                address=f"10.0.0.{n}",
                user="root",
                key_file=store.private_key,
                cluster_address=f"10.0.0.{n}",
                host_keys=(HOST_KEY,),
            )
            for n in (1, 2, 3)
        }
        endpoints["web-1"] = Endpoint("192.0.2.9", "admin", 2222, Path("/k"), "192.0.2.9")
        declaration = declared(nodes=3, managers=3, named=(named,))
        cluster = static_cluster(workspace, endpoints, declaration, subnet="10.0.0.0/24")
        store.ensure_keypair()
        docker_tls.ensure(cluster)
        consul_tls.ensure(cluster)
        return cluster

    return make


@pytest.fixture
def cluster(tmp_path: Path, make_cluster: Make) -> Cluster:
    return make_cluster(tmp_path / "home")

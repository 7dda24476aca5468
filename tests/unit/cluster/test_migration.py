"""Clusters of formats 1 and 2 keep their machines, addresses, roles and settings in format 3."""

import json
from pathlib import Path
from typing import Any

import pytest

from provision.cluster.cluster import Cluster, requested_declaration
from provision.cluster.model.request import ClusterRequest
from provision.errors import DataError
from provision.machines.driver import MachineSpec
from provision.machines.store import ClusterStore

each_format = pytest.mark.parametrize("version", [1, 2])

SIZE = {"cpus": 0.5, "memory": 1024, "disk": 20}
SERVER = {"name": "db", "index": 103, "driver": "static", "options": {"address": "192.0.2.9"}}
MIXED: dict[str, Any] = {
    **SIZE,
    "nodes": 3,
    "managers": 2,
    "subnet": "10.8.0.0/24",
    "image": "bookworm",
    "releases": {"3": "trixie"},
    "named": [
        {"name": "web", "index": 101, "driver": "docker", "cpus": 4, "tls_sans": ["web.example"]},
        SERVER,
    ],
    "insecure_consul": True,
    "numbers": [1, 3, 6],
    "leaders": [3, 103],
    "availability": {"lab-node-6": "pause", "db": "active"},
    "labels": {"lab-node-3": {"disk": "ssd"}, "removed": {"disk": "hdd"}},
    "drain_managers": True,
    "autolock": True,
}
MACHINES = {"lab-node-1": 1, "lab-node-3": 3, "lab-node-6": 6, "web": 101, "db": 103}


def stored(
    root: Path, version: int, shape: Any, machines: dict[str, int], driver: str = "docker"
) -> ClusterStore:
    """Write a state as the releases did."""
    records = {
        name: {
            "spec": {"name": name, "index": index},
            "endpoint": {
                "address": f"10.8.0.{index}",
                "user": "root",
                "cluster_address": f"10.8.0.{index}",
                **({"published": {}} if version == 2 else {}),
            },
        }
        for name, index in machines.items()
    }
    store = ClusterStore(root, "lab")
    store.directory.mkdir(parents=True)
    document = {"version": version, "cluster": "lab", "driver": driver, "shape": shape}
    store.state_file.write_text(json.dumps({**document, "machines": records}))
    return store


def migrated(store: ClusterStore) -> Cluster:
    """Save a cluster in the current format, and check that it is the same afterward."""
    old_text = store.state_file.read_text()
    with Cluster.open_for_change(store.root, store.name) as cluster:
        cluster.save()
    assert json.loads(store.state_file.read_text())["version"] == 6
    assert [file.read_text() for file in store.directory.glob("backups/*/state.json")] == [old_text]
    reopened = Cluster.open(store.root, store.name)
    assert (reopened.declaration, reopened.endpoints) == (cluster.declaration, cluster.endpoints)
    return reopened


@each_format
def test_gaps_named_machines_releases_roles_and_labels_are_kept(
    version: int, tmp_path: Path
) -> None:
    cluster = migrated(stored(tmp_path, version, MIXED, MACHINES))
    declaration = cluster.declaration
    assert declaration.specs() == [
        MachineSpec("lab-node-1", 1, 0.5, 1024, 20, "bookworm"),
        MachineSpec("lab-node-3", 3, 0.5, 1024, 20, "trixie"),
        MachineSpec("lab-node-6", 6, 0.5, 1024, 20, "bookworm"),
        MachineSpec("web", 101, cpus=4),
        MachineSpec("db", 103, options={"address": "192.0.2.9"}),
    ]
    assert [(n.address, n.swarm, n.consul, n.availability) for n in cluster.nodes] == [
        ("10.8.0.1", "worker", "client", "active"),
        ("10.8.0.3", "manager", "server", "drain"),
        ("10.8.0.6", "worker", "client", "pause"),
        ("10.8.0.101", "worker", "client", "active"),
        ("10.8.0.103", "manager", "server", "active"),
    ]
    assert [node.driver for node in declaration.nodes] == [None, None, None, "docker", "static"]
    assert [node.labels for node in declaration.nodes] == [{}, {"disk": "ssd"}, {}, {}, {}]
    assert declaration.node("web").tls_sans == ("web.example",)
    settings = (declaration.subnet, declaration.insecure_consul, declaration.autolock)
    assert settings == ("10.8.0.0/24", True, True)


@each_format
@pytest.mark.parametrize("machines", [MACHINES, {}])
def test_the_command_that_made_a_cluster_changes_nothing(
    version: int, machines: dict[str, int], tmp_path: Path
) -> None:
    cluster = migrated(stored(tmp_path, version, MIXED, machines))
    request = ClusterRequest(nodes=3, **SIZE)
    assert (
        requested_declaration(cluster.store, cluster.store.read(), request) == cluster.declaration
    )
    assert cluster.declaration.names == list(MACHINES)
    assert list(cluster.endpoints) == list(machines)


@each_format
def test_an_imported_cluster_has_servers_that_count_as_numbered_nodes(
    version: int, tmp_path: Path
) -> None:
    named = [SERVER | {"name": name, "index": index} for name, index in MACHINES.items()]
    shape = {**MIXED, "nodes": 0, "numbers": [], "releases": {}, "named": named}
    cluster = migrated(stored(tmp_path, version, shape, MACHINES, "static"))
    declaration = cluster.declaration
    assert [node.name for node in declaration.servers] == list(MACHINES)
    assert [node.index for node in declaration.numbered] == [1, 3, 6]
    assert [node.name for node in declaration.managers] == ["lab-node-3", "db"]
    request = ClusterRequest(nodes=3, release="bookworm", **SIZE)
    planned = requested_declaration(cluster.store, cluster.store.read(), request)
    assert [(n.name, n.role) for n in planned.nodes] == [(n.name, n.swarm) for n in cluster.nodes]


@each_format
def test_a_cluster_without_consul_stays_without(version: int, tmp_path: Path) -> None:
    store = stored(tmp_path, version, {"nodes": 1, "managers": 1}, {"lab-node-1": 1})
    store.consul_disabled.parent.mkdir()
    store.consul_disabled.touch()
    cluster = migrated(store)
    assert not cluster.has_consul
    assert [(node.swarm, node.consul) for node in cluster.nodes] == [("manager", "")]


@pytest.mark.parametrize(
    "shape",
    [
        [],
        {"nodes": "3"},
        {"nodes": 0},
        {"managers": 0},
        {"numbers": [2, 3]},
        {"named": [{"name": "db"}]},
        {"labels": {"lab-node-1": ["ssd"]}},
        {"unknown": 1},
    ],
)
def test_a_damaged_shape_is_reported_and_left_unchanged(shape: Any, tmp_path: Path) -> None:
    store = stored(tmp_path, 2, shape, {"lab-node-1": 1})
    text = store.state_file.read_text()
    with pytest.raises(DataError, match="damaged"), Cluster.open_for_change(tmp_path, "lab"):
        pass
    assert store.state_file.read_text() == text

"""Programs give ``up`` its options as a mapping, and read a cluster's ``Shape``."""

import dataclasses
from pathlib import Path

import pytest

from provision.cluster.model.declaration import DeclaredNode
from provision.cluster.model.request import ClusterRequest, apply
from provision.cluster.up import Shape, up
from provision.errors import UsageError
from provision.machines.driver import Endpoint
from tests.unit.cluster.static_cluster import static_cluster

SERVER = DeclaredNode("web", 101, "static", options={"address": "192.0.2.9"})
EVERYTHING = ClusterRequest(
    numbers=(1, 3, 4),
    manager_names=("lab-node-1", "lab-node-4", "web"),
    named=[SERVER],
    memory=1024,
    release="bookworm",
    node_releases={"3": "trixie"},
    availability={"lab-node-3": "pause"},
    labels={"web": {"disk": "ssd"}},
    has_consul=False,
)


def test_a_cluster_and_its_state_show_their_shape(tmp_path: Path) -> None:
    declaration = apply(EVERYTHING, "lab")
    cluster = static_cluster(tmp_path, {"web": Endpoint("192.0.2.9", "root")}, declaration)
    shape = cluster.shape
    assert shape == Shape.of(declaration)
    assert (shape.nodes, shape.managers, shape.memory, shape.has_consul) == (3, 3, 1024, False)
    assert (shape.numbers, shape.leaders, shape.named) == ((1, 3, 4), (1, 4, 101), (SERVER,))
    assert (shape.image, shape.releases) == ("bookworm", {3: "trixie"})
    assert (shape.availability, shape.labels) == (EVERYTHING.availability, EVERYTHING.labels)
    state = cluster.store.read()
    assert state is not None
    assert state.shape.keys() <= {field.name for field in dataclasses.fields(shape)}
    for key in ("nodes", "managers", "memory", "image", "availability", "labels"):
        assert state.shape[key] == getattr(shape, key)


def test_a_changed_cluster_keeps_its_other_settings() -> None:
    present = apply(EVERYTHING, "lab")
    for changed in (
        apply(ClusterRequest(nodes=5), "lab", present),
        present.without("lab-node-4"),
        present.with_role("lab-node-3", "manager"),
    ):
        shape = Shape.of(changed)
        assert (shape.labels, shape.availability) == (EVERYTHING.labels, EVERYTHING.availability)
        assert shape.memory == 1024


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"nodes": 0}, "0 nodes"),
        ({"nodes": 2, "managers": 3}, "3 managers"),
        ({"managers": 0, "labels": None}, "0 managers"),
        ({"memory": 100}, "100 MiB"),
    ],
)
def test_up_refuses_impossible_options(tmp_path: Path, options: dict, message: str) -> None:
    with pytest.raises(UsageError, match=message):
        up(tmp_path, "lab", options, driver="static")


def test_an_unknown_option_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(TypeError, match="nodez"):
        up(tmp_path, "lab", {"nodez": 3}, driver="static")

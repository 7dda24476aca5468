"""``Shape`` and the options of ``up`` as a mapping work as in the releases."""

import dataclasses
from pathlib import Path
from typing import Any

import pytest

from provision.cluster.model.request import apply
from provision.cluster.model.shape import request_of
from provision.cluster.up import Shape
from provision.errors import UsageError
from provision.machines.driver import Endpoint
from tests.unit.cluster.static_cluster import static_cluster


@pytest.mark.parametrize("values", [{"nodes": 0}, {"nodes": 2}, {"managers": 0}, {"memory": 100}])
def test_an_impossible_shape_is_refused(values: dict[str, Any]) -> None:
    with pytest.raises(UsageError):
        Shape(**values)


def test_growing_keeps_other_settings() -> None:
    before = Shape.declare({"nodes": 3, "memory": 1024})
    after = Shape.declare({"nodes": 5}, before)
    assert (after.nodes, after.managers, after.memory) == (5, 3, 1024)


def test_a_removed_number_is_used_again() -> None:
    shape = Shape.declare({"nodes": 4}).without(2)
    assert (shape.nodes, shape.counted, shape.manager_indexes) == (3, (1, 3, 4), (1, 3))
    assert [spec.name for spec in shape.specs("lab")] == ["lab-node-1", "lab-node-3", "lab-node-4"]
    assert Shape.declare({"nodes": 4}, shape).counted == (1, 2, 3, 4)


def test_any_node_can_be_a_manager() -> None:
    shape = Shape.declare({"nodes": 5}).with_role(5, "manager")
    assert (shape.managers, shape.manager_indexes) == (4, (1, 2, 3, 5))
    assert Shape.declare({}, shape) == shape
    shape = shape.with_role(1, "worker")
    assert (shape.managers, shape.manager_indexes) == (3, (2, 3, 5))
    assert Shape(**dataclasses.asdict(shape)) == shape
    restored = shape.with_role(1, "manager").with_role(5, "worker")
    assert restored == Shape.declare({"nodes": 5})


def test_the_last_manager_cannot_be_demoted() -> None:
    with pytest.raises(UsageError, match="needs a manager"):
        Shape.declare({"nodes": 1}).with_role(1, "worker")


def test_availability_is_declared_by_node_or_for_all_managers() -> None:
    shape = dataclasses.replace(Shape.declare({"nodes": 4}), drain_managers=True)
    shape = shape.with_availability("lab-node-4", "pause")
    nodes = [shape.node(spec, "") for spec in shape.specs("lab")]
    assert [node.availability for node in nodes] == ["drain", "drain", "drain", "pause"]
    assert shape.with_availability("lab-node-4", "active").availability == {}


def test_the_first_nodes_are_managers() -> None:
    shape = Shape.declare({"nodes": 4})
    nodes = [shape.node(spec, f"10.0.0.{spec.index}") for spec in shape.specs("lab")]
    assert [node.name for node in nodes] == [f"lab-node-{n}" for n in (1, 2, 3, 4)]
    assert [node.swarm for node in nodes] == ["manager"] * 3 + ["worker"]
    assert [node.consul for node in nodes] == ["server"] * 3 + ["client"]


SERVER = {"name": "web", "index": 101, "driver": "static", "options": {"address": "192.0.2.9"}}
EVERYTHING: dict[str, Any] = {
    "nodes": 3,
    "numbers": (1, 3, 4),
    "leaders": (1, 4, 101),
    "named": [SERVER],
    "memory": 1024,
    "image": "bookworm",
    "releases": {3: "trixie"},
    "availability": {"lab-node-3": "pause"},
    "labels": {"web": {"disk": "ssd"}},
    "has_consul": False,
}


def test_a_cluster_and_its_state_show_their_shape(tmp_path: Path) -> None:
    shape = Shape(**EVERYTHING)
    cluster = static_cluster(tmp_path, {"web": Endpoint("192.0.2.9", "root")}, shape)
    assert cluster.shape == shape
    assert (cluster.shape.nodes, cluster.shape.managers, cluster.shape.total) == (3, 3, 4)
    state = cluster.store.read()
    assert state is not None
    assert Shape(**state.shape, has_consul=False) == shape


def test_the_fields_of_a_shape_are_options_of_up() -> None:
    shape = Shape(**EVERYTHING)
    assert Shape.of(apply(request_of(dataclasses.asdict(shape), "lab"), "lab")) == shape


def test_an_unknown_option_is_an_error() -> None:
    with pytest.raises(TypeError, match="nodez"):
        request_of({"nodez": 3}, "lab")


def test_a_changed_shape_keeps_labels_and_availability() -> None:
    shape = Shape(**EVERYTHING)
    for changed in (
        Shape.declare({"nodes": 5}, shape),
        shape.without(4),
        shape.with_role(3, "manager"),
    ):
        assert (changed.labels, changed.availability) == (shape.labels, shape.availability)


def test_an_imported_shape_has_the_numbered_nodes_of_its_home() -> None:
    named = [SERVER | {"name": f"lab-node-{number}", "index": number} for number in (1, 3)]
    imported = Shape(nodes=0, managers=1, named=[*named, SERVER], leaders=(3,))
    assert imported.as_created() == Shape(
        nodes=2, managers=1, numbers=(1, 3), named=[SERVER], leaders=(3,)
    )

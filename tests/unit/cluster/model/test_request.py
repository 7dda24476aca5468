"""One function applies a request to a cluster's declaration."""

import dataclasses
import json
from contextlib import suppress
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.cluster.model.declaration import FIRST_NAMED_INDEX, Declaration, DeclaredNode
from provision.cluster.model.request import ClusterRequest, apply
from provision.errors import UsageError
from provision.machines.migrations.shape import to_declaration, to_shape


def lab(present: Declaration | None = None, /, **values: Any) -> Declaration:
    return apply(ClusterRequest(**values), "lab", present)


def retry(attempt: Declaration, /, **values: Any) -> Declaration:
    """Apply a request to a cluster that has no machines."""
    return apply(ClusterRequest(**values), "lab", attempt, has_machines=False)


def servers(*names: str) -> list[DeclaredNode]:
    return [DeclaredNode(name, 0, "static", options={"address": name}) for name in names]


def indexes(declaration: Declaration) -> tuple[list[int], list[int]]:
    """Return the indexes of all nodes, and those of the managers."""
    return [n.index for n in declaration.nodes], [n.index for n in declaration.managers]


def images(declaration: Declaration) -> list[str | None]:
    return [node.image for node in declaration.nodes]


@pytest.mark.parametrize(
    ("values", "nodes", "managers"),
    [
        ({}, 3, 3),
        ({"nodes": 1}, 1, 1),
        ({"nodes": 2}, 2, 1),
        ({"nodes": 5}, 5, 3),
        ({"nodes": 5, "managers": 5}, 5, 5),
        ({"managers": 1}, 3, 1),
        ({"named": servers("a", "b")}, 2, 1),
        ({"nodes": 1, "named": servers("a", "b")}, 3, 3),
    ],
)
def test_the_first_one_or_three_nodes_are_managers(
    values: dict[str, Any], nodes: int, managers: int
) -> None:
    roles = [node.role for node in lab(**values).nodes]
    assert roles == ["manager"] * managers + ["worker"] * (nodes - managers)


@pytest.mark.parametrize(
    ("values", "message", "hint"),
    [
        ({"nodes": 0}, "0 nodes", "nodes to at least 1"),
        ({"nodes": -1, "named": servers("a")}, "-1 nodes", "nodes to at least 1"),
        ({"managers": 2}, "cannot have 2 managers", "odd"),
        ({"nodes": 9, "managers": 9}, "9 managers", "1 to 7"),
        ({"nodes": 2, "managers": 3}, "2 nodes cannot have 3 managers", "managers to 1"),
        ({"manager_names": ["web"]}, "no node 'web'", "lab-node-1"),
        ({"memory": 100}, "100 MiB", "at least 512"),
        ({"cpus": 0}, "0 CPUs", "cpus to 1"),
        ({"disk": 0}, "0 GiB", "disk to 10"),
        ({"nodes": 101, "named": servers("a")}, "101 other nodes", "at most 100"),
        ({"nodes": 2, "named": servers("lab-node-2")}, "name of both", "another name"),
        ({"release": "buster"}, "nodes cannot run the release 'buster'", "noble (Ubuntu 24.04)"),
        ({"release": "trixy"}, "nodes cannot run the release 'trixy'", "trixie"),
        ({"release": "12", "image": "mine"}, "image and release", "omit one"),
        ({"node_releases": {"4": "12"}}, "the cluster has no lab-node-4", "lab-node-3"),
        ({"node_releases": {"web": "12"}}, "'lab' has no such node", "lab-node-1"),
        ({"release": "12", "named": servers("a")}, "only existing servers", "omit the release"),
    ],
)
def test_impossible_requests_are_refused(values: dict[str, Any], message: str, hint: str) -> None:
    with pytest.raises(UsageError) as caught:
        lab(**values)
    assert message in caught.value.message
    assert hint in (caught.value.hint or "")


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"memory": 4096}, "have memory 2048"),
        ({"cpus": 8}, "have cpus 2"),
        ({"subnet": "10.9.0.0/24"}, "have subnet 10.8.0.0/24"),
        ({"node_releases": {"2": "13"}}, "lab-node-2 runs bookworm, and trixie needs a new"),
        ({"release": "13"}, "the nodes run bookworm, and release trixie applies to new nodes"),
    ],
)
def test_only_machines_that_do_not_exist_can_change(values: dict[str, Any], message: str) -> None:
    present = lab(subnet="10.8.0.0/24")
    with pytest.raises(UsageError, match=message) as caught:
        lab(present, **values)
    assert "provision down" not in str(caught.value.hint)
    assert retry(present, **values) == lab(**{"subnet": "10.8.0.0/24", **values})


@pytest.mark.parametrize(
    ("numbers", "managers", "values", "expected"),
    [
        ([1, 2, 3, 4, 5], [1, 2, 3], {"nodes": 3}, ([1, 2, 3], [1, 2, 3])),
        ([1, 2, 3, 4, 5], [1, 2, 3, 4, 5], {"nodes": 4}, ([1, 2, 3, 4], [1, 2, 3])),
        ([1, 2, 3], [1, 2, 3], {"nodes": 5, "managers": 5}, ([1, 2, 3, 4, 5], [1, 2, 3, 4, 5])),
        ([1, 2, 3], [1, 2, 3], {"nodes": 2}, ([1, 2], [1])),
        ([1], [1], {"nodes": 3}, ([1, 2, 3], [1])),
        ([1, 3, 4, 6, 7], [1, 3, 4], {"nodes": 3}, ([1, 3, 4], [1, 3, 4])),
        ([1, 3, 4], [1, 3, 4], {"nodes": 5}, ([1, 2, 3, 4, 5], [1, 3, 4])),
        ([1, 2, 3, 4, 5], [1, 2, 5], {"nodes": 4}, ([1, 2, 3, 4], [1, 2, 3])),
        ([1, 2, 3, 4, 5], [2, 3, 5], {"managers": 1}, ([1, 2, 3, 4, 5], [2])),
    ],
)
def test_a_cluster_can_grow_and_shrink(
    numbers: list[int], managers: list[int], values: dict[str, Any], expected: Any
) -> None:
    present = lab(numbers=numbers, manager_names=[f"lab-node-{number}" for number in managers])
    assert indexes(lab(present, **values)) == expected


def test_an_even_number_of_chosen_managers_stays() -> None:
    adopted = lab(named=servers("a", "b", "c")).with_managers(["b", "c"])
    assert lab(adopted, named=servers("a", "b", "c")) == adopted
    assert retry(adopted, named=servers("a", "b", "c")) == adopted
    assert [node.name for node in lab(adopted, named=servers("d")).managers] == ["b", "c"]


def test_a_server_that_is_named_again_keeps_its_place_and_settings() -> None:
    present = lab(named=servers("b", "a")).with_labels("a", {"disk": "ssd"})
    present = present.with_node(dataclasses.replace(present.node("a"), tls_sans=("a.example",)))
    moved = DeclaredNode("a", 0, "static", options={"address": "192.0.2.1"})
    after = lab(present, named=[*servers("c"), moved])
    assert after.names == ["b", "a", "c"]
    assert after.node("a") == dataclasses.replace(present.node("a"), options=moved.options)
    assert after.node("c").index == FIRST_NAMED_INDEX + 2


def test_a_failed_attempt_keeps_its_settings_but_not_a_wrong_server() -> None:
    attempt = lab(nodes=5, managers=5, memory=1024)
    assert retry(attempt) == attempt
    assert retry(attempt, nodes=4) == lab(nodes=4, memory=1024)
    corrected = servers("a", "b", "c")
    assert retry(lab(named=servers("typo")), named=corrected) == lab(named=corrected)


def test_nodes_keep_their_numbers_and_roles_after_all_machines_failed_to_start() -> None:
    """The state omits such machines, but they have data."""
    present = lab(numbers=[1, 3, 4], manager_names=["lab-node-4"])
    assert retry(present, nodes=3) == present


def test_individual_and_new_nodes_may_have_another_release() -> None:
    assert images(lab()) == [None, None, None]
    mixed = lab(release="trixie", node_releases={"1": "11", "lab-node-3": "bookworm"})
    assert images(mixed) == ["bullseye", "trixie", "bookworm"]
    grown = lab(lab(node_releases={"2": "13"}), nodes=5, release="12", node_releases={"5": "13"})
    assert images(grown) == [None, "trixie", None, "bookworm", "trixie"]
    assert lab(grown, nodes=5, release="12") == grown


def test_a_replaced_node_may_have_another_release() -> None:
    present = lab(nodes=2, named=servers("web"), node_releases={"1": "11"})
    assert images(present.with_release("lab-node-1", "13")) == ["trixie", None, None]
    with pytest.raises(UsageError, match="not a numbered node"):
        present.with_release("web", "13")


def test_a_new_node_inherits_nothing_from_a_removed_one_with_its_name() -> None:
    present = lab(nodes=4, node_releases={"4": "13"}).with_role("lab-node-4", "manager")
    present = present.with_labels("lab-node-4", {"a": "b"}).with_availability("lab-node-4", "drain")
    assert lab(present.without("lab-node-4"), nodes=4) == lab(nodes=4)
    assert lab(lab(present, nodes=3), nodes=4) == lab(nodes=4)


def test_a_cluster_always_has_a_manager() -> None:
    with pytest.raises(UsageError, match="needs a manager"):
        lab(nodes=2).with_role("lab-node-1", "worker")
    assert indexes(lab(nodes=2).without("lab-node-1")) == ([2], [2])


def test_a_manager_can_be_active_although_managers_are_drained() -> None:
    def availabilities(declaration: Declaration) -> list[str]:
        return [declaration.resolve(node).availability for node in declaration.nodes]

    drained = lab(lab(nodes=4).with_availability("lab-node-1", "active"), drain_managers=True)
    assert availabilities(drained) == ["drain", "drain", "drain", "active"]
    activated = drained.with_availability("lab-node-2", "active")
    assert availabilities(activated) == ["drain", "active", "drain", "active"]


REQUESTS = st.builds(
    ClusterRequest,
    nodes=st.none() | st.integers(0, 6),
    managers=st.sampled_from([None, None, 1, 3, 5]),
    named=st.lists(st.sampled_from(servers("a", "b", "c")), unique_by=id),
    release=st.sampled_from([None, None, "12", "13"]),
    drain_managers=st.none() | st.booleans(),
)
NODE_CHANGES = st.tuples(
    st.integers(0, 8),
    st.sampled_from(
        [
            ("without",),
            ("with_role", "manager"),
            ("with_role", "worker"),
            ("with_labels", {"disk": "ssd"}),
            ("with_availability", "drain"),
            ("with_release", "11"),
        ]
    ),
)


@given(st.lists(REQUESTS | NODE_CHANGES, max_size=8))
def test_any_history_keeps_the_machines_of_remaining_nodes(steps: list[Any]) -> None:
    present = lab()
    for step in steps:
        before = {node.name: node for node in present.nodes}
        if isinstance(step, ClusterRequest):
            try:
                present = apply(step, "lab", present)
            except UsageError:
                continue
            for node in present.nodes:
                assert node == dataclasses.replace(before.get(node.name, node), role=node.role)
            assert apply(dataclasses.replace(step, release=None), "lab", present) == present
        else:
            position, (method, *arguments) = step
            name = present.names[position % len(present.nodes)]
            with suppress(UsageError):
                present = getattr(present, method)(name, *arguments)
            others = [node for node in present.nodes if node.name != name]
            assert all(node.spec() == before[node.name].spec() for node in others)
        stored = json.loads(json.dumps(present.for_state()))
        assert Declaration.load(stored) == present
        assert Declaration.load(to_declaration(to_shape(stored), "lab")) == present


def test_a_removed_number_is_used_again() -> None:
    present = apply(ClusterRequest(nodes=4), "lab").without("lab-node-2")
    assert [node.index for node in present.managers] == [1, 3]
    assert [spec.name for spec in present.specs()] == ["lab-node-1", "lab-node-3", "lab-node-4"]
    grown = apply(ClusterRequest(nodes=4), "lab", present)
    assert [node.index for node in grown.nodes] == [1, 2, 3, 4]


def test_any_node_can_be_a_manager() -> None:
    first = apply(ClusterRequest(nodes=5), "lab")
    changed = first.with_role("lab-node-5", "manager").with_role("lab-node-1", "worker")
    assert [node.index for node in changed.managers] == [2, 3, 5]
    assert apply(ClusterRequest(), "lab", changed) == changed
    assert changed.with_role("lab-node-1", "manager").with_role("lab-node-5", "worker") == first

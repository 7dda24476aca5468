"""The nodes of a cluster in a report."""

from typing import Any

import pytest

from provision.cluster.nodes.listing import describe
from provision.verify.checks.base import ClusterView, Node
from tests.unit.fake_nodes import FakeNodes

NODES = [Node("n1", "10.0.0.1", "manager", "server"), Node("n2", "10.0.0.2", "worker", "client")]


def member(identity: str, name: str, **fields: Any) -> dict[str, Any]:
    return {
        "ID": identity,
        "Spec": {"Role": "worker", "Availability": "active"},
        "Description": {"Hostname": name},
        "Status": {"State": "ready"},
        **fields,
    }


def task(node: str, state: str = "running") -> dict[str, Any]:
    row = {"ID": "t", "CreatedAt": "", "Spec": {}, "DesiredState": "running"}
    return {**row, "NodeID": node, "ServiceID": "s1", "Status": {"State": state}}


RESPONSES: dict[str, Any] = {
    "/info": {"Swarm": {"LocalNodeState": "active", "ControlAvailable": True}},
    "/nodes": [member("id1", "n1", ManagerStatus={"Leader": True}), member("id2", "n2")],
    "/services": [{"ID": "s1", "Spec": {"Name": "web", "TaskTemplate": {}, "Mode": {}}}],
    "/tasks": [task("id1"), task("id2"), task("id2"), task("id1", "failed"), task("unknown")],
    "/v1/status/leader": '"10.0.0.1:8300"',
}


def test_nodes_have_their_roles_and_running_services() -> None:
    first, second = describe(ClusterView(NODES, FakeNodes(RESPONSES)))
    assert (first.roles, first.services) == ({"Swarm": "leader", "Consul": "leader"}, {"web": 1})
    assert (second.roles, second.services) == ({"Swarm": "worker", "Consul": "client"}, {"web": 2})
    assert (second.address, second.state) == ("10.0.0.2", "ready")


@pytest.mark.parametrize("answer", [None, "", "<html>", [1], {"ID": []}, [{"ID": {}}]])
@pytest.mark.parametrize("path", RESPONSES)
def test_nodes_are_listed_even_if_their_answers_are_invalid(path: str, answer: Any) -> None:
    responses = {**RESPONSES, path: answer}
    assert [node.name for node in describe(ClusterView(NODES, FakeNodes(responses)))] == [
        "n1",
        "n2",
    ]

"""The requests of the checks, and the data in them, grow no faster than the number of nodes."""

import json
from collections.abc import Callable, Sequence
from ipaddress import ip_address
from typing import Any

import pytest

from provision.access.view import Answer, ClusterView, HttpRequest, HttpResponse, Node
from provision.cluster.commands.status import NodeStatus, ask_nodes
from provision.verify.checks import (
    consul,
    data_disks,
    overlay,
    registered,
    services,
    task_containers,
    tls,
    versions,
)
from provision.verify.checks.base import Check
from provision.verify.checks.consul_catalog import catalog
from tests.unit.fake_nodes import FakeNodes, is_snapshot, snapshot
from tests.unit.verify.fake_network import node_row
from tests.unit.verify.test_checks import TOKENS, healthy

CHECKS = (
    *registered.for_consul(TOKENS),
    *registered.for_swarm(),
    data_disks.room,
    task_containers.tasks,
    services.replicas,
    services.restarts,
    services.data,
    tls.tls,
    tls.renewal,
    versions.consul,
    versions.docker,
)


class CountedCluster:
    """A healthy cluster that records the size of each request with its answer."""

    def __init__(self, count: int) -> None:
        self.nodes = [
            Node(f"n{number:03}", str(ip_address("10.0.0.0") + number), *roles)
            for number in range(1, count + 1)
            for roles in [("manager", "server") if number <= 3 else ("worker", "client")]
        ]
        self.api = healthy(self.nodes)
        self.api.bodies |= {
            "/services?status=true": [],
            "/v1/agent/self": {"Config": {"Version": "1.8.7", "Server": True}},
            "open_port 2376": {"open": False},
            "validity": [80, 90],
        }
        for node in self.nodes:
            self.api.overrides[node.name, "/info"]["DockerRootDir"] = "/var/lib/docker"
        self.sizes: list[int] = []

    def view(self, *, all_pairs: bool = False) -> ClusterView:
        return ClusterView(self.nodes, self, TOKENS, all_pairs=all_pairs)

    def run(self, node: str, command: str, stdin: str = "") -> Answer:
        return self._count(self.api.run, node, command, stdin)

    def probe(self, node: str, function: str, arguments: Sequence[Any]) -> Answer:
        if is_snapshot(function, arguments):
            return self._count(lambda parts: snapshot(self.api, node, parts), *arguments[2])
        return self._count(self.api.probe, node, function, arguments)

    def request(self, node: str, request: HttpRequest) -> HttpResponse:
        return self._count(self.api.request, node, request)

    def _count(self, method: Callable[..., Any], *arguments: Any) -> Any:
        answer = method(*arguments)
        self.sizes.append(len(json.dumps([arguments, answer])))
        return answer


def assert_linear(act: Callable[[ClusterView], None]) -> None:
    small, medium, large = clusters = [CountedCluster(count) for count in (3, 30, 300)]
    for cluster in clusters:
        act(cluster.view())
    assert 0 < len(medium.sizes) <= 10 * len(small.sizes)
    assert len(large.sizes) <= 10 * len(medium.sizes)
    assert sum(large.sizes) <= 10.5 * sum(medium.sizes)  # Addresses get longer.


@pytest.mark.parametrize("check", [*CHECKS, catalog], ids=lambda check: check.name)
def test_a_check_grows_linearly(check: Check) -> None:
    def act(view: ClusterView) -> None:
        assert check.findings(view) == []

    assert_linear(act)


def test_the_table_of_status_grows_linearly() -> None:
    def act(view: ClusterView) -> None:
        rows = [NodeStatus(node.name, node.address, "running", node.roles) for node in view.nodes]
        assert not any(row.faults for row in ask_nodes(view, rows))

    assert_linear(act)


def test_a_lost_client_is_found_although_it_is_not_asked() -> None:
    cluster = CountedCluster(30)
    cluster.api.bodies["/v1/agent/members"][-1]["Status"] = 4
    assert [finding.node for finding in consul.members.findings(cluster.view())] == ["n030"]
    assert "n030" not in dict(cluster.api.requests)


def test_every_node_lists_the_members_with_all_pairs() -> None:
    cluster = CountedCluster(30)
    cluster.api.overrides["n030", "/v1/agent/members"] = cluster.api.bodies["/v1/agent/members"][1:]
    (finding,) = consul.members.findings(cluster.view(all_pairs=True))
    assert str(finding).startswith("n001 is not alive in Consul according to n030")


@pytest.mark.parametrize(
    ("count", "all_pairs", "per_node"),
    [(3, False, 2), (30, False, 3), (300, False, 3), (30, True, 29)],
)
def test_each_task_of_the_overlay_check_asks_a_few_peers(
    count: int, all_pairs: bool, per_node: int
) -> None:
    class Swarm(FakeNodes):
        def request(self, node: str, request: HttpRequest) -> HttpResponse:
            answer = super().request(node, request)
            if request.url.endswith("/exec"):
                asked[node] = [word for word in request.body["Cmd"] if word.endswith(".task")]
            elif request.url.endswith("/start"):
                lines = (f"{task} reached {task.split('.')[1]}" for task in asked[node])
                return HttpResponse(200, "\n".join(lines))
            return answer

    asked: dict[str, list[str]] = {}
    nodes = CountedCluster(count).nodes
    running = {"State": "running", "ContainerStatus": {"ContainerID": "c"}}
    task = {"ID": "task", "CreatedAt": "", "Spec": {}, "DesiredState": "running"}
    access = Swarm(
        {
            "/info": {"Swarm": {"ControlAvailable": True}},
            "/nodes": [node_row(n.name) for n in nodes],
            "/tasks": [task | {"NodeID": n.name, "Status": running} for n in nodes],
            "/": {"Id": "exec"},
        }
    )
    assert overlay.overlay.findings(ClusterView(nodes, access, all_pairs=all_pairs)) == []
    assert [len(tasks) for tasks in asked.values()] == [per_node] * count
    assert len(access.requests) <= 3 * count + 10

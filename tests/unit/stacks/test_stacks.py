"""A deployment succeeds only if its published ports accept connections."""

from collections.abc import Mapping
from typing import Any

import pytest

from provision.errors import TaskFailed
from provision.stacks.steps.waiting import require_open_ports
from provision.verify.checks.base import Answer, ClusterView, Node
from tests.unit.fake_nodes import FakeNodes

NODES = [Node(name, "10.0.0.1", "manager", "server") for name in ("n1", "n2")]


class Ports(FakeNodes):
    """Nodes with these ports open."""

    def __init__(self, accepting: Mapping[str, str]) -> None:
        super().__init__()
        self._accepting = accepting

    def probe(self, node: str, function: str, arguments: Any) -> Answer:
        return Answer(0, f"[{','.join(self._accepting[node].split())}]", "")


def service(port: int, mode: str, protocol: str = "tcp", running: int = 1) -> dict[str, Any]:
    published = {"PublishedPort": port, "PublishMode": mode, "Protocol": protocol}
    return {
        "Spec": {"Name": "web", "Mode": {"Replicated": {}}},
        "Endpoint": {"Ports": [published]},
        "ServiceStatus": {"RunningTasks": running},
    }


def check(services: list[dict[str, Any]], **accepting: str) -> None:
    require_open_ports(ClusterView(NODES, Ports(accepting)), services, timeout=0)


def test_a_port_in_host_mode_has_to_be_open_on_one_node() -> None:
    check([service(80, "host")], n1="", n2="80\n")
    with pytest.raises(TaskFailed, match="port 80 does not accept connections on n1, n2"):
        check([service(80, "host")], n1="", n2="8080\n")


def test_a_port_in_ingress_mode_has_to_be_open_on_every_node() -> None:
    check([service(80, "ingress")], n1="80\n", n2="80\n443\n")
    with pytest.raises(TaskFailed, match="connections on n1") as failure:
        check([service(80, "ingress")], n1="", n2="80\n")
    assert "IPVS" in str(failure.value.hint)


def test_the_port_of_a_service_without_replicas_is_not_checked() -> None:
    check([service(80, "host", running=0)], n1="", n2="")


def test_udp_ports_and_services_without_ports_are_not_checked() -> None:
    check([service(53, "ingress", "udp"), {"Spec": {"Name": "worker"}, "Endpoint": {}}])

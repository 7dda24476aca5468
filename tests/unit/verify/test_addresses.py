"""A swarm address that differs from the cluster address is reported, unless it is intended."""

from unittest.mock import Mock

import pytest

from provision.access.view import Answer, ClusterView, Node
from provision.cluster.survey.owner import FOUND, OWN, Mark
from provision.verify.checks import addresses
from provision.verify.suite import test_machine
from tests.unit.fake_nodes import FakeNodes


class MarkedNodes(FakeNodes):
    def __init__(self, address: str, origin: str) -> None:
        super().__init__({"/info": {"Swarm": {"LocalNodeState": "active", "NodeAddr": address}}})
        self._mark = Mark("lab", parts={"swarm": origin})

    def run(self, node: str, command: str, stdin: str = "") -> Answer:
        return Answer(0, self._mark.dump(), "")


@pytest.mark.parametrize(
    ("address", "origin", "variable", "problems"),
    [
        ("10.0.0.1", OWN, "", []),
        ("10.1.0.1", OWN, "", ["has the swarm address 10.1.0.1 instead of 10.0.0.1"]),
        ("10.1.0.1", OWN, "eth1", []),
        ("10.1.0.1", FOUND, "", []),
    ],
)
def test_only_an_unintended_address_in_the_clusters_own_swarm_fails(
    address: str, origin: str, variable: str, problems: list[str]
) -> None:
    view = ClusterView(
        [Node("n1", "10.0.0.1", "manager", "server")],
        MarkedNodes(address, origin),
        variables=lambda node: {"swarm_advertise_address": variable},
    )
    assert [finding.problem for finding in addresses.advertised.findings(view)] == problems


def test_a_node_without_its_cluster_address_fails():
    host = Mock()
    host.backend.get_hostname.return_value = "n1"
    host.check_output.return_value = "2: eth0 inet 10.0.0.9/24"
    view = ClusterView([Node("n1", "10.0.0.1", "manager", "server")], Mock())
    with pytest.raises(pytest.fail.Exception, match=r"10\.0\.0\.1: it has 10\.0\.0\.9"):
        test_machine.test_has_the_cluster_address(host, view)

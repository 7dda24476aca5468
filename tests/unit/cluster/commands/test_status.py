"""`provision status` names the one command that repairs a cluster, for each state of its nodes."""

from pathlib import Path

import pytest

from provision.access.repairs import BOOTSTRAP
from provision.cluster.commands.status import CheckStatus, Explanations, NodeStatus, Status
from provision.verify.checks.base import CLUSTER, Finding
from tests.unit.cluster.static_cluster import static_cluster

HEALTHY = {"state": "running", "docker": "20.10.24", "swarm": "manager", "consul": "1.8.7 server"}


@pytest.mark.parametrize(
    ("node", "command"),
    [
        ({"state": "absent"}, "provision up"),
        ({"state": "stopped"}, "provision up"),
        ({"problem": "connection refused"}, "provision up"),
        ({"docker": "not installed"}, "provision up"),
        ({"consul": "not installed"}, "provision up"),
        ({"swarm": "locked"}, "provision swarm unlock"),
        ({"swarm": "locked", "consul": "not installed"}, "provision up"),
        ({"docker": "no answer", "swarm": "-"}, "provision bootstrap"),
        ({"consul": "no answer"}, "provision bootstrap"),
        ({"swarm": "inactive"}, "provision bootstrap"),
        ({"swarm": "error"}, "provision bootstrap"),
    ],
)
def test_each_state_of_a_node_has_one_command_that_repairs_it(
    tmp_path: Path, node: dict[str, str], command: str
) -> None:
    rows = [
        NodeStatus("n1", "10.0.0.1", roles="manager", **HEALTHY),
        NodeStatus("n2", "10.0.0.2", roles="manager", **{**HEALTHY, **node}),
    ]
    checks = [
        CheckStatus("swarm.nodes", "all are ready", [Finding("n2", "is down", repair=BOOTSTRAP)])
    ]
    repair = Status(static_cluster(tmp_path, {}), rows, checks, []).repair
    assert repair is not None
    assert repair[0] == command


def test_a_healthy_cluster_needs_no_repair(tmp_path: Path) -> None:
    rows = [NodeStatus("n1", "10.0.0.1", roles="manager", **HEALTHY)]
    assert Status(static_cluster(tmp_path, {}), rows, [], []).repair is None


@pytest.mark.parametrize(
    ("state", "fault"),
    [
        ({"state": "stopped"}, "n2 is stopped"),
        ({"state": "absent"}, "n2 does not exist"),
        ({"problem": "no route"}, "n2 cannot be reached (no route)"),
        ({"consul": "not installed"}, "n2 lacks Consul"),
        ({"swarm": "inactive", "consul": "no answer"}, "n2 has not joined the cluster yet"),
        ({"swarm": "locked"}, "n2 is a locked manager"),
        ({"docker": "no answer", "swarm": "-"}, "n2 gets no answer from Docker"),
    ],
)
def test_the_fault_of_a_node_explains_its_failed_checks(state: dict[str, str], fault: str) -> None:
    nodes = [
        NodeStatus("n1", "10.0.0.1", roles="manager", **HEALTHY),
        NodeStatus("n2", "10.0.0.2", roles="manager", **{**HEALTHY, **state}),
    ]
    explanations = Explanations(nodes)
    first, second = Finding("n1", "is down"), Finding("n2", "is down")
    assert explanations.unexplained("swarm", [second, Finding("n2", "is unreachable")]) == []
    assert explanations.unexplained("swarm", [first, second]) == [first]
    assert explanations.lines() == [f"{fault}; 2 checks could not run there"]


def test_a_fault_of_docker_does_not_explain_findings_about_consul() -> None:
    node = NodeStatus("n1", "10.0.0.1", roles="manager", **{**HEALTHY, "docker": "no answer"})
    finding = [Finding("n1", "is ill")]
    assert Explanations([node]).unexplained("consul", finding) == finding


@pytest.mark.parametrize(
    "state", [{"swarm": "inactive", "consul": "no answer"}, {"consul": "not installed"}]
)
def test_an_open_engine_is_reported_even_if_the_node_is_new(state: dict[str, str]) -> None:
    node = NodeStatus("n1", "10.0.0.1", roles="manager", **{**HEALTHY, **state})
    finding = [Finding("n1", "gives root access to everyone who can connect to Docker's port 2376")]
    assert Explanations([node]).unexplained("docker", finding) == finding


def test_only_faults_of_all_nodes_explain_findings_about_the_cluster() -> None:
    healthy_node = NodeStatus("n1", "10.0.0.1", roles="manager", **HEALTHY)
    stopped_node = NodeStatus("n2", "10.0.0.2", "stopped", roles="manager")
    finding = [Finding(CLUSTER, "has no leader")]
    assert Explanations([stopped_node]).unexplained("consul", finding) == []
    assert Explanations([healthy_node, stopped_node]).unexplained("consul", finding) == finding


def test_equal_findings_of_several_checks_are_shown_once() -> None:
    explanations = Explanations([NodeStatus("n1", "10.0.0.1", roles="manager", **HEALTHY)])
    finding = [Finding(CLUSTER, "has no leader")]
    assert explanations.unexplained("consul", finding) == finding
    assert explanations.unexplained("consul", finding) == []

"""Drills: permission, choice of the node, repair of faults, and reports."""

import json
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.commands.drills import choice, leaders, minimum_times
from provision.cluster.commands.drills.drill import (
    REPAIR_UNIT,
    DrillRun,
    Fault,
    Moment,
    repair_leftovers,
)
from provision.cluster.commands.drills.run import DRILLS, require_allowed, run_drills
from provision.cluster.project.project_file import read_project_file
from provision.errors import MachineError, UsageError
from provision.machines.driver import Endpoint
from provision.transport.pool import SessionPool
from provision.verify.checks.base import Answer, ClusterView, Finding, NoAnswer, Node, check
from tests.unit.cluster.static_cluster import static_cluster
from tests.unit.fake_nodes import FakeNodes

NODES = [
    Node(f"lab-node-{n}", f"10.0.0.{n}", "manager" if n < 4 else "worker", "server")
    for n in range(1, 5)
]
NODE = NODES[0]


class Scripted(FakeNodes):
    """Nodes whose commands end with the status ``rc``."""

    def __init__(self, responses: dict[str, Any] | None = None, rc: int = 0) -> None:
        super().__init__(responses)
        self.rc = rc

    def run(self, node: str, command: str, stdin: str = "") -> Answer:
        super().run(node, command, stdin)
        return Answer(self.rc, "", "no such unit")


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    endpoint = Endpoint("10.0.0.1", "root", cluster_address="10.0.0.1")
    return static_cluster(tmp_path, {"lab-node-1": endpoint})


@pytest.fixture
def new_run(cluster: Cluster) -> Callable[..., DrillRun]:
    def make(runner: Scripted, nodes: list[Node] = NODES, target: Node | None = None) -> DrillRun:
        moments: list[Moment] = []
        run = DrillRun(cluster, ClusterView(nodes, runner), SessionPool(), moments.append, target)
        run.moments = moments  # type: ignore[attr-defined]
        return run

    return make


def test_drills_run_only_on_clusters_that_allow_them(cluster: Cluster) -> None:
    with pytest.raises(UsageError, match="does not allow drills") as refused:
        require_allowed(cluster)
    project_file = cluster.store.root / "provision.yaml"
    project_file.write_text((refused.value.hint or "").split("`")[1])
    read_project_file(project_file.parent).store_variables(cluster.store)
    require_allowed(cluster)
    project_file.write_text("variables: {drills: refused}")
    read_project_file(project_file.parent).store_variables(cluster.store)
    with pytest.raises(UsageError):
        require_allowed(cluster)


def test_only_some_drills_accept_a_node(cluster: Cluster, tmp_path: Path) -> None:
    (cluster.store.secrets.with_name("drills.yml")).write_text("drills: allowed")
    with pytest.raises(UsageError, match="consul-leader chooses its node itself"):
        run_drills(tmp_path, "lab", [DRILLS["consul-leader"]], node="1")
    with pytest.raises(UsageError, match="has no node '9'"):
        run_drills(tmp_path, "lab", [DRILLS["node-loss"]], node="9")


def test_a_report_contains_moments_measurements_and_checks(
    new_run: Callable[..., DrillRun],
) -> None:
    drill = new_run(Scripted())
    drill.note("killed")
    drill.measure("new leader", 2.34567, minimum=1.8, reason="a timeout")
    drill.record_check("nothing is lost", [])
    report = drill.report("some")
    assert report.passed
    document = json.loads(json.dumps(report.document()))
    assert document["measurements"][0]["seconds"] == 2.346
    assert [moment["text"] for moment in document["moments"]] == ["killed"]
    assert [moment.text for moment in drill.moments] == ["killed"]  # type: ignore[attr-defined]
    drill.record_check("all are there", [Finding("n1", "lost one")])
    assert not drill.report("some").passed


def test_drills_refuse_an_unhealthy_cluster(new_run: Callable[..., DrillRun]) -> None:
    failing_check = check("a.b", "all is well")(lambda view: [Finding("n1", "is ill")])
    with pytest.raises(MachineError, match="before the drill: n1 is ill"):
        new_run(Scripted()).require([failing_check], 0)
    with pytest.raises(MachineError, match="has not recovered after 0 s: n1 is ill"):
        new_run(Scripted()).wait_for([failing_check], 0)


def test_a_missing_recovery_is_an_error(new_run: Callable[..., DrillRun]) -> None:
    drill = new_run(Scripted(rc=5))
    with pytest.raises(MachineError, match="after 0 s waiting until an election"):
        drill.wait("an election", 0, lambda: False)
    with pytest.raises(MachineError, match="systemctl start consul: no such unit"):
        drill.execute(NODE, "systemctl", "start", "consul")


def test_no_answer_counts_as_not_ready(new_run: Callable[..., DrillRun]) -> None:
    answers: Iterator[Any] = iter([NoAnswer(Finding("n1", "is silent")), True])

    def condition() -> bool:
        answer = next(answers)
        if isinstance(answer, NoAnswer):
            raise answer
        return answer

    new_run(Scripted()).wait("a word", 5, condition)

    def silent() -> bool:
        raise NoAnswer(Finding("n1", "is silent"))

    with pytest.raises(MachineError, match="after 0 s waiting until a word: n1 is silent"):
        new_run(Scripted()).wait("a word", 0, silent)


def test_the_repair_timer_starts_before_the_fault(new_run: Callable[..., DrillRun]) -> None:
    runner = Scripted()
    drill = new_run(runner)
    with drill.cleanup:
        Fault(drill, NODE, "break it", "repair it")
        _, arm, cause = (command for _, command in runner.commands)
        assert "systemd-run" in arm
        assert REPAIR_UNIT in arm
        assert "repair it" in arm
        assert "break it" in cause
    assert [command for _, command in runner.commands][3] == "sh -ec 'repair it'"
    assert "stop" in runner.commands[4][1]


def test_a_fault_begins_before_its_command(new_run: Callable[..., DrillRun]) -> None:
    """The start time is taken first, because the command's response may arrive late."""
    fault_times: list[float] = []

    class Watched(Scripted):
        def run(self, node: str, command: str, stdin: str = "") -> Answer:
            if "break it" in command:
                fault_times.append(drill.elapsed)
            return super().run(node, command, stdin)

    drill = new_run(Watched())
    with drill.cleanup:
        fault = Fault(drill, NODE, "break it", "repair it")
    assert 0 < fault.began <= fault_times[0]


def test_a_fault_is_repaired_once(new_run: Callable[..., DrillRun]) -> None:
    runner = Scripted()
    drill = new_run(runner)
    with drill.cleanup:
        fault = Fault(drill, NODE, "break it", "repair it")
        fault.repair()
        count = len(runner.commands)
    assert len(runner.commands) == count


def test_a_node_that_cannot_be_reached_repairs_itself(new_run: Callable[..., DrillRun]) -> None:
    runner = Scripted()
    drill = new_run(runner)
    with drill.cleanup:
        Fault(drill, NODE, "break it", "repair it")
        runner.rc = 255
    text = drill.moments[-1].text  # type: ignore[attr-defined]
    assert "lab-node-1 repairs itself within" in text


def test_there_is_no_fault_without_a_repair_timer(new_run: Callable[..., DrillRun]) -> None:
    runner = Scripted(rc=1)
    with pytest.raises(MachineError):
        Fault(new_run(runner), NODE, "break it", "repair it")
    assert not [command for _, command in runner.commands if "break it" in command]


def test_leftovers_of_a_killed_drill_are_repaired_on_all_nodes() -> None:
    runner = Scripted()
    assert {node.name for node in repair_leftovers(ClusterView(NODES, runner))} == {
        node for node, _ in runner.commands
    }
    assert sum("systemctl start" in command for _, command in runner.commands) == len(NODES)
    assert repair_leftovers(ClusterView(NODES, Scripted(rc=1))) == []


SWARM_NODES = [
    {
        "ID": node.name,
        "Spec": {"Role": node.swarm, "Availability": "active"},
        "Description": {"Hostname": node.name},
        "Status": {"State": "down" if node.name.endswith("2") else "ready"},
        "ManagerStatus": {"Leader": node.name.endswith("3")},
    }
    for node in NODES
]


def test_leaders_and_node_states_come_from_the_queried_node() -> None:
    view = ClusterView(
        NODES, FakeNodes({"/nodes": SWARM_NODES, "/v1/status/leader": '"10.0.0.1:8300"'})
    )
    assert leaders.swarm_leader(view, NODE) == NODES[2]
    assert leaders.node_state(view, NODE, NODES[1]) == "down"
    assert leaders.consul_leader(view, NODE) == NODE
    assert leaders.new_leader(leaders.swarm_leader, view, NODES[:2], NODES[0]) == NODES[2]
    assert leaders.new_leader(leaders.swarm_leader, view, NODES[:2], NODES[2]) is None
    silent = ClusterView(NODES, FakeNodes())
    assert leaders.swarm_leader(silent, NODE) is None
    assert leaders.consul_leader(silent, NODE) is None


def test_a_follower_is_chosen_unless_the_user_names_a_node(
    new_run: Callable[..., DrillRun],
) -> None:
    responses = {"/nodes": SWARM_NODES, "/v1/status/leader": '"10.0.0.4:8300"'}
    assert leaders.choose(new_run(Scripted(responses))) == NODES[1]
    assert leaders.choose(new_run(Scripted(responses), target=NODES[2])) == NODES[2]


def test_nodes_that_a_quorum_needs_are_refused() -> None:
    both = ["n1", "n2"]
    now = choice.Situation(both, both, both, both, "n1", "n1")
    for rule in (choice.consul_leader, choice.swarm_leader, choice.machine, choice.isolated):
        with pytest.raises(UsageError, match=r"2 .* lose their quorum"):
            rule(now)
    with pytest.raises(UsageError, match="has only one"):
        choice.follower(replace(now, nodes=["n1"]))
    assert choice.follower(replace(now, managers=["n1"], servers=["n1"])) == "n2"


def test_nodes_that_could_not_be_brought_back_are_refused() -> None:
    names = ["n1", "n2", "n3"]
    now = choice.Situation(names, names, names, names, "n1", "n2")
    assert (choice.isolated(now), choice.restart_order(now)) == ("n2", ["n3", "n2", "n1"])
    for rule, unsuitable, message in (
        (choice.machine, replace(now, adopted=["n3"]), "cannot power on"),
        (choice.isolated, replace(now, gateways={"n2": "n1"}), "through n1"),
        (choice.isolated, replace(now, without_iptables=["n2"]), "no iptables"),
        (choice.restart_order, replace(now, working=["n1"]), "only one node accepts"),
    ):
        with pytest.raises(UsageError, match=message):
            rule(unsuitable)


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("2s", 2.0), ("500ms", 0.5), ("1m30s", 90.0), ("1.5s", 1.5), ("", None), ("soon", None)],
)
def test_consuls_minimum_follows_from_its_heartbeat_timeout(
    text: str, seconds: float | None
) -> None:
    agent = {"DebugConfig": {"ConsulRaftHeartbeatTimeout": text}}
    view = ClusterView([NODE], FakeNodes({"/v1/agent/self": agent}))
    assert minimum_times.consul_heartbeat_timeout(view, NODE) == seconds
    minimum = minimum_times.consul_election(view, NODE)
    assert (minimum.seconds if minimum else None) == (seconds * 0.8 if seconds else None)


def test_the_minimums_of_the_swarm_follow_from_its_settings() -> None:
    spec = {
        "Raft": {"ElectionTick": 10, "HeartbeatTick": 1},
        "Dispatcher": {"HeartbeatPeriod": 5_000_000_000},
    }
    view = ClusterView([NODE], FakeNodes({"/swarm": {"Spec": spec}}))
    assert minimum_times.swarm_election(view, NODE).seconds == 8.0
    assert minimum_times.node_down(view, NODE).seconds == 9.0
    assert minimum_times.leader_node_down(view, NODE).seconds == 35.0

"""`up` decides from a snapshot of plain data. These tests reach no node."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.commands.up import observe
from provision.cluster.commands.up.decide import decide
from provision.cluster.commands.up.declare import DeclaredCluster
from provision.cluster.commands.up.driver_choice import DriverChoice
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.commands.up.snapshot import UpSnapshot
from provision.cluster.commands.up.without_consul import ConsulAgents
from provision.cluster.connections import login_choice
from provision.cluster.model.declaration import DeclaredNode
from provision.cluster.model.request import ClusterRequest, apply
from provision.cluster.nodes import resize
from provision.cluster.servers import NewServers
from provision.cluster.survey.model import NodeSurvey, Service, Survey
from provision.errors import MachineError, UsageError
from provision.machines.driver import Endpoint, Machine, MachineState
from provision.machines.server_options import FoundServer
from provision.transport.pool import SessionPool
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster

NODE = "lab-node-1"
HOST_KEY = "ssh-ed25519 AAAA"
ENDPOINT = Endpoint("127.0.0.1", "root", port=1, cluster_address="127.0.0.1")
FOREIGN = {"mark": '{"cluster": "shop", "identity": "1234", "parts": {"swarm": "own"}}'}


class VmDriver:
    """A driver that restarts machines to resize them. A planner must not call it."""

    name = "vagrant"
    resize_needs_restart = True

    def check_resize(self, *arguments: Any) -> None:
        pytest.fail("the planner has called the driver")

    resize = check_resize


@pytest.fixture
def present(tmp_path: Path) -> Cluster:
    cluster = static_cluster(tmp_path, {NODE: ENDPOINT}, declared(nodes=1, managers=1, memory=2048))
    driver: Any = VmDriver()
    return replace(cluster, driver=driver)


def snapshot_of(present: Cluster, *answers: NodeSurvey, **settings: Any) -> UpSnapshot:
    """Return a snapshot for a request with these settings, in which the only machine runs."""
    options = ClusterRequest(can_resize=True, **settings)
    cluster = replace(present, declaration=apply(options, "lab", present.declaration))
    choice = DriverChoice("vagrant")
    declared_cluster = DeclaredCluster(UpRequest(options), options, cluster, present, choice)
    nodes = {NODE: NodeSurvey(NODE, NODE)} | {answer.name: answer for answer in answers}
    machine = Machine(NODE, 1, MachineState.RUNNING, "vagrant", memory=2048)
    return UpSnapshot(declared_cluster, Survey(nodes), [machine])


def with_server(present: Cluster, host_name: str, **answer: Any) -> UpSnapshot:
    """Return a snapshot in which the new server db has answered."""
    server = DeclaredNode("db", 0, driver="static", options={"address": "198.51.100.7"})
    node = NodeSurvey("db", host_name, is_new=True, engine="absent", **answer)
    endpoint = Endpoint(
        "198.51.100.7", "root", host_keys=(HOST_KEY,), cluster_address="198.51.100.7"
    )
    new_servers = NewServers({"db": FoundServer(endpoint)})
    return replace(snapshot_of(present, node, named=[server]), new_servers=new_servers)


def test_a_node_of_another_cluster_is_refused(present: Cluster) -> None:
    snapshot = snapshot_of(present, NodeSurvey(NODE, NODE, owner=FOREIGN))
    with pytest.raises(UsageError, match="lab-node-1 belongs to cluster 'shop'"):
        decide(snapshot)


@pytest.mark.parametrize(
    ("host_name", "answer", "message"),
    [
        ("localhost", {}, "db has no host name of its own"),
        (NODE, {}, "have the same host name"),
        ("db", {"swarm": {"LocalNodeState": "locked"}}, "db is in a swarm that cannot be read"),
        ("localhost", {"owner": FOREIGN}, "db belongs to cluster 'shop'"),
    ],
)
def test_a_server_that_cannot_join_is_refused(
    present: Cluster, host_name: str, answer: dict[str, Any], message: str
) -> None:
    with pytest.raises(UsageError, match=message):
        decide(with_server(present, host_name, **answer))


def test_a_server_keeps_its_host_name_and_the_snapshot_stays_as_it_is(present: Cluster) -> None:
    snapshot = with_server(present, "database")
    proposal = decide(snapshot)
    assert "db" in proposal.plan.nodes("adopt")
    assert proposal.cluster.declaration.node("db").host_name == "database"
    assert proposal.specs[-1].options["host-key"] == HOST_KEY
    assert "db" not in proposal.cluster.endpoints
    assert snapshot.declared.cluster.declaration.node("db").host_name == ""


def test_a_vm_gets_less_memory_only_if_it_uses_less(present: Cluster) -> None:
    snapshot = snapshot_of(present, memory=1024)
    assert decide(replace(snapshot, used_memory={NODE: 300})).plan.reboots == [NODE]
    with pytest.raises(UsageError, match="lab-node-1 needs 1500 MiB"):
        decide(replace(snapshot, used_memory={NODE: 1500}))


@pytest.mark.parametrize(
    ("agents", "message"),
    [
        (ConsulAgents(active=[NODE]), "Consul runs or starts at boot on lab-node-1"),
        (ConsulAgents(active=[NODE], unknown=["db: timeout"]), "until all nodes answer: db"),
    ],
)
def test_consul_is_given_up_only_when_its_agents_have_stopped(
    present: Cluster, agents: ConsulAgents, message: str
) -> None:
    snapshot = snapshot_of(present, has_consul=False)
    assert not decide(replace(snapshot, consul_agents=ConsulAgents())).plan.new.has_consul
    with pytest.raises(UsageError, match=message):
        decide(replace(snapshot, consul_agents=agents))


@pytest.mark.parametrize(
    "unreadable",
    [{"used_memory": {NODE: MachineError("timeout")}}, {"consul_agents": MachineError("timeout")}],
)
def test_an_unreadable_answer_stops_the_plan_but_hides_no_earlier_refusal(
    present: Cluster, unreadable: dict[str, Any]
) -> None:
    snapshot = replace(snapshot_of(present, memory=1024, has_consul=False), **unreadable)
    with pytest.raises(MachineError, match="timeout"):
        decide(snapshot)
    survey = Survey({NODE: NodeSurvey(NODE, NODE, owner=FOREIGN)})
    with pytest.raises(UsageError, match="belongs to cluster 'shop'"):
        decide(replace(snapshot, survey=survey))


@pytest.mark.parametrize(("disks", "expected"), [((), "shop_db"), ([NODE], "volumes and images")])
def test_the_plan_says_what_a_lost_machine_has_lost_or_kept(
    present: Cluster, disks: list[str], expected: str
) -> None:
    service = Service("shop_db", volumes=("data",), ran_on=frozenset([NODE]))
    survey = Survey({"other": NodeSurvey("other", services=(service,))})
    snapshot = replace(snapshot_of(present), survey=survey, machines=[], surviving_disks=disks)
    assert [effect.name for effect in decide(snapshot).plan.effects] == [expected]


def test_the_snapshot_keeps_an_unreadable_answer_for_the_planner(
    present: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    expected = snapshot_of(present, memory=1024, has_consul=False)
    timeout, agents = MachineError("timeout"), ConsulAgents(active=[NODE])

    def time_out(*arguments: Any) -> int:
        raise timeout

    monkeypatch.setattr(VmDriver, "check_resize", lambda *_: None)
    monkeypatch.setattr(login_choice, "use_requested", lambda *_: None)
    monkeypatch.setattr(resize, "used_memory", time_out)
    monkeypatch.setattr(observe, "machines_of", lambda *_: expected.machines)
    monkeypatch.setattr(observe, "look", lambda *_, **__: expected.survey)
    monkeypatch.setattr(observe, "consul_agents", lambda *_: agents)
    with SessionPool() as sessions:
        snapshot = observe.observe_cluster(expected.declared, sessions)
    assert snapshot == replace(
        expected, used_memory={NODE: timeout}, consul_agents=agents, surviving_disks=set()
    )


def test_machines_that_do_not_fit_are_refused_before_the_survey(
    present: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    expected = snapshot_of(present, memory=65536)

    def refuse(*arguments: Any) -> None:
        raise UsageError("the host is too small")

    monkeypatch.setattr(VmDriver, "check_resize", refuse)
    monkeypatch.setattr(login_choice, "use_requested", lambda *_: None)
    monkeypatch.setattr(observe, "machines_of", lambda *_: expected.machines)
    monkeypatch.setattr(observe, "look", lambda *_, **__: pytest.fail("the nodes were surveyed"))
    with SessionPool() as sessions, pytest.raises(UsageError, match="too small"):
        observe.observe_cluster(expected.declared, sessions)

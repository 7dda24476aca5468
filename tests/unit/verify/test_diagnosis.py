"""One fault gives one diagnosis: its cause, on the right node, with a command."""

import socket
import time
from dataclasses import replace

import pytest

from provision.access import repairs, snapshot
from provision.access.view import (
    CLUSTER,
    NO_CONSUL_LEADER,
    NO_SWARM_LEADER,
    ClusterView,
    Finding,
)
from provision.agent.cluster import vitals
from provision.cluster.commands.bootstrap import obstacles
from provision.cluster.commands.status import CheckStatus, Explanations, NodeStatus, Status
from provision.cluster.survey.majorities import lost_majorities
from provision.errors import MachineError
from provision.verify.checks import base, machines, network, overrides, swarm
from provision.verify.diagnosis import Observation, SharedId, diagnose
from tests.unit.cli.test_large_clusters import command as command
from tests.unit.cluster.static_cluster import static_cluster
from tests.unit.verify.test_checks import CHECKS, NODES, TOKENS, healthy
from tests.unit.verify.test_network import swarm as fake_network

NO_LEADER = "rpc error: The swarm does not have a leader. It's possible that too few are online"
ROWS = [
    NodeStatus(n.name, n.address, "running", n.roles, "-", "26", n.swarm, "1.8.7",
               is_manager=n.swarm == "manager")
    for n in NODES
]  # fmt: skip


def status_of(api, *more):
    view = ClusterView(NODES, api, TOKENS)
    checks = [CheckStatus(c.name, c.description, c.findings(view)) for c in (*more, *CHECKS)]
    return Status(None, ROWS, checks, [])


def heads(status):
    return [entry.head.finding.statement for entry in status.diagnoses(Explanations(status.nodes))]


def identified(api):
    """Give each node an identity, which tests then change."""
    for node in NODES:
        facts = {"addresses": [["eth0", node.address]], "consul_id": node.name}
        facts |= {"gossip_keys": ["k"], "consul_folder": "/var/lib/consul"}
        api.overrides[node.name, "identity"] = facts
    for peer in api.bodies["/v1/operator/raft/configuration"]["Servers"]:
        peer["ID"] = peer["Node"]
    return api


def cut_off_manager(api, name):
    info = api.overrides[name, "/info"]
    info["Swarm"] = {**info["Swarm"], "Cluster": {"ID": ""}, "Error": NO_LEADER}
    api.overrides[name, "/nodes"] = api.overrides[name, "/configs/create"] = 503, NO_LEADER


def isolate_agent(api, name):
    members = api.bodies["/v1/agent/members"]
    api.overrides[name, "/v1/agent/members"] = [row for row in members if row["Name"] == name]
    api.bodies["/v1/agent/members"] = [row for row in members if row["Name"] != name]
    api.overrides[name, "/v1/status/leader"] = '""'
    for path in ("/v1/acl/token/self", "/v1/operator/raft/configuration"):
        api.overrides[name, path] = 500, "No cluster leader"


@pytest.mark.parametrize("name", ["n1", "n3"])
def test_a_manager_without_a_leader_is_no_fault_of_the_cluster(name):
    cut_off_manager(api := healthy(), name)
    status = status_of(api)
    assert heads(status) == [f"{name} has no swarm leader: the other nodes have one"]
    assert {finding.node for check in status.checks for finding in check.findings} == {name}


def test_the_cluster_has_no_leader_if_no_manager_has_one():
    api = healthy()
    for name in ("n1", "n2", "n3"):
        cut_off_manager(api, name)
    assert heads(status_of(api)) == [NO_SWARM_LEADER.statement]
    assert "recover" not in f"{NO_SWARM_LEADER}{NO_CONSUL_LEADER}"


@pytest.mark.parametrize("name", ["n1", "n2", "n4"])
def test_what_an_isolated_agent_says_about_the_others_is_folded(name):
    isolate_agent(api := healthy(), name)
    status = status_of(api)
    assert [line.split()[0] for line in heads(status)] == [name]
    assert {finding.node for _, finding in status.findings} == {name}


@pytest.mark.parametrize(
    ("facts", "cause", "command"),
    [
        ({"consul_id": "n1"}, "n3 has the Consul ID of n1", "raft serf node-id"),
        ({"gossip_keys": ["other"]}, "n3 has another gossip key", "serf/local.keyring"),
        ({"addresses": [["eth0", "10.0.0.77"]]}, "n3 does not have its cluster address", None),
    ],
)
def test_a_wrong_identity_is_the_only_diagnosis(facts, cause, command):
    isolate_agent(api := identified(healthy()), "n3")
    api.overrides["n3", "identity"] |= facts
    status = status_of(api, machines.identity)
    (head,) = heads(status)
    assert head.startswith(cause)
    if command:
        assert status.next_step[0].startswith("provision run n3 ")
        assert command in status.next_step[0]
    else:
        assert status.next_step is None


def list_member(api, name, *, status, address=NODES[2].address, role="consul"):
    """List a member, by default a server that has the address of n3."""
    row = {"Name": name, "Addr": address, "Status": status, "Tags": {"role": role}}
    api.bodies["/v1/agent/members"] = [*api.bodies["/v1/agent/members"], row]


def test_an_agent_under_another_name_is_one_fault_that_bootstrap_refuses():
    api = identified(healthy())
    api.overrides["n3", "consul_overrides"] = {"own.json": ["node_name"]}
    view = ClusterView(NODES, api)
    assert obstacles.find(view, states_of(api), ["consul"]) == []
    for row in api.bodies["/v1/agent/members"]:
        row["Name"] = row["Name"].replace("n3", "other")
    for peer in api.bodies["/v1/operator/raft/configuration"]["Servers"]:
        peer["Node"] = peer["Node"].replace("n3", "other")
    status = status_of(api, overrides.settings)
    assert heads(status) == ["n3 overrides Consul's node_name in /etc/consul.d/own.json"]
    assert "own.json.rejected" in status.next_step[0]
    assert [cause.node for cause in obstacles.find(view, states_of(api), ["consul"])] == ["n3"]


def test_a_failed_member_at_the_address_of_a_node_is_removed_first():
    list_member(api := healthy(), "other", status=4)
    api.bodies["/v1/operator/keyring"][-1]["NumNodes"] = 5
    status = status_of(api)
    (head,) = heads(status)
    assert head.startswith("n3 has the address of the failed Consul member other")
    assert status.next_step[0].endswith("force-leave -prune -- other")


def test_a_failed_member_is_no_stranger_while_the_node_at_its_address_is_listed_as_left():
    list_member(api := healthy(), "other", status=4)
    api.bodies["/v1/agent/members"][2]["Status"] = 3
    status = status_of(api)
    (head,) = heads(status)
    assert head.startswith("n3 has the address of the failed Consul member other")
    assert status.next_step[0].endswith("force-leave -prune -- other")


def test_a_server_that_has_left_at_the_address_of_a_server_is_removed_first():
    list_member(api := healthy(), "other", status=3)
    peers = api.bodies["/v1/operator/raft/configuration"]["Servers"]
    peers[:] = [peer for peer in peers if peer["Node"] != "n3"]
    status = status_of(api)
    (head,) = heads(status)
    assert head.startswith("n3 has the address of the departed Consul member other")
    assert status.next_step[0].endswith("force-leave -prune -- other")


@pytest.mark.parametrize(
    ("address", "role"),
    [(NODES[2].address, "node"), (NODES[3].address, "consul"), ("192.0.2.9", "consul")],
    ids=["a former client", "at a client's address", "at an unused address"],
)
def test_other_members_that_have_left_do_no_harm(address, role):
    list_member(api := healthy(), "other", status=3, address=address, role=role)
    assert heads(status_of(api)) == []


def test_a_symptom_of_the_cluster_follows_from_the_cause_on_a_node():
    cause = Finding("n2", "is cut off", is_cause=True, explains=("consul",))
    keys = Finding(CLUSTER, "cannot list Consul's gossip keys", repair=repairs.BOOTSTRAP_CONSUL)
    configs = Finding(CLUSTER, "cannot create a config", repair=repairs.BOOTSTRAP_SWARM)
    observations = [
        Observation("consul.encryption", keys),
        Observation("swarm.quorum", configs),
        Observation("machine.ports", cause),
    ]
    diagnoses = diagnose(observations, ["n1", "n2"])
    assert [diagnosis.head.finding for diagnosis in diagnoses] == [cause, configs]


def test_no_state_is_set_aside_while_nobody_knows_which_node_is_the_clone():
    api = identified(healthy())
    api.overrides["n3", "identity"]["consul_id"] = "n1"
    api.bodies["/v1/operator/raft/configuration"] = 500, "No cluster leader"
    findings = machines.identity.findings(ClusterView(NODES, api))
    assert [(finding.node, finding.repair) for finding in findings] == [("n1", None), ("n3", None)]


def test_a_clone_in_the_swarm_is_the_node_that_advertises_another_address():
    api = identified(healthy())
    for name in ("n1", "n3"):
        info = api.overrides[name, "/info"]
        info["Swarm"] |= {"NodeID": "id-n3", "NodeAddr": "10.0.0.3"}
        info["DockerRootDir"] = "/var/lib/docker"
    (finding,) = machines.identity.findings(ClusterView(NODES, api))
    assert finding.statement.startswith("n1 has the swarm ID of n3")
    assert isinstance(finding, SharedId)
    assert "swarm leave" not in finding.repair.line


def test_a_rotation_of_the_key_and_nat_are_no_faults():
    api = identified(healthy())
    api.overrides["n3", "identity"] |= {"gossip_keys": ["new", "k"], "addresses": [["e", "lan"]]}
    view = ClusterView(NODES, api, variables=lambda name: {"cluster_listen_address": "lan"})
    assert machines.identity.findings(view) == []


def rename(api):
    api.overrides["n3", "/info"]["Name"] = "dhcp"
    api.bodies["/nodes"][2]["Description"]["Hostname"] = "dhcp"


def test_a_changed_host_name_is_the_only_finding_and_the_last_line_changes_it_back():
    rename(api := healthy())
    status = status_of(api)
    assert [finding.statement for _, finding in status.findings] == ["n3 has the host name dhcp"]
    assert status.repair is None  # The owner may have meant it.
    assert status.next_step[0] == "provision run n3 -b -m hostname -a name=n3"


def states_of(api):
    def state(node):
        return snapshot.NodeState.parse({"dockerd": {"info": api.overrides[node.name, "/info"]}})

    return {node: state(node) for node in NODES}


def test_bootstrap_refuses_only_what_keeps_the_requested_part_from_working():
    api = identified(healthy())
    view = ClusterView(NODES, api)
    api.overrides["n2", "identity"]["addresses"] = [["eth0", "10.0.0.77"]]
    assert obstacles.find(view, states_of(api), ["consul", "swarm"]) == []
    rename(api)
    assert obstacles.find(view, states_of(api), ["consul"]) == []
    with pytest.raises(MachineError, match="cannot repair this: n3 has the host name dhcp"):
        obstacles.refuse(obstacles.find(view, states_of(api), ["swarm"]))


def test_bootstrap_does_not_wait_for_a_majority_that_is_lost():
    cut_off_manager(api := healthy(), "n1")
    for name in ("n2", "n3"):
        api.overrides[name, "/info"]["Swarm"] = {"LocalNodeState": "inactive"}
    (cause,) = obstacles.find(ClusterView(NODES, api), states_of(api), ["swarm"])
    assert cause.advice.startswith("run `provision recover swarm`")


@pytest.mark.parametrize(
    ("offsets", "expected"),
    [
        ([0, 0, -2 * 86400, 20], ["n3 has a clock that is 2 days behind"]),
        ([900, 0, 0, 0], ["n1 has a clock that is 15 minutes ahead"]),
        ([7200] * 4, []),  # This machine's clock is the wrong one.
    ],
)
def test_a_wrong_clock_is_the_one_that_differs_from_most(offsets, expected):
    api = healthy()
    for node, offset in zip(NODES, offsets, strict=True):
        api.overrides[node.name, "clock"] = time.time() + offset
    findings = machines.clocks.findings(ClusterView(NODES, api))
    assert [f"{finding.node} {finding.problem}" for finding in findings] == expected


def test_a_hung_containerd_is_named_instead_of_docker():
    api = healthy()
    api.bodies["hung"] = ["containerd", "docker"]
    state = snapshot.NodeState.parse({"dockerd": {"error": "timed out", "is_active": True}})
    (finding,) = machines.hung_programs(ClusterView(NODES, api), NODES[1], state)
    assert finding.statement.startswith("n2 has a hung containerd")
    assert finding.repair.line.endswith("systemctl restart containerd'")


def test_only_a_program_that_accepts_and_stays_silent_is_hung(monkeypatch):
    monkeypatch.setattr(vitals, "ANSWER_TIMEOUT", 0.05)
    with socket.create_server(("127.0.0.1", 0)) as server:
        monkeypatch.setitem(vitals._GREETINGS, "consul", (server.getsockname(), b"?"))
        assert vitals.hung(["consul"]) == ["consul"]
    assert vitals.hung(["consul"]) == []


@pytest.mark.parametrize("count", [2, 3, 30])
def test_blocked_ports_are_the_fault_of_the_node_that_they_share(count):
    nodes = fake_network(count)
    nodes.firewalls, nodes.guarded, nodes.dropping_outgoing = [["iptables"]], {"n2"}, {"n2"}
    nodes.is_blocked = lambda *link: "n2" in link and link[2] == "2377/tcp"
    (cause,) = network.find_causes(nodes.view)[network.ports]
    assert cause.statement.startswith("n2 is cut off from other nodes on TCP 2377: it has rules")
    (choice,) = cause.choices
    assert choice.command[:3] == ("provision", "run", "n2")
    assert "-I INPUT -s $a" in choice.line
    assert "-I OUTPUT -d $a" in choice.line


def test_one_command_opens_the_firewalls_of_all_nodes():
    nodes = fake_network(3)
    nodes.is_blocked = lambda *link: link[2] == "4789/udp"
    (cause,) = network.find_causes(nodes.view)[network.ports]
    assert (cause.node, cause.explains) == (CLUSTER, ())
    assert cause.choices[0].command[2] == "n1,n2,n3"


@pytest.mark.parametrize(
    ("changes", "advice"),
    [
        ([{"swarm": "inactive"}] * 2, "run `provision recover swarm`"),
        ([{"swarm": "inactive"}, {"state": "absent"}], "run `provision recover swarm`"),
        ([{"problem": "no route"}] * 2, "bring back n2, n3; only if that is impossible, run"),
        ([{"swarm": "inactive"}, {"state": "stopped"}], None),
        ([{"state": "stopped"}] * 2, None),
        ([{"docker": "no answer", "swarm": "-"}] * 2, None),
        ([{"problem": "no route"}, {}], None),
    ],
)
def test_recover_is_advised_only_if_a_majority_is_lost(changes, advice):
    rows = [ROWS[0], replace(ROWS[1], **changes[0]), replace(ROWS[2], **changes[1]), ROWS[3]]
    assert lost_majorities(rows, []) == {}
    finding = lost_majorities(rows, ["swarm"]).get("swarm")
    assert finding.advice.startswith(advice) if advice else finding is None


def test_status_shows_the_cause_then_its_consequences_then_other_faults(command, tmp_path):
    restart = repairs.on_node("n2", "true", to="restart it")
    cause = Finding("n2", "hangs", repair=restart, is_cause=True, explains=("docker", "swarm"))
    symptoms = [Finding(name, "is down", repair=repairs.BOOTSTRAP) for name in ("n1", "n2")]
    checks = [CheckStatus("swarm.nodes", "", symptoms), CheckStatus("machine.x", "", [cause])]
    rows = [ROWS[0], replace(ROWS[1], docker="no answer")]
    text = command(lambda *_: Status(static_cluster(tmp_path, {}), rows, checks, []), "status")
    assert text.split("\n\n")[1].splitlines() == [
        "FAIL  n2 hangs; run `provision run n2 -b -a true`",
        "      - n2 gets no answer from Docker",
        "FAIL  n1 is down; run `provision bootstrap`",
    ]
    assert text.splitlines()[-1].split("   ")[0] == "  provision run n2 -b -a true"


def test_a_long_wait_says_once_what_it_waits_for(monkeypatch):
    monkeypatch.setattr(base, "QUIET_WAIT", 0)
    answers = iter([[Finding("n1", "is down")]] * 3 + [[]])
    check, lines = replace(swarm.nodes, find=lambda view: next(answers)), []
    assert check.settle(ClusterView(NODES, healthy()), 60, 0, report=lines.append) == []
    assert [line.partition(", ")[2] for line in lines] == ["because n1 is down"]


@pytest.mark.parametrize(("kind", "faults"), [(SharedId, 1), (Finding, 2)])
def test_what_a_clone_does_to_other_nodes_is_folded_under_it(kind, faults):
    cause = kind("n2", "has the swarm ID of n3", is_cause=True, explains=("swarm",))
    effect = Finding("n1", "is cut off from the overlay networks", repair=repairs.BOOTSTRAP)
    observations = [Observation("machine.identity", cause), Observation("swarm.gossip", effect)]
    assert len(diagnose(observations, ["n1", "n2", "n3"])) == faults


@pytest.mark.parametrize(
    ("firewall", "rule"),
    [
        (["iptables"], "--ctstate ESTABLISHED"),
        (["nftables", "inet", "filter", "input"], "ct state established"),
    ],
)
@pytest.mark.parametrize("drops_replies", [True, False])
def test_the_command_admits_replies_if_a_node_drops_them_too(firewall, rule, drops_replies):
    nodes = fake_network(3)
    nodes.firewalls, nodes.guarded = [firewall], {"n2"}
    nodes.is_blocked = lambda sender, receiver, port: (
        receiver == "n2" and (drops_replies or port == "2377/tcp")
    )
    (cause,) = network.find_causes(nodes.view)[network.ports]
    assert cause.node == "n2"
    assert (rule in cause.choices[0].line) == drops_replies


@pytest.mark.parametrize(
    ("reason", "faults"),
    [("No known Consul servers", 1), ("rpc error getting client: refused", 1), ("denied", 2)],
)
def test_a_client_is_not_blamed_for_the_failure_of_its_only_server(reason, faults):
    cause = Finding("n1", "cannot start Consul", is_cause=True, explains=("consul",))
    effect = Finding("n2", "cannot ask Consul", reason, repair=repairs.BOOTSTRAP_CONSUL)
    observations = [Observation("machine.programs", cause), Observation("consul.acl", effect)]
    assert len(diagnose(observations, ["n1", "n2"])) == faults

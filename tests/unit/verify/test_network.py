"""The checks of ports and MTUs find the fault, and say how to fix it."""

from typing import Any

import pytest

from provision.access.ports import PORTS
from provision.cluster.commands.status import NodeStatus, repair
from provision.verify.checks import network, paths
from tests.unit.verify.fake_network import FakeNetwork


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(paths, "PAUSES", [0.0] * len(paths.PAUSES))


def swarm(count: int, *networks: dict[str, Any], port: int = 4789) -> FakeNetwork:
    info = {"Swarm": {"ControlAvailable": True, "Cluster": {"DataPathPort": port}}}
    rows = [{"Driver": "overlay", **row} for row in networks or [{"Name": "services"}]]
    return FakeNetwork(count, {"/info": info, "/networks": rows})


def lines(check: Any, nodes: FakeNetwork) -> list[str]:
    return [str(finding) for finding in check.findings(nodes.view)]


def test_a_healthy_network_takes_one_round_that_grows_linearly() -> None:
    small, large = swarm(30), swarm(300)
    assert lines(network.ports, small) == lines(network.ports, large) == []
    assert len(large.sent) == len(set(large.sent)) < 10.2 * len(small.sent)
    assert not large.watching


def test_every_node_is_tried_on_each_port_and_tries_every_manager() -> None:
    nodes = swarm(30)
    lines(network.ports, nodes)
    for port in (port for port in PORTS if port.is_required):
        receivers = {receiver for _, receiver, tried in nodes.sent if tried == str(port)}
        assert receivers == {node.name for node in nodes.nodes if port.listens_on(node)}
    assert len([link for link in nodes.sent if link[2] == "2377/tcp"]) == 3 * 29


def test_a_new_node_tries_every_member() -> None:
    nodes = swarm(30)
    nodes.joining = {"n30"}
    nodes.is_blocked = lambda *link: link == ("n30", "n9", "7946/udp")
    assert lines(network.ports, nodes)[0] == "n30 cannot reach n9 on UDP 7946; allow this traffic"


def test_lost_packets_are_sent_again() -> None:
    nodes = swarm(3)
    nodes.losses = len(paths.PAUSES) - 1
    assert lines(network.ports, nodes) == []


def test_a_firewall_on_thirty_nodes_takes_a_few_lines_and_one_command() -> None:
    nodes = swarm(30)
    nodes.is_blocked = lambda *link: True
    *problems, fix = lines(network.ports, nodes)
    assert len(problems) <= 3
    assert fix.startswith("every node must open these ports in ufw; run `for a in 10.0.0.1 ")
    assert "from $a to any port 2377,7946,8300,8301; " in fix
    assert "from $a to any port 4789,7946,8301; done`" in fix


def test_the_swarms_own_port_and_esp_are_tried() -> None:
    nodes = swarm(2, {"Name": "secret", "Options": {"encrypted": ""}}, port=9789)
    nodes.is_blocked = lambda _, receiver, port: receiver == "n2" and port in ("9789/udp", "0/esp")
    assert (
        lines(network.ports, nodes)[0]
        == "n1 cannot reach n2 on UDP 9789 and ESP (IP protocol 50); allow this traffic"
    )


@pytest.mark.parametrize("firewalls", [[], [["nftables", "inet", "x'; reboot; '", "input"]], [[]]])
def test_without_a_usable_firewall_the_advice_is_the_security_group(firewalls: Any) -> None:
    nodes = swarm(2)
    nodes.firewalls = firewalls
    nodes.is_blocked = lambda *link: link == ("n1", "n2", "4789/udp")
    _, fix = lines(network.ports, nodes)
    assert "allow UDP 4789 from 10.0.0.1, 10.0.0.2 in the provider's security group" in fix
    assert "reboot" not in fix


@pytest.mark.parametrize(
    ("step", "answer", "problem"),
    [
        ("_watch", {"interfaces": {}}, "is_member is missing"),
        ("_send", [], "0 results for"),
        ("_arrivals", {"datagrams": [[0]]}, "datagrams[0] is not a list of 2 values"),
    ],
)
def test_a_malformed_answer_is_no_blocked_port(step: str, answer: Any, problem: str) -> None:
    nodes = swarm(3)
    usual = getattr(nodes, step)
    setattr(nodes, step, lambda node, *rest: answer if node.name == "n2" else usual(node, *rest))
    (line,) = lines(network.ports, nodes)
    assert line.startswith(f"n2 cannot test the network: its answer cannot be read: {problem}")


def test_an_unreachable_node_is_no_blocked_port() -> None:
    nodes = swarm(5)
    nodes.unreachable = {"n4"}
    assert lines(network.ports, nodes) == ["n4 cannot be reached: no route; run `provision up`"]


@pytest.mark.parametrize("check", ["machine.ports", "swarm.mtu"])
def test_bootstrap_is_not_suggested_for_faults_of_the_network(check: str) -> None:
    rows = [NodeStatus("n1", "10.0.0.1", "running", "manager", swarm="manager")]
    failed = {check, "swarm.nodes"} if check == "machine.ports" else {check}
    assert repair(rows, failed) is None


@pytest.mark.parametrize("mtu", [576, 607, 608, 1280, 1399, 1400, 1499, 1500])
@pytest.mark.parametrize("limit", ["path_mtu", "interface_mtu"])
def test_the_mtu_is_measured_to_the_byte(limit: str, mtu: int) -> None:
    nodes = swarm(3)
    setattr(nodes, limit, mtu)
    assert paths.measure(nodes.view, PORTS, mtu=1500).mtu == mtu


@pytest.mark.parametrize("count", [1, 2])
def test_the_mtu_allows_for_the_larger_header_of_ipv6(count: int) -> None:
    assert paths.measure(FakeNetwork(count, prefix="fd00::").view, PORTS, mtu=1500).mtu == 1480


def test_only_networks_that_lose_packets_are_named() -> None:
    fitting = {"Name": "fits", "Options": {network.MTU_OPTION: "1400"}}
    nodes = swarm(3, {"Name": "services"}, fitting)
    nodes.path_mtu = 1400
    (finding,) = lines(network.mtu, nodes)
    assert "too large: services (1500): packets of more than 1400 bytes from n1 to n2" in finding
    assert "`ip link set dev eth0 mtu 1400`" in finding
    nodes.interface_mtu = 1400
    assert lines(network.mtu, nodes) == []


def test_the_clusters_own_restriction_gets_no_rule_by_hand() -> None:
    nodes = swarm(2)
    nodes.firewalls = [["provision"]]
    nodes.is_blocked = lambda *link: link == ("n1", "n2", "4789/udp")
    _, fix = lines(network.ports, nodes)
    assert fix.startswith("n2 shut out nodes through cluster_restrict_ports; run `provision up` ")


def test_the_overlay_port_of_a_swarm_is_not_guessed() -> None:
    nodes = FakeNetwork(3)  # No Engine answers.
    nodes.is_blocked = lambda *link: link[2] == "4789/udp"
    assert network.find_blocked(nodes.view) == []
    nodes.joining = {"n1", "n2", "n3"}
    assert "UDP 4789" in str(network.find_blocked(nodes.view)[0])

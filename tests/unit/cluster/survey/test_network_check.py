"""`bootstrap` stops at blocked ports only if a node has to join."""

from typing import Any

import pytest

from provision.cluster.survey import network_check
from provision.cluster.survey.network_check import declared_mtu, preflight
from provision.errors import MachineError, UsageError
from provision.report.command_output import CommandOutput
from provision.verify.checks import paths
from tests.unit.verify.fake_network import FakeNetwork


@pytest.fixture
def nodes(monkeypatch: pytest.MonkeyPatch) -> FakeNetwork:
    monkeypatch.setattr(paths, "PAUSES", [0.0] * len(paths.PAUSES))
    return FakeNetwork(4)


def run(nodes: FakeNetwork, *parts: str, **variables: Any) -> tuple[int, list[str]]:
    """Return the MTU and the lines of progress."""
    lines: list[str] = []
    output = CommandOutput().phase("Network")
    output.progress = lambda machine, line: lines.append(line)
    by_node = {node.name: variables for node in nodes.nodes}
    mtu = preflight(nodes.view, output, parts or ("consul", "swarm"), by_node, is_forming=False)
    return mtu, lines


def test_a_blocked_port_stops_a_join_but_no_repair(nodes: FakeNetwork) -> None:
    nodes.is_blocked = lambda *link: link == ("n4", "n1", "2377/tcp")
    assert run(nodes)[1][0] == "warning: n4 cannot reach n1 on TCP 2377; allow this traffic"
    nodes.joining = {"n4"}
    with pytest.raises(MachineError, match="n4 cannot reach n1 on TCP 2377"):
        run(nodes)


def test_a_manager_that_has_dropped_out_behind_a_firewall_stops_the_repair(
    nodes: FakeNetwork, monkeypatch: pytest.MonkeyPatch
) -> None:
    nodes.is_blocked = lambda _, receiver, port: (receiver, port) == ("n3", "2377/tcp")
    with pytest.raises(MachineError, match="cannot repair this: n3 is cut off") as error:
        run(nodes)
    assert error.value.hint.startswith("run `provision run n3 -b -m shell -a 'for a in")
    # Connections that are older than the firewall's rule keep a cluster working.
    monkeypatch.setattr(network_check, "fails_membership", lambda view, part: False)
    assert run(nodes)[1][0].startswith("warning: n1 cannot reach n3 on TCP 2377")


def test_a_node_that_sends_from_another_address_does_not_join(nodes: FakeNetwork) -> None:
    nodes.sources = {"n4": "10.0.0.44"}
    nodes.joining = {node.name for node in nodes.nodes}
    with pytest.raises(
        MachineError, match=r"n4 advertises 10\.0\.0\.4, but sends from 10\.0\.0\.44"
    ):
        run(nodes)
    assert run(nodes, "consul") == (0, [])


def test_ports_that_the_command_does_not_need_stop_nothing(nodes: FakeNetwork) -> None:
    nodes.joining = {"n4"}
    nodes.is_blocked = lambda _, receiver, port: receiver == "n1" and port[:4] in ("8301", "2377")
    assert not any("TCP 2377" in line for line in run(nodes, "consul")[1])
    nodes.is_blocked = lambda *link: link[2] in ("2376/tcp", "8301/tcp")
    assert all(line.endswith("works without that") for line in run(nodes, "swarm")[1])


def test_the_declared_port_and_encryption_of_a_new_swarm_are_tried(nodes: FakeNetwork) -> None:
    nodes.joining = {node.name for node in nodes.nodes}
    networks = [{"name": "secret", "driver_options": {"encrypted": ""}}]
    run(nodes, swarm_data_path_port="9789", swarm_networks=networks)
    ports = {port for _, _, port in nodes.sent}
    assert {"9789/udp", "0/esp"} <= ports
    assert "4789/udp" not in ports


def test_a_variable_overrides_the_measured_mtu(nodes: FakeNetwork) -> None:
    nodes.joining = {node.name for node in nodes.nodes}
    assert run(nodes)[0] == 0
    nodes.path_mtu = 1400
    assert run(nodes)[0] == 1400
    assert run(nodes, swarm_mtu=1300)[0] == 0


@pytest.mark.parametrize("value", ["big", 100, -1, 70000, True, "1400.5", [1400]])
def test_an_invalid_mtu_is_refused(value: object) -> None:
    with pytest.raises(UsageError, match="swarm_mtu cannot be"):
        declared_mtu({"swarm_mtu": value})

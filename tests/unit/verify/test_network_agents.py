"""The peers that each node lists show which nodes are cut off from the overlay networks."""

import runpy
import sys

import pytest

from provision.access import repairs
from provision.agent.docker import service_state
from provision.resources import resource
from provision.verify.checks import network_agents
from tests.unit.verify.test_checks import NODES, findings_of, healthy

EVICTED = "its network agent was evicted when another one claimed its address"


def ingress(addresses):
    return {"Peers": [{"Name": "agent", "IP": address} for address in addresses]}


def swarm(*known, advertised="10.0.0.{}", listed=None):
    """Return a swarm whose nodes know the nodes with these digits. With None, a node is silent."""
    api = healthy()
    api.bodies["/networks"] = [{"Id": "ingress", "Ingress": True}]
    api.bodies["network_agent_error"] = ""
    for number, (node, digits) in enumerate(zip(NODES, known, strict=True), 1):
        api.overrides[node.name, "/info"]["Swarm"]["NodeAddr"] = advertised.format(number)
        addresses = map((listed or advertised).format, digits or "")
        api.overrides[node.name, "/networks/ingress"] = ingress(addresses)
        if digits is None:
            api.silent.add(node.name)
    return api


def faults(api):
    findings = findings_of(network_agents.gossip, api)
    assert all(finding.repair == repairs.BOOTSTRAP for finding in findings)
    return [(finding.node, finding.reason, finding.is_final) for finding in findings]


@pytest.mark.parametrize(
    ("advertised", "listed"),
    [("10.0.0.{}", None), ("192.0.2.{}", None), ("FD00:0:0::{}", "fd00::{}")],
)
def test_agents_that_know_each_other_pass_with_any_address(advertised, listed):
    assert faults(swarm(*["1234"] * 4, advertised=advertised, listed=listed)) == []


def test_a_silent_node_is_left_to_other_checks():
    assert faults(swarm("123", "123", "123", None)) == []


def test_an_evicted_agent_needs_a_restart_although_it_knows_the_others():
    assert faults(swarm(*["124"] * 4)) == [("n3", EVICTED, True)]


def test_the_only_sound_node_is_not_blamed_for_an_evicted_one():
    assert faults(swarm("1", None, "1", None)) == [("n3", EVICTED, True)]


def test_a_node_that_the_others_have_forgotten_is_cut_off():
    reason = "only 1 of 4 nodes know its network agent"
    assert faults(swarm("124", "124", "1234", "124")) == [("n3", reason, False)]


def test_a_node_is_not_blamed_for_one_that_knows_nobody():
    reason = "its network agent knows 1 of 2 nodes"
    assert faults(swarm("12", "2", None, None)) == [("n2", reason, False)]


def test_an_agent_that_could_not_start_is_named_with_its_error():
    api = swarm("123", "123", "123", "")
    api.overrides["n4", "network_agent_error"] = "address already in use"
    assert faults(api) == [("n4", "address already in use", True)]


@pytest.mark.parametrize(
    ("address", "count"), [("10.0.0.1", 2), ("FD00:0::2", 2), ("10.0.0.3", 0), (None, 2)]
)
def test_the_metric_counts_no_peers_of_an_evicted_agent(address, count, monkeypatch):
    monkeypatch.setitem(sys.modules, "service_state", service_state)
    monkeypatch.setattr(sys, "path", list(sys.path))
    program = resource("playbooks", "roles", "monitoring", "files", "swarm-metrics")
    count_peers = runpy.run_path(str(program))["count_peers"]
    assert count_peers(address, [ingress(["10.0.0.1", "fd00::2"])]) == count

"""Only the chains that can drop the nodes' packets need a new rule."""

import json
from types import SimpleNamespace
from typing import Any

import pytest

from provision.agent.cluster import firewalls, network_probe
from provision.agent.cluster.firewalls import dropping_chains, iptables_can_drop


def match(kind: str, field: str, right: Any, op: str = "==") -> dict[str, Any]:
    left = {kind: {"field" if kind == "payload" else "key": field}}
    return {"match": {"op": op, "left": left, "right": right}}


def chains(*conditions: Any, hook: str = "input", table: str = "mine") -> list[Any]:
    """Return the result for a base chain that jumps to a rule that drops."""
    place = {"family": "inet", "table": table}
    ruleset = [
        {"chain": {**place, "name": "base", "hook": hook, "policy": "accept"}},
        {"chain": {**place, "name": "rest"}},
        {"rule": {**place, "chain": "base", "expr": [{"jump": {"target": "rest"}}]}},
        {"rule": {**place, "chain": "rest", "expr": [*conditions, {"drop": None}]}},
    ]
    return dropping_chains(ruleset, [4789], ["10.0.0.1", "10.0.0.2"])


@pytest.mark.parametrize(
    "conditions",
    [
        [],
        [match("payload", "dport", 4789)],
        [match("payload", "dport", {"set": [22, {"range": [4000, 5000]}]})],
        [match("payload", "dport", 22, "!="), match("meta", "iifname", "eth0")],
        [match("payload", "saddr", {"prefix": {"addr": "10.0.0.0", "len": 8}})],
        [match("payload", "saddr", "@trusted", "!="), match("ct", "state", ["new"], "in")],
    ],
)
def test_a_rule_that_can_match_names_its_base_chain(conditions: list[Any]) -> None:
    assert chains(*conditions) == [("inet", "mine", "base")]


@pytest.mark.parametrize(
    "condition",
    [
        match("payload", "dport", 22),
        match("payload", "saddr", "@banned"),
        match("payload", "saddr", {"prefix": {"addr": "10.0.0.0", "len": 8}}, "!="),
        match("ct", "state", "invalid", "in"),
        match("meta", "length", 1400, ">"),
    ],
)
def test_rules_for_other_packets_are_left_alone(condition: Any) -> None:
    assert chains(condition) == []


def test_chains_of_forwarded_packets_and_of_firewalld_are_left_alone() -> None:
    assert chains(hook="forward") == chains(table="firewalld") == []


def test_dockers_own_iptables_rules_are_no_firewall() -> None:
    docker = "-P INPUT ACCEPT\n-P FORWARD DROP\n-A FORWARD -j DOCKER\n-A DOCKER -i br0 -j DROP\n"
    assert not iptables_can_drop(docker)
    assert iptables_can_drop(docker + "-A INPUT -j mine\n-A mine -p udp -j REJECT\n")
    assert iptables_can_drop("-P INPUT DROP\n")


@pytest.mark.parametrize(("admitted", "count"), [(["10.0.0.1", "10.0.0.2"], 0), (["10.0.0.1"], 1)])
def test_a_chain_that_admits_all_nodes_needs_no_rule(admitted: list[str], count: int) -> None:
    place = {"family": "inet", "table": "mine"}
    accept = [match("payload", "saddr", {"set": admitted}), {"accept": None}]
    ruleset = [
        {"chain": {**place, "name": "base", "hook": "input", "policy": "drop"}},
        {"rule": {**place, "chain": "base", "expr": accept}},
        {"rule": {**place, "chain": "base", "expr": [{"drop": None}]}},
    ]
    assert len(dropping_chains(ruleset, [4789], ["10.0.0.1", "10.0.0.2"])) == count


def test_the_clusters_own_table_is_not_the_users_firewall(monkeypatch: pytest.MonkeyPatch) -> None:
    chain = {"family": "inet", "name": "input", "hook": "input", "policy": "drop"}
    ruleset = [{"chain": {**chain, "table": table}} for table in ("provision_ports", "filter")]
    outputs = {"nft": json.dumps({"nftables": ruleset})}
    monkeypatch.setattr(firewalls, "output", lambda program, *_: outputs.get(program, ""))
    expected = [["provision"], ["nftables", "inet", "filter", "input"]]
    assert firewalls.find("eth0", [4789], ["10.0.0.1"]) == expected


def test_a_member_that_advertises_nothing_is_tried_at_its_detected_address(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    state = {"AdvertiseAddr": "", "LocalAddr": "10.0.0.7"}
    monkeypatch.setattr(network_probe, "_swarm_state", lambda: state)
    # Raw sockets need root.
    monkeypatch.setattr(network_probe, "_Watcher", lambda *_: SimpleNamespace(run=list))
    assert network_probe.watch("00" * 8, [], {})["swarm"] == "10.0.0.7"

"""The owner's limits for containers pass `verify`, and faults fail.

Shell scripts stand for the node's programs, and print rules in the form of nft and iptables-save.
"""

import json
from unittest.mock import Mock

import pytest

from provision.agent.cluster import container_network, trial_container
from tests.unit.agent.cluster.test_container_network import DROP, NAT

PEER = "10.0.0.12"
ACCEPT, REJECT = {"accept": None}, {"reject": {"type": "icmp", "expr": "port-unreachable"}}
NODES = {"prefix": {"addr": "10.0.0.0", "len": 24}}


def match(left, right, operator="=="):
    return {"match": {"op": operator, "left": left, "right": right}}


def bridge(name):
    return match({"meta": {"key": "iifname"}}, name)


def destination(value, operator="==", protocol="ip"):
    return match({"payload": {"protocol": protocol, "field": "daddr"}}, value, operator)


def state(*names):
    return match({"ct": {"key": "state"}}, list(names), "in")


def verdict_map(name):
    entries = {"set": [[name, {"jump": {"target": "closed"}}]]}
    return {"vmap": {"key": {"meta": {"key": "iifname"}}, "data": entries}}


@pytest.fixture
def program(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(container_network, "_LEGACY_TABLES", str(tmp_path / "names"))
    (tmp_path / "names").write_text("filter\n")

    def install(name, script):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)

    for name in ("nft", "iptables", "iptables-legacy", "iptables-nft"):
        install(name, "exit 1")
        install(f"{name}-save", "exit 1")
    install("ip", f'[ $3 = {PEER} ] && echo "$3 dev eth0" || echo "$3 dev docker_gwbridge"')
    return install


@pytest.fixture
def passes(monkeypatch):
    """Return a function that says whether a container may fail to connect to another node."""
    container = {"NetworkSettings": {"Networks": {"bridge": {"IPAddress": "172.18.0.3"}}}}
    engine = Mock(get=lambda path, query=None: [] if query else container)
    monkeypatch.setattr(trial_container, "Engine", lambda: engine)
    monkeypatch.setattr(trial_container, "_reachable_peer", lambda peers: peers[0])
    monkeypatch.setattr(trial_container, "_result", lambda container: [trial_container.OUTWARD])
    return lambda: trial_container.OUTWARD not in trial_container.run("image", "", [PEER])


@pytest.mark.parametrize(
    ("policy", "rule", "is_limit"),
    [
        (
            "accept",
            [bridge({"set": ["docker0", "docker_gwbridge"]}), destination(NODES), REJECT],
            True,
        ),
        ("accept", [destination("@nodes"), {"counter": {}}, {"drop": None}], True),
        ("accept", [verdict_map("docker_gwbridge")], True),
        ("drop", [bridge("docker*"), destination("@nodes", "!="), ACCEPT], True),
        ("drop", [state("established", "related"), ACCEPT], False),
        ("drop", [bridge("docker0"), destination("@nodes", "!="), ACCEPT], False),
        ("drop", [bridge("docker*"), state("invalid"), REJECT], False),
        ("drop", [destination("::1", "!=", "ip6"), REJECT], False),
        ("drop", [destination("10.0.1.1"), REJECT], False),
        ("drop", [verdict_map("eth1")], False),
        ("accept", [REJECT], False),
    ],
)
def test_a_limit_in_nftables_is_told_from_a_fault(program, passes, policy, rule, is_limit):
    table = {"family": "inet", "table": "site"}
    ruleset = [
        {"set": {**table, "name": "nodes", "elem": [{"elem": {"val": NODES, "comment": "ours"}}]}},
        {"chain": {**table, "name": "forward", "hook": "forward", "policy": policy}},
        {"chain": {**table, "name": "closed"}},
        {"rule": {**table, "chain": "forward", "expr": rule}},
        {"rule": {**table, "chain": "closed", "expr": [REJECT]}},
    ]
    program("nft", f"echo '{json.dumps({'nftables': ruleset})}'")
    assert passes() == is_limit


@pytest.mark.parametrize("variant", ["iptables", "iptables-legacy"])
@pytest.mark.parametrize(
    ("rule", "is_limit"),
    [
        ("-s 172.16.0.0/12 -d 10.0.0.0/24 -m conntrack --ctstate NEW -j REJECT", True),
        ('-i docker+ -m comment --comment "-j ACCEPT" -j DROP', True),
        ("-p tcp -m multiport --dports 22,7000:8000 -j DROP", True),
        ("-m set --match-set nodes dst -j DROP", True),
        ("-m iprange --dst-range 10.0.0.10-10.0.0.20 -j DROP", True),
        ("-i docker_gwbridge ! -d 10.0.0.0/24 -j ACCEPT", True),
        ("-i docker_gwbridge -o docker_gwbridge -j DROP", False),
        ("-d 10.0.0.0/24 -p udp -j DROP", False),
        ("-m set --match-set banned src -j DROP", False),
        ("-j DROP", False),
    ],
)
def test_a_limit_in_iptables_is_told_from_a_fault(program, passes, variant, rule, is_limit):
    rules = f":FORWARD DROP [0:0]\n-A FORWARD -j ufw-user-forward\n-A ufw-user-forward {rule}"
    program(f"{variant}-save", f"echo '*filter\n{rules}\nCOMMIT'")
    assert passes() == is_limit


def test_rules_that_cannot_be_read_excuse_nothing(program, passes):
    program("nft", "echo no JSON")
    assert not passes()


def print_tables(translation, filters):
    return f"[ $3 = nat ] && echo '{translation}' || echo '{filters}'"


def test_docker_is_not_restarted_for_rules_in_the_other_variant_of_iptables(program):
    program("iptables", print_tables("", ""))
    assert container_network.lost_rules({})
    program("iptables-legacy", print_tables(NAT, f"{DROP}-A FORWARD -j DOCKER-FORWARD"))
    assert not container_network.lost_rules({})


@pytest.mark.parametrize(("target", "is_lost"), [("DOCKER-FORWARD", False), ("ACCEPT", True)])
def test_a_chain_of_the_owner_may_lead_to_those_of_docker(program, target, is_lost):
    filters = f"{DROP}-A FORWARD -j SITE\n-A SITE -p icmp -j {target}"
    program("iptables", print_tables(NAT, filters))
    assert bool(container_network.lost_rules({})) == is_lost


@pytest.mark.parametrize(("options", "lost"), [([], ["172.17.0.1"]), (["--dns", "10.0.0.2"], [])])
def test_the_owner_may_give_name_servers_as_options(program, tmp_path, monkeypatch, options, lost):
    record = tmp_path / "record.json"
    record.write_text(json.dumps({"edits": [{"path": ["dns"], "item": "172.17.0.1"}]}))
    monkeypatch.setattr(container_network, "_RECORD", str(record))
    monkeypatch.setattr(container_network, "_DAEMON_JSON", str(tmp_path / "missing"))
    monkeypatch.setattr(container_network, "_command_line", lambda: ["dockerd", *options])
    assert container_network.read()["lost_name_servers"] == lost

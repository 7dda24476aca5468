"""When the rules that restrict the cluster's ports change. Tests on nodes show their effect."""

from dataclasses import replace
from pathlib import Path

import pytest

from provision.agent.cluster.survey import network
from provision.cluster.nodes import port_restriction
from provision.cluster.nodes.port_restriction import Rules
from provision.cluster.project.project_file import read_project_file
from provision.errors import UsageError
from tests.unit.cluster.survey.test_addresses import Server, Site

PORTS = {"tcp": [2376, 2377, 7946, 8300, 8301, 8302, 8501], "udp": [4789, 7946, 8301, 8302]}
RULES = Rules({"a": ["10.0.0.1/32"]}, ["10.8.0.0/24"], PORTS, 4789)
DEFAULT = Rules({"a": ["10.0.0.1/32"]}, [], {"udp": [4789]}, 4789)


def member(rules: Rules = RULES, *, is_loaded: bool = True) -> Server:
    answer = {"restriction": rules.text().splitlines()[0][2:], "is_restricted": is_loaded}
    return Server("eth0=10.0.0.1/24 eth1=198.18.0.1/24", stored=("10.0.0.1", ""), network=answer)


def changes(site: Site, **variables: object) -> list[tuple[str, str]]:
    site.cluster.use_settings(None, variables)
    found = port_restriction.changes(site.cluster, site.survey)
    return [(change.node, change.details.split()[0]) for change in found]


def test_the_restriction_stays_until_it_is_turned_off(tmp_path: Path) -> None:
    site = Site(tmp_path, member())
    assert changes(site) == []
    assert changes(site, cluster_allow_from=[]) == [("a", "update")]
    assert changes(site, cluster_restrict_ports="false") == [("a", "remove")]


def test_a_new_server_changes_the_rules_of_all_nodes(tmp_path: Path) -> None:
    site = Site(tmp_path, member(), Server("eth0=10.0.0.2/24"))
    assert changes(site) == [("a", "update"), ("b", "restrict")]


def test_a_node_is_admitted_at_the_address_from_which_it_really_sends(tmp_path: Path) -> None:
    nodes = {"a": ["10.0.0.1/32"], "b": ["10.0.0.2/32", "10.5.0.2/32"]}
    first = member(replace(RULES, nodes=nodes))
    sources = {"10.0.0.1": "10.5.0.2", "198.18.0.1": "198.18.0.2"}  # The second is no peer.
    second = Server("eth0=10.0.0.2/32", stored=("10.0.0.2", ""))
    second.network = {**first.network, "sources": sources}
    assert changes(Site(tmp_path, first, second)) == []


def test_the_survey_finds_the_source_address_for_a_peer() -> None:
    assert network.read({"peers": ["127.0.0.2"]}, {})["sources"] == {"127.0.0.2": "127.0.0.1"}


def test_rules_that_were_flushed_are_loaded_again(tmp_path: Path) -> None:
    assert changes(Site(tmp_path, member(is_loaded=False))) == [("a", "update")]


def test_rules_of_a_servers_earlier_cluster_do_not_turn_the_restriction_on(tmp_path: Path) -> None:
    server = member(DEFAULT)
    assert changes(Site(tmp_path, replace(server, stored=None))) == []
    assert changes(Site(tmp_path, replace(member(), stored=None))) == [("a", "update")]


def test_servers_close_only_the_overlay_port_by_default(tmp_path: Path) -> None:
    site = Site(tmp_path, Server("eth0=10.0.0.1/24", stored=("10.0.0.1", "")))
    assert changes(site) == [("a", "restrict")]
    assert changes(site, cluster_restrict_ports=False) == []
    site = Site(tmp_path, member(DEFAULT))
    assert changes(site) == []
    assert changes(site, cluster_restrict_ports=True) == [("a", "update")]
    assert changes(site, cluster_restrict_ports=False) == [("a", "remove")]


def test_the_owners_tunnels_and_named_docker_networks_are_left_alone(tmp_path: Path) -> None:
    rules = replace(DEFAULT, tunnels=[42], name_server="172.17.0.1", uplinks=["eth2", "vmbr0"])
    server = member(rules)
    server.interfaces = "vmbr0=10.0.0.1/24 eth2=10.2.0.1/24 docker0=172.17.0.1/16 shop=10.9.0.1/24"
    devices = {"bridges": ["vmbr0", "docker0", "shop"], "tunnels": [[42, 4789], [7, 8472]]}
    server.network = {**server.network, **devices}
    assert changes(Site(tmp_path, server)) == []
    lines = [line.strip() for line in rules.text().splitlines()]
    tunnel = lines.index("udp dport 4789 @th,96,24 { 42 } accept")
    assert tunnel < lines.index("udp dport { 4789 } counter drop")
    assert 'iifname { "eth2", "vmbr0" } ip daddr 172.17.0.1 udp dport 53 drop' in lines


def test_only_replies_published_ports_and_allowed_networks_enter_dockers_bridges() -> None:
    chain = RULES.text().partition("hook forward priority -5; policy accept;")[2]
    assert [line.strip() for line in chain.splitlines()[1:-2]] == [
        'oifname != { "docker0", "docker_gwbridge" } accept',
        'iifname { "docker0", "docker_gwbridge" } accept',
        "ct state established,related accept",
        "ct status dnat accept",
        "ip saddr { 10.8.0.0/24 } accept",
        "meta nfproto ipv4 counter drop",
    ]


def test_the_port_of_ssh_is_never_restricted(tmp_path: Path) -> None:
    site = Site(tmp_path, member(replace(RULES, ports={**PORTS, "tcp": PORTS["tcp"][:-1]})))
    site.cluster.endpoints["a"] = replace(site.cluster.endpoints["a"], port=8501)
    assert changes(site) == []


def test_a_consul_that_is_not_the_clusters_is_not_restricted(tmp_path: Path) -> None:
    ports = {"tcp": [2376, 2377, 7946], "udp": [4789, 7946]}
    site = Site(tmp_path, member(replace(RULES, ports=ports)))
    site.cluster.declaration = replace(site.cluster.declaration, has_consul=False)
    assert changes(site) == []


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("cluster_restrict_ports", "maybe"),
        ("cluster_allow_from", ["office"]),
        ("cluster_allow_from", ["fd00::1%}; flush ruleset"]),
    ],
)
def test_invalid_settings_are_refused(tmp_path: Path, name: str, value: object) -> None:
    with pytest.raises(UsageError, match=name):
        changes(Site(tmp_path, member()), **{name: value})


def test_the_project_file_has_keys_for_the_variables(tmp_path: Path) -> None:
    (tmp_path / "provision.yaml").write_text("restrict_ports: true\nallow_from: [10.8.0.0/24]\n")
    assert read_project_file(tmp_path).variables == {
        port_restriction.SWITCH: True,
        port_restriction.SOURCES: ["10.8.0.0/24"],
    }

"""The servers' names and addresses lead to the machines, and other private networks are closed."""

import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from provision.access.view import Answer, ClusterView, Node
from provision.cluster.inventories import description
from provision.cluster.rehearsal import network, network_addresses, network_exceptions
from provision.cluster.rehearsal.network_exceptions import Exceptions
from provision.errors import UsageError
from provision.inventory import load_inventory
from provision.inventory.rehearsal import Rehearsal
from provision.machines.driver import ClusterSpec
from provision.machines.vagrant.networks import pick_subnets

SHOP = """
web ansible_host=192.0.2.11 private_ip=10.0.1.11 wireguard_ip=10.8.0.1
db ansible_host=10.0.2.12
old.shop.test ansible_host=192.0.2.13
a ansible_host=gate.shop.test ansible_port=2201 public_ip=192.0.2.20
b ansible_host=gate.shop.test ansible_port=2202 public_ip=192.0.2.20
"""


@pytest.fixture
def rehearse(tmp_path):
    def rehearse(hosts=SHOP, files=None, limit="!old.shop.test"):
        for name, text in {"hosts.ini": hosts, **(files or {})}.items():
            (tmp_path / name).parent.mkdir(exist_ok=True)
            (tmp_path / name).write_text(text)
        inventory = load_inventory([str(tmp_path / "hosts.ini")])
        return Rehearsal(Path(), tuple(description.describe(inventory, limit)))

    return rehearse


@pytest.fixture
def cluster(monkeypatch, rehearse):
    """Return a cluster of SHOP without machines."""
    monkeypatch.setattr(description, "of_cluster", lambda store, declaration: rehearse())
    monkeypatch.setattr(network_exceptions, "read", lambda *_: {"web": Exceptions()})
    monkeypatch.setattr(network, "interfaces", lambda *_: {"web": {}})
    cluster = SimpleNamespace(store=None, declaration=None, subnet=None, endpoints={})
    cluster.as_machines = lambda: cluster
    return cluster


def settings(rehearsal, name, **opened):
    machines = {s.name: f"172.30.5.{11 + number}" for number, s in enumerate(rehearsal.imitated)}
    return network.settings(rehearsal.server_of(name), rehearsal, machines, Exceptions(**opened))


def test_a_connection_has_the_source_that_it_would_have_on_the_server(rehearse):
    assert settings(rehearse(), "web")["peers"][0]["sources"] == {"10.0.2.12": "10.0.1.11"}
    assert settings(rehearse(), "db")["peers"][0]["cluster"] == "10.0.1.11"


@pytest.mark.parametrize(
    ("hosts", "main"),
    [
        ("a ansible_host=192.0.2.1 private_ip=10.0.0.1", "192.0.2.1/24"),
        ("a private_ip=10.0.0.1 public_ip=192.0.2.1", "192.0.2.1/24"),
        ("a private_ip=10.0.1.1\nb private_ip=10.0.2.1", "10.0.1.1/22"),
        ("a private_ip=10.0.0.1\nb private_ip=10.0.0.255", "10.0.0.1/23"),
        ("a ansible_host=127.0.0.2 wg_ip=10.8.0.1", ""),
    ],
)
def test_facts_show_the_address_at_which_the_server_is_reached(rehearse, hosts, main):
    assert settings(rehearse(hosts, limit=""), "a")["main"] == main


def test_a_name_leads_to_the_servers_address_or_the_machines_or_nowhere(rehearse):
    names = {name: to["addresses"] for name, to in settings(rehearse(), "web")["names"].items()}
    assert names == {
        "web": ["192.0.2.11"],
        "db": ["10.0.2.12"],
        "a": ["172.30.5.13"],
        "b": ["172.30.5.14"],
        "old.shop.test": [],
        "gate.shop.test": [],
    }


@pytest.mark.parametrize(
    ("opened", "closed"),
    [
        ({}, {"192.0.2.13", "192.0.2.20"}),
        ({"networks": ("192.0.2.0/24",)}, {"192.0.2.13", "192.0.2.20"}),
        ({"mirrors": ("192.0.2.13", "old.shop.test")}, {"192.0.2.13", "192.0.2.20"}),
        ({"networks": ("192.0.2.20", "192.0.2.11")}, {"192.0.2.13"}),
        ({"names": ("old.shop.test", "web")}, {"192.0.2.20"}),
    ],
)
def test_only_its_own_name_or_address_opens_a_server_without_a_machine(rehearse, opened, closed):
    of_machines = {"192.0.2.11", "10.0.1.11", "10.8.0.1", "10.0.2.12"}
    assert set(settings(rehearse(), "db", **opened)["server_addresses"]) == of_machines | closed


def test_the_project_opens_networks_names_mirrors_and_proxies_without_their_passwords():
    variables = {
        "machine_allowed": "10.1.2.3/16, Git.test 10.0.0.5",
        "docker_registry_mirrors": ["https://cache.test:5000"],
        "proxy_environment": {"HTTPS_PROXY": "me:secret@10.0.0.3:3128", "no_proxy": "db"},
    }
    assert network_exceptions.of_hosts({"web": variables}) == Exceptions(
        ("10.1.0.0/16", "10.0.0.5"), ("git.test",), ("cache.test",), ("10.0.0.3",)
    )


@pytest.mark.parametrize(
    "entry", ["10.0.0.5:5432", "10.0.0.256", "https://git.test", "*.test", "fe80::1%a b", {"a": 1}]
)
def test_an_allowed_entry_has_to_be_an_address_a_network_or_a_name(entry):
    with pytest.raises(UsageError, match="machine_allowed of web has"):
        network_exceptions.of_hosts({"web": {"machine_allowed": [entry]}})


def test_the_subnet_avoids_the_addresses_of_all_servers(cluster):
    network.avoid_servers(cluster)
    assert {"10.0.1.11", "192.0.2.13", "192.0.2.20"} <= set(cluster.avoided_addresses)
    cluster.subnet = "10.0.3.0/24"
    network.avoid_servers(cluster)
    cluster.subnet = "10.0.2.0/24"
    with pytest.raises(UsageError, match=r"contains 10\.0\.2\.12, an address of db"):
        network.avoid_servers(cluster)


def test_a_proxy_is_not_the_way_to_any_server(tmp_path, rehearse):
    saved = {"proxy_environment": {"http_proxy": "http://proxy.test:3128", "no_proxy": "own.test"}}
    file = tmp_path / "proxies.yml"
    file.touch()
    cluster = SimpleNamespace(
        store=SimpleNamespace(secrets=tmp_path / "secrets.yml", write_file=Path.write_text),
        inventory_of_machines=lambda: SimpleNamespace(variables=lambda host: saved),
    )
    network_exceptions.bypass_proxies(cluster, rehearse())
    direct = yaml.safe_load(file.read_text())["proxy_environment"]["no_proxy"].split(",")
    assert {"own.test", "db", "10.0.1.11", "old.shop.test", "192.0.2.20"} <= set(direct)
    assert network_exceptions.controllers_proxies(cluster) == [("proxy.test", 3128)]


def test_a_driver_chooses_a_subnet_without_the_avoided_addresses(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    spec = ClusterSpec("shop", tmp_path / "shop", "", Path())
    usual = pick_subnets(spec, "libvirt")
    avoided = tuple(subnet.replace(".0/24", ".200") for subnet in usual)
    assert set(usual).isdisjoint(pick_subnets(replace(spec, avoided_addresses=avoided), "libvirt"))


def test_the_verdict_names_only_what_differs(cluster, rehearse, monkeypatch):
    usual = {"needed": [], "missing": [], "refusal": "", "shows_own_addresses": False}
    reports = {"a": usual, "b": usual | {"missing": ["2001:db8::2"]}, "c": "lost"}
    access = SimpleNamespace(run=lambda name, *_: Answer(0, json.dumps(reports[name]), ""))
    cluster.view = lambda sessions: ClusterView([Node(n, "", "", "") for n in reports], access)
    opened = dict.fromkeys("ab", Exceptions()) | {"c": Exceptions(proxies=("proxy.test",))}
    monkeypatch.setattr(network_exceptions, "read", lambda *_: opened)
    rehearsal = rehearse("a ip=192.0.2.1\nb ip=192.0.2.2\nc", limit="")
    assert network.differences(cluster, rehearsal, None) == [
        "b: the machine cannot take the address 2001:db8::2",
        "c: facts show the machine's own address, as the server's is missing or shared",
        "c: requests through the proxy proxy.test can reach the real servers",
    ]


def test_the_plan_lists_names_and_addresses_with_their_variables(cluster, rehearse):
    lines = network.notes(cluster, rehearse())
    assert "db answers to db, 10.0.2.12 (ansible_host)" in lines
    assert "old.shop.test, gate.shop.test, 192.0.2.13, 192.0.2.20" in lines[-2]
    many = "\n".join(f"web{n} private_ip=10.0.0.{n}" for n in range(1, 31))
    assert network.notes(cluster, rehearse(many, limit=""))[:-1] == [
        "web1 answers to web1, 10.0.0.1 (private_ip); likewise web2 to web30"
    ]


@pytest.mark.parametrize(
    ("failure", "hint"),
    [
        ("Timeout when waiting for 10.5.0.9:5432 to answer", "10.5.0.9 is in a private network"),
        ("connect to [fd00::9]:80: No route to host", "fd00::9 is in a private network"),
        ("<urlopen error [Errno 113] No route to host>", "private networks are closed"),
        ("Timeout when waiting for 192.0.2.13:22", "because old.shop.test has no machine"),
        ("Could not resolve host: old.shop.test", "because old.shop.test has no machine"),
        ("Failed to connect to 192.0.2.20 port 80", "several servers share it"),
        ("bind() to 10.5.0.9:80 failed (99: Cannot assign requested address)", "lacks 10.5.0.9"),
        ("Timeout when waiting for 10.0.2.12:5432", None),
        ("connect to db: No route to host", None),
        ("connect to 198.51.100.9: No route to host", None),
        ("syntax error near 10.5.0.9 for old.shop.test", None),
    ],
)
def test_a_failure_gets_a_hint_only_if_the_rehearsal_has_caused_it(rehearse, failure, hint):
    reason = network.reason(rehearse(), failure)
    assert hint in reason if hint else reason is None


@pytest.mark.parametrize(
    ("variables", "is_own"),
    [
        ("private_adress: 10.0.0.1", True),
        ("privateIp: 10.0.0.1", True),
        ("publicip: 10.0.0.1", True),
        ("private_v4: 10.0.0.1", True),
        ("internal_host: 10.0.0.1", True),
        ("floating_ip: 10.0.0.1", True),
        ("listen: '10.0.0.1:8080'", True),
        ("db_ip: 10.0.0.1", True),
        ("redis_ip: 10.0.0.1", False),
        ("api_host: 10.0.0.1", False),
        ("vpn_clients: [{name: phone, address4: 10.0.0.1}]", False),
        ("dhcp_hosts: [{ip: 10.0.0.1}]", False),
        ("ufw_rules: [{from_ip: 10.0.0.1}]", False),
    ],
)
def test_the_name_of_a_hosts_variable_tells_whose_address_it_has(rehearse, variables, is_own):
    db = rehearse("db1", {"host_vars/db1.yml": variables}, limit="").servers[0]
    assert list(network_addresses.added(db)) == ["10.0.0.1"] * is_own


@pytest.mark.parametrize("variables", ["nodes: [{name: db, ip: 10.0.0.1}]", "db_ip: 10.0.0.1"])
def test_a_variable_of_all_hosts_can_name_the_owner_of_an_address(rehearse, variables):
    servers = rehearse("web\ndb", {"group_vars/all.yml": variables}, limit="").servers
    assert [list(server.addresses) for server in servers] == [[], ["10.0.0.1"]]

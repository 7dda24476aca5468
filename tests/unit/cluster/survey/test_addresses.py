"""The addresses that servers get in a cluster, and those that are refused."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.model.declaration import DeclaredNode
from provision.cluster.model.request import ClusterRequest, apply
from provision.cluster.survey import addresses, docker, network
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.errors import UsageError
from provision.machines.driver import Endpoint
from provision.machines.registry import get_driver
from provision.machines.store import ClusterStore


@dataclass
class Server:
    """A server for a test. Nothing connects to it.

    Parameters:
        interfaces: as ``NAME=CIDR``. The first has the default route.
        login: its side of the SSH connection; by default, its first address.
        stored: its cluster address and its listen address, if it is a node already.
        joined: the address that the swarm and Consul advertise.
    """

    interfaces: str
    login: str = ""
    declared: str = ""
    stored: tuple[str, str] | None = None
    joined: str = ""
    network: Mapping[str, Any] = field(default_factory=dict)

    def survey(self, name: str) -> NodeSurvey:
        pairs = [word.split("=") for word in self.interfaces.split()]
        rows = [
            {"interface": i, "address": cidr, "is_up": True, "is_default": i == pairs[0][0]}
            for i, cidr in pairs
        ]
        return NodeSurvey(
            name,
            is_new=self.stored is None,
            swarm={"LocalNodeState": "active"} if self.joined else {},
            owner={"consul": bool(self.joined and self.stored)},
            network={
                "addresses": rows,
                "swarm": self.joined,
                "consul": self.joined,
                **self.network,
            },
        )


class Site:
    """The servers a, b, ..., as `up` sees them after the survey."""

    def __init__(self, folder: Path, *servers: Server) -> None:
        named = dict(zip("abcd", servers, strict=False))
        nodes, endpoints, self.stored = [], {}, {}
        for name, server in named.items():
            options = {"cluster-address": server.declared} if server.declared else {}
            nodes.append(DeclaredNode(name, 0, "static", options={"address": name, **options}))
            login = server.login or server.interfaces.split("=")[1].split("/")[0]
            address, listen = server.stored or (server.declared or login, "")
            endpoints[name] = Endpoint(name, "root", cluster_address=address, listen_address=listen)
            if server.stored:
                self.stored[name] = endpoints[name]
        declaration = apply(ClusterRequest(named=nodes), "lab")
        store, driver = ClusterStore(folder, "lab"), get_driver("static", {})
        self.cluster = Cluster(store, declaration, driver, {}, None, endpoints)
        self.survey = Survey({name: server.survey(name) for name, server in named.items()})

    def assign(self) -> list[addresses.ServerAddresses]:
        result = addresses.assign(self.cluster, self.survey, self.stored)
        network.refuse(self.cluster, self.survey)
        return result

    def refusal(self) -> str:
        with pytest.raises(UsageError) as caught:
            self.assign()
        return f"{caught.value.message}\n{caught.value.hint}"


def pair(interfaces: str, login: str = "", **more: Any) -> list[Server]:
    """Return two servers. ``N`` stands for their numbers, 1 and 2."""
    return [Server(interfaces.replace("N", n), login.replace("N", n), **more) for n in "12"]


@pytest.mark.parametrize(
    ("interfaces", "login", "expected"),
    [
        pytest.param("eth0=198.18.0.N/24", "", "198.18.0.N", id="public"),
        pytest.param("eth0=198.18.0.N/24 eth1=10.0.0.N/24", "", "10.0.0.N", id="private"),
        pytest.param("eth0=198.18.0.N/32 ens10=10.0.N.2/32", "", "10.0.N.2", id="single-addresses"),
        pytest.param("eth0=198.18.0.N/24 eth1=10.0.N.2/24", "", "198.18.0.N", id="not-shared"),
        pytest.param("eth0=10.0.N.5/24", "", "10.0.N.5", id="nat-in-two-zones"),
        pytest.param("eth0=10.0.N.5/24 wg0=100.64.0.N/32", "", "10.0.N.5", id="unused-vpn"),
        pytest.param(
            "eth0=192.168.1.N/24 wg0=100.64.0.N/32", "100.64.0.N", "100.64.0.N", id="login-by-vpn"
        ),
        pytest.param("eth0=10.0.2.15/24 eth1=192.168.56.N/24", "", "192.168.56.N", id="same-twice"),
        pytest.param("eth0=198.18.0.N/24 docker0=172.17.0.N/16", "", "198.18.0.N", id="bridge"),
        pytest.param("eth0=198.18.0.N/24 eth0=10.19.0.N/16", "", "198.18.0.N", id="anchor"),
        pytest.param("eth0=198.18.0.N/24", "127.0.0.1", "198.18.0.N", id="reverse-tunnel"),
        pytest.param("eth0=2001:db8::N/64 eth0=198.18.0.N/24", "", "198.18.0.N", id="dual-stack"),
        pytest.param("eth0=2001:db8::N/64 eth1=fd00::N/64", "", "fd00::N", id="ipv6-only"),
    ],
)
def test_a_new_cluster_listens_in_the_best_network(
    tmp_path: Path, interfaces: str, login: str, expected: str
) -> None:
    chosen = Site(tmp_path, *pair(interfaces, login)).assign()
    assert [(server.cluster_address, server.listen_address) for server in chosen] == [
        (expected.replace("N", n),) * 2 for n in "12"
    ]


@pytest.mark.parametrize(
    ("stored", "expected"),
    [
        (("10.0.0.1", "10.0.0.1"), ("10.0.0.2", "10.0.0.2")),
        (("198.18.0.1", ""), ("198.18.0.2", "")),
    ],
)
def test_a_later_server_follows_the_cluster_which_stays_as_it_is(
    tmp_path: Path, stored: tuple[str, str], expected: tuple[str, str]
) -> None:
    old, new = pair("eth0=198.18.0.N/24 eth1=10.0.0.N/24")
    site = Site(tmp_path, replace(old, stored=stored, joined=stored[0]), new)
    assert [(s.cluster_address, s.listen_address) for s in site.assign()] == [stored, expected]
    assert not list(addresses.changes(site.cluster, site.survey, site.stored))


def test_the_plan_names_the_restart_that_a_listen_address_needs(tmp_path: Path) -> None:
    old, new = pair("eth0=10.0.0.N/24")
    old = replace(old, stored=("10.0.0.1", "10.0.0.1"), network={"listen": "10.0.0.1"})
    site = Site(tmp_path, old, new)
    site.assign()
    changes = docker.changes(site.cluster, site.survey)
    assert [(change.verb, change.node) for change in changes] == [("restart", "b")]


def test_an_adopted_swarm_keeps_its_addresses(tmp_path: Path) -> None:
    member, new = pair("eth0=10.0.0.N/24 eth1=198.18.0.N/24")
    chosen = Site(tmp_path, replace(member, joined="198.18.0.1"), new).assign()
    assert [server.cluster_address for server in chosen] == ["198.18.0.1", "198.18.0.2"]


def test_an_adopted_consul_decides_if_the_swarm_has_another_address(tmp_path: Path) -> None:
    site = Site(tmp_path, Server("eth0=10.0.0.1/24 eth1=10.1.0.1/24", joined="10.0.0.1"))
    consul = {"origin": "foreign", "name": "a", "members": {"a": "10.1.0.1"}}
    survey = site.survey = Survey({"a": replace(site.survey.nodes["a"], consul=consul)})
    chosen = site.assign()
    assert chosen[0].cluster_address == "10.1.0.1"
    (warning,) = network.warnings(site.cluster, survey, chosen)
    assert "keeps the address 10.0.0.1" in warning


def test_a_public_address_behind_nat_is_not_bound(tmp_path: Path) -> None:
    (server,) = Site(tmp_path, Server("eth0=10.0.0.1/24", declared="198.18.0.1")).assign()
    assert (server.cluster_address, server.listen_address) == ("198.18.0.1", "10.0.0.1")


def test_a_declared_listen_address_must_receive_the_clusters_traffic(tmp_path: Path) -> None:
    def site(declared: str) -> Site:
        site = Site(tmp_path, Server("eth0=10.0.0.1/24 eth1=10.1.0.1/24", declared=declared))
        (node,) = site.cluster.declaration.nodes
        node = replace(node, options={**node.options, "listen-address": "10.1.0.1"})
        site.cluster.declaration = site.cluster.declaration.with_node(node)
        return site

    assert site("198.18.0.1").assign()[0].listen_address == "10.1.0.1"
    assert "does not arrive at 10.1.0.1" in site("10.0.0.1").refusal()


@pytest.mark.parametrize(("has_consul", "listen"), [(True, "10.0.0.1"), (False, "")])
def test_an_older_swarm_behind_nat_gets_an_address_that_consul_can_bind(
    tmp_path: Path, has_consul: bool, listen: str
) -> None:
    site = Site(
        tmp_path, Server("eth0=10.0.0.1/24", stored=("198.18.0.1", ""), joined="198.18.0.1")
    )
    site.cluster.declaration = replace(site.cluster.declaration, has_consul=has_consul)
    (server,) = site.assign()
    assert (server.cluster_address, server.listen_address) == ("198.18.0.1", listen)
    verbs = [change.verb for change in addresses.changes(site.cluster, site.survey, site.stored)]
    assert verbs == (["configure", "restart"] if listen else [])


def test_a_stored_address_that_could_never_work_is_replaced(tmp_path: Path) -> None:
    site = Site(tmp_path, Server("eth0=10.0.0.1/24", stored=("198.18.0.1", "")))
    site.assign()
    (change,) = addresses.changes(site.cluster, site.survey, site.stored)
    assert (change.old, change.new) == ("198.18.0.1", "10.0.0.1")


@pytest.mark.parametrize(
    ("declared", "message"),
    [
        ("10.0.0.9", "10.0.0.9 is on none of its interfaces"),
        ("web.example", "web.example is not an IP address"),
        ("0.0.0.0", "0.0.0.0 is not an IP address"),
        ("fd00::1", "are different versions of IP"),
    ],
)
def test_an_unusable_address_is_refused(tmp_path: Path, declared: str, message: str) -> None:
    first = Server("eth0=10.0.0.1/24 eth0=fd00::1/64", declared=declared)
    assert message in Site(tmp_path, first, Server("eth0=10.0.0.2/24")).refusal()


def test_an_address_changes_only_until_the_server_joins(tmp_path: Path) -> None:
    server = Server("eth0=10.0.0.1/24 eth1=10.1.0.1/24", declared="10.1.0.1")
    server.stored = ("10.0.0.1", "10.0.0.1")
    assert Site(tmp_path, server).assign()[0].listen_address == "10.1.0.1"
    joined = Site(tmp_path, replace(server, joined="10.0.0.1"))
    assert "a: 10.0.0.1 -> 10.1.0.1; Consul and the swarm advertise 10.0.0.1" in joined.refusal()
    silent = Site(tmp_path, server)
    silent.survey = Survey(silent={"a": "timed out"})
    assert "may have joined" in silent.refusal()


def test_a_removed_server_comes_back_at_another_address(tmp_path: Path) -> None:
    interfaces, leftover = "eth0=10.0.0.1/24 eth1=10.1.0.1/24", {"consul": "10.0.0.1"}
    site = Site(tmp_path, Server(interfaces, declared="10.1.0.1", network=leftover))
    site.survey = Survey({"a": replace(site.survey.nodes["a"], owner={"consul": True})})
    assert site.assign()[0].cluster_address == "10.1.0.1"


def test_an_address_can_return_to_the_one_that_is_advertised(tmp_path: Path) -> None:
    server = Server(
        "eth0=10.0.0.1/24 eth1=10.1.0.1/24", "", "10.0.0.1", ("10.1.0.1", ""), "10.0.0.1"
    )
    (chosen,) = Site(tmp_path, server).assign()
    assert (chosen.cluster_address, chosen.listen_address) == ("10.0.0.1", "")


def test_ipv6_needs_a_newer_docker_on_more_than_one_node(tmp_path: Path) -> None:
    old = pair("eth0=fd00::N/64", network={"docker_version": "20.10.24+dfsg1"})
    assert "need Docker 25 or later: a has Docker 20.10.24" in Site(tmp_path, *old).refusal()
    assert Site(tmp_path, old[0]).assign()
    assert Site(tmp_path, *pair("eth0=fd00::N/64", network={"docker_version": "26.1.5"})).assign()


def test_ipv6_is_refused_before_an_old_docker_is_installed(tmp_path: Path) -> None:
    site = Site(tmp_path, *pair("eth0=fd00::N/64", network={"docker_package": "20.10.24"}))
    site.survey = Survey(
        {n: replace(node, engine="absent") for n, node in site.survey.nodes.items()}
    )
    site.cluster.use_settings(None, {"docker_source": "distribution"})
    assert "a would get Docker 20.10.24" in site.refusal()


def test_a_bridge_that_would_hide_a_node_is_refused_until_docker_has_other_pools(
    tmp_path: Path,
) -> None:
    servers = Server("eth0=172.31.0.1/24 docker0=172.17.0.1/16"), Server("eth0=172.18.0.2/24")
    refusal = Site(tmp_path, *servers).refusal()
    assert "a: docker_gwbridge takes 172.18.0.0/16, which contains b" in refusal
    assert "base: 172.30.128.0/17" in refusal
    site = Site(tmp_path, *servers)
    pools = [{"base": "172.30.128.0/17", "size": 24}]
    site.cluster.use_settings(None, {"docker_daemon_options": {"default-address-pools": pools}})
    assert site.assign()


def test_text_from_a_node_never_becomes_an_address(tmp_path: Path) -> None:
    server = Server("eth0=fd00::1%$(id)/64 eth1=nonsense eth2=10.0.0.1/24", joined="fd00::1%{{x}}")
    server.login = "127.0.0.1"
    assert Site(tmp_path, server).assign()[0].cluster_address == "10.0.0.1"

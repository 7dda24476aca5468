"""Two servers with a public and a private interface become a cluster in the private network."""

import json
import socket
from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import ip_network

import pytest

from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import PACKAGES, command_line
from tests.integration.cluster.networks.lab import LabServer, NetworkLab, network_lab

pytestmark = [
    pytest.mark.node,
    pytest.mark.long,
    pytest.mark.cluster,
    pytest.mark.scenario,
    pytest.mark.timeout(900),
]

CLUSTER_PORTS = {2376, 2377, 7946, 8300, 8301, 8302, 8501}
OWN_RULES = (
    "table inet own { chain input { type filter hook input priority 0; tcp dport 81 drop; }; }"
)


@dataclass
class Site:
    lab: NetworkLab
    cluster: CommandLine
    destinations: list[str]

    @property
    def public(self) -> list[str]:
        return [destination.partition("@")[2] for destination in self.destinations]

    def inventory(self, addresses: list[str]) -> str:
        """Write an inventory with these cluster addresses, and return its path."""
        file = self.cluster.folder / "hosts.ini"
        rows = zip(self.lab.servers, self.public, addresses, strict=True)
        file.write_text(
            "".join(
                f"{server.name} ansible_host={host} ansible_user=root cluster_address={address}\n"
                for server, host, address in rows
            )
        )
        return str(file)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with network_lab(tmp_path_factory.mktemp("lab")) as lab:
        destinations = lab.with_public_interface()
        lab.on_each(lambda server: server.nft(OWN_RULES))
        # Docker's first pool, the network `services` and the first replacement are all taken.
        for network in ("10.0.0.0/24", "10.10.0.0/16", "10.255.7.0/24"):
            lab.servers[1].run(f"ip route add {network} dev eth1")
        yield Site(lab, command_line(tmp_path_factory.mktemp("workspace")), destinations)


def listeners(server: LabServer) -> set[tuple[str, int]]:
    """Return the addresses on which the cluster's ports listen, apart from UDP 4789."""
    sockets = [line.split()[4].rpartition(":") for line in server.run("ss -Hltnu").splitlines()]
    return {
        (host.strip("[]"), int(port)) for host, _, port in sockets if int(port) in CLUSTER_PORTS
    }


def is_open(address: str, port: int) -> bool:
    try:
        socket.create_connection((address, port), timeout=2).close()
    except OSError:
        return False
    return True


def test_plan_prefers_the_private_network_and_closes_the_overlay_port(site: Site) -> None:
    output = site.cluster.run("plan", *site.destinations, *PACKAGES).stdout
    for server, public in zip(site.lab.servers, site.public, strict=True):
        assert (
            f"{server.name}: cluster traffic uses {server.address} (eth0), because it is in a "
            f"private network that all servers share; other addresses: {public} (eth1)"
        ) in output
    assert "restrict UDP 4789 to the nodes" in " ".join(output.split())


def test_an_address_that_the_server_lacks_is_refused(site: Site) -> None:
    first, second = site.lab.servers
    result = site.cluster.run("up", site.inventory([second.address, first.address]), expect=2)
    assert f"the cluster_address {second.address} is on none of its interfaces" in result.stderr
    assert f"{first.address} (eth0)" in result.stderr
    assert not (site.cluster.state / "state.json").exists()


def test_the_ports_listen_only_in_the_private_network(site: Site) -> None:
    restriction = ("-e", "cluster_restrict_ports=true")
    result = site.cluster.run("up", *site.destinations, *PACKAGES, *restriction)
    assert f"cluster traffic uses {site.lab.servers[0].address}" in result.stdout + result.stderr
    site.cluster.run("bootstrap")
    assert not any(site.cluster.verify().values())
    manager, worker = site.lab.servers
    assert listeners(manager) == {(manager.address, port) for port in CLUSTER_PORTS} | {
        ("127.0.0.1", 2376),
        ("127.0.0.1", 8501),
    }
    assert {host for host, _ in listeners(worker)} == {worker.address, "127.0.0.1"}


def test_overlay_networks_avoid_the_routes_of_all_nodes(site: Site) -> None:
    networks = json.loads(site.lab.servers[0].run("docker network inspect ingress services"))
    for network in networks:
        subnet = ip_network(network["IPAM"]["Config"][0]["Subnet"])
        assert subnet.subnet_of(ip_network("10.254.0.0/16"))


def test_only_nodes_reach_the_restricted_ports(site: Site) -> None:
    manager = site.lab.servers[0]
    assert is_open(manager.address, 22)
    assert not is_open(manager.address, 2377)

    def dropped_datagrams() -> int:
        rules = manager.run("nft list table inet provision_ports")
        return int(rules.partition("udp dport")[2].partition("packets")[2].split()[0])

    before = dropped_datagrams()
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        sender.sendto(b"test", (site.public[0], 4789))
    assert dropped_datagrams() == before + 1


def test_another_cluster_address_is_refused_before_any_change(site: Site) -> None:
    state = (site.cluster.state / "state.json").read_text()
    for command in ("plan", "up"):
        errors = site.cluster.run(command, site.inventory(site.public), expect=2).stderr
        for server, public in zip(site.lab.servers, site.public, strict=True):
            assert f"{server.name}: {server.address} -> {public}; Consul and the swarm" in errors
        assert "node remove NAME" in errors
    assert (site.cluster.state / "state.json").read_text() == state


def test_down_removes_only_its_own_rules_and_names_what_keeps_running(site: Site) -> None:
    manager, worker = site.lab.servers
    worker.run("systemctl stop consul")
    result = site.cluster.run("down", "--yes")
    lines = (result.stdout + result.stderr).splitlines()
    assert any(worker.name in line and "Consul was not stopped" in line for line in lines)
    left = [line for line in lines if "left the cluster" in line]
    assert [manager.name in line for line in left] == [True]
    for server in site.lab.servers:
        tables = server.run("nft list tables")
        assert "inet own" in tables
        assert "provision" not in tables
        assert not server.run(
            "find /etc/systemd/system -name 'provision-ports*' -o -name 'cluster-a*'"
        )


def test_ipv6_is_refused_only_with_a_docker_that_has_no_overlay_for_it(site: Site) -> None:
    destinations = site.lab.ipv6_only()
    site.lab.on_each(lambda server: server.run("ip -4 address flush dev eth2"))
    is_old = "version 20.10" in site.lab.servers[0].run("dockerd --version")
    errors = site.cluster.run("plan", *destinations, "--no-consul", expect=2 * is_old).stderr
    assert ("overlay networks over IPv6 need Docker 25 or later" in errors) == is_old
    assert (f"{site.lab.servers[0].name} has Docker 20.10" in errors) == is_old

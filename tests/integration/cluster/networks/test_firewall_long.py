"""The advice works for each kind of firewall, and clusters recover from faults of the network."""

import re
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

import pytest

from provision.access.agent_nodes import AgentNodes
from provision.access.ports import PORTS
from provision.access.view import ClusterView, Node
from provision.transport.pool import SessionPool
from provision.verify.checks import network
from provision.verify.checks.firewall_advice import about_service_ports
from provision.verify.checks.paths import ESP, measure
from tests.data_keepers import IMAGE
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import PACKAGES, command_line
from tests.integration.cluster.networks.advice import follow_findings
from tests.integration.cluster.networks.lab import NetworkLab, network_lab

pytestmark = [pytest.mark.node, pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(1800)]

INSTALL = "apt-get update && apt-get install -y --no-install-recommends"

FIREWALLS = {
    "nftables": "nft 'table inet own { chain in { type filter hook input priority 0; "
    'iif "lo" accept; ct state established,related accept; tcp dport 22 accept; '
    "meta l4proto ipv6-icmp accept; meta l4proto tcp reject with tcp reset; reject; }; }'",
    "iptables": "for p in iptables ip6tables; do $p -A INPUT -p tcp --dport 22 -j ACCEPT; "
    "$p -A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT; $p -A INPUT -p 58 -j ACCEPT; "
    "$p -P INPUT DROP; done",
    "ufw": "ufw logging off; ufw allow 22/tcp && ufw deny 4789 && ufw --force enable",
    "firewalld": "systemctl start firewalld",
}


@contextmanager
def view_of(lab: NetworkLab, addresses: list[str]) -> Iterator[ClusterView]:
    """Yield a view of servers that are no cluster yet."""
    pairs = list(zip(lab.servers, addresses, strict=True))
    nodes = [Node(server.name, address, "manager", "server") for server, address in pairs]
    with SessionPool() as sessions:
        targets = {server.name: server.node.target for server in lab.servers}
        yield ClusterView(nodes, AgentNodes(targets, sessions))


def add_ipv6(lab: NetworkLab) -> list[str]:
    addresses = [f"fd00:28::{number}" for number, _ in enumerate(lab.servers, 1)]
    for server, address in zip(lab.servers, addresses, strict=True):
        server.run("echo 0 > /proc/sys/net/ipv6/conf/eth0/disable_ipv6")
        server.run(f"ip address add {address}/64 dev eth0 nodad")
    return addresses


@pytest.mark.parametrize("firewall", FIREWALLS)
def test_the_advice_opens_the_ports(
    tmp_path_factory: pytest.TempPathFactory, firewall: str
) -> None:
    with network_lab(tmp_path_factory.mktemp("lab")) as lab:
        first, second = lab.servers
        families = [server.address for server in lab.servers], add_ipv6(lab)
        second.run(f"command -v {firewall} || {{ {INSTALL} {firewall}; }}")
        second.run(FIREWALLS[firewall])
        for addresses in families:
            with view_of(lab, addresses) as view:
                measurement = measure(view, PORTS)
                assert {link.port for link in measurement.blocked} == set(PORTS)
                assert {link.sender.name for link in measurement.blocked} == {first.name}
                findings = "\n".join(map(str, network.blocked(view, measurement)))
                assert f"{second.name} must open these ports in {firewall}; " in findings
                follow_findings(findings, lab.servers)
                measurement = measure(view, PORTS)
                assert (measurement.blocked, measurement.failures) == ({}, [])
        container = second.run(
            f"docker run -d --network host {IMAGE} /bin/busybox httpd -f -p 8443"
        ).strip()
        for addresses in families:
            with view_of(lab, addresses) as view:
                advice = partial(about_service_ports, view, {second.name: [container]}, {})
                if addresses is families[0] or firewall == "iptables":
                    (line,) = advice()
                    assert f"{firewall} blocks 8443/tcp on {second.name}" in line
                    second.run(line.split("'")[1])
                assert list(advice()) == []
        socket.create_connection((second.address, 8443), 30).close()


def test_esp_and_small_interfaces_are_found(tmp_path_factory: pytest.TempPathFactory) -> None:
    with network_lab(tmp_path_factory.mktemp("lab")) as lab:
        first, second = lab.servers
        families = [server.address for server in lab.servers], add_ipv6(lab)
        second.run("ip link set dev eth0 mtu 1420")
        second.nft("""table inet own { chain inbound {
            type filter hook input priority 0; meta l4proto esp drop;
        }; }""")
        for addresses, mtu in zip(families, (1420, 1400), strict=True):
            with view_of(lab, addresses) as view:
                measurement = measure(view, [*PORTS, ESP], mtu=1500)
                assert measurement.mtu == mtu
                findings = "\n".join(map(str, network.blocked(view, measurement)))
                assert f"{first.name} cannot reach {second.name} on ESP" in findings
                follow_findings(findings, lab.servers)
                assert not measure(view, [ESP]).blocked


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NetworkLab]:
    with network_lab(tmp_path_factory.mktemp("lab")) as lab:
        yield lab


@pytest.fixture(scope="module")
def cli(site: NetworkLab, tmp_path_factory: pytest.TempPathFactory) -> CommandLine:
    cluster = command_line(tmp_path_factory.mktemp("workspace"))
    cluster.run("up", *site.destinations, *PACKAGES, "--yes")
    return cluster


@pytest.mark.scenario
def test_bootstrap_recovers_from_a_failed_first_join(site: NetworkLab, cli: CommandLine) -> None:
    site.deny_by_default()
    assert cli.run("bootstrap", "--skip-network-check", expect=None).returncode != 0
    assert site.servers[1].run("docker info -f '{{.Swarm.LocalNodeState}}'") == "error\n"
    status = cli.run("status", expect=None).stdout
    assert f"cannot reach {site.servers[0].name} on TCP 2377" in status
    site.on_each(lambda server: server.run("nft delete table inet filter"))
    cli.run("bootstrap")
    cli.verify()


@pytest.mark.scenario
def test_both_fixes_for_an_existing_network_work(site: NetworkLab, cli: CommandLine) -> None:
    cli.run("bootstrap")
    site.narrow_path(1400)
    checks = cli.verify("-k", "mtu or overlay", expect=2)
    for name in ("swarm: mtu", "swarm: overlay"):
        assert "too large: ingress (1500), services (1500)" in checks[name]
    lower, *recreate = re.findall("`(.*?)`", checks["swarm: mtu"])
    site.on_each(lambda server: server.run(lower))
    cli.verify("-k", "mtu or overlay")

    site.on_each(lambda server: server.run("ip link set dev eth0 mtu 1500"))
    for command in recreate:
        words = command.split()[1:]
        if words[0] == "docker":  # Docker asks before it removes the ingress network.
            site.servers[0].run(
                f"for n in 1 2 3 4 5; do yes | {' '.join(words)} && exit; sleep 2; done; false"
            )
        else:
            cli.run(*words)
    cli.verify("-k", "mtu or overlay")

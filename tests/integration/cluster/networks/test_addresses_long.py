"""Clusters behind NAT and with IPv6 only, and addresses that change or come late."""

import json
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import PACKAGES, command_line
from tests.integration.cluster.networks.lab import NetworkLab, network_lab
from tests.integration.cluster.networks.test_addresses import Site, is_open, listeners
from tests.software import DOCKER_REPOSITORY
from tests.waiting import eventually

pytestmark = [pytest.mark.node, pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(1800)]

# The servers cannot download anything once they have lost their IPv4 addresses.
_MONITORING = """
set -e
export DEBIAN_FRONTEND=noninteractive
install='apt-get install --yes --no-install-recommends -o Dpkg::Options::=--force-confold'
apt-get update
$install prometheus prometheus-node-exporter openssl
systemctl stop prometheus prometheus-node-exporter
"""
_NEWER_DOCKER = """
systemctl stop docker.socket docker
sed -i s/bookworm/trixie/g $(grep -rl bookworm /etc/apt/sources.list*)
apt-get update
$install docker.io docker-cli containerd runc
systemctl restart containerd docker
"""


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[NetworkLab]:
    with network_lab(tmp_path / "lab") as lab:
        yield lab


@pytest.fixture
def cluster(tmp_path: Path) -> CommandLine:
    return command_line(tmp_path)


def form(cluster: CommandLine, *arguments: str, sources: Sequence[str] = PACKAGES) -> str:
    """Run the three main commands, and return the output of `up`."""
    result = cluster.run("up", *arguments, *sources)
    cluster.run("bootstrap")
    assert not any(cluster.verify().values())
    return result.stdout + result.stderr


def swarm_addresses(lab: NetworkLab) -> list[str]:
    return [server.run("docker info -f '{{.Swarm.NodeAddr}}'").strip() for server in lab.servers]


def test_servers_behind_nat_use_their_private_addresses(
    lab: NetworkLab, cluster: CommandLine
) -> None:
    form(cluster, *lab.behind_nat())
    assert swarm_addresses(lab) == [server.address for server in lab.servers]
    assert "nothing would change" in cluster.run("plan", *PACKAGES).stdout


def test_a_public_address_behind_nat_is_advertised_but_not_bound(
    lab: NetworkLab, cluster: CommandLine
) -> None:
    site = Site(lab, cluster, lab.behind_nat())
    # As in a cloud, the other servers see the public address as the sender.
    for server, public in zip(lab.servers, site.public, strict=True):
        lab.router.run(
            f"nft insert rule ip lab_nat outbound ip saddr {server.address} snat to {public}"
        )
        server.run(f"ip route replace {public.rpartition('.')[0]}.0/24 via {lab.router.address}")
    lab.router.run(
        "sysctl -w net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0"
    )
    output = form(cluster, site.inventory(site.public))
    assert f"{site.public[0]}, which NAT has to forward to {lab.servers[0].address}" in output
    assert swarm_addresses(lab) == site.public
    assert {host for host, _ in listeners(lab.servers[0])} == {lab.servers[0].address, "127.0.0.1"}


def test_servers_with_ipv6_only_form_a_cluster(lab: NetworkLab, cluster: CommandLine) -> None:
    script = _MONITORING if DOCKER_REPOSITORY else _MONITORING + _NEWER_DOCKER
    lab.on_each(lambda server: server.run(script, timeout=900))
    destinations = lab.ipv6_only()
    form(cluster, *destinations, "-e", "cluster_restrict_ports=true", sources=())
    assert swarm_addresses(lab) == [text.partition("@")[2].strip("[]") for text in destinations]
    assert "nothing would change" in cluster.run("plan").stdout
    cluster.run("monitoring", "install")
    eventually(lambda: not any(cluster.verify(expect=None).values()), "all targets are up")


def test_an_address_changes_before_the_server_joins_or_after_it_has_left(
    tmp_path: Path, cluster: CommandLine
) -> None:
    with network_lab(tmp_path / "lab", 3) as lab:
        site = Site(lab, cluster, lab.with_public_interface())
        private = [server.address for server in lab.servers]
        cluster.run("up", *site.destinations, *PACKAGES)
        inventory = site.inventory(site.public)
        changes = json.loads(cluster.run("plan", inventory, *PACKAGES, "--json").stdout)["changes"]
        moves = [(c["old"], c["new"]) for c in changes if c.get("setting") == "cluster_address"]
        assert moves == list(zip(private, site.public, strict=True))
        form(cluster, inventory, "--yes")
        assert swarm_addresses(lab) == site.public

        # The refusal of a later change names this way. All three servers are managers.
        cluster.wait_until_healthy()
        cluster.run("node", "remove", lab.servers[2].name, "--yes", "--force")
        # The lab has no routes between its networks, so the new address is in the same one.
        addresses = [*site.public[:2], f"{site.public[2].rpartition('.')[0]}.113"]
        lab.servers[2].run(f"ip address add {addresses[2]}/24 dev eth1")
        cluster.run("up", site.inventory(addresses), *PACKAGES, "--managers", "3", "--yes")
        refusal = cluster.run("bootstrap", expect=None)
        assert refusal.returncode
        assert f"add `src {addresses[2]}` to its route" in refusal.stdout + refusal.stderr
        subnet = f"{addresses[2].rpartition('.')[0]}.0/24"
        lab.servers[2].run(f"ip route change {subnet} dev eth1 src {addresses[2]}")
        form(cluster)
        assert swarm_addresses(lab) == addresses


def test_the_restriction_follows_nodes_and_outlasts_a_reboot(
    lab: NetworkLab, cluster: CommandLine
) -> None:
    site = Site(lab, cluster, lab.with_public_interface())
    manager, worker = lab.servers
    form(cluster, site.destinations[0], "-e", "cluster_restrict_ports=true")

    def rules() -> str:
        return manager.run("nft list table inet provision_ports", check=False)

    def worker_reaches_manager() -> bool:
        script = f"timeout 2 bash -c '</dev/tcp/{manager.address}/2377' && echo open"
        return bool(worker.run(script, check=False))

    assert not worker_reaches_manager()
    assert "it is in the network of the other nodes" in form(cluster, *site.destinations)
    assert worker_reaches_manager()

    manager.run("nft delete table inet provision_ports")
    assert "does not restrict" in cluster.run("verify", "-k", "restriction", expect=2).stdout
    cluster.run("up", *PACKAGES)
    assert rules()
    manager.run("systemctl restart nftables")
    eventually(rules, "the rules are back")

    subprocess.run(["docker", "restart", manager.name], check=True)
    eventually(rules, "the rules are loaded")
    cluster.wait_until_healthy()

    cluster.run("node", "remove", worker.name, "--yes")
    assert not worker_reaches_manager()
    assert "provision" not in worker.run("nft list tables")

    cluster.run("up", *PACKAGES, "-e", "cluster_restrict_ports=false")
    assert not rules()
    assert is_open(manager.address, 2377)


def test_docker_and_consul_wait_for_an_address_that_comes_late(
    lab: NetworkLab, cluster: CommandLine
) -> None:
    form(cluster, *lab.with_public_interface())
    manager = lab.servers[0]
    address = manager.run("ip -o -4 address show dev eth0").split()[3]
    manager.run(
        f"systemctl stop consul docker.socket docker; ip address del {address} dev eth0; "
        "systemctl start --no-block docker.socket docker consul"
    )
    state = "systemctl show --value --property SubState docker"
    eventually(lambda: manager.run(state).strip() == "start-pre", "Docker waits")
    restarts = "systemctl show --value --property NRestarts consul"
    eventually(lambda: int(manager.run(restarts)) > 5, "Consul has outlasted its start limit")
    manager.run(f"ip address add {address} dev eth0")
    cluster.wait_until_healthy()


def test_an_adopted_swarm_and_a_reclaimed_cluster_keep_their_addresses(
    lab: NetworkLab, cluster: CommandLine
) -> None:
    site = Site(lab, cluster, lab.with_public_interface())
    lab.servers[0].run(f"docker swarm init --advertise-addr {site.public[0]}")
    assert "because the swarm advertises it" in form(cluster, *lab.destinations)
    assert swarm_addresses(lab) == site.public
    before = listeners(lab.servers[0])

    shutil.rmtree(cluster.state)
    cluster.run("cluster", "reclaim", *lab.destinations, "--yes")
    cluster.wait_until_healthy()
    assert listeners(lab.servers[0]) == before

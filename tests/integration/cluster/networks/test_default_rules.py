"""What a machine next to two servers reaches without any setting. The tests build on each other."""

import subprocess
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from tests.data_keepers import IMAGE
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import PACKAGES, command_line
from tests.integration.cluster.networks.lab import LabServer, network_lab
from tests.integration.command_line import changes
from tests.waiting import eventually

pytestmark = [
    pytest.mark.node,
    pytest.mark.long,
    pytest.mark.cluster,
    pytest.mark.scenario,
    pytest.mark.timeout(900),
]

# The owner forwards to a network of their own, as for a VPN or for VMs.
OWN_NETWORK = """
set -e
iptables -P FORWARD ACCEPT
ip netns add own
ip link add own0 type veth peer name own1 netns own
ip address add 10.77.0.1/24 dev own0 && ip link set own0 up
ip -n own address add 10.77.0.2/24 dev own1 && ip -n own link set own1 up
ip -n own route add default via 10.77.0.1
ip netns exec own busybox httpd -p 80 -h /etc
"""
TUNNEL = (
    "ip link add tunnel type vxlan id 42 remote {peer} dstport 4789 && "
    "ip address add 10.78.0.{number}/24 dev tunnel && ip link set tunnel up"
)
WEB = f"{IMAGE} sh -c 'httpd -p 81 -h /etc && exec httpd -f -p 80 -h /etc'"


@dataclass
class Site:
    cluster: CommandLine
    manager: LabServer
    worker: LabServer
    neighbor: LabServer

    def reaches(self, address: str, port: int) -> bool:
        """Return whether the neighbor gets a connection."""
        script = f"timeout 2 bash -c '</dev/tcp/{address}/{port}' && echo open"
        return bool(self.neighbor.run(script, check=False))

    def rules(self) -> str:
        return self.manager.run("nft list table inet provision_ports", check=False)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with network_lab(tmp_path_factory.mktemp("lab")) as lab:
        cluster = command_line(tmp_path_factory.mktemp("workspace"))
        manager, worker, neighbor = *lab.servers, lab.router
        worker.run("apt-get purge -y nftables")
        manager.run(TUNNEL.format(peer=neighbor.address, number=1))
        neighbor.run(TUNNEL.format(peer=manager.address, number=2))
        cluster.run("up", *lab.destinations, *PACKAGES, "-e", "consul_dns=true", "--yes")
        cluster.run("bootstrap", "-e", "consul_dns=true")
        yield Site(cluster, manager, worker, neighbor)


def test_the_cluster_works_and_converges(site: Site) -> None:
    assert not any(site.cluster.verify().values())
    result = site.cluster.run("bootstrap", "-e", "consul_dns=true")
    assert changes(result.stdout) == 0
    assert "restricted" not in result.stdout + result.stderr
    assert "nothing would change" in site.cluster.run("plan", "-e", "consul_dns=true").stdout


def test_only_nodes_and_the_owners_tunnel_reach_the_overlay_port(site: Site) -> None:
    def dropped_datagrams() -> int:
        return int(site.rules().partition("counter packets")[2].split()[0])

    send = f"bash -c 'echo test >/dev/udp/{site.manager.address}/4789'"
    site.worker.run(send)
    assert site.reaches("10.78.0.1", 22)
    assert dropped_datagrams() == 0
    site.neighbor.run(send)
    assert dropped_datagrams() == 1
    assert site.reaches(site.manager.address, 22)
    assert site.reaches(site.manager.address, 2377)


def test_a_route_through_a_node_leads_only_to_published_ports(site: Site) -> None:
    manager = site.manager
    manager.run(OWN_NETWORK)
    manager.run(f"docker run --detach --name web --publish 8080:80 {WEB}")
    manager.run(
        "docker service create --name task --network services --constraint node.role==manager "
        f"--endpoint-mode dnsrr --publish mode=host,published=8081,target=80 {WEB}"
    )
    listing = "{{range .Containers}}{{.IPv4Address}} {{.Name}}{{println}}{{end}}"
    rows = manager.run(f"docker network inspect -f '{listing}' bridge docker_gwbridge")
    lines = [line for line in rows.splitlines() if line and "ingress" not in line]
    containers = [line.partition("/")[0] for line in lines]
    assert len(containers) == 2
    name_server = manager.run("ip -o -4 address show docker0").split()[3].partition("/")[0]
    site.neighbor.run("systemctl stop docker.socket docker; ip link delete docker0; true")
    for address in (*containers, name_server, "10.77.0.2"):
        site.neighbor.run(f"ip route add {address} via {manager.address}")
    private = [*((address, 81) for address in containers), (name_server, 53)]

    assert not any(site.reaches(*target) for target in private)
    assert site.reaches(manager.address, 8080) and site.reaches(manager.address, 8081)
    assert site.reaches("10.77.0.2", 80)
    inside = f"nc -w 2 {site.neighbor.address} 22 </dev/null; nslookup consul.service.consul; true"
    answers = manager.run(f"docker exec web sh -c '{inside}'")
    assert "SSH-" in answers and manager.address in answers

    options = ("-e", "consul_dns=true", "-e")
    site.cluster.run("up", *options, f"cluster_allow_from={site.neighbor.address}")
    assert site.reaches(name_server, 53)
    # Docker 28 and later close these routes too.
    if int(manager.run("docker version -f '{{.Server.Version}}'").partition(".")[0]) < 28:
        assert all(site.reaches(*target) for target in private)
    site.cluster.run("up", *options, '{"cluster_allow_from": []}')
    assert not site.reaches(name_server, 53)


def test_the_rules_outlast_a_reboot_follow_nodes_and_end_with_the_cluster(site: Site) -> None:
    site.manager.run("docker service rm task; docker rm --force web")
    subprocess.run(["docker", "restart", site.manager.name], check=True)
    eventually(site.rules, "the rules are loaded")
    site.cluster.wait_until_healthy()
    site.cluster.run("node", "remove", site.worker.name, "--yes")
    assert f"ip saddr {site.manager.address} accept" in site.rules()
    assert "provision" not in site.worker.run("nft list tables")
    site.cluster.run("down", "--yes")
    assert not site.rules()

"""Two servers with a default-deny firewall and a narrow path become a cluster."""

import json
from collections.abc import Iterator

import pytest

from tests import data_keepers
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import PACKAGES, command_line
from tests.integration.cluster.networks.advice import follow_error, follow_findings
from tests.integration.cluster.networks.lab import LabServer, NetworkLab, network_lab

pytestmark = [
    pytest.mark.node,
    pytest.mark.long,
    pytest.mark.cluster,
    pytest.mark.scenario,
    pytest.mark.timeout(900),
]

STACK = f"""
services:
  idle:
    image: {data_keepers.IMAGE}
    deploy: {{replicas: 0, endpoint_mode: dnsrr}}
    networks: [default, own]
networks:
  own:
    driver_opts: {{com.docker.network.driver.mtu: "1300"}}
"""


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NetworkLab]:
    with network_lab(tmp_path_factory.mktemp("lab")) as lab:
        lab.deny_by_default()
        lab.narrow_path(1400)
        yield lab


@pytest.fixture(scope="module")
def cli(site: NetworkLab, tmp_path_factory: pytest.TempPathFactory) -> CommandLine:
    cluster = command_line(tmp_path_factory.mktemp("workspace"))
    cluster.run("up", *site.destinations, *PACKAGES, "--yes")
    return cluster


def mtus(manager: LabServer) -> dict[str, str | None]:
    output = manager.run("docker network inspect $(docker network ls -q -f driver=overlay)")
    option = "com.docker.network.driver.mtu"
    return {row["Name"]: row["Options"].get(option) for row in json.loads(output)}


def test_bootstrap_names_the_blocked_ports_before_it_forms_anything(
    site: NetworkLab, cli: CommandLine
) -> None:
    first, second = site.servers
    error = cli.run("bootstrap", expect=None).stderr
    assert f"{second.name} cannot reach {first.name} on TCP 2376, 2377, 7946, 8300, 8301" in error
    assert f"{first.name} cannot reach {second.name} on TCP 2376, 7946, 8301" in error
    assert "UDP 4789, 7946, 8301" in error
    for server in site.servers:
        assert server.run("docker info -f '{{.Swarm.LocalNodeState}}'") == "inactive\n"
        assert server.run("systemctl is-active consul", check=False) == "inactive\n"
        assert server.run("ss -Hwan") == ""
    follow_error(error, site.servers)


def test_the_advice_lets_the_cluster_form_with_the_paths_mtu(
    site: NetworkLab, cli: CommandLine
) -> None:
    assert "MTU 1400" in cli.run("bootstrap").stdout
    assert mtus(site.servers[0]) == {"ingress": "1400", "services": "1400"}
    checks = cli.verify()
    assert checks["machine: ports"] == checks["swarm: mtu"] == checks["swarm: overlay"] == ""


def test_new_networks_of_a_stack_get_the_mtu_unless_they_set_one(
    site: NetworkLab, cli: CommandLine
) -> None:
    (cli.folder / "app.yml").write_text(STACK)
    cli.run("deploy", "stack", "app", "-c", str(cli.folder / "app.yml"), "--detach")
    networks = mtus(site.servers[0])
    assert (networks["app_default"], networks["app_own"]) == ("1400", "1300")


def test_the_overlay_check_names_a_blocked_port_and_the_pair(
    site: NetworkLab, cli: CommandLine
) -> None:
    first, second = site.servers
    second.nft("""table inet own { chain inbound {
        type filter hook input priority 5; udp dport 4789 drop;
    }; }""")
    result = cli.run("verify", "-k", "overlay", expect=2)
    assert f"{first.name} cannot reach {second.name} on UDP 4789;" in result.stdout
    assert "bootstrap" not in result.stdout + result.stderr
    follow_findings(result.stdout, site.servers)
    assert cli.verify("-k", "ports")["machine: ports"] == ""

"""Every command works on servers that only `ssh ALIAS` reaches, through a bastion's alias."""

import json
import os
import signal
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.connections import tunnels
from provision.machines.driver import ENGINE_PORT
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import PACKAGES, command_line
from tests.integration.cluster.networks import clients
from tests.integration.cluster.networks.lab import NetworkLab, network_lab
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NetworkLab]:
    with network_lab(tmp_path_factory.mktemp("servers")) as lab:
        yield lab


@pytest.fixture(scope="module")
def cluster(lab: NetworkLab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[CommandLine]:
    cluster = command_line(tmp_path_factory.mktemp("workspace"))
    try:
        cluster.run("up", *lab.behind_bastion(), *PACKAGES)
        cluster.run("bootstrap")
        yield cluster
    finally:
        if cluster.state.exists():
            cluster.run("down", "--forget", "--yes", expect=None)


@pytest.fixture
def first(lab: NetworkLab) -> str:
    return lab.servers[0].name


def test_the_cluster_is_healthy(cluster: CommandLine, lab: NetworkLab) -> None:
    cluster.run("verify")
    names = [node["name"] for node in cluster.wait_until_healthy()["nodes"]]
    assert names == [server.name for server in lab.servers]
    members = cluster.run("consul", "members").stdout
    assert all(name in members for name in names)


def test_ssh_and_scp_reach_the_servers(
    cluster: CommandLine, lab: NetworkLab, first: str, tmp_path: Path
) -> None:
    second = lab.servers[1].name
    assert cluster.run("ssh", first, "hostname; exit 7", expect=7).stdout == f"{first}\n"
    (tmp_path / "file").write_text("content")
    cluster.run("scp", str(tmp_path / "file"), f"{first}:/root/a b")
    cluster.run("scp", f"root@{first}:/root/a b", f"{second}:/root/copy")
    assert lab.servers[1].run("cat /root/copy") == "content"


def test_docker_reads_local_files_and_leaves_no_tunnel(
    cluster: CommandLine, first: str, tmp_path: Path
) -> None:
    (tmp_path / "file").write_text("content")
    cluster.run("docker", "config", "create", "local", str(tmp_path / "file"))
    template = "{{.Name}} {{.DockerVersion}} {{.Error}}"
    rows = [
        line.split() for line in cluster.run("machine", "ls", "-f", template).stdout.splitlines()
    ]
    assert [(row[1][0], row[2:]) for row in rows] == [("v", [])] * 2
    assert "no tunnel is open" in cluster.run("env", "--close").stderr


def test_env_prints_a_tunnel_that_later_commands_reuse(cluster: CommandLine, first: str) -> None:
    variables = clients.exported(cluster, "env", first)
    url = variables["DOCKER_HOST"]
    assert url.startswith("tcp://127.0.0.1:") and variables["DOCKER_TLS_VERIFY"] == "1"
    assert clients.engine_name(variables) == first
    tunnel = open_tunnel(cluster, first)
    assert cluster.run("machine", "url", first).stdout.strip() == url
    assert f"-H={url}" in cluster.run("machine", "config", first).stdout
    assert json.loads(cluster.run("machine", "inspect", first).stdout)["URL"] == url
    assert open_tunnel(cluster, first) == tunnel
    with pytest.MonkeyPatch.context() as environment:
        environment.setenv("DOCKER_HOST", url)
        assert cluster.run("machine", "active").stdout.strip() == first


def test_a_dead_tunnel_is_replaced_at_the_same_port(cluster: CommandLine, first: str) -> None:
    variables = clients.exported(cluster, "env", first)
    check = ["ssh", "-S", open_tunnel(cluster, first).control_socket, "-O", "check", "tunnel"]
    answer = subprocess.run(check, capture_output=True, text=True, check=True).stderr
    os.kill(int(answer.partition("pid=")[2].partition(")")[0]), signal.SIGKILL)
    eventually(lambda: not clients.is_listening(variables["DOCKER_HOST"]), "the tunnel has ended")
    assert cluster.run("machine", "url", first).stdout.strip() == variables["DOCKER_HOST"]
    assert clients.engine_name(variables) == first


def test_a_closed_tunnel_moves_if_its_port_is_taken(cluster: CommandLine, first: str) -> None:
    url = cluster.run("machine", "url", first).stdout.strip()
    closing = cluster.run("env", "--unset", "--close", "--shell", "bash")
    assert "unset DOCKER_HOST" in closing.stdout
    assert closing.stderr == f"closed the tunnel to {first}\n"
    eventually(lambda: not clients.is_listening(url), "the tunnel has ended")
    with socket.create_server(("127.0.0.1", urlsplit(url).port)):
        variables = clients.exported(cluster, "env", first)
    assert variables["DOCKER_HOST"] != url
    assert clients.engine_name(variables) == first


def test_consul_env_prints_a_tunnel(cluster: CommandLine, first: str) -> None:
    variables = clients.exported(cluster, "consul", "env")
    assert first in clients.consul(variables, "/v1/catalog/nodes")


def test_the_tunnel_of_consul_ui_ends_with_a_killed_command(cluster: CommandLine) -> None:
    with clients.consul_ui(cluster) as (url, _):
        assert ":8300" in clients.get(url.replace("/ui/", "/v1/status/leader"))
    eventually(lambda: not clients.is_listening(url), "the tunnel has ended")


def test_a_server_that_forbids_forwarding_is_explained(
    cluster: CommandLine, lab: NetworkLab, first: str
) -> None:
    server, file = lab.servers[0], "/etc/ssh/sshd_config.d/00-forwarding.conf"
    cluster.run("env", "--close")
    server.run(f"echo AllowTcpForwarding no > {file}; systemctl restart ssh")
    try:
        for command in (("env", first), ("consul", "ui")):
            refused = cluster.run(*command, expect=1)
            assert "AllowTcpForwarding" in refused.stderr and not refused.stdout
        assert first in cluster.run("docker", "node", "ls").stdout
    finally:
        server.run(f"rm {file}; systemctl restart ssh")


def test_a_bastion_that_is_down_is_named_as_the_cause(
    cluster: CommandLine, lab: NetworkLab, first: str
) -> None:
    lab.router.run("systemctl stop ssh")
    try:
        for command in (("env", first), ("machine", "url", first), ("docker", "ps")):
            refused = cluster.run(*command, expect=None)
            assert refused.returncode and not refused.stdout
            assert f"jump host {lab.router.address} port 22: connection refused" in refused.stderr
            assert "bootstrap" not in refused.stderr and "machine provision" not in refused.stderr
    finally:
        lab.router.run("systemctl start ssh")


def test_down_closes_the_tunnels(cluster: CommandLine, first: str) -> None:
    urls = [
        cluster.run("machine", "url", first).stdout.strip(),
        clients.exported(cluster, "consul", "env")["CONSUL_HTTP_ADDR"],
    ]
    assert all(map(clients.is_listening, urls))
    folder = open_tunnel(cluster, first).folder
    cluster.run("down", "--yes")
    eventually(lambda: not any(map(clients.is_listening, urls)), "the tunnels have ended")
    assert not folder.exists()


def open_tunnel(cluster: CommandLine, node: str) -> tunnels.Tunnel:
    store = Cluster.open(cluster.folder / ".provision", cluster.cluster).store
    tunnel = tunnels.running(store, node, ENGINE_PORT)
    assert tunnel is not None
    return tunnel

"""An inventory names the jump host, and its user has a sudo password and a chatty login script."""

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from provision.inventory.vault import Vault
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import PACKAGES, command_line
from tests.integration.cluster.networks import clients
from tests.integration.cluster.networks.lab import NetworkLab, network_lab
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.scenario,
    pytest.mark.long,
    pytest.mark.timeout(1200),
]

PASSWORD = "two w0rds$"
ADD_USER = f"""
useradd --create-home --shell /bin/bash ops
echo 'ops:{PASSWORD}' | chpasswd
echo 'ops ALL=(ALL) ALL' > /etc/sudoers.d/ops
cp -r /root/.ssh /home/ops/ && chown -R ops: /home/ops/.ssh
echo 'echo Welcome' > /home/ops/.bashrc
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NetworkLab]:
    with network_lab(tmp_path_factory.mktemp("servers")) as lab:
        lab.behind_bastion()
        lab.on_each(lambda server: server.run(ADD_USER))
        yield lab


@pytest.fixture(scope="module")
def cluster(lab: NetworkLab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[CommandLine]:
    cluster = command_line(tmp_path_factory.mktemp("workspace"))
    hosts = "".join(f"{server.name} ansible_host={server.address}\n" for server in lab.servers)
    (cluster.folder / "hosts.ini").write_text(
        f"{hosts}[all:vars]\nansible_user=ops\nansible_become_password='{PASSWORD}'\n"
        "ansible_ssh_common_args='-o ProxyJump=bastion'\n"
    )
    try:
        cluster.run("up", "hosts.ini", *PACKAGES)
        cluster.run("bootstrap")
        yield cluster
    finally:
        if cluster.state.exists():
            cluster.run("down", "--forget", "--yes", expect=None)


@pytest.fixture
def first(lab: NetworkLab) -> str:
    return lab.servers[0].name


def test_the_cluster_is_reached_through_the_jump_host(cluster: CommandLine, first: str) -> None:
    cluster.run("verify")
    assert cluster.run("ssh", first, "whoami").stdout.split() == ["Welcome", "ops"]
    assert first in cluster.run("consul", "members").stdout
    assert clients.engine_name(clients.exported(cluster, "env", first)) == first


def test_a_docker_context_uses_the_tunnel(cluster: CommandLine, first: str) -> None:
    assert clients.engine_name(clients.exported(cluster, "env", "--context", first)) == first


def test_backups_are_complete(
    cluster: CommandLine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PROVISION_PASSPHRASE", PASSWORD)
    assert "Index" in cluster.run("consul", "backup", str(tmp_path / "consul.snap")).stdout
    cluster.run("swarm", "backup", str(tmp_path / "swarm.tar.gz"))
    archive = Vault({"default": PASSWORD}).decrypt_bytes((tmp_path / "swarm.tar.gz").read_bytes())
    names = subprocess.check_output(["tar", "-tzf", "-"], input=archive).decode()
    assert "swarm" in names
    cluster.wait_until_healthy()


def test_a_grant_is_checked_on_each_engine(cluster: CommandLine) -> None:
    cluster.run("cluster", "grant", "ann")


def test_a_stack_is_deployed(cluster: CommandLine, first: str) -> None:
    assert f"{first} -N" in cluster.run("deploy", "example", "web").stdout
    cluster.run("deploy", "rm", "--yes", "web")


def test_the_sudo_password_opens_the_socket_if_forwarding_is_forbidden(
    cluster: CommandLine, lab: NetworkLab, first: str
) -> None:
    server, file = lab.servers[0], "/etc/ssh/sshd_config.d/00-forwarding.conf"
    cluster.run("env", "--close")
    server.run(f"echo AllowTcpForwarding no > {file}; systemctl restart ssh")
    try:
        assert first in cluster.run("docker", "node", "ls").stdout
        server.run("echo ops:another | chpasswd")
        refused = cluster.run("docker", "node", "ls", expect=1)
        assert "the password is wrong" in refused.stderr
        # sudo no longer reads the password, which must not become the program's input.
        server.run("echo 'ops ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/ops")
        assert first in cluster.run("docker", "node", "ls").stdout
    finally:
        server.run(f"rm {file}; systemctl restart ssh; echo 'ops:{PASSWORD}' | chpasswd")


def test_a_login_password_opens_the_tunnel(
    cluster: CommandLine, lab: NetworkLab, tmp_path: Path
) -> None:
    server = lab.servers[1]
    server.run(
        "echo PasswordAuthentication yes > /etc/ssh/sshd_config.d/00-password.conf; "
        "systemctl restart ssh; mv /home/ops/.ssh /home/ops/keys"
    )
    (tmp_path / "password").write_text(PASSWORD)
    try:
        option = ("--connection-password-file", str(tmp_path / "password"))
        variables = clients.exported(cluster, "env", server.name, *option)
        assert clients.engine_name(variables) == server.name
    finally:
        server.run("mv /home/ops/keys /home/ops/.ssh")


def test_the_removal_of_a_node_closes_its_tunnel(cluster: CommandLine, lab: NetworkLab) -> None:
    name = lab.servers[1].name
    url = cluster.run("machine", "url", name).stdout.strip()
    assert clients.is_listening(url)
    cluster.run("node", "remove", "--yes", name)
    eventually(lambda: not clients.is_listening(url), "the tunnel has ended")

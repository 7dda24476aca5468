"""The groups, variables and passwords of an inventory apply to all commands of a cluster."""

import json
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from provision.inventory import Vault
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import (
    PACKAGES,
    Server,
    command_line,
    existing_servers,
)
from tests.ssh_home import ssh_home

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1500),
]

SUDO_PASSWORD, LOGIN_PASSWORD, VAULT_PASSWORD = "sudo w0rd 'one'", "login-w0rd", "vault-w0rd"
VAULT = ("--vault-password-file", "vault.txt")


@dataclass(frozen=True)
class Site:
    """The manager accepts a key. The worker is listed first, and accepts only a password."""

    lab: CommandLine
    worker: Server
    manager: Server

    def write(self, path: str, text: str) -> None:
        file = self.lab.folder / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)

    def error(self, *arguments: str) -> str:
        result = self.lab.run(*arguments, expect=None)
        assert result.returncode, result.stdout
        return result.stderr


def add_user(server: Server, password: str) -> None:
    server.write("/root/password", f"ops:{password}\n")
    server.write("/etc/sudoers.d/ops", "ops ALL=(ALL) ALL\n")
    server.run("useradd -m -s /bin/sh ops && chpasswd < /root/password")


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("inventories")
    with (
        existing_servers(tmp_path_factory.mktemp("servers"), 2) as (worker, manager),
        ssh_home(tmp_path_factory.mktemp("home")) as home,
    ):
        site = Site(command_line(folder), worker, manager)
        add_user(manager, SUDO_PASSWORD)
        manager.run("cp -r /root/.ssh /home/ops/ && chown -R ops /home/ops")
        add_user(worker, LOGIN_PASSWORD)
        worker.write("/etc/ssh/sshd_config.d/00-ops.conf", "PasswordAuthentication yes\n")
        worker.run("systemctl restart ssh")
        home.configure(f"Host box\n  HostName {manager.address}")
        site.write("ansible.cfg", "[defaults]\nremote_user = ops\n")
        site.write("vault.txt", VAULT_PASSWORD)
        site.write("sudo.txt", SUDO_PASSWORD)
        site.write(
            "inv/hosts.ini",
            textwrap.dedent(f"""
                {worker.name} ansible_host={worker.address}
                {manager.name} ansible_ssh_host=box ansible_ssh_common_args='-i {{{{ key }}}}'
                laptop ansible_connection=local
                [swarm_managers]
                {manager.name}
                [consul_servers:children]
                swarm_managers
                [swarm_workers]
                {worker.name}
                [consul_clients:children]
                swarm_workers
                [databases]
                {worker.name}
                [all:vars]
                key={manager.node.key_file}
                site=fra1
                swarm_listen_address={{{{ cluster_address }}}}:2377
            """),
        )
        site.write(
            "inv/group_vars/all.yml",
            'consul_datacenter: "{{ site }}"\nconsul_gossip_key: unused\n'
            "docker_log_max_size: 50m\n",
        )
        site.write("inv/group_vars/databases.yml", "docker_daemon_options: {bip: 172.26.0.1/24}\n")
        secrets = f"ansible_password: {LOGIN_PASSWORD}\nansible_become_password: {LOGIN_PASSWORD}\n"
        site.write(
            f"inv/host_vars/{worker.name}.yml", Vault({"default": VAULT_PASSWORD}).encrypt(secrets)
        )
        yield site


def test_a_missing_or_wrong_password_stops_up_before_any_change(site: Site) -> None:
    assert "--vault-password-file" in site.error("up", "inv", *PACKAGES)
    missing = site.error("up", "inv", *VAULT, *PACKAGES)
    assert site.manager.name in missing
    assert "--ask-become-pass" in missing
    wrong = site.error("up", "inv", *VAULT, *PACKAGES, "-e", "ansible_become_password=guess")
    assert "the password is wrong" in wrong
    assert "guess" not in wrong
    assert not site.lab.state.exists()
    assert "daemon.json" not in site.manager.run("ls /etc/docker")


def test_up_and_bootstrap_follow_the_groups_and_variables(site: Site) -> None:
    sudo = ("--become-password-file", "sudo.txt")
    result = site.lab.run("up", "inv", *VAULT, *sudo, *PACKAGES, "--html", "up.html")
    assert "ignoring laptop" in result.stdout + result.stderr
    assert "ignoring consul_gossip_key" in result.stdout + result.stderr
    site.lab.run("bootstrap", *VAULT, *sudo)
    for server, bridge in ((site.worker, "172.26.0.1/24"), (site.manager, None)):
        daemon = json.loads(server.run("cat /etc/docker/daemon.json"))
        assert (daemon["log-opts"]["max-size"], daemon.get("bip")) == ("50m", bridge)
        assert '"fra1"' in server.run("grep ^datacenter /etc/consul.d/consul.hcl")
    is_manager = "docker info --format '{{.Swarm.ControlAvailable}}'"
    assert (site.manager.run(is_manager), site.worker.run(is_manager)) == ("true\n", "false\n")
    assert f"{site.manager.address}:2377" in site.manager.run("ss -ltn")
    servers = site.lab.state / "consul" / "servers"
    assert [path.name for path in servers.glob(f"{site.worker.name}*")] == []
    assert list(servers.glob(f"{site.manager.name}*"))


def test_the_passwords_are_stored_nowhere(site: Site) -> None:
    files = [site.lab.folder / "up.html", *filter(Path.is_file, site.lab.state.rglob("*"))]
    for file in files:
        for password in (SUDO_PASSWORD, LOGIN_PASSWORD, VAULT_PASSWORD):
            assert password.encode() not in file.read_bytes(), file


def test_later_commands_take_the_passwords(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    assert "--ask-become-pass" in site.error("status", *VAULT)
    assert "--vault-password-file" in site.error("verify", "--become-password-file", "sudo.txt")
    monkeypatch.setenv("ANSIBLE_BECOME_PASS", SUDO_PASSWORD)
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", "vault.txt")
    site.lab.wait_until_healthy()
    site.lab.verify()
    result = site.lab.run("run", "databases", "-b", "-a", "id -u -n")
    assert site.manager.name not in result.stdout
    assert "root" in result.stdout
    assert "swarm_workers" in site.error("node", "promote", site.worker.name)


def test_down_works_without_the_inventory(site: Site) -> None:
    (site.lab.folder / "inv").rename(site.lab.folder / "moved")
    assert "`provision --cluster" in (error := site.error("bootstrap"))
    assert "inv of cluster" in error
    site.write("login.txt", LOGIN_PASSWORD)
    site.worker.write("/etc/sudoers.d/ops", "ops ALL=(ALL) NOPASSWD: ALL\n")
    passwords = ("--become-password-file", "sudo.txt", "--connection-password-file", "login.txt")
    site.lab.run("down", "--yes", *passwords)
    for server in (site.worker, site.manager):
        assert server.run("docker info --format '{{.Swarm.LocalNodeState}}'") == "inactive\n"

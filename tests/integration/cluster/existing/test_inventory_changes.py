"""Slower scenarios with inventories: a cluster that already runs, and more ways to become root."""

import json
from pathlib import Path

import pytest

from tests.integration.cluster.existing.servers import PACKAGES, command_line, existing_servers
from tests.integration.cluster.existing.test_inventories import add_user
from tests.ssh_home import ssh_home

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(2400)]

IS_MANAGER = "docker info --format '{{.Swarm.ControlAvailable}}'"


def test_a_running_cluster_asks_before_it_follows_an_inventory(tmp_path: Path) -> None:
    (tmp_path / "servers").mkdir()
    (project := tmp_path / "project").mkdir()
    with (
        existing_servers(tmp_path / "servers", 2) as (first, second),
        ssh_home(tmp_path / "home") as home,
    ):
        home.configure(f'Host *\n  IdentityFile "{first.node.key_file}"')
        lab = command_line(project)
        # Earlier releases stored an inventory's hosts in the same way as these destinations.
        lab.run("up", *(f"{s.name}=root@{s.address}" for s in (first, second)), *PACKAGES)
        lab.run("bootstrap")

        def declare(variables: str) -> None:
            (project / "hosts.ini").write_text(
                f"[swarm_workers]\n{first.name} ansible_host={first.address}\n"
                f"[swarm_managers]\n{second.name} ansible_host={second.address}\n"
                f"[all:vars]\nansible_user=root\n{variables}\n"
            )

        declare("consul_datacenter=fra1")
        error = lab.run("up", "hosts.ini", "--yes", *PACKAGES, expect=2).stderr
        assert "set consul_datacenter to dc1" in error

        declare("docker_log_max_size=50m")
        plan = json.loads(lab.run("plan", "hosts.ini", "--json", *PACKAGES).stdout)
        changes = {(change["change"], change["node"]) for change in plan["changes"]}
        assert {("demote", first.name), ("promote", second.name), ("apply", first.name)} <= changes
        assert plan["variables"]["docker_log_max_size"] == {"old": None, "new": "50m"}
        assert "--yes" in lab.run("up", "hosts.ini", *PACKAGES, expect=2).stderr
        assert first.run(IS_MANAGER) == "true\n"
        assert "50m" not in first.run("cat /etc/docker/daemon.json")

        lab.run("up", "hosts.ini", "--yes", *PACKAGES)
        assert (first.run(IS_MANAGER), second.run(IS_MANAGER)) == ("false\n", "true\n")
        assert "50m" in first.run("cat /etc/docker/daemon.json")

        (project / "hosts.ini").rename(project / "moved.ini")
        assert "its new path" in lab.run("up", *PACKAGES, expect=2).stderr
        lab.run("up", "moved.ini", *PACKAGES)
        lab.run("bootstrap")
        lab.run("plan", "--exit-on-change", *PACKAGES)
        assert "50m" in first.run("cat /etc/docker/daemon.json")


def test_a_password_can_come_from_a_file_or_an_extra_variable_and_be_for_su(tmp_path: Path) -> None:
    (tmp_path / "servers").mkdir()
    (project := tmp_path / "project").mkdir()
    with (
        existing_servers(tmp_path / "servers", 1) as (server,),
        ssh_home(tmp_path / "home") as home,
    ):
        home.configure(f'Host *\n  IdentityFile "{server.node.key_file}"')
        add_user(server, "for-sudo")
        server.run("cp -r /root/.ssh /home/ops/ && chown -R ops /home/ops")
        server.run("echo root:for-su | chpasswd")
        (project / "sudo.txt").write_text("for-sudo")
        lab, destination = command_line(project), f"ops@{server.address}"

        assert "--ask-become-pass" in lab.run("plan", destination, expect=None).stderr
        lab.run("up", destination, "-e", "ansible_become_password=for-sudo", *PACKAGES)
        lab.run("--become-password-file", "sudo.txt", "bootstrap")
        lab.run("--become-password-file", "sudo.txt", "docker", "node", "ls")
        assert "--ask-become-pass" in lab.run("down", "--yes", expect=2).stderr
        assert server.run(IS_MANAGER) == "true\n"

        server.run("rm /etc/sudoers.d/ops")
        (project / "hosts.ini").write_text(
            f"{server.name} ansible_host={server.address} ansible_user=ops "
            "ansible_become_method=su ansible_become_password=for-su\n"
        )
        lab.run("up", "hosts.ini", *PACKAGES)
        lab.wait_until_healthy()
        lab.run("down", "--yes")
        assert server.run(IS_MANAGER) == "false\n"

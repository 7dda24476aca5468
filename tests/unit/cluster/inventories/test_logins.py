"""Servers of an inventory are reached as `play` reaches them, and passwords stay in memory."""

import io
import textwrap
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from provision.access.agent_nodes import AgentNodes, PasswordRefused, UnreachableNodes
from provision.access.view import UNREACHABLE
from provision.cli.app import run
from provision.cluster.inventories import passwords
from provision.cluster.inventories.passwords import Passwords, using
from provision.cluster.servers import read_servers
from provision.errors import ProvisionError
from provision.inventory import Vault
from provision.invocation.command_passwords import CommandPasswords
from provision.transport.become import explain
from provision.transport.login_errors import login_error
from provision.transport.target import Become, Target
from tests.unit.cluster.inventories.project import Project

VAULT = Vault({"default": "open"})


def test_the_connection_has_aliases_templates_and_ansible_cfg(project: Project) -> None:
    project.write("ansible.cfg", "[defaults]\nremote_user=ops\n[ssh_connection]\nssh_args=-C\n")
    path = project.write(
        "hosts.yml",
        """
        all:
          hosts:
            gate: {ansible_host: 127.0.0.2}
            a:
              ansible_ssh_host: "127.0.0.{{ 1 + 2 }}"
              ansible_ssh_port: 2222
              ansible_private_key_file: keys/a
              ansible_ssh_common_args: -J {{ hostvars.gate.ansible_host }} -Fssh.conf
              ansible_ssh_extra_args: -o CertificateFile=a.pub -o IdentityFile=~/a
              ansible_python_interpreter: /opt/python
              ansible_become_method: su
          children: {swarm_managers: {hosts: {a: }}}
        """,
    )
    with using(CommandPasswords()):
        (server,) = read_servers([path])
        cluster = project.up("hosts.yml")
    folder = project.folder
    assert server.options == {
        "address": "127.0.0.3",
        "user": "ops",
        "port": "2222",
        "key": f"{folder}/keys/a",
        "ssh-arguments": f"-C -J 127.0.0.2 -F {folder}/ssh.conf "
        f"-o 'CertificateFile=\"{folder}/a.pub\"' -o 'IdentityFile=~/a'",
    }
    assert (cluster.target("a").python, cluster.become("a").method) == ("/opt/python", "su")
    inventory = cluster.inventory()
    assert inventory.variables(inventory.hosts["a"])["ansible_become_method"] == "su"


@pytest.mark.parametrize(
    ("variables", "message"),
    [
        ("ansible_connection=local", "ansible_connection is local"),
        ("ansible_connection=community.docker.docker", "is community.docker.docker"),
        ("ansible_become_method=doas", "'doas' is not supported"),
        ("ansible_port=ssh", "not a number"),
        ("ansible_port=70000", "not a port"),
        ("cluster_address='{{ ansible_eth1.ipv4.address }}'", "ansible_eth1"),
        ("ansible_user='unclosed", "hosts.ini:1"),
    ],
)
def test_what_cannot_apply_is_refused_without_quoting_the_password(
    project: Project, variables: str, message: str
) -> None:
    path = project.write("hosts.ini", f"a ansible_become_password=s3cret {variables}\n")
    with pytest.raises(ProvisionError) as error:
        read_servers([path])
    assert message in error.value.render()
    assert "s3cret" not in error.value.render()


def test_settings_of_connections_without_effect_are_named(project: Project) -> None:
    project.write("hosts.ini", "a ansible_host_key_checking=false ansible_become_user=app\n")
    assert [text.split()[1] for text in project.warnings("hosts.ini")] == [
        "ansible_host_key_checking",
        "ansible_become_user",
    ]
    project.up("hosts.ini")
    project.write("hosts.ini", "a ansible_port=2222\n")
    assert "only `provision up INVENTORY`" in project.warnings()[0]


def test_passwords_come_from_extra_variables_then_inventory_then_options(project: Project) -> None:
    project.write("hosts.ini", "a ansible_sudo_pass=s3cret ansible_ssh_pass=l0gin\nb\n")
    project.write("group_vars/all.yml", "ansible_user: ops\n")
    cluster = project.up("hosts.ini")
    with using(Passwords(become_password="asked")):
        assert [cluster.become(name).password for name in "ab"] == ["s3cret", "asked"]
    with using(Passwords(variables={"ansible_become_password": "extra"})):
        assert [cluster.become(name).password for name in "ab"] == ["extra", "extra"]
    assert [cluster.target(name).password for name in "ab"] == ["l0gin", None]
    for file in filter(Path.is_file, project.workspace.rglob("*")):
        assert b"s3cret" not in file.read_bytes()
        assert b"l0gin" not in file.read_bytes()


def test_an_encrypted_password_needs_the_vault_or_an_option(project: Project) -> None:
    project.write("hosts.ini", "a ansible_user=ops ansible_become_password='{{ hidden }}'\n")
    encrypted = textwrap.indent(VAULT.encrypt("s3cret"), "  ")
    project.write("group_vars/all.yml", f"hidden: !vault |\n{encrypted}")
    project.up("hosts.ini")
    with pytest.raises(ProvisionError, match="cannot read the password of a") as error:
        project.open().become("a")
    assert "--vault-password-file" in error.value.render()
    with using(Passwords(vault=VAULT)):
        assert project.open().become("a").password == "s3cret"
    with using(Passwords(become_password="asked")):
        assert project.open().become("a").password == "asked"


def test_only_the_ansible_cfg_of_the_inventorys_project_runs_scripts(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    project.write("hosts.ini", "a ansible_user=ops\n")
    project.up("hosts.ini")
    for folder, expected in ((".", "s3cret"), ("elsewhere", None)):
        project.write(f"{folder}/ansible.cfg", "[defaults]\nbecome_password_file=script\n")
        Path(project.write(f"{folder}/script", "#!/bin/sh\necho s3cret\n")).chmod(0o755)
        monkeypatch.chdir(project.folder / folder)
        with using(CommandPasswords()):
            assert project.open().become("a").password == expected


@pytest.mark.parametrize(
    "arguments",
    [
        ["down", "-K"],
        ["-K", "down"],
        ["down", "--become-password-file", "sudo.txt"],
        ["--become-pass-file", "sudo.txt", "down"],
    ],
)
def test_the_options_reach_the_cluster_and_end_with_the_command(
    project: Project, monkeypatch: pytest.MonkeyPatch, arguments: list[str]
) -> None:
    project.write("hosts.ini", "a ansible_user=ops\n")
    project.write("sudo.txt", "typed\n")
    project.up("hosts.ini")
    seen = []
    monkeypatch.setattr("getpass.getpass", lambda text: "typed")
    monkeypatch.setattr(
        "provision.cluster.commands.down.down",
        lambda *args, **options: seen.append(project.open().become("a").password) or [],
    )
    assert run(arguments) == 0
    assert seen == ["typed"]
    assert passwords.current().for_become("") is None


def test_a_prompt_without_input_names_the_option_for_scripts(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO())
    monkeypatch.setattr("getpass.getpass", input)
    assert run(["status", "-K"]) == 2
    assert "--become-password-file FILE" in capsys.readouterr().err


class RefusingSudo:
    """Sessions to a node whose sudo prints a text."""

    def __init__(self, text: str) -> None:
        self.refusal, self.attempts = explain(text), 0

    def get(self, target: Target, become: Become) -> Any:
        self.attempts += 1
        raise self.refusal.kind(f"cannot become root with sudo: {self.refusal.reason}")


@pytest.mark.parametrize("text", ["sudo: a password is required", "Sorry, try again."])
def test_a_refused_password_is_an_error_and_is_not_tried_again(text: str) -> None:
    sessions: Any = RefusingSudo(text)
    nodes = AgentNodes({"a": Target("a")}, sessions)
    for _ in range(2):
        with pytest.raises(PasswordRefused) as error:
            nodes.run("a", "true")
        assert "--ask-become-pass" in str(error.value.hint)
    assert sessions.attempts == 1


def test_a_user_without_sudo_still_makes_a_node_unreachable() -> None:
    sessions: Any = RefusingSudo("ops is not in the sudoers file")
    assert AgentNodes({"a": Target("a")}, sessions).run("a", "true").rc == UNREACHABLE


@pytest.mark.parametrize(
    ("log", "refused"),
    [
        ("root@a: Permission denied (publickey).", {"a"}),
        ("ssh: connect to host a port 22: Permission denied", set()),  # from a local firewall
    ],
)
def test_only_the_server_refuses_a_login(log: str, refused: set[str]) -> None:
    sessions, unreachable = Mock(), UnreachableNodes()
    sessions.get.side_effect = login_error(Target("a"), log)
    AgentNodes({"a": Target("a")}, sessions, unreachable).run("a", "true")
    assert unreachable.refused == refused

"""A missing inventory or a renamed host is refused before any server is contacted."""

import socket
import subprocess

import pytest

from provision.agent.guard import hooks
from provision.cli.app import run
from provision.cluster.servers.arguments import refuse_lost_inventories
from provision.errors import UsageError
from tests.unit.cluster.inventories.servers import servers

__all__ = ["servers"]


@pytest.fixture
def no_contact(monkeypatch):
    """Fail if ssh does more than print its settings. No name resolves."""
    hooks._install()  # The guard would otherwise keep the replacements below for later tests.
    start = subprocess.Popen.__init__

    def guarded(self, command, *arguments, **options):
        assert "ssh" not in str(command[0]) or "-G" in command or "-V" in command
        start(self, command, *arguments, **options)

    def unknown(*arguments, **options):
        raise socket.gaierror

    monkeypatch.setattr(subprocess.Popen, "__init__", guarded)
    monkeypatch.setattr(socket, "getaddrinfo", unknown)


@pytest.mark.parametrize("command", [["plan"], ["up"], ["cluster", "reclaim"]])
def test_a_missing_inventory_is_not_taken_for_a_host(project, no_contact, capsys, command):
    project.write("provision.yaml", "name: lab\nservers: [production]")
    project.write("prodution/hosts.ini", "a")
    assert run(command) != 0
    errors = capsys.readouterr().err
    assert "there is no such inventory" in errors
    assert "prodution" in errors


@pytest.mark.parametrize("command", [["plan"], ["rehearse", "site.yml"]])
def test_a_known_inventory_that_is_lost_is_named(servers, no_contact, capsys, command):
    (servers.folder / "production").rename(servers.folder / "moved")
    servers.write("site.yml", "[]")
    if "rehearse" in command:
        servers.write("ansible.cfg", "[defaults]\ninventory = production")
    assert run(command) == 2
    assert "inventory" in capsys.readouterr().err


def test_a_test_refuses_a_cluster_of_existing_servers(servers, no_contact, capsys):
    (servers.folder / "provision.yaml").unlink()
    assert run(["test", servers.write("site.yml", "[]"), "--on", "lab"]) == 2
    assert "has existing servers, which a test would change" in capsys.readouterr().err


def test_a_word_that_is_a_host_is_a_server_unless_it_was_an_inventory(project):
    refuse_lost_inventories(["localhost"], ["production"])
    with pytest.raises(UsageError, match="'localhost' that provision"):
        refuse_lost_inventories(["localhost"], ["localhost"])


def test_a_renamed_host_gets_a_hint_that_can_be_followed(project, capsys):
    hosts = "[swarm_managers]\na ansible_host=127.0.0.2\n[swarm_workers]\nb ansible_host=127.0.0.3"
    project.up(project.write("hosts.ini", hosts + "\n[all:vars]\nansible_port=1"))
    project.write("hosts.ini", hosts.replace("\nb ", "\nweb ") + "\n[all:vars]\nansible_port=1")
    assert run(["plan", "hosts.ini"]) == 2
    errors = " ".join(capsys.readouterr().err.split())
    assert "The cluster knows it as b" in errors
    assert "node remove b`" in errors

"""`test` and `up --create` stay away from the servers that a project names."""

import os
import socket
from pathlib import Path
from unittest import mock

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.rehearsal import real_servers

SERVER = "127.0.0.11"
PRODUCTION = """
[swarm_managers]
lab-node-1 ansible_host=203.0.113.11 private_ip=10.7.0.11
[databases]
db.example.com ansible_host=203.0.113.12
"""
ON_CONTROLLER = """
- hosts: all
  gather_facts: false
  tasks:
    - debug: {{msg: "{{{{ lookup('pipe', 'bash -c \\"echo > /dev/tcp/{address}/{port}\\"') }}}}"}}
"""
TEST = "test site.yml --plain --no-idempotence --up=--driver=fake"


@pytest.fixture(autouse=True)
def own_environment():
    with mock.patch.dict(os.environ):  # `provision test` changes it.
        yield


@pytest.fixture
def networks(monkeypatch):
    """Return the settings that the machines get for their networks, by machine."""
    settings, run_playbooks = {}, real_servers.run_playbooks

    def record(cluster, names, *, inventory, **options):
        for name, host in inventory.hosts.items():
            settings[name] = inventory.variables(host)["rehearsal_network"]
        return run_playbooks(cluster, names, inventory=inventory, **options)

    monkeypatch.setattr(real_servers, "run_playbooks", record)
    return settings


@pytest.fixture
def server():
    """Return the port of a real server on this machine, and fail if anything connects to it."""
    with socket.create_server((SERVER, 0)) as listener:
        port = listener.getsockname()[1]
        Path("site.yml").write_text(ON_CONTROLLER.format(address=SERVER, port=port))
        yield port
        listener.setblocking(False)
        with pytest.raises(BlockingIOError):
            listener.accept()


def test_created_machines_keep_their_addresses_and_lose_the_way_to_the_servers(unformed, networks):
    Path("hosts.ini").write_text(f"{PRODUCTION}[all:vars]\nmachine_allowed=10.9.0.0/16\n")
    assert "machine_allowed opens others" in unformed.run("plan hosts.ini --create --driver fake")
    unformed.run("up hosts.ini --create --driver fake --no-consul")
    (node,) = Cluster.open(unformed.store.root, "lab").nodes
    settings = networks["lab-node-1"]
    assert set(settings["server_addresses"]) == {"203.0.113.11", "10.7.0.11", "203.0.113.12"}
    assert "10.0.0.0/8" in settings["closed_ranges"]
    assert settings["allowed_networks"] == ["10.9.0.0/16"]
    assert (settings["addresses"], settings["main"]) == ([], "")
    assert settings["names"] == {
        "lab-node-1": {"addresses": [node.address], "machine": node.address},
        "db.example.com": {"addresses": [], "machine": ""},
    }
    unformed.run("bootstrap")
    unformed.run("plan --exit-on-change")


def test_an_address_that_a_machine_has_too_stays_open(unformed, networks):
    Path("hosts.ini").write_text(PRODUCTION)
    unformed.run("up hosts.ini --create --driver fake --no-consul")
    (node,) = Cluster.open(unformed.store.root, "lab").nodes
    Path("hosts.ini").write_text(PRODUCTION.replace("203.0.113.12", node.address))
    unformed.run("up")
    assert set(networks["lab-node-1"]["server_addresses"]) == {"203.0.113.11", "10.7.0.11"}


def test_machines_that_stand_for_no_servers_keep_their_networks(unformed, networks):
    Path("hosts.ini").write_text("[swarm_managers]\nlab-node-1\n")
    assert "machine_allowed" not in unformed.run("up hosts.ini --create --driver fake --no-consul")
    assert not networks


def test_a_playbook_on_created_machines_does_not_reach_a_server(unformed, server):
    Path("hosts.ini").write_text(f"[swarm_managers]\nlab-node-1\n[db]\ndb ansible_host={SERVER}\n")
    unformed.run("up hosts.ini --create --driver fake --no-consul")
    assert "is not contacted" in unformed.run("play site.yml", 2)


def test_a_test_of_created_machines_does_not_reach_a_server(unformed, server):
    Path("hosts.ini").write_text(f"[swarm_managers]\nlab-node-1\n[db]\ndb ansible_host={SERVER}\n")
    Path("test_db.py").write_text(
        "import subprocess\n"
        f"def test_db(): subprocess.run(['bash', '-c', 'echo > /dev/tcp/{SERVER}/{server}'])\n"
    )
    unformed.run("up hosts.ini --create --driver fake --no-consul")
    assert "is not contacted" in unformed.run("verify --no-builtin test_db.py", 2)


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("ansible.cfg", "[defaults]\ninventory = hosts.ini"),
        ("provision.yaml", "name: shop\nservers: [hosts.ini]"),
        ("provision.yaml", f"name: shop\nservers: [db=root@{SERVER}]"),
    ],
)
@pytest.mark.parametrize("on", ["", "--on lab"])
def test_a_test_does_not_reach_the_projects_servers(unformed, networks, server, file, text, on):
    Path("hosts.ini").write_text(f"db ansible_host={SERVER}\n")
    Path(file).write_text(text)
    assert "is not contacted" in unformed.run(f"{TEST} --nodes 1 {on}", 2)
    (settings,) = networks.values()
    assert "192.168.0.0/16" in settings["closed_ranges"]


def test_a_test_closes_private_networks_if_the_inventory_cannot_be_read(unformed, networks):
    Path("hosts.ini").write_text("[web:oops]\n")
    Path("ansible.cfg").write_text("[defaults]\ninventory = hosts.ini")
    Path("site.yml").write_text("- {hosts: all, gather_facts: false, tasks: [debug: ]}")
    assert "cannot read the servers in" in unformed.run(f"{TEST} --nodes 1")
    assert len(networks) == 1


def test_a_project_without_servers_gets_its_nodes_and_no_guard(unformed, networks):
    Path("provision.yaml").write_text("name: shop\nnodes: 2")
    Path("site.yml").write_text("- {hosts: all, gather_facts: false, tasks: [debug: ]}")
    unformed.run(f"{TEST} --on lab")
    assert len(Cluster.open(unformed.store.root, "lab").nodes) == 2
    assert not networks


@pytest.mark.parametrize("platform", ["instance", "db"])
def test_a_scenario_does_not_reach_the_projects_servers(
    unformed, networks, server, monkeypatch, platform
):
    monkeypatch.setattr("provision.testing.molecule.inventory._set_up", lambda *_: None)
    Path("hosts.ini").write_text(f"db ansible_host={SERVER} private_ip=203.0.113.12\n")
    Path("ansible.cfg").write_text("[defaults]\ninventory = hosts.ini")
    Path("molecule/default").mkdir(parents=True)
    Path("molecule/default/molecule.yml").write_text(f"platforms: [{{name: {platform}}}]")
    Path("site.yml").rename("molecule/default/converge.yml")
    assert "is not contacted" in unformed.run("test molecule/default --up=--driver=fake", 2)
    (settings,) = networks.values()
    assert "203.0.113.12" in settings["server_addresses"]
    assert ("db" in settings["names"]) == (platform != "db")

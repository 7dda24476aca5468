"""In a rehearsal, the shipped roles get the cluster's addresses, and nothing of a server."""

import json
from pathlib import Path

import pytest

from provision.cli.app import run
from provision.cluster.node_variables import declared_variables
from provision.cluster.steps.playbooks import PlaybookFailed, run_playbooks
from provision.errors import Unreachable
from provision.inventory import Inventory

HOSTS = """
[managers]
alpha ansible_host=192.0.2.11 cluster_address=198.51.100.11 swarm_advertise_address=198.51.100.11
beta ansible_host=192.0.2.12
[swarm_managers:children]
managers
[databases]
db ansible_host=192.0.2.21 cluster_address=198.51.100.21
[all:vars]
ansible_ssh_common_args=-J 192.0.2.1
"""
OWN = {"swarm_manager_ip": "192.0.2.11", "registry_url": "alpha:5000"}
SETTINGS = {
    "docker_registry_mirrors": ["http://{{ registry_url }}"],
    "docker_dns": ["192.0.2.21"],
    "docker_log_max_size": "5m",
    "consul_extra_config": 'retry_join_wan = ["192.0.2.99"]',
}
DROPPED = {"docker_registry_mirrors", "docker_dns", "swarm_advertise_address"}


@pytest.fixture
def inventory(project):
    project.write("production/group_vars/all.yml", json.dumps(OWN | SETTINGS))
    return project.write("production/hosts.ini", HOSTS)


@pytest.mark.parametrize("is_rehearsal", [False, True])
def test_only_the_settings_of_roles_are_dropped(project, inventory, is_rehearsal):
    cluster = project.up(machines=inventory, is_rehearsal=is_rehearsal)
    variables = declared_variables(cluster, "alpha")
    assert OWN.items() <= variables.items()
    assert not DROPPED & variables.keys()
    assert not variables["consul_extra_config"]
    assert variables["ansible_host"] == variables["cluster_address"] == "127.0.0.101"
    assert "192.0.2.1" not in variables["ansible_ssh_common_args"]
    assert list(cluster.inventory().confined_to) == ["alpha", "beta"]


def test_extra_variables_cannot_lead_the_role_rehearsal_to_a_server(
    project, inventory, monkeypatch
):
    def record(pool, target, *_, **__):
        addresses.add(target.address)
        raise Unreachable("simulated")

    addresses = set()
    for method in ("get", "raw"):
        monkeypatch.setattr(f"provision.transport.pool.SessionPool.{method}", record)
    cluster = project.up(machines=inventory, is_rehearsal=True, limit="db")
    cluster.use_settings(None, {"ansible_host": "192.0.2.21"})
    with pytest.raises(PlaybookFailed):
        run_playbooks(cluster, ["hostname"], inventory=cluster.inventory_of_machines())
    assert addresses == {"127.0.0.101"}
    assert list(cluster.inventory_of_machines().confined_to) == ["db"]


def played(project, monkeypatch, playbook) -> Inventory:
    """Return the inventory on which `provision play` would run a playbook."""
    inventories = []

    def stop(playbooks, inventory, *_, **__):
        inventories.append(inventory)
        raise Unreachable("simulated")

    monkeypatch.setattr("provision.runner.run.run", stop)
    monkeypatch.setattr("provision.transport.pool.SessionPool.get", lambda *_, **__: stop((), None))
    run(["play", project.write("site.yml", playbook)])
    return next(filter(None, inventories))


def test_a_playbook_with_shipped_roles_gets_what_up_gave_them(project, inventory, monkeypatch):
    cluster = project.up(machines=inventory, is_rehearsal=True, limit="alpha,db")
    Path(cluster.store.secrets.with_name("tls.yml")).write_text("docker_tls_files: /certificates")
    whole = played(project, monkeypatch, "- import_playbook: provision.cluster.site")
    variables, of_up = whole.variables(whole.hosts["alpha"]), cluster.inventory()
    for name, value in of_up.variables(of_up.hosts["alpha"]).items():
        assert name.startswith(("ansible_", "provision_ssh_")) or variables[name] == value, name
    assert variables["docker_tls_files"] == "/certificates"
    assert not DROPPED & variables.keys()
    assert whole.groups_map()["swarm_managers"] == ["alpha"]
    assert whole.groups_map()["managers"] == ["alpha", "beta"]
    assert whole.variables(whole.hosts["db"])["cluster_address"] == "198.51.100.21"


def test_other_playbooks_get_the_inventory_as_it_is(project, inventory, monkeypatch):
    project.up(machines=inventory, is_rehearsal=True, limit="alpha,db")
    whole = played(project, monkeypatch, "- {hosts: all, tasks: []}")
    variables = whole.variables(whole.hosts["alpha"])
    assert (OWN | SETTINGS | {"cluster_address": "198.51.100.11"}).items() <= variables.items()
    assert whole.groups_map()["swarm_managers"] == ["alpha", "beta"]

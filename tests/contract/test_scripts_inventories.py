"""Scripts for 0.6.0 and 0.7.0 that run playbooks on a cluster of servers still work."""

import json
import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from provision.agent.guard import hooks
from provision.cli.app import run
from provision.cluster.inventories import logins
from provision.cluster.servers.arguments import refuse_lost_inventories
from provision.errors import ProvisionError, UsageError
from tests.compat.test_cluster_inventory import become_a_guest
from tests.unit.cluster.inventories.conftest import project  # noqa: F401 - a fixture

# ruff: noqa: F811 - the tests' arguments name this fixture

SCRIPT = Path(__file__).parents[2] / "ci" / "provision.sh"
HOSTS = """
[proxies]
lb ansible_connection=local
[swarm_managers]
a
[swarm_workers]
b
[all:vars]
ansible_port=1
[swarm_managers:vars]
ansible_host=127.0.0.1
[swarm_workers:vars]
ansible_host=127.0.0.2
"""
MARK = """
- hosts: {hosts}
  gather_facts: false
  tasks:
    - copy: {{content: wanted, dest: "{{{{ playbook_dir }}}}/{{{{ inventory_hostname }}}}.conf"}}
"""
LOCAL = ("-e", "ansible_connection=local")
ENCRYPTED = """!vault |
  $ANSIBLE_VAULT;1.1;AES256
  30363535623135323835333533373636333434616634373030313834633662323066383630313032
  3733306539653033323261666334643437396261626235650a306438366232396535366262663633
  34666134633864623337396333303037316163393030376665303531626430333230616666616137
  6564313739356639630a356530313331326233616536346631653838643837346165636537313665
  6265
"""


@pytest.fixture
def servers(project):
    project.write("production/hosts.ini", HOSTS)
    project.write("provision.yaml", "name: lab\nservers: [production]")
    project.up("production")
    return project


@pytest.fixture
def job(servers, monkeypatch):
    become_a_guest(servers)
    servers.write("ansible.cfg", "[defaults]\ninventory = production")
    monkeypatch.delenv("PROVISION_CLUSTER")
    monkeypatch.setenv("PROVISION_ACCESS", "ci.cluster")
    return servers


def play(project, hosts, *options):
    return run(["play", project.write("site.yml", MARK.format(hosts=hosts)), *options])


def marked(project):
    return sorted(file.stem for file in project.folder.glob("*.conf"))


def assert_that(project, *conditions, roles=()):
    tasks = [{"assert": {"that": list(conditions)}}]
    plays = [{"hosts": "localhost", "gather_facts": False, "roles": list(roles), "tasks": tasks}]
    assert run(["play", project.write("site.yml", json.dumps(plays))]) == 0


def test_the_drift_job_notices_a_drifted_host_outside_the_swarm(job):
    job.write("lb.conf", "drifted")
    assert play(job, "proxies", "--check", "--exit-on-change") == 3
    job.write("lb.conf", "wanted")
    assert play(job, "proxies", "--check", "--exit-on-change") == 0


def test_the_drift_job_keeps_the_exports_login_for_nodes(job):
    job.write("production/group_vars/all.yml", "ansible_user: owner")
    assert_that(job, "hostvars.a.ansible_user == 'root'", "hostvars.lb.ansible_user == 'owner'")


def test_the_drift_job_checks_all_inventories_of_ansible_cfg(job):
    job.write("ansible.cfg", "[defaults]\ninventory = production,more.ini")
    job.write("more.ini", "[proxies]\nlb2 ansible_connection=local")
    job.write("lb.conf", "wanted")
    assert play(job, "proxies", "--check", "--exit-on-change") == 3


def test_the_drift_job_fails_for_a_host_that_it_cannot_reach(job, capsys):
    job.write("production/more.ini", "[proxies]\ndb ansible_host=127.0.0.1 ansible_port=1")
    assert play(job, "proxies", "--check") == 4
    assert "cannot reach them: db\nhint: " in capsys.readouterr().err


def test_the_drift_job_leaves_a_server_that_is_not_adopted_to_its_plan(job, capsys):
    job.write("production/more.ini", "[swarm_workers]\nnew\n[proxies]\nnew")
    job.write("lb.conf", "wanted")
    assert play(job, "proxies", "--check", "--exit-on-change") == 0
    assert "no nodes of cluster 'lab': new" in capsys.readouterr().err


def drift_job(project, *arguments, **variables):
    path = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
    environment = {**os.environ, "PATH": path, **variables}
    command = [SCRIPT, "drift", project.write("site.yml", MARK.format(hosts="proxies")), *arguments]
    return subprocess.run(command, env=environment, capture_output=True, text=True)


def test_a_drift_job_with_an_inventory_needs_no_cluster(servers):
    servers.write("lb.conf", "wanted")
    result = drift_job(servers, "-i", "production", PROVISION_DIR=str(servers.folder / "runner"))
    assert result.returncode == 0
    assert "not compared, because the job has no export" in result.stderr


def test_a_drift_job_with_an_inventory_still_compares_the_runners_cluster(project):
    hosts = "[proxies]\nlb ansible_connection=local\n[swarm_managers]\na ansible_host=127.0.0.1"
    project.up(project.write("hosts.ini", f"{hosts} ansible_port=1"))
    project.write("provision.yaml", "name: lab\nservers: [hosts.ini]")
    project.write("lb.conf", "wanted")
    result = drift_job(project, "-i", "hosts.ini")
    assert result.returncode != 0
    assert "not compared, because the job" not in result.stderr


def test_plays_on_a_cluster_run_only_on_nodes_and_name_the_other_hosts(servers, capsys):
    assert play(servers, "all", *LOCAL, "--json", "events") == 0
    assert marked(servers) == ["a", "b"]
    assert capsys.readouterr().err.splitlines()[-2].endswith("no nodes of cluster 'lab': lb")
    last_event = json.loads((servers.folder / "events").read_text().splitlines()[-1])
    assert last_event["left_out"] == ["lb"]


def test_a_named_cluster_keeps_a_job_on_its_nodes(job):
    assert play(job, "all", *LOCAL, "--cluster", "lab") == 0
    assert marked(job) == ["a", "b"]


def test_a_host_outside_the_limit_is_not_named(servers, capsys):
    assert play(servers, "all", *LOCAL, "--limit", "a") == 0
    assert "left out" not in capsys.readouterr().err


@pytest.mark.parametrize(("hosts", "exit_code"), [("lb", 5), ("proxies", 0)])
def test_a_play_without_nodes_keeps_its_exit_code(servers, capsys, hosts, exit_code):
    assert play(servers, hosts) == exit_code
    assert not marked(servers)
    assert "left out" in capsys.readouterr().err


def test_other_commands_still_select_only_nodes(servers, capsys):
    assert run(["run", "all", *LOCAL, "-a", "touch {{ inventory_hostname }}.conf"]) == 0
    assert run(["run", "proxies", "-a", "touch lb.conf"]) == 2
    assert "no nodes; select their inventory with -i" in capsys.readouterr().err
    assert "lb" not in marked(servers)
    assert run(["inventory"]) == 0
    assert list(json.loads(capsys.readouterr().out)["_meta"]["hostvars"]) == ["a", "b"]
    assert list(servers.open().inventory().hosts) == ["a", "b"]


def test_a_listed_localhost_runs_only_the_plays_that_name_it(servers):
    servers.write("production/more.ini", "localhost ansible_connection=local")
    assert play(servers, "all", *LOCAL) == 0
    assert marked(servers) == ["a", "b"]
    assert play(servers, "localhost") == 0
    assert "localhost" in marked(servers)


def test_add_host_still_adds_a_host_of_the_inventory_to_a_play(servers):
    first = "- {hosts: localhost, gather_facts: false, tasks: [add_host: {name: lb, groups: new}]}"
    assert run(["play", servers.write("site.yml", first + MARK.format(hosts="new"))]) == 0
    assert marked(servers) == ["lb"]


def test_the_other_hosts_outlast_a_refresh_and_get_no_secret_of_the_cluster(servers):
    conditions = [
        "groups.all == ['lb', 'a', 'b']",
        "hostvars.a.consul_acl_seed is defined",
        "hostvars.lb.consul_acl_seed is undefined",
    ]
    tasks = [{"meta": "refresh_inventory"}, {"assert": {"that": conditions}}]
    plays = [{"hosts": "a", "gather_facts": False, "tasks": tasks}]
    assert run(["play", servers.write("site.yml", json.dumps(plays))]) == 0


def test_the_shipped_roles_get_the_clusters_own_groups_of_roles(servers):
    servers.write("production/hosts.ini", HOSTS.replace("\na\n", "\nnew\na\n"))
    servers.write("production/group_vars/all.yml", "ansible_become_user: deploy")
    assert_that(
        servers,
        "groups.swarm_managers == ['new', 'a']",
        "hostvars.a.ansible_become_user == 'deploy'",
    )
    assert_that(
        servers,
        "groups.swarm_managers == ['a']",
        "groups.proxies == ['lb']",
        "hostvars.a.ansible_become_user is undefined",
        roles=[{"role": "provision.cluster.probe", "when": False}],
    )


def test_a_node_that_the_inventory_has_lost_still_runs_plays(servers, capsys):
    servers.write("production/hosts.ini", HOSTS.replace("\nb\n", "\n"))
    assert play(servers, "swarm_workers", *LOCAL) == 0
    assert marked(servers) == ["b"]
    assert "b is no longer in" in capsys.readouterr().err


@pytest.mark.parametrize("name", ["ansible_become_password", "ansible_sudo_pass"])
@pytest.mark.parametrize(
    "value", [ENCRYPTED, "'{{ vault_password }}'", "\"{{ lookup('file', 'ignored-by-git') }}\""]
)
def test_a_guest_needs_no_password_of_the_owner(servers, capsys, name, value):
    servers.write("production/group_vars/all.yml", f"ansible_become: true\n{name}: {value}")
    assert play(servers, "all", *LOCAL) == 2
    become_a_guest(servers)
    assert play(servers, "all", *LOCAL) == 0
    assert marked(servers) == ["a", "b"]
    assert f"continuing without {name}" in capsys.readouterr().err


def test_the_plan_of_a_guest_needs_no_password_of_the_owner(servers):
    variables = f"ansible_user: deploy\nansible_become_password: {ENCRYPTED}"
    servers.write("production/group_vars/all.yml", variables)
    cluster = servers.up("production")
    node = cluster.declaration.node("a")
    with pytest.raises(ProvisionError, match="cannot read the password"):
        logins.become(cluster.store, node, "deploy")
    cluster.store.imported.write_text("{}")
    assert logins.become(cluster.store, node, "deploy").password is None
    assert cluster.inventory().has_optional_passwords


def test_a_guest_who_has_the_password_still_uses_it(servers, tmp_path, monkeypatch):
    sudo = servers.write("bin/sudo", f"#!/bin/sh\ntouch {tmp_path}/sudo.conf\nexit 1")
    (tmp_path / sudo).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"), prepend=":")
    variables = "ansible_become: true\nansible_become_user: nobody\nansible_become_pass: '{{ pw }}'"
    servers.write("production/group_vars/all.yml", variables)
    become_a_guest(servers)
    assert play(servers, "a", *LOCAL, "-e", "pw=known") != 0
    assert marked(servers) == ["sudo"]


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


def test_a_guest_is_told_that_the_inventory_is_missing(servers, capsys):
    become_a_guest(servers)
    servers.write("provision.yaml", "name: lab\nservers: [moved]")
    assert play(servers, "all", *LOCAL) == 0
    assert "without the inventory moved, which does not exist" in capsys.readouterr().err


def test_a_renamed_host_gets_a_hint_that_can_be_followed(project, capsys):
    hosts = "[swarm_managers]\na ansible_host=127.0.0.2\n[swarm_workers]\nb ansible_host=127.0.0.3"
    project.up(project.write("hosts.ini", hosts + "\n[all:vars]\nansible_port=1"))
    project.write("hosts.ini", hosts.replace("\nb ", "\nweb ") + "\n[all:vars]\nansible_port=1")
    assert run(["plan", "hosts.ini"]) == 2
    errors = " ".join(capsys.readouterr().err.split())
    assert "The cluster knows it as b" in errors
    assert "node remove b`" in errors

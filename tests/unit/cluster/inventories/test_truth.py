"""The plan checks an inventory, and undoes what it no longer has."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from provision.cli.app import run
from provision.cluster.cluster import Cluster
from provision.cluster.commands.up import role_arguments
from provision.cluster.commands.up.notes import notes
from provision.cluster.inventories.whole import add_other_hosts, follow_order
from provision.cluster.node_variables import declared_variables
from provision.cluster.project.project_file import read_project_file
from provision.errors import UsageError
from provision.inventory import load_inventory


def change(project, edit):
    with Cluster.open_for_change(project.workspace, "lab") as cluster:
        cluster.declaration = edit(cluster.declaration)
        cluster.save()


@pytest.mark.parametrize(
    ("variable", "value", "default"),
    [
        ("swarm_autolock", "true", "false"),
        ("swarm_drain_managers", "true", "false"),
        ("consul_secure", "false", "true"),
        ("consul_enabled", "false", "true"),
        ("swarm_availability", "drain", "active"),
    ],
)
def test_a_lost_switch_is_planned_and_undone(project, variable, value, default):
    project.up(project.write("hosts.ini", f"a {variable}={value}"))
    project.write("hosts.ini", "a")
    expected = f"no longer in the inventory: {variable}: {value} -> {default}"
    assert project.questions() == {"a": expected}
    project.up()
    assert project.questions() == {}


def test_what_a_command_has_set_stays(project):
    project.up(project.write("hosts.ini", "a swarm_availability=pause"), autolock=True)
    change(project, lambda declaration: declaration.with_availability("a", "drain"))
    project.write("hosts.ini", "a")
    declaration = project.up().declaration
    assert (declaration.autolock, declaration.node("a").availability) == (True, "drain")


def test_labels_of_commands_add_to_those_of_the_inventory(project):
    project.write("host_vars/a.yml", "swarm_node_labels: {tier: db, zone: a}")
    project.up(project.write("hosts.ini", "a"))
    change(project, lambda declaration: declaration.with_labels("a", {"zone": "{{ b }}"}))
    labels = declared_variables(project.open(), "a")["swarm_node_labels"]
    assert labels == {"tier": "db", "zone": "{{ b }}"}


def test_a_variable_that_a_role_refuses_is_named_with_its_line_but_not_its_value(project):
    project.write("group_vars/all.yml", "swarm_mtu: big\nconsul_services: [hunter2]")
    hosts = project.write("hosts.ini", "a docker_log_max_file={{ansible_processor_count}}\nb")
    with pytest.raises(UsageError) as caught:
        role_arguments.check(project.propose(hosts), install=True)
    _, consul, _ = caught.value.message.splitlines()
    assert consul.endswith("all.yml:2:1: the role consul needs consul_services as true or false")
    (warning,) = role_arguments.check(project.propose(hosts, has_consul=False), install=True)
    assert "all.yml:1:1: the role swarm needs swarm_mtu" in warning


@pytest.mark.parametrize(
    ("variable", "wrong", "right"),
    [("consul_log_level", "DEBGU", "debug"), ("docker_log_max_size", "50 megs", "1.5 GB")],
)
def test_a_text_that_the_program_would_refuse_gets_a_warning(project, variable, wrong, right):
    hosts = project.write("hosts.ini", "a\nb")
    project.write("group_vars/all.yml", f"{variable}: {wrong}")
    (warning,) = role_arguments.check(project.propose(hosts), install=True)
    assert "all.yml:1:1: " in warning
    assert f"needs {variable} as" in warning
    project.write("group_vars/all.yml", f"{variable}: {right}")
    assert not role_arguments.check(project.propose(hosts), install=True)


def test_one_note_says_how_other_groups_select_roles(project):
    text = "[workers]\na\n[managers]\nb\n"
    cluster = project.propose(project.write("hosts.ini", text))
    assert cluster.declaration.node("a").is_manager
    (note,) = notes(cluster, None, None)
    assert "managers among the children of swarm_managers, and workers among the" in note
    text += "[swarm_managers:children]\nmanagers\n[swarm_workers:children]\nworkers"
    cluster = project.propose(project.write("hosts.ini", text))
    assert cluster.declaration.node("b").is_manager
    assert not notes(cluster, None, None)


@pytest.mark.parametrize("groups", ["[k8s_workers]\nb", "[swarm_workers]\n[ci_workers]\nb"])
def test_the_note_leaves_the_workers_of_other_systems_alone(project, groups):
    cluster = project.propose(project.write("hosts.ini", f"[swarm_managers]\na\n{groups}"))
    assert not notes(cluster, None, None)


def test_the_note_can_be_followed_in_an_inventory_with_consuls_groups(project):
    text = "[swarm_managers]\na\n[consul_servers]\na\n[slaves]\nb\n"
    (note,) = notes(project.propose(project.write("hosts.ini", text)), None, None)
    assert note.endswith("slaves among the children of swarm_workers and of consul_clients")
    text += "[swarm_workers:children]\nslaves\n[consul_clients:children]\nslaves"
    assert not project.propose(project.write("hosts.ini", text)).declaration.node("b").is_manager


@pytest.mark.parametrize(("count", "reason"), [(2, "no more failures than 1"), (9, "slow down")])
def test_a_note_names_a_bad_number_of_managers_once(project, count, reason):
    cluster = project.propose(project.write("hosts.ini", f"[swarm_managers]\nm[1:{count}]"))
    (note,) = notes(cluster, None, None)
    assert reason in note
    assert not notes(cluster, cluster, None)


@pytest.mark.parametrize(("hosts", "count"), [("hosts.ini", 0), ("production/hosts.ini", 1)])
def test_a_note_names_unused_settings_beside_the_project_file(project, hosts, count):
    project.write("provision.yaml", "name: lab")
    project.write("group_vars/all.yml", "docker_log_max_size: 5m")
    cluster = project.propose(project.write(hosts, "a"))
    cluster.use_settings(replace(read_project_file(project.folder), folder=project.folder), None)
    assert sum("group_vars/ beside" in note for note in notes(cluster, None, None)) == count


@pytest.mark.parametrize("is_readable", [True, False])
def test_an_imported_cluster_gets_the_groups_of_its_project(project, capsys, is_readable):
    cluster = project.up(project.write("hosts.ini", "[web]\na"))
    change(project, lambda old: old.with_node(replace(old.node("a"), inventory="")))
    cluster.store.imported.write_text("{}")
    project.write("provision.yaml", "name: lab\nservers: [hosts.ini]")
    project.write("group_vars/web.yml", "" if is_readable else "$ANSIBLE_VAULT;1.1;AES256\n00")
    assert run(["inventory"]) == 0
    output = capsys.readouterr()
    assert ("web" in json.loads(output.out)) == is_readable
    assert ("continuing without" in output.err) != is_readable


def test_a_new_cluster_says_that_its_inventory_has_no_roles(project):
    cluster = project.up(project.write("hosts.ini", "a consul_node_role=client\nb"))
    assert "all hosts of the inventory become nodes" in notes(cluster, None, None)[0]
    assert not notes(cluster, cluster, None)


def test_the_path_of_a_key_can_start_at_playbook_dir(project):
    hosts = project.write("hosts.ini", "a ansible_private_key_file={{playbook_dir}}/key")
    assert project.propose(hosts).declaration.node("a").options["key"] == f"{project.folder}/key"


def test_a_template_that_facts_may_correct_is_not_refused(project):
    project.write("group_vars/all.yml", "docker_log_max_file: '{{ ansible_x | default([]) }}'")
    cluster = project.propose(project.write("hosts.ini", "a"))
    assert "needs docker_log_max_file" in role_arguments.check(cluster, install=True)[0]


@pytest.mark.parametrize(
    ("roles", "has_secrets"), [("[]", False), ("[{role: provision.cluster.probe, when: no}]", True)]
)
def test_only_the_shipped_roles_bring_the_clusters_settings_to_its_inventory(
    project, monkeypatch, roles, has_secrets
):
    project.up(project.write("hosts.ini", "other\n[swarm_managers]\na ansible_host=127.0.0.9"))
    project.write("provision.yaml", "name: lab")
    project.write("ansible.cfg", "[defaults]\ninventory = hosts.ini")
    project.write("plays/group_vars/all.yml", "docker_log_max_size: 7m")
    playbook = f"""
    - hosts: localhost
      gather_facts: false
      roles: {roles}
      tasks:
        - assert:
            that:
              - (hostvars.a.consul_acl_seed is defined) == {has_secrets}
              - ('consul_servers' in hostvars.a.group_names) == {has_secrets}
              - hostvars.a.ansible_host == '127.0.0.9'
              - hostvars.a.docker_log_max_size == '7m'
              - hostvars.other.consul_acl_seed is undefined
    """
    monkeypatch.delenv("PROVISION_CLUSTER")
    assert run(["play", project.write("plays/site.yml", playbook)]) == 0


def test_misspelled_names_get_a_warning(project):
    project.write("group_vars/all.yml", "machine_memroy: 4G\ndocker_users: [me]")
    project.write("host_vars/alhpa.yml", "x: 1")
    variable, file = project.warnings(project.write("hosts.ini", "alpha"))
    assert "all.yml:1" in variable and variable.endswith("did you mean machine_memory?")
    assert file.endswith("alhpa.yml applies to no host; did you mean alpha?")


def test_a_plan_runs_an_inventory_script_once(project):
    hosts = {
        "all": {"hosts": ["127.0.0.1"], "vars": {"ansible_port": 1}},
        "_meta": {"hostvars": {}},
    }
    script = project.write("hosts.sh", f"#!/bin/sh\necho >> $0.runs\necho '{json.dumps(hosts)}'")
    Path(script).chmod(0o755)
    assert run(["plan", script]) == 2  # Its server does not answer.
    assert Path(f"{script}.runs").read_text() == "\n"


def test_nodes_keep_their_roles_if_the_order_of_their_groups_changes(project):
    groups = "[one]\na\nb\nc\n[two]\nd\n"
    before = project.up(project.write("hosts.ini", groups)).declaration
    project.write("hosts.ini", "[every:children]\ntwo\none\n[two]\nd\n[one]\na\nb\nc\n")
    after = project.propose("hosts.ini").declaration
    assert [node.name for node in after.managers] == [node.name for node in before.managers]


def test_the_whole_inventory_keeps_its_nested_groups_and_the_nodes_that_it_lacks(project):
    own = load_inventory([project.write("own.ini", "node")])
    first = load_inventory([project.write("1.ini", "[inner]\ndb\n[outer:children]\ninner")])
    second = load_inventory([project.write("2.ini", "[outer]\nweb\n[inner:children]\nouter")])
    assert add_other_hosts(own, [first, second], keeps_roles=False) == {"db", "web"}
    groups = {name: sorted(hosts) for name, hosts in own.groups_map().items()}
    assert (groups["outer"], groups["inner"]) == (["db", "web"], ["db"])
    assert groups["all"] == ["db", "node", "web"]


@pytest.mark.parametrize(("keeps_roles", "managers"), [(False, "ab"), (True, "ba")])
def test_created_machines_have_the_order_of_their_inventory(project, keeps_roles, managers):
    own = load_inventory([project.write("own.ini", "[swarm_managers]\nb\na\n[other]\nx\nc")])
    text = "[web]\nc\nreal\n[swarm_managers]\na\nb"
    follow_order(own, [load_inventory([project.write("1.ini", text)])], keeps_roles=keeps_roles)
    assert own.groups_map()["all"] == list("cabx")
    assert own.groups_map()["swarm_managers"] == list(managers)

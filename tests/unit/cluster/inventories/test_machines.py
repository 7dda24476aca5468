"""The hosts of an inventory become machines."""

import pytest

from provision.cluster.node_variables import declared_variables
from provision.errors import UsageError

HOSTS = """
[swarm_managers]
web1 ansible_host=192.0.2.11
[swarm_workers]
db1 machine_memory=3G machine_disk=20G machine_release=13
[databases]
db1
[other]
bastion
"""


@pytest.fixture
def hosts(project):
    return project.write("staging/hosts.ini", HOSTS)


def sizes(cluster):
    return {n.name: (n.cpus, n.memory, n.disk, n.image) for n in cluster.declaration.nodes}


def test_each_node_gets_its_role_groups_and_size_and_options_are_the_defaults(project, hosts):
    project.write("staging/group_vars/databases.yml", "machine_cpus: '{{ 1 / 2 }}'\nport: 5432")
    cluster = project.up(machines=hosts, cpus=1, memory=1024, release="11")
    assert sizes(cluster) == {"web1": (1, 1024, None, "bullseye"), "db1": (0.5, 3072, 20, "trixie")}
    assert [node.name for node in cluster.declaration.managers] == ["web1"]
    assert not cluster.declaration.servers
    assert cluster.inventory().groups_map()["databases"] == ["db1"]
    assert declared_variables(cluster, "db1")["port"] == 5432
    assert cluster.spec.instance_name("db1") == "lab.db1"
    assert project.up(machines=hosts).declaration == cluster.declaration


def test_edits_add_resize_and_promote_but_remove_nothing(project, hosts):
    before = project.up(machines=hosts).declaration
    project.write(hosts, "[swarm_managers]\nweb0\ndb1 machine_cpus=1")
    after = project.up(machines=hosts)
    assert [node.name for node in after.declaration.managers] == ["web1", "db1", "web0"]
    assert sizes(after)["db1"] == (1, 2048, 20, "trixie")
    assert after.declaration.node("db1").index == before.node("db1").index


def test_a_command_that_names_no_inventory_adds_no_machine(project, hosts):
    before = project.up(machines=hosts).declaration
    project.write(hosts, HOSTS + "[swarm_workers]\ndb2")
    assert project.up().declaration == before


def test_a_smaller_rehearsal_is_remembered_until_it_is_undone(project, hosts):
    project.up(machines=hosts, limit="!databases", machine_overrides={"machine_memory": "1G"})
    assert sizes(project.up(machines=hosts)) == {"web1": (2, 1024, None, None)}
    assert sizes(project.up(machines=hosts, limit="all"))["db1"][1] == 1024
    undone = project.up(machines=hosts, machine_overrides={"machine_memory": ""})
    assert sizes(undone)["db1"][1] == 3072
    with pytest.raises(UsageError, match="selects no manager"):
        project.up(machines=hosts, limit="db1")


def test_host_names_are_valid_and_distinct(project):
    hosts = project.write("hosts.ini", "a.one.test\na.two.test\n192.0.2.1\nmy_db\nb.test\nb")
    names = [spec.host_name for spec in project.up(machines=hosts).declaration.specs()]
    assert names == ["a", "a-two-test", "192-0-2-1", "my-db", "b-test", ""]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a\nb machine_memory=lots", "hosts.ini:2:1: machine_memory of b is not valid"),
        ("a machine_memory=2 ansible_password=hunter2", "2 MiB of memory per node is not enough"),
        ("a machine_release=focal", "cannot run the release 'focal'"),
        ("localhost", "cannot be the name of a machine"),
        ("web\nWEB", "the same host name"),
        ("[empty]", "has no hosts"),
    ],
)
def test_mistakes_are_refused_with_their_place(project, text, message):
    with pytest.raises(UsageError) as caught:
        project.up(machines=project.write("hosts.ini", text))
    assert message in caught.value.render()
    assert "hunter2" not in caught.value.render()


@pytest.mark.parametrize(
    ("old", "new", "hint"),
    [("=13", "=12", "node replace db1 --release bookworm"), ("20G", "30G", "node remove db1")],
)
def test_a_change_that_needs_a_new_machine_is_refused(project, hosts, old, new, hint):
    project.up(machines=hosts)
    project.write(hosts, HOSTS.replace(old, new))
    with pytest.raises(UsageError) as caught:
        project.up(machines=hosts)
    assert hint in caught.value.hint


def test_servers_never_become_machines(project, hosts):
    project.up(hosts)
    with pytest.raises(UsageError, match="has existing servers"):
        project.up(machines=hosts)


def test_machines_never_become_servers(project, hosts):
    project.up(machines=hosts)
    with pytest.raises(UsageError, match="cannot have existing servers"):
        project.up(hosts)

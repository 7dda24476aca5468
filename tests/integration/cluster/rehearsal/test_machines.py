"""A manager, a worker and a plain machine go through the commands of a cluster."""

import json
import uuid

import pytest

from tests.integration.cluster.conftest import CommandLine

pytestmark = [
    pytest.mark.long,
    pytest.mark.cluster,
    pytest.mark.scenario,
    pytest.mark.timeout(900),
]

HOSTS = """
[swarm_managers]
web1 ansible_host=198.51.100.111 cluster_address=198.51.100.11
[swarm_workers]
web2 ansible_host=198.51.100.112 cluster_address=198.51.100.12
[databases]
db1 ansible_host=198.51.100.121 db_port=5432
sql ansible_host=198.51.100.121 db_port=5432
[all:vars]
ansible_user=root
docker_registry_mirrors=["http://db1:5000"]
"""
TEST = """
testinfra_hosts = ["databases"]

def test_database(host):
    assert host.ansible.get_variables()["db_port"] == 5432
    assert host.check_output("hostname") == "db1"
    assert not host.exists("docker")
"""


@pytest.fixture(scope="module")
def rehearsal(tmp_path_factory):
    cluster = CommandLine(tmp_path_factory.mktemp("project"), f"t{uuid.uuid4().hex[:6]}")
    (cluster.folder / "hosts.ini").write_text(HOSTS)
    (cluster.folder / "test_database.py").write_text(TEST)
    (cluster.folder / "site.yml").write_text("- import_playbook: provision.cluster.site\n")
    try:
        size = ("--cpus", "1", "--memory", "1024", "--driver", "docker")
        cluster.run("up", "hosts.ini", "--rehearse", *size)
        cluster.run("bootstrap")
        yield cluster
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes", expect=None)


def test_the_checks_cover_the_nodes_and_the_projects_test_its_hosts(rehearsal):
    checks = rehearsal.verify("test_database.py", "-k", "database or machine or nodes")
    own = [name for name in checks if "database" in name]
    assert [name.rpartition(" ")[2] for name in own] == ["[db1]", "[sql]"]
    assert not [name for name in checks if "[db1]" in name and name not in own]
    assert [name for name in checks if "[web2]" in name]


def test_the_shipped_playbook_changes_nothing(rehearsal):
    rehearsal.run("play", "site.yml", "--exit-on-change")
    rehearsal.run("plan", "--exit-on-change")


def test_all_machines_stop_and_start(rehearsal):
    rehearsal.run("stop")
    assert rehearsal.run("machine", "status", "db1").stdout == "Stopped\n"
    rehearsal.run("start")
    (machine,) = rehearsal.wait_until_healthy()["plain_machines"]
    assert (machine["name"], machine["system"]) == ("db1", "Debian 12")
    assert rehearsal.run("ssh", "sql", "hostname").stdout == "db1\n"


def test_down_removes_the_plain_machine_too(rehearsal):
    state = json.loads((rehearsal.state / "state.json").read_text())
    assert state["machines"].keys() == {"web1", "web2", "db1"}
    assert "(3 machines)" in rehearsal.run("down", "--yes").stdout

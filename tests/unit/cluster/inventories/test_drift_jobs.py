"""A drift job checks all hosts of the inventory, with or without the cluster's export."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.compat.test_cluster_inventory import become_a_guest
from tests.unit.cluster.inventories.servers import LOCAL, MARK, assert_that, marked, play, servers

__all__ = ["servers"]

SCRIPT = Path(__file__).parents[4] / "ci" / "provision.sh"


@pytest.fixture
def job(servers, monkeypatch):
    become_a_guest(servers)
    servers.write("ansible.cfg", "[defaults]\ninventory = production")
    monkeypatch.delenv("PROVISION_CLUSTER")
    monkeypatch.setenv("PROVISION_ACCESS", "ci.cluster")
    return servers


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


def test_a_drift_job_with_an_inventory_compares_the_runners_cluster(project):
    hosts = "[proxies]\nlb ansible_connection=local\n[swarm_managers]\na ansible_host=127.0.0.1"
    project.up(project.write("hosts.ini", f"{hosts} ansible_port=1"))
    project.write("provision.yaml", "name: lab\nservers: [hosts.ini]")
    project.write("lb.conf", "wanted")
    result = drift_job(project, "-i", "hosts.ini")
    assert result.returncode != 0
    assert "not compared, because the job" not in result.stderr


def test_a_named_cluster_keeps_a_job_on_its_nodes(job):
    assert play(job, "all", *LOCAL, "--cluster", "lab") == 0
    assert marked(job) == ["a", "b"]

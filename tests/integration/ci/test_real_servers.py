"""The machines of `provision test` and `up --create` have no route to a project's servers.

The tests only ask the kernel for routes, so they send nothing to these addresses.
"""

import os
import uuid

import pytest

from tests.compat import ansible_venv
from tests.integration.cluster.conftest import CommandLine

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(900)]

HOSTS = """
[swarm_managers]
web1 ansible_host=203.0.113.11
[databases]
db1 ansible_host=203.0.113.12
"""
PLAYBOOK = """
- hosts: all
  gather_facts: false
  tasks:
    - command: ip route get {{ item.key }}
      loop: "{{ is_open | dict2items }}"
      register: route
      changed_when: false
      failed_when: (route.rc == 0) != item.value
      vars:
        is_open:
          203.0.113.11: false
          203.0.113.12: false
          10.250.0.5: false
          10.251.0.5: true
          203.0.113.99: true
"""
ALLOWED = ("-e", "machine_allowed=10.251.0.0/16")


@pytest.fixture
def project(tmp_path):
    project = CommandLine(tmp_path, f"t{uuid.uuid4().hex[:6]}")
    (tmp_path / "hosts.ini").write_text(HOSTS)
    (tmp_path / "site.yml").write_text(PLAYBOOK)
    yield project
    if project.state.exists():
        project.run("down", "--yes", expect=None)


def test_created_machines_form_a_cluster_without_a_route_to_the_servers(project):
    project.run("up", "hosts.ini", "--create", "--driver", "docker", "--cpus", "1", *ALLOWED)
    project.run("bootstrap")
    project.run("verify")
    project.run("play", "site.yml")


@pytest.mark.parametrize("runner", ["provision", "ansible-playbook"])
def test_the_nodes_of_a_test_have_no_route_to_the_servers(project, runner, monkeypatch):
    programs = ansible_venv.program("ansible-playbook").parent
    monkeypatch.setenv("PATH", f"{os.environ['PATH']}{os.pathsep}{programs}")
    (project.folder / "ansible.cfg").write_text("[defaults]\ninventory = hosts.ini\n")
    (project.folder / "tests").mkdir()
    (project.folder / "tests" / "test_node.py").write_text(
        "def test_node(host): assert host.run('ip route get 203.0.113.12').failed\n"
    )
    options = ("--plain", "--nodes", "1", "--up", "--driver docker", "--runner", runner)
    assert "passed 1 check" in project.run("test", "site.yml", *options, *ALLOWED).stdout


@pytest.mark.parametrize("runner", ["provision", "ansible-playbook"])
def test_a_platform_with_the_name_of_a_server_has_no_route_to_it(project, runner, monkeypatch):
    programs = ansible_venv.program("ansible-playbook").parent
    monkeypatch.setenv("PATH", f"{os.environ['PATH']}{os.pathsep}{programs}")
    (project.folder / "ansible.cfg").write_text("[defaults]\ninventory = hosts.ini\n")
    scenario = project.folder / "molecule" / "default"
    scenario.mkdir(parents=True)
    (scenario / "molecule.yml").write_text("platforms: [{name: web1}, {name: db1}]")
    (scenario / "converge.yml").write_text(
        PLAYBOOK + "    - wait_for: {host: db1, port: 22, timeout: 10}\n"
    )
    options = ("--up", "--driver docker", "--runner", runner)
    project.run("test", "molecule/default", *options, *ALLOWED)

"""A cluster of two servers, whose inventory has a third host, and plays that mark their hosts."""

import json

import pytest

from provision.cli.app import run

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


@pytest.fixture
def servers(project):
    project.write("production/hosts.ini", HOSTS)
    project.write("provision.yaml", "name: lab\nservers: [production]")
    project.up("production")
    return project


def play(project, hosts, *options):
    return run(["play", project.write("site.yml", MARK.format(hosts=hosts)), *options])


def marked(project):
    return sorted(file.stem for file in project.folder.glob("*.conf"))


def assert_that(project, *conditions, roles=()):
    tasks = [{"assert": {"that": list(conditions)}}]
    plays = [{"hosts": "localhost", "gather_facts": False, "roles": list(roles), "tasks": tasks}]
    assert run(["play", project.write("site.yml", json.dumps(plays))]) == 0

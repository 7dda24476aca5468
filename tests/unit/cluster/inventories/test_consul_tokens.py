"""Playbooks get Consul's tokens only for the cluster's agents, and never show them."""

from __future__ import annotations

import json
import re
from unittest.mock import Mock

import pytest

from provision.cli.app import run
from provision.playbook import load_playbook
from provision.runner.catalog import catalog
from provision.runner.options import RunOptions
from provision.runner.run import run as play
from provision.runner.task.executor import TaskExecutor

KEY = {"key": "k"}


@pytest.fixture
def cluster(project):
    return project.up(project.write("hosts.ini", "a\nb"))


@pytest.fixture
def call_of(project, cluster, monkeypatch):
    """Return the context with which a task would call its module. Nothing connects."""
    calls = []
    monkeypatch.setattr(TaskExecutor, "_call", lambda _, context: calls.append(context) or {})

    def call_of(task):
        plays = [{"hosts": "a", "gather_facts": False, "tasks": [task | {"until": "true"}]}]
        project.write("site.yml", json.dumps(plays))
        playbook = load_playbook(project.folder / "site.yml", catalog())
        play([playbook], cluster.inventory(), RunOptions(), sessions=Mock(), subscribers=[])
        return calls.pop()

    return call_of


@pytest.mark.parametrize("args", [{}, {"host": "localhost", "port": 8500, "datacenter": "dc1"}])
def test_the_operator_token_goes_straight_to_the_agent(cluster, call_of, args):
    call = call_of({"community.general.consul_kv": KEY | args})
    assert call.args["token"] == cluster.consul.operator
    assert call.args["host"] == call.env["no_proxy"] == "127.0.0.1"


def test_a_registration_gets_the_token_of_the_node_that_stores_it(cluster, call_of):
    call = call_of({"consul": {"service_name": "web"}, "delegate_to": "b"})
    assert call.args["token"] == cluster.consul.registration("b")


@pytest.mark.parametrize(
    "task",
    [
        {"consul_kv": KEY | {"token": "own"}},
        {"consul_kv": KEY | {"token": ""}},
        {"consul_kv": KEY | {"host": "127.0.0.9"}},
        {"consul_kv": KEY | {"port": 18500}},
        {"consul_kv": KEY | {"datacenter": "other"}},
        {"consul_kv": KEY, "module_defaults": {"consul_kv": {"token": "own"}}},
        {"consul_kv": KEY, "environment": {"CONSUL_HTTP_TOKEN": "own"}},
        {"consul_kv": KEY, "delegate_to": "localhost"},
        {"consul_kv": KEY, "connection": "local"},
        {"consul_kv": KEY, "vars": {"ansible_host": "127.0.0.9"}},
        {"consul_kv": KEY, "vars": {"ansible_port": 2}},
        {"consul_policy": {"name": "p"}},
    ],
    ids=str,
)
def test_a_task_with_its_own_token_or_consul_gets_no_token(call_of, task):
    assert call_of(task).args["token"] in (None, "", "own")


@pytest.mark.parametrize("is_old", [False, True])
def test_the_variables_have_the_tokens_and_are_hidden(project, cluster, capsys, is_old):
    file = cluster.store.inventory
    assert cluster.consul.operator not in file.read_text()
    if is_old:
        file.write_text(re.sub(r"    cluster_consul_.*\n(      .*\n)*", "", file.read_text()))
    message = "<{{ cluster_consul_token }} {{ hostvars.b.cluster_consul_registration_token }}>"
    plays = [{"hosts": "localhost", "gather_facts": False, "tasks": [{"debug": {"msg": message}}]}]
    assert run(["play", project.write("site.yml", json.dumps(plays))]) == 0
    assert "<******** ********>" in capsys.readouterr().out


def test_a_cluster_without_acls_has_no_tokens(project):
    cluster = project.up(project.write("hosts.ini", "a consul_secure=false"))
    assert cluster.inventory().consul is None

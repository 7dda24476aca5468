"""Playbooks get Consul's tokens only for the cluster's agents, and never show them."""

import json
import re
import sys
from unittest.mock import Mock

import pytest

from provision.agent import probe
from provision.agent.consul.api import Answer, Consul
from provision.agent.task import ModuleTask
from provision.cli.app import run
from provision.playbook import load_playbook
from provision.runner.catalog import LazyCatalog
from provision.runner.options import RunOptions
from provision.runner.run import run as play
from provision.runner.task.executor import TaskExecutor
from provision.transport.session import Reply

KEY = {"key": "k"}
OTHER = {"url": "http://127.0.0.9:8500"}
GROUP = "group/community.general.consul"
PLAY = {"hosts": "a", "gather_facts": False}


@pytest.fixture
def cluster(project):
    return project.up(project.write("hosts.ini", "a\nb"))


@pytest.fixture
def call_of(project, cluster, monkeypatch):
    """Return the context with which a task would call its module. Nothing connects.

    This process plays the node, whose Consul agent is in the datacenter dc1.
    """
    calls = []
    monkeypatch.setattr(TaskExecutor, "_call", lambda _, context: calls.append(context) or {})
    monkeypatch.setattr(Consul, "get", lambda *_: Answer({"Config": {"Datacenter": "dc1"}}, None))
    monkeypatch.delenv("CONSUL_HTTP_ADDR", raising=False)
    sessions = Mock()
    sessions.get().call = lambda request: Reply(probe.run(ModuleTask(dict(request.args))))

    def call_of(task, **keywords):
        tasks = [{"until": "true"} | task]
        project.write("site.yml", json.dumps([PLAY | keywords | {"tasks": tasks}]))
        modules = LazyCatalog()
        modules.foreign.set_path([project.folder], [])
        playbook = load_playbook(project.folder / "site.yml", modules)
        monkeypatch.setattr(sys.modules[play.__module__], "catalog", lambda: modules)
        play([playbook], cluster.inventory(), RunOptions(), sessions=sessions, subscribers=[])
        return calls.pop()

    return call_of


@pytest.fixture
def collection(project):
    """Install a community.general with one module, and a collection that redirects to it."""
    general = "ansible_collections/community/general"
    project.write(f"{general}/plugins/modules/consul_kv_info.py", "")
    project.write(f"{general}/meta/runtime.yml", "action_groups: {consul: [consul_kv_info]}")
    routes = {"kv": "consul_kv", "info": "consul_kv_info"}
    modules = {old: {"redirect": f"community.general.{new}"} for old, new in routes.items()}
    runtime = json.dumps({"plugin_routing": {"modules": modules}})
    project.write("ansible_collections/my/own/meta/runtime.yml", runtime)


@pytest.mark.parametrize(
    "args",
    [
        {},
        {"host": "localhost", "port": 8500, "datacenter": "dc1"},
        {"host": "127.0.0.1", "port": "8500"},
        {"url": "http://localhost:8500/"},
        {"url": "127.0.0.1"},
        {"url": "", "host": None},
    ],
    ids=str,
)
def test_the_operator_token_goes_straight_to_the_agent(cluster, call_of, args):
    call = call_of({"community.general.consul_kv": KEY | args})
    assert call.args["token"] == cluster.consul.operator
    assert call.args["host"] == call.env["no_proxy"] == "127.0.0.1"
    assert call.args["port"] == 8500


@pytest.mark.parametrize(
    "name", ["consul_kv", "my.own.kv", "consul_kv_info", "my.own.info", "{{ 'consul_kv' }}"]
)
@pytest.mark.usefixtures("collection")
def test_each_name_of_a_module_follows_the_same_rule(cluster, call_of, name):
    def token(args):
        task = {"action": {"module": name, **KEY, **args}}
        return call_of(task, collections=["community.general"]).args.get("token")

    assert token({}) == cluster.consul.operator
    assert token(OTHER) is None


@pytest.mark.usefixtures("collection")
def test_an_option_of_a_later_collection_may_select_an_address(call_of):
    assert "token" not in call_of({"community.general.consul_kv_info": KEY | {"peer": "p"}}).args


@pytest.mark.parametrize("name", ["consul_kv", "community.general.consul_kv", GROUP])
def test_the_address_in_a_plays_defaults_reaches_the_module(call_of, name):
    defaults = {"consul_session": {}, name: OTHER}
    args = call_of({"consul_kv": KEY}, module_defaults=defaults).args
    assert (args["url"], args["host"], args["token"]) == (OTHER["url"], None, None)


def test_the_defaults_of_a_group_reach_a_module_that_is_named_after_them(call_of):
    defaults = {"docker_volume": {}, "group/docker": {"docker_host": "tcp://127.0.0.9:2375"}}
    call = call_of({"docker_network": {"name": "n"}}, module_defaults=defaults)
    assert call.args["docker_host"] == "tcp://127.0.0.9:2375"


@pytest.mark.parametrize(
    ("inherited", "task", "gets_token"),
    [
        ("127.0.0.9:8500", {"consul_kv": KEY}, False),
        ("127.0.0.9:8500", {"consul_kv": KEY | {"port": 8500}}, False),
        ("127.0.0.9:8500", {"consul_agent_service": {"name": "web"}}, False),
        ("localhost:18500", {"consul_kv": KEY | {"host": "localhost"}}, False),
        ("unix:///run/consul.sock", {"consul_kv": KEY}, False),
        ("http://127.0.0.1:8500", {"consul_kv": KEY}, True),
        ("127.0.0.9:8500", {"consul_kv": KEY | {"host": "localhost"}}, True),
        ("127.0.0.9:18500", {"consul_kv": KEY | {"url": "localhost"}}, True),
        ("127.0.0.9:8500", {"consul": {"service_name": "web"}}, True),
    ],
    ids=str,
)
def test_the_nodes_environment_selects_an_address_too(
    call_of, monkeypatch, inherited, task, gets_token
):
    monkeypatch.setenv("CONSUL_HTTP_ADDR", inherited)
    args = call_of(task).args
    assert bool(args["token"]) == (args["host"] == "127.0.0.1") == gets_token


@pytest.mark.parametrize(
    ("exported", "task", "is_withheld"),
    [
        ("operator", {"consul_kv": KEY | OTHER}, True),
        ("operator", {"consul_kv": KEY, "environment": {"CONSUL_HTTP_ADDR": "127.0.0.9"}}, True),
        ("operator", {"consul": {"service_name": "web"}}, True),
        ("management", {"consul_policy": {"name": "p", "host": "127.0.0.9"}}, True),
        ("management", {"consul_policy": {"name": "p"}}, False),
        ("unrelated", {"consul_kv": KEY | OTHER}, False),
    ],
    ids=str,
)
def test_an_exported_token_of_the_cluster_goes_only_to_the_exported_address(
    cluster, call_of, monkeypatch, exported, task, is_withheld
):
    monkeypatch.setenv("CONSUL_HTTP_ADDR", "https://127.0.0.1:8501")
    monkeypatch.setenv("CONSUL_HTTP_TOKEN", getattr(cluster.consul, exported, exported))
    call = call_of(task | {"delegate_to": "localhost"})
    assert call.env.get("CONSUL_HTTP_TOKEN") == ("" if is_withheld else None)


def test_a_retry_still_avoids_the_proxy_if_the_agent_has_stopped_answering(call_of, monkeypatch):
    answers = [Answer({"Config": {"Datacenter": name}}, None) for name in ("dc1", "")]
    monkeypatch.setattr(Consul, "get", Mock(side_effect=answers))
    retry = {"until": "false", "retries": 1, "delay": 0}
    call = call_of({"consul_kv": KEY | {"datacenter": "dc1"}} | retry)
    assert call.env["no_proxy"] == call.args["host"]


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
        {"consul_kv": KEY | OTHER},
        {"consul_kv": KEY | {"url": "localhost:18500"}},
        {"consul_kv": KEY | {"url": "localhost", "host": "127.0.0.9"}},
        {"consul": {"service_name": "web", "host": "127.0.0.9"}},
        {"consul_kv": KEY | {"url": "localhost:8500@127.0.0.9"}},
        {"consul_kv": KEY, "args": OTHER},
        {"consul_kv": "key=k url=127.0.0.9"},
        {"consul_kv": "{{ options }}", "vars": {"options": KEY | OTHER}},
        {"consul_kv": KEY | OTHER, "module_defaults": {GROUP: {"host": "localhost"}}},
        {"consul_kv": KEY, "environment": {"CONSUL_HTTP_ADDR": "127.0.0.9"}},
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


def test_a_variable_cannot_make_another_datacenter_the_clusters_own(project, call_of):
    project.write("group_vars/all.yml", "consul_datacenter: other")
    assert call_of({"consul_kv": KEY | {"datacenter": "other"}}).args["token"] is None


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

"""Nothing leads from the machines of an inventory to its real hosts."""

import json
import os

import pytest

from provision.cli.app import run
from provision.cluster.commands.throwaway import declare
from provision.cluster.commands.up.notes import notes
from provision.cluster.inventories.rehearsal import RealHosts
from provision.cluster.node_variables import declared_variables
from provision.cluster.project.project_file import ProjectFile
from provision.commands.isolation import Isolation
from provision.errors import TemplateError, Unreachable
from provision.inventory import load_inventory

HOSTS = """
[swarm_managers]
alpha ansible_host=192.0.2.11 cluster_address=198.51.100.11 swarm_advertise_address=eth1
[gateways]
bastion ansible_host=192.0.2.1
[all:vars]
ansible_user=deploy
ansible_become_password=hunter2
ansible_ssh_common_args=-J 192.0.2.1
"""
JOINING = 'log_json = true\nretry_join_wan = [\n "[2001:db8::1]", # ]\n "b"\n]\nbind_addr = "c"\n'
MACHINE = ("127.0.0.101", 1, (), (), "paramiko")


@pytest.fixture
def rehearsal(project):
    return project.up(machines=project.write("production/hosts.ini", HOSTS))


@pytest.fixture
def contacted(monkeypatch):
    """Return the ways of all sessions that playbooks open. None of them connects."""
    ways = set()

    def record(pool, target, *_, **__):
        if target.connection != "local":
            way = target.address, target.port, target.jump_hosts, target.ssh_options
            ways.add((*way, target.client))
        raise Unreachable("simulated")

    for method in ("get", "raw"):
        monkeypatch.setattr(f"provision.transport.pool.SessionPool.{method}", record)
    return ways


def test_the_plan_lists_what_the_machines_do_not_get(project, rehearsal):
    kept = {"docker_log_max_size": "5m", "docker_dns": ["192.0.2.111"]}
    dropped = {
        "docker_registry_mirrors": ["https://{{ mirror }}"],
        "docker_daemon_options": {"log-opts": {"syslog-address": "udp://198.51.100.11:514"}},
        "monitoring_alertmanagers": ["pager.test:9093"],
    }
    others = {"mirror": "bastion", "docker_metrics_address": "{{ cluster_address }}:9323"}
    project.write("production/group_vars/all.yml", json.dumps(kept | dropped | others))
    variables = declared_variables(project.open(), "alpha")
    absent = {*dropped, "swarm_advertise_address", "ansible_become_password"}
    assert kept.items() <= variables.items()
    assert not absent & variables.keys()
    assert variables["docker_metrics_address"] == "127.0.0.101:9323"
    listed = notes(project.open(), None, None)[0].partition(": ")[2].split(", ")
    replaced = {"ansible_host", "ansible_user", "ansible_ssh_common_args", "cluster_address"}
    assert set(listed) == absent | replaced
    assert len(project.warnings()) == 1  # The bastion is no node.


@pytest.mark.parametrize("config", [JOINING, "{{ shared }}"])
def test_consul_joins_nobody(project, rehearsal, config):
    variables = {"consul_extra_config": config, "shared": JOINING}
    project.write("production/group_vars/all.yml", json.dumps(variables))
    cluster = project.open()
    assert declared_variables(cluster, "alpha")["consul_extra_config"].strip() == "log_json = true"
    assert "retry_join_wan in consul_extra_config" in notes(cluster, None, None)[0]


def test_the_settings_of_the_project_file_lead_nowhere_either(rehearsal):
    file = ProjectFile(variables={"consul_extra_config": JOINING, "docker_dns": ["192.0.2.1"]})
    rehearsal.use_settings(file, None)
    assert rehearsal.variables == {"consul_extra_config": "log_json = true\n\n\n"}
    assert "retry_join" not in declare(file, {})[0].variables["consul_extra_config"]


@pytest.mark.parametrize(
    "plays",
    [
        "{hosts: all, tasks: [{ping: , delegate_to: bastion}]}",
        "{hosts: all, tasks: [{raw: id, delegate_to: 192.0.2.11}]}",
        "{hosts: all, tasks: [{ping: , delegate_to: '{{ item }}', loop: [bastion]}]}",
        (
            "{hosts: all, tasks: [add_host: {name: x, ansible_host: 192.0.2.11}]}, "
            "{hosts: x, tasks: [ping: ]}"
        ),
        (
            "{hosts: all, tasks: [add_host: {name: x}]}, "
            "{hosts: x, tasks: [{synchronize: {src: ., dest: /x}, delegate_to: localhost}]}"
        ),
    ],
)
def test_a_host_that_is_no_node_is_unreachable(project, rehearsal, contacted, capsys, plays):
    playbook = project.write("site.yml", f"[{plays}]".replace("tasks:", "gather_facts: no, tasks:"))
    assert run(["play", playbook]) == 4
    assert "is not contacted" in capsys.readouterr().out
    assert contacted <= {MACHINE}


@pytest.mark.parametrize(
    ("file", "text", "options"),
    [
        ("host_vars/alpha.yml", "ansible_host: 192.0.2.11\nansible_connection: local", []),
        ("ansible.cfg", "[ssh_connection]\nssh_args = -o ProxyCommand=false", []),
        ("real.yml", "{ansible_host: 192.0.2.11, ansible_port: 22}", ["-e", "@real.yml"]),
    ],
)
def test_a_node_is_always_its_machine(project, rehearsal, contacted, file, text, options):
    project.write(file, text)
    assert run(["play", project.write("site.yml", "- hosts: all:gateways"), *options]) == 4
    assert contacted == {MACHINE}


def test_the_inventory_in_ansible_cfg_does_not_apply(project, rehearsal, contacted, monkeypatch):
    monkeypatch.delenv("PROVISION_CLUSTER")
    project.write("provision.yaml", "name: lab")
    project.write("ansible.cfg", "[defaults]\ninventory = production")
    run(["run", "all", "-m", "ping"])
    assert contacted == {MACHINE}


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("play site.yml -i production", "would lead away"),
        ("run all -m ping -i production", "would lead away"),
        ("up root@127.0.0.1:1", "cannot have existing servers"),
        ("test site.yml --on lab --runner ansible-playbook", "cannot be kept away"),
        ("test site.yml --on other -i production", "outside of the throwaway"),
        ("test site.yml --on shop", "has existing servers"),
        ("rehearse site.yml --on shop", "needs a cluster of its own"),
        ("--cluster shop up --create", "--cluster rehearsal"),
    ],
)
def test_commands_refuse_the_real_hosts(project, rehearsal, contacted, capsys, line, message):
    project.write("site.yml", "- hosts: all")
    project.write("provision.yaml", "name: shop\nservers: [production]")
    assert run(line.split()) == 2
    assert message in capsys.readouterr().err
    assert not contacted


def test_a_setting_is_dropped_only_if_a_role_would_follow_it_to_a_real_host(project):
    hosts = RealHosts(load_inventory([project.write("hosts.ini", HOSTS)]))
    harmless = {
        "own_variable": "192.0.2.11",
        "monitoring_allow": ["192.0.2.11"],
        "proxy_environment": {"NO_PROXY": "192.0.2.11"},
        "docker_daemon_options": {"192.0.2.11": "alpha"},
    }
    assert hosts.links(harmless) == set()
    leading = {
        "proxy_environment": {"https_proxy": "x\nhttp://bastion"},
        "docker_dns": ["x\n192.0.2.11"],
    }
    assert hosts.links(leading) == leading.keys()


def test_an_address_that_cannot_be_decrypted_stops_a_rehearsal(project):
    text = "all: {hosts: {alpha: {ansible_host: %s}}}"
    assert RealHosts(load_inventory([project.write("facts.yml", text % "'{{ a_fact }}'")]))
    locked = text % '!vault "$ANSIBLE_VAULT;1.1;AES256\\n3132"'
    with pytest.raises(TemplateError):
        RealHosts(load_inventory([project.write("locked.yml", locked)]))


@pytest.mark.parametrize("shares_names", [True, False])
def test_callbacks_write_into_the_cluster_only_while_it_has_the_names_of_real_hosts(
    tmp_path, monkeypatch, shares_names
):
    monkeypatch.setenv("ANSIBLE_LOG_FOLDER", "real")
    monkeypatch.delenv("ANSIBLE_CALLBACK_TREE_DIR", raising=False)
    with Isolation(tmp_path, shares_names).for_callbacks().exported():
        assert os.environ["ANSIBLE_LOG_FOLDER"] == (
            f"{tmp_path}/log_plays" if shares_names else "real"
        )
    assert os.environ["ANSIBLE_LOG_FOLDER"] == "real"
    assert "ANSIBLE_CALLBACK_TREE_DIR" not in os.environ

"""Plays on a cluster of servers run on its nodes, and can see the inventory's other hosts."""

import json

import pytest

from provision.cli.app import run
from tests.unit.cluster.inventories.servers import (
    HOSTS,
    LOCAL,
    MARK,
    assert_that,
    marked,
    play,
    servers,
)

__all__ = ["servers"]


def test_plays_on_a_cluster_run_only_on_nodes_and_name_the_other_hosts(servers, capsys):
    assert play(servers, "all", *LOCAL, "--json", "events") == 0
    assert marked(servers) == ["a", "b"]
    assert capsys.readouterr().err.splitlines()[-2].endswith("no nodes of cluster 'lab': lb")
    last_event = json.loads((servers.folder / "events").read_text().splitlines()[-1])
    assert last_event["left_out"] == ["lb"]


def test_a_host_outside_the_limit_is_not_named(servers, capsys):
    assert play(servers, "all", *LOCAL, "--limit", "a") == 0
    assert "left out" not in capsys.readouterr().err


@pytest.mark.parametrize(("hosts", "exit_code"), [("lb", 5), ("proxies", 0)])
def test_a_play_without_nodes_has_the_exit_code_of_its_pattern(servers, capsys, hosts, exit_code):
    assert play(servers, hosts) == exit_code
    assert not marked(servers)
    assert "left out" in capsys.readouterr().err


def test_other_commands_select_only_nodes(servers, capsys):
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


def test_add_host_adds_a_host_of_the_inventory_to_a_play(servers):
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

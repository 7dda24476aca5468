"""The groups of an inventory decide which hosts become nodes, and with which roles."""

from types import SimpleNamespace
from typing import Any

import pytest

from provision.cluster.commands.up import inventory_plan
from provision.cluster.inventories import roles
from provision.cluster.model.declaration import DeclaredNode
from provision.cluster.model.request import ClusterRequest
from provision.cluster.nodes.membership import observe_membership
from provision.cluster.nodes.planning import MembershipRequest
from provision.cluster.survey import swarm
from provision.errors import UsageError
from provision.machines.store import ClusterStore
from provision.resources import resource
from tests.unit.cluster.inventories.project import Project

HOSTS = "[swarm_workers]\na\nb\n[swarm_managers]\nc\n"


def managers(cluster: Any) -> list[str]:
    return [node.name for node in cluster.declaration.managers]


def server(name: str) -> DeclaredNode:
    return DeclaredNode(name, 0, "static", options={"address": "127.0.0.1"})


def test_declared_workers_stay_workers_also_in_a_later_up(project: Project) -> None:
    project.write("hosts.ini", HOSTS)
    assert managers(project.up("hosts.ini")) == ["c"]
    assert project.up().inventory().groups_map()["consul_clients"] == ["a", "b"]
    project.write("hosts.ini", "[swarm_workers]\na\n[swarm_managers]\nb\nc\n")
    assert managers(project.propose()) == ["b", "c"]


def test_without_groups_the_first_hosts_are_managers(project: Project) -> None:
    project.write("hosts.ini", "a\nb\nc\nd\n")
    assert managers(project.propose("hosts.ini")) == ["a", "b", "c"]


def test_the_shipped_example_is_accepted(project: Project) -> None:
    path = str(resource("playbooks").parent / "inventory" / "existing")
    cluster = project.propose(path)
    assert managers(cluster) == ["alpha", "bravo", "charlie"]
    assert cluster.declaration.node("delta").options == {
        "address": "delta.example.com",
        "user": "deploy",
        "key": "~/.ssh/id_ed25519",
        "ssh-arguments": "-o ProxyJump=deploy@bastion.example.com",
        "cluster-address": "10.20.0.14",
    }
    (warning,) = project.warnings(path)
    assert warning == (
        "ignoring consul_acl_seed, consul_gossip_key, consul_tls_files in the inventory, because "
        "the cluster creates its own secrets and certificates"
    )


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("[swarm_managers]\na\n[swarm_workers]\na\n", "a is in swarm_managers and swarm_workers"),
        (f"{HOSTS}[consul_servers]\na\n", "a is in swarm_workers and consul_servers"),
        (f"{HOSTS}[consul_clients]\na\nb\nc\n", "c is in swarm_managers and consul_clients"),
        (f"{HOSTS}[consul_servers]\nc\n", "a is only in swarm_workers"),
        ("[consul_servers]\na\n", "a is only in consul_servers"),
        ("[swarm_workers]\na\n", "declares only workers"),
        ("a consul_secure=true\nb consul_secure=false\n", "true for a and false for b"),
        ("a swarm_availability=off\n", "swarm_availability cannot be"),
    ],
)
def test_an_inventory_that_a_cluster_cannot_follow_is_refused(
    project: Project, text: str, message: str
) -> None:
    project.write("hosts.ini", text)
    with pytest.raises(UsageError, match=message):
        project.propose("hosts.ini")


def test_consul_groups_do_not_matter_without_consul(project: Project) -> None:
    project.write("hosts.ini", f"{HOSTS}[consul_servers]\na\n[all:vars]\nconsul_enabled=false\n")
    cluster = project.propose("hosts.ini")
    assert (managers(cluster), cluster.has_consul) == (["c"], False)


def test_more_managers_come_only_from_nodes_without_a_declared_role(project: Project) -> None:
    project.write("hosts.ini", HOSTS)
    with pytest.raises(UsageError, match="declares 1 manager and 2 workers"):
        project.propose("hosts.ini", managers=3)
    with pytest.raises(UsageError, match="a is requested as a manager"):
        project.propose("hosts.ini", manager_names=["a"])
    cluster = project.propose("hosts.ini", managers=3, named=[server("d"), server("e")])
    assert managers(cluster) == ["c", "d", "e"]


def test_no_command_promotes_a_declared_worker(project: Project) -> None:
    project.write("hosts.ini", HOSTS)
    cluster = project.up("hosts.ini")
    with pytest.raises(UsageError, match="a cannot become a manager"):
        roles.refuse_promotion(cluster.store, cluster.declaration.node("a"))
    with pytest.raises(UsageError, match="a cannot become a manager"):
        roles.refuse_succession(cluster.store, cluster.declaration, ["c"])
    roles.refuse_succession(cluster.store, cluster.declaration, ["a"])


def test_a_role_that_differs_from_the_adopted_swarm_is_refused(project: Project) -> None:
    project.write("hosts.ini", HOSTS)
    cluster = project.propose("hosts.ini")
    row = {"ID": "1", "Spec": {"Role": "manager", "Availability": "active"}}
    node = SimpleNamespace(
        name="a",
        is_new=True,
        is_in_swarm=True,
        services=[],
        swarm={"NodeID": "1"},
        schedule=SimpleNamespace(nodes=[row]),
    )
    survey: Any = SimpleNamespace(nodes={"a": node})
    with pytest.raises(UsageError, match="a is a manager of its swarm"):
        swarm.adapt(cluster, survey, ClusterRequest(roles={"a": "worker"}))
    swarm.adapt(cluster, survey, ClusterRequest(roles={"b": "worker", "c": "manager"}))
    assert managers(cluster) == ["a", "c"]


def test_hosts_that_are_not_nodes_are_named(project: Project) -> None:
    project.write("hosts.ini", f"laptop ansible_connection=local\n{HOSTS}")
    assert project.up("hosts.ini").declaration.names == ["a", "b", "c"]
    project.write("hosts.ini", "laptop\n[swarm_workers]\na\nnew\n[swarm_managers]\nc\n")
    assert project.propose().declaration.names == ["a", "b", "c"]
    outside, pending, dropped = project.warnings()
    assert "ignoring laptop" in outside
    assert "not in the cluster: new" in pending
    assert "`provision node remove b`" in dropped


def test_a_declared_manager_is_not_demoted(project: Project) -> None:
    project.write("hosts.ini", HOSTS)
    cluster = project.up("hosts.ini")
    operation: Any = SimpleNamespace(cluster=cluster)
    with pytest.raises(UsageError, match="c cannot become a worker"):
        observe_membership(operation, MembershipRequest(demoted=["c"], force_cost=True))
    project.write("hosts.ini", "[swarm_workers]\nb\nc\n[swarm_managers]\na\n")
    roles.refuse_demotion(project.open().store, cluster.declaration.node("c"))


def test_up_asks_before_it_undoes_a_drain(project: Project) -> None:
    project.write("hosts.ini", f"{HOSTS}[all:vars]\nswarm_availability=active\n")
    cluster = project.up("hosts.ini")
    assert project.questions() == {}
    cluster.declaration = cluster.declaration.with_availability("a", "drain")
    cluster.store = ClusterStore(project.workspace, "lab")
    with cluster.store.lock():
        cluster.save()
    assert project.questions() == {
        "a": "as the inventory says: swarm_availability: drain -> active"
    }


@pytest.mark.parametrize(
    ("variable", "option", "change"),
    [
        ("swarm_autolock=false", {"autolock": True}, "swarm_autolock: true -> false"),
        ("consul_enabled=true", {"has_consul": False}, "consul_enabled: false -> true"),
        ("consul_secure=false", {"insecure_consul": False}, "consul_secure: true -> false"),
    ],
)
def test_up_asks_before_it_undoes_an_option(
    project: Project, variable: str, option: dict[str, bool], change: str
) -> None:
    project.write("hosts.ini", f"{HOSTS}[all:vars]\n{variable}\n")
    project.up("hosts.ini")
    assert project.questions(**option) == {}
    project.up(**option)
    assert project.questions(**option) == {}
    assert project.questions() == dict.fromkeys("abc", f"as the inventory says: {change}")


def test_a_drained_server_is_not_activated_by_its_adoption(project: Project) -> None:
    project.write("hosts.ini", f"{HOSTS}[all:vars]\nswarm_availability=active\n")
    row = {"ID": "1", "Spec": {"Availability": "drain"}}
    schedule = SimpleNamespace(nodes=[row])
    node = SimpleNamespace(is_new=True, swarm={"NodeID": "1"}, schedule=schedule)
    survey: Any = SimpleNamespace(nodes={"a": node})
    with pytest.raises(UsageError, match="a has the availability drain"):
        inventory_plan.refuse(None, project.propose("hosts.ini"), survey)

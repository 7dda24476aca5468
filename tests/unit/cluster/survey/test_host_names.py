"""Nodes keep their names, whatever host names Swarm knows them by."""

from collections.abc import Mapping
from pathlib import Path

import pytest

from provision.access.swarm import members, name_of_host, renamed
from provision.access.view import ClusterView, Node
from provision.cluster.cluster import Cluster
from provision.cluster.model.declaration import Declaration, DeclaredNode
from provision.cluster.survey import host_names
from provision.cluster.survey.model import NodeSurvey, Service, Survey
from provision.errors import UsageError
from provision.machines.store import ClusterStore
from tests.unit.fake_nodes import FakeNodes


def servers(
    folder: Path, hosts: Mapping[str, str], *, is_new: bool = True
) -> tuple[Cluster, Survey]:
    """Return a cluster and its survey. ``hosts`` maps the servers' names to their host names."""
    nodes = [DeclaredNode(name, i, "static", role="manager") for i, name in enumerate(hosts)]
    cluster = Cluster.declared(
        ClusterStore(folder, "lab"), None, Declaration(tuple(nodes)), "static", {}
    )
    return cluster, Survey({n: NodeSurvey(n, host, is_new=is_new) for n, host in hosts.items()})


def test_only_a_host_name_that_differs_is_recorded(tmp_path: Path) -> None:
    cluster, survey = servers(tmp_path, {"web": "ip-10-0-0-1", "db": "db", "10.0.0.3": "WEB_3"})
    host_names.adapt(cluster, survey)
    assert [node.host_name for node in cluster.declaration.nodes] == ["ip-10-0-0-1", "", "WEB_3"]
    host_names.refuse(cluster, survey)


def test_a_silent_server_keeps_its_recorded_host_name(tmp_path: Path) -> None:
    present, survey = servers(tmp_path, {"web": "ip-10-0-0-1"})
    host_names.adapt(present, survey)
    cluster, _ = servers(tmp_path, {"web": ""})
    host_names.adapt(cluster, Survey(silent={"web": "timeout"}), present)
    assert cluster.declaration.node("web").host_name == "ip-10-0-0-1"


@pytest.mark.parametrize(
    ("hosts", "problem"),
    [
        ({"a": "debian", "b": "debian"}, "a and b have the same host name debian"),
        ({"Web": "Web", "web": "web"}, "Web and web have the same host name"),
        ({"Web": "a", "web": "b"}, "Web and web differ only in case"),
        ({"10.0.0.1": "localhost"}, "has no host name of its own"),
        ({"a": 'x"\n'}, "is not valid for a node"),
        ({"localhost": "a"}, "list the server as NAME=user@address"),
        ({"all": "all"}, "list the server as NAME=user@address"),
        ({"bücher": "a"}, "list the server as NAME=user@address"),
    ],
)
def test_unusable_names_are_refused(tmp_path: Path, hosts: dict[str, str], problem: str) -> None:
    with pytest.raises(UsageError, match=problem):
        host_names.refuse(*servers(tmp_path, hosts))


def test_equal_names_in_different_domains_are_accepted(tmp_path: Path) -> None:
    host_names.refuse(*servers(tmp_path, {"web.a.lan": "web.a.lan", "web.b.lan": "web.b.lan"}))


def test_a_running_cluster_keeps_names_that_new_servers_cannot_have(tmp_path: Path) -> None:
    hosts = {"localhost": "localhost", "Web": "Web", "web": "web"}
    host_names.refuse(*servers(tmp_path, hosts, is_new=False))


def test_the_survey_names_the_nodes_of_services() -> None:
    hosts = frozenset({"host-a", "host-b", "other"})
    service = Service("db", running_on=hosts, ran_on=hosts, allowed_on=hosts)
    answers = {"a": NodeSurvey("a", "host-a", services=(service,), available=hosts)}
    silent = DeclaredNode("b", 2, "static", host_name="host-b")
    node = host_names.with_node_names(answers, [silent])["a"]
    names = frozenset({"a", "b", "other"})
    assert node.available == names
    assert node.services == (Service("db", running_on=names, ran_on=names, allowed_on=names),)


def test_members_are_named_after_nodes_even_if_names_are_swapped() -> None:
    nodes = [Node("a", "", "manager", "", host_name="b"), Node("b", "", "", "", host_name="a")]
    spec = {"Role": "worker", "Availability": "active"}
    rows = [
        {"ID": "1", "Description": {"Hostname": "b"}, "Spec": spec, "Status": {"State": "ready"}}
    ]
    (member,) = members(ClusterView(nodes, FakeNodes({"/nodes": rows})), nodes[0])
    assert (member.name, member.host_name) == ("a", "b")


def test_another_member_is_not_taken_for_the_node_with_its_host_name_as_name() -> None:
    assert name_of_host([Node("web", "", "", "", host_name="ip-1")], "web") == "host web"


@pytest.mark.parametrize("name", ["192.0.2.1", "fd00::1"])
def test_no_hint_proposes_an_address_as_host_name(name: str) -> None:
    finding = renamed(Node(name, name, "worker", ""), "web")
    assert finding is not None
    assert "provision up" in finding.hint
    assert name not in finding.hint

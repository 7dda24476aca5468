"""`cluster reclaim` takes only the nodes of one cluster, with the roles that they have."""

from types import SimpleNamespace as Fake

import pytest

from provision.cluster.commands.sharing.reclaim import _as_running, _own_marks
from provision.cluster.survey import owner
from provision.errors import UsageError
from tests.declarations import declared

DECLARATION = declared(nodes=3, managers=1)
CLUSTER = Fake(name="lab", declaration=DECLARATION, project=Fake(shape={}))
ONE, TWO, THREE = DECLARATION.names
SWARM = {
    TWO: Fake(role="manager", availability="active"),
    THREE: Fake(role="worker", availability="drain"),
}


def running(swarm, agents):
    return _as_running(CLUSTER, Fake(nodes={}), swarm, agents, is_new=True)


@pytest.mark.parametrize(
    ("swarm", "agents", "managers", "has_consul"),
    [
        (SWARM, {THREE: Fake(is_server=True, token="t")}, [THREE], True),
        (SWARM, {}, [TWO], False),
        ({}, {}, [ONE, TWO, THREE], True),
    ],
)
def test_consul_decides_about_roles_and_then_the_swarm(swarm, agents, managers, has_consul):
    declaration = running(swarm, agents)
    assert [node.name for node in declaration.managers] == managers
    assert (declaration.has_consul, declaration.insecure_consul) == (has_consul, False)


def test_drained_nodes_and_an_insecure_consul_stay_as_they_are():
    declaration = running(SWARM, {TWO: Fake(is_server=True, token="")})
    assert (declaration.node(THREE).availability, declaration.insecure_consul) == ("drain", True)


def test_clients_without_their_servers_are_refused():
    with pytest.raises(UsageError, match="none of these nodes is a Consul server"):
        running({}, {ONE: Fake(is_server=False, token="t")})


@pytest.mark.parametrize(
    ("other", "message"),
    [
        (("shop", "a", "s"), "belongs to cluster 'shop'"),
        (("lab", "b", "s"), "several clusters"),
        (("lab", "a", "t"), "several clusters"),
    ],
)
def test_nodes_of_another_cluster_are_refused(monkeypatch, other, message):
    def node(cluster, identity, swarm):
        mark = owner.Mark(cluster, identity=identity)
        return Fake(mark=mark, owner={}, swarm={"Cluster": {"ID": swarm}})

    monkeypatch.setattr(owner, "mark_of", lambda node: node.mark)
    nodes = dict.fromkeys((ONE, TWO), node("lab", "a", "s"))
    assert list(_own_marks(CLUSTER, Fake(nodes=nodes))) == [ONE, TWO]
    with pytest.raises(UsageError, match=message):
        _own_marks(CLUSTER, Fake(nodes={**nodes, THREE: node(*other)}))

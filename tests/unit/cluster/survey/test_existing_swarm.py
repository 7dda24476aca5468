"""The roles with which a swarm is adopted, and the swarms that are refused."""

from dataclasses import replace
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.model.declaration import DeclaredNode
from provision.cluster.model.request import ClusterRequest, apply
from provision.cluster.survey import swarm
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.cluster.survey.tasks import Schedule
from provision.errors import UsageError
from provision.machines.registry import get_driver
from provision.machines.store import ClusterStore

SERVERS = [DeclaredNode(name, 0, "static", options={"address": name}) for name in "abcd"]
ROWS = tuple(
    {
        "ID": name,
        "Description": {"Hostname": name},
        "Spec": {"Role": role, "Availability": availability},
        "Status": {"State": "ready"},
    }
    for name, role, availability in [
        ("a", "worker", "pause"),
        ("b", "manager", "active"),
        ("c", "manager", "drain"),
    ]
)


def survey(**changes: object) -> Survey:
    """Return a swarm of a, b and c, and the empty server d. The changes apply to b."""
    nodes = {
        name: NodeSurvey(name, is_new=True, swarm={"LocalNodeState": "active", "NodeID": name})
        for name in "abc"
    }
    manager = replace(nodes["b"], services=(), schedule=Schedule(nodes=ROWS))
    return Survey({**nodes, "b": replace(manager, **changes), "d": NodeSurvey("d", is_new=True)})


def cluster(folder: Path, request: ClusterRequest) -> Cluster:
    declaration = apply(request, "lab")
    return Cluster(ClusterStore(folder, "lab"), declaration, get_driver("static", {}), {}, None, {})


@pytest.mark.parametrize(
    ("count", "names", "managers"),
    [(None, (), "bc"), (1, (), "b"), (3, (), "abc"), (None, ("d",), "d")],
)
def test_the_managers_stay_unless_the_user_asks_for_others(
    tmp_path: Path, count: int | None, names: tuple[str, ...], managers: str
) -> None:
    request = ClusterRequest(named=SERVERS, managers=count, manager_names=names)
    adopted = cluster(tmp_path, request)
    swarm.adapt(adopted, survey(), request)
    assert "".join(node.name for node in adopted.declaration.managers) == managers
    availabilities = [node.availability for node in adopted.declaration.nodes]
    assert availabilities == ["pause", None, "drain", None]


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"swarm": {"LocalNodeState": "locked"}}, "cannot be read: it is locked"),
        ({"swarm": {"LocalNodeState": "stopped"}}, "cannot be read: it is stopped"),
        ({"swarm": {"LocalNodeState": "active", "Error": "no leader"}}, "no leader"),
        ({"docker": {"attachable": {"services": False}}}, "not attachable"),
    ],
)
def test_a_swarm_that_cannot_be_adopted_is_refused(
    tmp_path: Path, changes: dict[str, object], message: str
) -> None:
    adopted = cluster(tmp_path, ClusterRequest(named=SERVERS))
    swarm.refuse(adopted, survey())
    with pytest.raises(UsageError, match=message):
        swarm.refuse(adopted, survey(**changes))

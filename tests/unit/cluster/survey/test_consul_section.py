"""The survey refuses foreign Consul agents that do not fit each other or the cluster."""

import json
from pathlib import Path
from typing import Any

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.survey import consul
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.errors import UsageError
from provision.machines.driver import Endpoint
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster

NAMES = [f"lab-node-{number}" for number in (1, 2, 3)]
FOREIGN = {
    "origin": "foreign",
    "datacenter": "fra1",
    "data_dir": "/opt/consul",
    "server": True,
    "key_digests": ["one"],
    "members": dict.fromkeys(NAMES, ""),
}
EMPTY = {"origin": "none"}


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    endpoints = {name: Endpoint("192.0.2.1", "root") for name in NAMES}
    return static_cluster(tmp_path, endpoints, declared(nodes=3, managers=3))


def survey(*answers: dict[str, Any]) -> Survey:
    """Return a survey in which the nodes without an answer are silent."""
    nodes = {n: NodeSurvey(n, consul=found) for n, found in zip(NAMES, answers, strict=False)}
    return Survey(nodes, dict.fromkeys(NAMES[len(answers) :], "no answer"))


def test_one_consul_is_adopted_together_with_empty_nodes(cluster: Cluster) -> None:
    found = survey(FOREIGN, FOREIGN, EMPTY)
    consul.refuse(cluster, found)
    assert [c.node for c in consul.changes(cluster, found) if c.verb == "adopt"] == NAMES[:2]


@pytest.mark.parametrize(
    ("answers", "words"),
    [
        ((FOREIGN, FOREIGN | {"key_digests": ["two"]}, EMPTY), "another Consul cluster"),
        ((FOREIGN | {"members": {}}, FOREIGN | {"members": {}}, EMPTY), "another Consul cluster"),
        ((FOREIGN, FOREIGN | {"data_dir": "/srv"}, EMPTY), "unlike that of lab-node-2"),
        ((FOREIGN | {"data_dir": "/{{ x }}"}, EMPTY, EMPTY), "has characters"),
        ((FOREIGN, {"origin": "own"}, EMPTY), "gossip key is not this cluster's"),
        ((FOREIGN, FOREIGN), "lab-node-3 cannot be asked"),
        ((FOREIGN | {"server": False}, EMPTY, EMPTY), "none of its servers is listed"),
        (({"problem": "no systemctl"}, EMPTY, EMPTY), "cannot tell whether"),
    ],
)
def test_a_misfit_is_refused(
    cluster: Cluster, answers: tuple[dict[str, Any], ...], words: str
) -> None:
    with pytest.raises(UsageError, match=words):
        consul.refuse(cluster, survey(*answers))


def test_another_declared_datacenter_is_refused(cluster: Cluster) -> None:
    cluster.use_settings(None, {"consul_datacenter": "ams1"})
    with pytest.raises(UsageError, match="its datacenter is fra1, but consul_datacenter is ams1"):
        consul.refuse(cluster, survey(FOREIGN, FOREIGN, FOREIGN))


def test_a_node_that_the_plan_removes_is_surveyed_too(cluster: Cluster) -> None:
    arguments = json.loads(consul.request(cluster, "lab-node-4")["input"])["arguments"]
    assert (arguments["name"], arguments["nodes"]) == ("lab-node-4", NAMES)

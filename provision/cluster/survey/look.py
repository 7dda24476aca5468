"""Survey the nodes of a cluster, with one request per node."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Any

from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.cluster.cluster import Cluster
from provision.cluster.survey import consul, docker, owner
from provision.cluster.survey.answers import read_node, with_users
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.transport.session import Sessions

SECTIONS = {"owner": owner, "docker": docker, "consul": consul}
"""The parts of the survey that can refuse a plan and add lines to it, in this order."""

PARTS = ("engine", *SECTIONS)
"""``engine`` stands for the containers, volumes and services."""


def look(
    cluster: Cluster,
    sessions: Sessions,
    *,
    parts: Collection[str] = PARTS,
    skip: Mapping[str, str] = {},
) -> Survey:
    """Return what exists on the nodes. This changes nothing.

    Parameters:
        parts: the parts to read. Only ``engine`` can be slow, on a manager without a quorum.
        skip: the nodes that are known not to answer, each with the reason.
    """
    view = cluster.view(sessions)
    requests = {
        node.name: {
            part: SECTIONS[part].request(cluster, node.name) if part in SECTIONS else {}
            for part in parts
        }
        for node in view.nodes
        if node.name not in skip
    }
    return _ask(view, requests, skip)


def _ask(view: ClusterView, requests: Mapping[str, Any], skip: Mapping[str, str]) -> Survey:
    nodes: dict[str, NodeSurvey] = {}
    silent = dict(skip)

    def ask(node: Node) -> Iterable[Finding]:
        try:
            answer = view.probe(node, "survey", requests[node.name], action="list what it holds")
            nodes[node.name] = read_node(node.name, answer)
        except NoAnswer as error:
            silent[node.name] = error.finding.reason or error.finding.problem
        except (AttributeError, LookupError, TypeError, ValueError) as error:
            silent[node.name] = f"its answer cannot be read: {error!r}"
        return ()

    view.for_each([node for node in view.nodes if node.name in requests], ask)
    return with_users(Survey({name: nodes[name] for name in requests if name in nodes}, silent))

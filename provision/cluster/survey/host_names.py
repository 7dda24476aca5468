"""Record and judge the host names of existing servers.

A node has a name in the cluster, which the inventory, Consul and certificates use. Swarm always
uses the host name instead. The declaration records it where the two differ, so that no server has
to be renamed. ``provision.access.swarm.name_of_host`` translates it back.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from provision.access.swarm import name_of_host
from provision.access.view import Node
from provision.cluster.cluster import Cluster
from provision.cluster.model.declaration import DeclaredNode
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.errors import UsageError
from provision.terminal import clean

# Linux allows any 64 bytes. These characters stay text in placement constraints, file names,
# certificates and Consul's configuration.
_HOST_NAME = re.compile(r"\w[\w.-]{0,63}", re.ASCII)
_NODE_NAME = re.compile(r"[\w:][\w.:-]{0,127}", re.ASCII)
_LOCALHOST = re.compile(r"localhost\d?(\..*)?", re.IGNORECASE)
_GROUPS = (
    "all",
    "ungrouped",
    "swarm_managers",
    "swarm_workers",
    "consul_servers",
    "consul_clients",
)

MAX_LABEL = 63
"""The longest part of a name in DNS. Consul sends no SRV answer that has a longer one."""

RENAME_HINT = "run `hostnamectl set-hostname NAME` on it, with letters, digits, '.', '-' and '_'"


def problem_of(host_name: str) -> str:
    """Return a phrase that says why a server cannot keep its host name, or "" if it can."""
    if _LOCALHOST.fullmatch(host_name) or host_name in ("", "(none)"):
        return f"has no host name of its own, only {host_name!r}"
    if not _HOST_NAME.fullmatch(host_name):
        return f"has the host name {clean(host_name[:80])!r}, which is not valid for a node"
    return ""


def adapt(cluster: Cluster, survey: Survey, present: Cluster | None = None) -> None:
    """Record the servers' host names in the declaration. Silent ones keep those of ``present``."""
    stored = {node.name: node.host_name for node in present.declaration.nodes} if present else {}

    def recorded(node: DeclaredNode) -> DeclaredNode:
        answer = survey.nodes.get(node.name)
        may_differ = node.is_server or cluster.declaration.is_rehearsal
        if not may_differ or answer is None or not _HOST_NAME.fullmatch(answer.host_name):
            return replace(node, host_name=node.host_name or stored.get(node.name, ""))
        return replace(node, host_name="" if answer.host_name == node.name else answer.host_name)

    cluster.declaration = cluster.declaration.with_nodes(map(recorded, cluster.declaration.nodes))


def refuse(cluster: Cluster, survey: Survey) -> None:
    """Raise UsageError if Swarm or Consul cannot use the names of servers, or tell them apart."""
    if lines := list(_problems(cluster.declaration.nodes, survey)):
        raise UsageError(
            "nothing was changed, because some names cannot be used:"
            + "".join(f"\n  {clean(line)}" for line in lines),
            hint="correct these names, then run the same command again",
        )


def with_node_names(
    nodes: Mapping[str, NodeSurvey], declared: Sequence[DeclaredNode]
) -> dict[str, NodeSurvey]:
    """Return surveys in which the swarm's members have their names in the cluster."""
    host_names = {node.name: node.host_name for node in declared}
    host_names |= {name: node.host_name for name, node in nodes.items()}
    known = [Node(name, "", "", "", host_name=host) for name, host in host_names.items()]

    def names(hosts: Iterable[str]) -> frozenset[str]:
        return frozenset(name_of_host(known, host) for host in hosts)

    def translated(node: NodeSurvey) -> NodeSurvey:
        services = node.services and tuple(
            replace(
                service,
                running_on=names(service.running_on),
                ran_on=names(service.ran_on),
                allowed_on=names(service.allowed_on),
            )
            for service in node.services
        )
        return replace(node, services=services, available=names(node.available))

    return {name: translated(node) for name, node in nodes.items()}


def _problems(nodes: Sequence[DeclaredNode], survey: Survey) -> Iterator[str]:
    host_names = {node.name: node.host_name or node.name for node in nodes}
    new = set()
    for node in nodes:
        answer = survey.nodes.get(node.name)
        if not node.is_server or answer is None:
            continue
        host_names[node.name] = answer.host_name
        if answer.is_new:
            new.add(node.name)
        elif answer.host_name == node.name:
            continue  # A running cluster keeps the names that it has.
        if problem := problem_of(answer.host_name):
            yield f"{node.name} {problem}; {RENAME_HINT}"
        elif answer.is_new and (problem := _name_problem(node.name)):
            yield f"{node.name!r} {problem}; list the server as NAME=user@address"
    # Placement constraints and Consul's catalog ignore case. Both keep domains apart.
    for names in _equal(host_names):
        if new.intersection(names) or len({host_names[name] for name in names}) == 1:
            yield (
                f"{' and '.join(names)} have the same host name {host_names[names[0]]}, so Swarm "
                "cannot tell them apart; if they are different servers, run `hostnamectl "
                "set-hostname NAME` on all but one"
            )
    for names in _equal({name: name for name in host_names}):
        if new.intersection(names) and len({host_names[n].lower() for n in names}) > 1:
            yield (
                f"{' and '.join(names)} differ only in case, which Consul ignores; list one of "
                "them as NAME=user@address"
            )


def _name_problem(name: str) -> str:
    if name in _GROUPS or _LOCALHOST.fullmatch(name):
        return "cannot be a node's name, because it has another meaning in playbooks"
    if not _NODE_NAME.fullmatch(name):
        return "cannot be a node's name, which has only ASCII letters, digits, '.', '-' and '_'"
    return ""


def _equal(texts: Mapping[str, str]) -> list[list[str]]:
    """Return the groups of keys whose texts differ at most in case."""
    groups = defaultdict(list)
    for key, text in texts.items():
        groups[text.lower()].append(key)
    return [keys for keys in groups.values() if len(keys) > 1]

"""Tell a cluster without a leader from a node that has lost contact with it."""

from collections.abc import Collection, Iterable
from dataclasses import replace

from provision.access.swarm import has_leader
from provision.access.view import NO_CONSUL_LEADER, NO_SWARM_LEADER, ClusterView, Finding, Node
from provision.verify.checks import consul_api

_PARTS = {NO_SWARM_LEADER: "swarm", NO_CONSUL_LEADER: "consul"}

_INFO_TIMEOUT = 5
"""Seconds. Only a manager without a leader needs longer."""


def attributed(view: ClusterView, findings: Iterable[Finding]) -> list[Finding]:
    """Blame the nodes that report "no leader" instead of the cluster, if others have one."""
    result = []
    for finding in findings:
        part = _PARTS.get(finding)
        if part and finding.reporters and _is_led(view, part, finding.reporters):
            result += [
                replace(finding, node=name, reason="the other nodes have one", hint="")
                for name in finding.reporters
            ]
        else:
            result.append(finding)
    return result


def leaderless(view: ClusterView) -> list[str]:
    """Return the parts, ``swarm`` and ``consul``, in which no node knows a leader."""
    parts = ("swarm", "consul") if view.has_consul else ("swarm",)
    return [part for part in parts if not _is_led(view, part)]


def _is_led(view: ClusterView, part: str, skipped: Collection[str] = ()) -> bool:
    def knows_leader(node: Node) -> bool:
        if part == "consul":
            return bool(consul_api.leader(view, node))
        info = view.engine(node, "ask its Docker Engine", timeout=_INFO_TIMEOUT).get("/info")
        return has_leader(info.get("Swarm") or {})

    voters = view.servers if part == "consul" else view.managers
    answers, _ = view.ask_each([node for node in voters if node.name not in skipped], knows_leader)
    return any(answers.values())

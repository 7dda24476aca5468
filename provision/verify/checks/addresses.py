"""Check the address that the swarm has for each node, and the restriction of the ports."""

from __future__ import annotations

from collections.abc import Iterator

from provision.access.swarm import swarm_of
from provision.access.view import ClusterView, Finding, Node
from provision.agent.survey.network import RULES, TABLE
from provision.verify.checks.base import Check, check

_RULES_SCRIPT = (
    f"[ ! -e {RULES} ] || /usr/sbin/nft list chain {TABLE} input >/dev/null || echo open"
)


@check("swarm.address", "the swarm advertises each node's cluster address")
def advertised(view: ClusterView) -> Iterator[Finding]:
    def check_node(node: Node) -> Iterator[Finding]:
        swarm = swarm_of(view, node)
        address = str(swarm.get("NodeAddr") or "")
        if swarm.get("LocalNodeState") != "active" or address in ("", node.address):
            return
        if not view.variables(node.name).get("swarm_advertise_address"):
            yield Finding(
                node.name,
                f"has the swarm address {address} instead of {node.address}",
                "a node keeps the address with which it joined",
                f"set its cluster_address to {address} and run `provision up`; if the difference "
                f"is intended, set `swarm_advertise_address: {address}` in its host_vars",
            )

    yield from view.for_each(view.nodes, check_node)


@check("swarm.restriction", "nodes that restrict the cluster's ports have loaded their rules")
def restriction(view: ClusterView) -> Iterator[Finding]:
    def check_node(node: Node) -> Iterator[Finding]:
        answer = view.output(node, "sh", "-c", _RULES_SCRIPT, action="run nft")
        if answer.strip() == "open":
            yield Finding(
                node.name,
                "does not restrict the cluster's ports",
                f"its nftables table {TABLE} is missing",
                "run `provision up`",
            )

    yield from view.for_each(view.nodes, check_node)


CHECKS: tuple[Check, ...] = (advertised, restriction)

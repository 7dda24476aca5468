"""Check the address that the swarm has for each node, and the restriction of the ports."""

import json
from collections.abc import Iterator

from provision.access import repairs
from provision.access.swarm import swarm_of
from provision.access.view import ClusterView, Finding, Node
from provision.agent.cluster.survey.network import RULES, TABLE, lacks_rules
from provision.agent.cluster.survey.owner import MARK
from provision.verify.checks.base import check


@check(
    "swarm.address", "the swarm advertises each node's cluster address", repair=repairs.READ_LOGS
)
def advertised(view: ClusterView) -> Iterator[Finding]:
    def check_node(node: Node) -> Iterator[Finding]:
        swarm = swarm_of(view, node)
        address = str(swarm.get("NodeAddr") or "")
        if swarm.get("LocalNodeState") != "active" or address in ("", node.address):
            return
        is_intended = view.variables(node.name).get("swarm_advertise_address")
        if not is_intended and _is_own_swarm(view, node):
            yield Finding(
                node.name,
                f"has the swarm address {address} instead of {node.address}",
                "a node keeps the address with which it joined",
                f"set `swarm_advertise_address: {address}` in its host_vars to keep this, or let "
                f"it join again with `provision node remove {node.name}`, `up` and `bootstrap`",
            )

    yield from view.for_each(view.nodes, check_node)


def _is_own_swarm(view: ClusterView, node: Node) -> bool:
    """Return whether the cluster has formed the swarm. An adopted one keeps its addresses."""
    try:
        return bool(json.loads(view.run(node, "cat", MARK).stdout)["parts"]["swarm"] == "own")
    except ValueError, LookupError, TypeError:
        return False


@check(
    "swarm.restriction",
    "nodes that restrict the cluster's ports have loaded their rules",
    repair=repairs.READ_LOGS,
)
def restriction(view: ClusterView) -> Iterator[Finding]:
    def check_node(node: Node) -> Iterator[Finding]:
        if view.call(node, lacks_rules, RULES, TABLE, action="run nft"):
            yield Finding(
                node.name,
                "does not restrict the cluster's ports",
                f"its nftables table {TABLE} is missing",
                repair=repairs.UP,
            )

    yield from view.for_each(view.nodes, check_node)

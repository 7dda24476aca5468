"""Check the part of Docker that connects a node's overlay networks to those of the others.

A node whose network agent has failed is still ready in the swarm, and gets tasks.
"""

from __future__ import annotations

from collections.abc import Iterator

from provision.access import repairs, snapshot
from provision.access.swarm import answering_manager, swarm_of
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.agent.cluster import health
from provision.agent.docker.engine_api import segment
from provision.verify.checks.base import check


class CutOff(Finding):
    """A node's network agent has failed, which a restart of its Docker repairs."""


@check(
    "swarm.gossip",
    "every node's network agent runs, and knows the other nodes",
    repair=repairs.READ_LOGS,
    recovery_time=75.0,  # Workers look for a restarted manager once per minute.
)
def gossip(view: ClusterView) -> Iterator[Finding]:
    """Count the peers of the ingress network, which every node joins. The fewest come first."""
    networks = view.engine(answering_manager(view), "list the swarm's networks").get("/networks")
    ingress = next((row["Id"] for row in networks if row.get("Ingress")), None)

    def count_peers(node: Node) -> int | None:
        if swarm_of(view, node).get("LocalNodeState") != "active":
            return None
        try:
            row = view.engine(node, "list its peers").get(f"/networks/{segment(str(ingress))}")
        except NoAnswer as error:
            return 0 if error.status == 404 else None  # Other checks report silent nodes.
        return len({peer["IP"] for peer in row.get("Peers") or ()})

    counts, _ = view.ask_each(view.nodes if ingress else (), count_peers)
    peers = {node: count for node, count in counts.items() if count is not None}
    running = sum(map(bool, peers.values()))
    for node in sorted(peers, key=lambda node: (peers[node], node.swarm == "manager", node.name)):
        if 2 * peers[node] <= running:
            failure = (
                ""
                if peers[node]
                else view.call(node, health.network_agent_error, action="read its log")
            )
            reason = failure or f"its network agent knows {peers[node]} of {len(peers)} nodes"
            yield CutOff(
                node.name,
                "is cut off from the overlay networks",
                reason,
                repair=repairs.BOOTSTRAP,
                is_final=bool(failure),
            )


@check(
    "swarm.interfaces",
    "no node has a stale VXLAN interface, which would block its network",
    repair=repairs.READ_LOGS,
)
def interfaces(view: ClusterView) -> Iterator[Finding]:
    def check_node(node: Node) -> Iterator[Finding]:
        if names := snapshot.of(view, node, "interfaces").stale_interfaces:
            yield Finding(
                node.name,
                "has stale VXLAN interfaces",
                ", ".join(names),
                repair=repairs.BOOTSTRAP,
                is_final=True,
            )

    yield from view.for_each(view.nodes, check_node)

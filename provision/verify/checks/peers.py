"""Choose which nodes a node tests, so that checks between nodes grow linearly with the cluster."""

from collections.abc import Sequence

from provision.access.view import ClusterView, Node

PEERS = 3
"""The number of peers per node. With several, a broken node can be told from a broken path."""


def peers(view: ClusterView, node: Node, among: Sequence[Node] | None = None) -> list[Node]:
    """Return the nodes that a node tests: at most PEERS, or all others with ``view.all_pairs``.

    The nodes form a ring, in which each tests its two neighbors and the node opposite. Every node
    is therefore tested as often as it tests, and any split of the cluster separates some pair.

    Parameters:
        among: the nodes to choose from, such as those that listen on a port; by default all.
            Senders that are not among them are spread evenly over them.
    """
    ring = view.nodes if among is None else among
    others = [other for other in ring if other.name != node.name]
    if view.all_pairs or len(others) <= PEERS:
        return others
    is_in_ring = len(others) < len(ring)
    position = [other.name for other in (ring if is_in_ring else view.nodes)].index(node.name)
    chosen = {(position + step) % len(ring) for step in (1, -1, len(ring) // 2)}
    return [ring[index] for index in sorted(chosen)]

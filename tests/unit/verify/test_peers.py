"""Which nodes a node tests."""

from collections import Counter
from typing import Any, cast

import pytest

from provision.access.view import ClusterView, Node
from provision.verify.checks.peers import PEERS, peers


def view_of(count: int, *, all_pairs: bool = False) -> ClusterView:
    nodes = [Node(f"n{number}", "127.0.0.1", "worker", "client") for number in range(count)]
    return ClusterView(nodes, cast(Any, None), all_pairs=all_pairs)


@pytest.mark.parametrize("count", [1, 2, 3, 4, 5, 6, 7, 30, 31, 300])
def test_every_node_sends_and_receives_equally_often(count: int) -> None:
    view = view_of(count)
    chosen = {node: peers(view, node) for node in view.nodes}
    received = Counter(peer for targets in chosen.values() for peer in targets)
    for node, targets in chosen.items():
        assert node not in targets
        assert len(set(targets)) == received[node] == min(PEERS, count - 1)


def test_any_split_of_the_cluster_separates_a_pair() -> None:
    view = view_of(10)
    for split in range(1, 2**10 - 1):
        side = {node for number, node in enumerate(view.nodes) if split >> number & 1}
        assert any(set(peers(view, node)) - side for node in side)


def test_all_pairs_are_tested_on_request() -> None:
    view = view_of(30, all_pairs=True)
    assert peers(view, view.nodes[0]) == list(view.nodes[1:])


def test_senders_are_spread_over_the_nodes_that_listen() -> None:
    view = view_of(35)
    listeners = view.nodes[:5]
    received = Counter(peer for node in view.nodes for peer in peers(view, node, listeners))
    assert received == dict.fromkeys(listeners, 7 * PEERS)

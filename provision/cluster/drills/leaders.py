"""Find the leaders of Consul and the swarm, and the nodes that a drill may disturb.

Every function asks a single node, because other nodes may not answer during a drill.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from provision import hostport
from provision.access.swarm import node_name
from provision.access.view import ClusterView, NoAnswer, Node
from provision.cluster.drills.drill import DrillRun
from provision.errors import MachineError, UsageError
from provision.verify.checks import consul_api

FindLeader = Callable[[ClusterView, Node], Node | None]
"""Return the leader that a node follows, or None if the node has no leader or does not answer."""


def consul_leader(view: ClusterView, source: Node) -> Node | None:
    try:
        address = consul_api.json(view, source, "/v1/status/leader", action="ask for the leader")
    except NoAnswer:
        return None
    return next((s for s in view.servers if hostport.join(s.address, 8300) == address), None)


def first_servers_leader(view: ClusterView) -> Node | None:
    """Return the Consul leader that the first server follows; None in a cluster without Consul."""
    return consul_leader(view, view.servers[0]) if view.has_consul else None


def swarm_leader(view: ClusterView, source: Node) -> Node | None:
    rows = _node_rows(view, source)
    leaders = {
        node_name(view.nodes, row) for row in rows if (row.get("ManagerStatus") or {}).get("Leader")
    }
    return next((manager for manager in view.managers if {manager.name} == leaders), None)


def node_state(view: ClusterView, manager: Node, node: Node) -> str:
    """Return a node's state according to a manager, or "" if the manager does not answer."""
    rows = _node_rows(view, manager)
    return next(
        (row["Status"]["State"] for row in rows if node_name(view.nodes, row) == node.name), ""
    )


def new_leader(
    find_leader: FindLeader, view: ClusterView, sources: Sequence[Node], previous: Node
) -> Node | None:
    """Return the new leader that all given nodes follow, or None if there is none yet."""
    leaders = {find_leader(view, node) for node in sources}
    leader = leaders.pop() if len(leaders) == 1 else None
    return None if leader == previous else leader


def require_leader(find_leader: FindLeader, view: ClusterView, source: Node, name: str) -> Node:
    """Return the leader that a node follows.

    Parameters:
        name: ``Consul`` or ``the swarm``, for the error message.

    Raises:
        MachineError: there is no leader.
    """
    leader = find_leader(view, source)
    if leader is None:
        raise MachineError(
            f"{name} has no leader", hint="run `provision status` to see how to repair the cluster"
        )
    return leader


def choose_follower(run: DrillRun) -> Node:
    """Return the node that the user selected, or by default the last one that is not a leader.

    Raises:
        UsageError: the cluster would lose its quorum, or has no other node.
    """
    view = run.view
    leaders = {first_servers_leader(view), swarm_leader(view, view.managers[0])}
    followers = [node for node in view.nodes if node not in leaders]
    node = run.target or (followers or list(view.nodes))[-1]
    require_others(view, node)
    return node


def require_others(view: ClusterView, node: Node) -> None:
    """Raise UsageError if the cluster cannot work without this node."""
    if len(view.nodes) < 2:
        raise UsageError(
            "this drill makes a node unavailable, but the cluster has only one node",
            hint="run `provision up --nodes 3` to add nodes",
        )
    for group, members in (("Consul servers", view.servers), ("swarm managers", view.managers)):
        if node in members:
            require_majority(group, members)


def require_majority(group: str, members: Sequence[Node]) -> None:
    """Raise UsageError if a group loses its quorum when one member fails."""
    if len(members) < 3:
        raise UsageError(
            f"{len(members)} {group} lose their quorum if one of them fails",
            hint="run `provision up --managers 3` to tolerate one failure",
        )


def _node_rows(view: ClusterView, manager: Node) -> list[dict[str, Any]]:
    try:
        return list(view.engine(manager, "list the swarm's nodes").get("/nodes"))
    except NoAnswer:  # A manager without a leader answers with an error.
        return []

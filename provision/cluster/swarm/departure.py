"""Remove a node from the swarm: demote it, let it leave, and delete its entry."""

from collections.abc import Sequence

from provision.access.swarm import Member, answering_manager, members, swarm_of
from provision.access.view import ClusterView, NoAnswer, Node
from provision.cluster.model.quorum import Quorum
from provision.cluster.placement import hold
from provision.cluster.steps.operation import Operation


def swarm_exists(view: ClusterView) -> bool:
    """Return whether any node that answers is in a swarm."""
    return any(_membership(view, node)[0] not in ("inactive", "") for node in view.nodes)


def quorum(swarm_members: Sequence[Member]) -> Quorum:
    """Return the managers as a raft group."""
    return Quorum(
        "managers",
        {m.name: m.reachability == "reachable" for m in swarm_members if m.manager},
    )


def remove_member(operation: Operation, node: Node, *, is_reachable: bool) -> None:
    """Remove a node from the swarm, if it is a member. Raises MachineError, and can be repeated."""
    view = operation.view
    state, identity = _membership(view, node) if is_reachable else ("", "")
    manager = answering_manager(view, exclude=node)
    # Only the ID finds a node whose host name has changed since it was recorded.
    entries = [m for m in members(view, manager) if m.name == node.name or m.id == identity]
    for entry in entries:
        hold.release(operation, manager, entry.id)
        demote(operation, manager, entry)
    if state not in ("inactive", ""):
        # A locked node cannot read its role and leaves only with force. This is safe: the node is
        # already demoted, and the module compares the swarm's ID with the node's certificate.
        swarm_id = (swarm_of(view, manager).get("Cluster") or {}).get("ID")
        args = {"state": "absent", "force": state == "locked", "cluster_id": swarm_id}
        hold.run_with_retries(operation, node, "docker_swarm", args)
    for entry in entries:
        args = {"state": "remove", "node_id": entry.id, "even_if_up": not is_reachable}
        hold.run_with_retries(operation, manager, "docker_swarm", args)
    if entries or state not in ("inactive", ""):
        operation.progress(f"{node.name}: left the swarm")


def demote(operation: Operation, manager: Node, entry: Member) -> None:
    """Make a manager a worker, and wait until it has left the raft group."""
    if entry.role == "manager" or entry.manager:
        hold.change(operation, manager, entry.id, role="worker")
        operation.progress(f"{entry.name}: demoted to worker")


def _membership(view: ClusterView, node: Node) -> tuple[str, str]:
    """Return a node's state and ID in the swarm. Both are "" if the node does not answer."""
    try:
        swarm = swarm_of(view, node)
    except NoAnswer:
        return "", ""
    return str(swarm.get("LocalNodeState") or "inactive"), str(swarm.get("NodeID") or "")

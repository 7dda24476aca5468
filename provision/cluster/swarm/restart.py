"""Do a rolling restart of the swarm's Docker Engines."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from provision.access.swarm import Member, answering_manager, members
from provision.access.view import NoAnswer, Node
from provision.cluster.operation import SETTLE_TIMEOUT, SwarmOperation
from provision.cluster.swarm.autolock import unlock
from provision.cluster.swarm.departure import swarm_exists
from provision.cluster.swarm.placement import DRAIN_TIMEOUT, drain
from provision.errors import MachineError
from provision.verify.checks import swarm

CONFIG_CHECK_TASK = "docker : Compare the running Docker with its configuration"
"""The task that reports a change on nodes whose Engine runs with an old configuration."""

RESTART_HANDLER = "docker : Restart Docker"
"""The handler that CONFIG_CHECK_TASK notifies."""


def restart_outdated(
    operation: SwarmOperation, names: Sequence[str], *, wait: float = DRAIN_TIMEOUT
) -> None:
    """Restart Engines that run with an old configuration, one after another.

    Each node is drained first, and has to be ready in the swarm again before the next one. Without
    a healthy swarm, no node is drained.

    Parameters:
        names: the nodes whose Engines need a restart.
        wait: seconds to wait until the tasks of a node run on other nodes.

    Raises:
        MachineError: a node does not become ready again.
    """
    member_of = _healthy_members(operation)
    nodes = [node for node in operation.view.nodes if node.name in names and node.name in member_of]
    if outside_swarm := sorted(set(names) - {node.name for node in nodes}):
        operation.play("docker", limit=outside_swarm)

    def order(node: Node) -> tuple[bool, bool]:
        """Sort workers first and the leader last, so that there is only one election."""
        return member_of[node.name].manager, member_of[node.name].leader

    for node in sorted(nodes, key=order):
        with out_of_service(operation, node, wait=wait, force=True):
            operation.play("docker", limit=[node.name])


def _healthy_members(operation: SwarmOperation) -> dict[str, Member]:
    """Return the swarm's nodes by name. The result is empty without a healthy swarm."""
    try:
        if not swarm_exists(operation.view):
            return {}
        swarm_members = members(operation.view, answering_manager(operation.view))
    except NoAnswer:
        return {}
    if any(m.state != "ready" or m.reachability not in ("", "reachable") for m in swarm_members):
        return {}
    return {member.name: member for member in swarm_members}


@contextmanager
def out_of_service(
    operation: SwarmOperation,
    node: Node,
    *,
    label: str = "",
    wait: float = DRAIN_TIMEOUT,
    force: bool = False,
) -> Iterator[Member]:
    """Drain a node while the block restarts its Engine, and restore its availability afterwards.

    If the block fails, the node stays drained.

    Parameters:
        label: a swarm label to set on the node while the block runs.
        wait: seconds to wait until its tasks run on other nodes.
        force: continue even if the wait times out. The remaining tasks stop during the restart.

    Raises:
        MachineError: the tasks do not run on other nodes in time, or the node is not ready again.
    """
    entry = member_of_node(operation, node)
    is_only_manager = all(manager.name == node.name for manager in operation.view.managers)
    manager = node if is_only_manager else answering_manager(operation.view, exclude=node)
    if label:
        change(operation, manager, entry, labels={label: "true"})
    if not _can_tasks_move(operation, manager, entry):
        operation.progress(
            f"{node.name}: its tasks stop during the restart, because no other node is active"
        )
    else:
        try:
            drain(operation, node, manager, entry.id, wait)
        except MachineError as error:
            if not force:
                raise
            operation.progress(f"{node.name}: {error.message}; continuing anyway")
    yield entry
    _wait_until_ready(operation, node, entry)
    change(
        operation,
        answering_manager(operation.view),
        member_of_node(operation, node),
        availability=node.availability,
        labels_to_remove=[label] if label else [],
    )


def member_of_node(operation: SwarmOperation, node: Node) -> Member:
    """Return a node's entry in the swarm.

    Raises:
        MachineError: the swarm has no entry or several entries with the node's name.
    """
    swarm_members = members(operation.view, answering_manager(operation.view))
    matching = [member for member in swarm_members if member.name == node.name]
    if len(matching) != 1:
        raise MachineError(f"the swarm has {len(matching)} nodes with this name", host=node.name)
    return matching[0]


def change(operation: SwarmOperation, manager: Node, member: Member, **args: object) -> None:
    """Change a node's entry in the swarm, with the arguments of the module docker_node."""
    operation.module(manager, "docker_node", {"hostname": member.id, **args})


def _can_tasks_move(operation: SwarmOperation, manager: Node, member: Member) -> bool:
    """Return whether another node can run the tasks of a node."""
    return any(
        other.id != member.id and other.state == "ready" and other.availability == "active"
        for other in members(operation.view, manager)
    )


def _wait_until_ready(operation: SwarmOperation, node: Node, entry: Member) -> None:
    """Wait until a node has rejoined the swarm, and the swarm accepts changes."""
    deadline = time.monotonic() + SETTLE_TIMEOUT
    while problem := _rejoin_problem(operation, node, entry):
        unlock(operation)
        if time.monotonic() > deadline:
            raise MachineError(
                f"the Docker Engine has restarted, but after {SETTLE_TIMEOUT:g} s {problem}",
                host=node.name,
                hint=f"run `provision ssh {node.name} journalctl -u docker` to read its log",
            )
        time.sleep(0.5)
    if findings := swarm.write.settle(operation.view, SETTLE_TIMEOUT):
        raise MachineError("; ".join(map(str, findings)), host=node.name)


def _rejoin_problem(operation: SwarmOperation, node: Node, previous: Member) -> str:
    """Return why a node has not rejoined the swarm yet, or "" if it has."""
    try:
        current = member_of_node(operation, node)
    except NoAnswer as error:
        return f"no manager answers: {error.finding.reason}"
    if current.id != previous.id:
        return f"the node has a different ID in the swarm: {current.id} instead of {previous.id}"
    if current.state != "ready":
        return f"the node's state in the swarm is '{current.state}'"
    if previous.manager and current.reachability != "reachable":
        return "the other managers cannot reach the node"
    return ""

"""Unpin the services that have waited for their data while machines were switched off."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from provision.access.swarm import answering_manager, swarm_of, tasks
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.cluster.operation import Operation
from provision.cluster.placement import pins
from provision.terminal import quantity
from provision.verify.checks.base import Check


def end(operation: Operation, wait: float = 0) -> None:
    """Unpin the services that run with their data again, if all nodes are back."""
    view = operation.view
    if pins.exist(operation) and not view.for_each(view.nodes, view.check_connection):
        with suppress(NoAnswer):  # `status` names the pins that stay.
            if not TASKS_ARE_CURRENT.settle(view, wait):
                pins.release(operation, wait)


def _outdated_tasks(view: ClusterView) -> list[Finding]:
    """Find tasks that count as running, because their node has not reported their end yet."""
    containers: set[str] = set()
    identities: set[str | None] = set()

    def list_containers(node: Node) -> Sequence[Finding]:
        rows = view.engine(node, "list its containers").get("/containers/json")
        containers.update(row["Id"] for row in rows)
        identities.add(swarm_of(view, node).get("NodeID"))
        return ()

    all_tasks = tasks(view, answering_manager(view))
    if findings := view.for_each(view.nodes, list_containers):
        return findings
    count = sum(
        task["DesiredState"] == task["Status"]["State"] == "running"
        and task.get("NodeID") in identities
        and (container := task["Status"].get("ContainerStatus")) is not None
        and container.get("ContainerID") not in containers
        for task in all_tasks
    )
    problem = f"lists {quantity(count, 'task')} as running without a container"
    return [Finding("the swarm", problem)] if count else []


TASKS_ARE_CURRENT = Check("swarm.tasks", "every node has reported its tasks", _outdated_tasks)

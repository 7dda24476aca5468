"""Decide how a replicated service keeps answering while one of its nodes is out of service.

Swarm stops all tasks of a drained node at once, and never moves a running task. The one way to move
a single replica is to stop its container. An additional replica or a forced update would replace
the specification that `docker service rollback` returns to.
"""

from __future__ import annotations

from collections.abc import Sequence

from provision.cluster.survey.tasks import Task


def running(tasks: Sequence[Task], service: str) -> list[Task]:
    """Return the replicas of a service that are ready. A health check has to pass for that."""
    replicas = (task for task in tasks if task.service == service and task.mode == "Replicated")
    return sorted((task for task in replicas if task.is_running), key=lambda task: task.slot)


def are_on_one_node(replicas: Sequence[Task]) -> bool:
    return len({task.node for task in replicas}) == 1


def first_half(replicas: Sequence[Task]) -> list[Task]:
    """Return the replicas to move while the others answer; none if they are spread already."""
    if are_on_one_node(replicas) and all(task.is_replaced_when_stopped for task in replicas):
        return list(replicas[: len(replicas) // 2])
    return []


def outage(replicas: Sequence[Task], *, can_move: bool) -> str:
    """Return why a service is down when one of its nodes stops, or "" if it keeps answering."""
    if not are_on_one_node(replicas):
        return ""
    if not can_move:
        return "it will be down until the node is back"
    if len(replicas) == 1:
        return "it will be down while its only replica moves"
    if not first_half(replicas):
        return "it will be down, because its restart policy lets its replicas move only together"
    return ""

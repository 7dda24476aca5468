"""Decide how a replicated service keeps answering while one of its nodes is out of service.

Swarm stops all tasks of a drained node at once, and never moves a running task. The one way to move
a single replica is to stop its container. An additional replica or a forced update would replace
the specification that `docker service rollback` returns to.
"""

from collections.abc import Collection, Sequence

from provision.cluster.survey.tasks import Task


def running(tasks: Sequence[Task], service: str) -> list[Task]:
    """Return the replicas of a service that are ready. A health check has to pass for that."""
    replicas = (task for task in tasks if task.service == service and task.mode == "Replicated")
    return sorted((task for task in replicas if task.is_running), key=lambda task: task.slot)


def are_on_one_node(replicas: Sequence[Task]) -> bool:
    return len({task.node for task in replicas}) == 1


def first_half(replicas: Sequence[Task], movable: Collection[Task]) -> list[Task]:
    """Return the replicas to move while the others answer; none if they are spread already.

    Swarm may record a stopped container as a failure. The newest tasks have come from a drain, so
    choosing them keeps repeated maintenance from looking like the crash loop of one replica.
    """
    if are_on_one_node(replicas) and all(task.is_replaced_when_stopped for task in replicas):
        newest_first = sorted(movable, key=lambda task: task.created, reverse=True)
        return newest_first[: len(replicas) // 2]
    return []


def outage(replicas: Sequence[Task], movable: Collection[Task]) -> str:
    """Return why a service is down when one of its nodes stops, or "" if it keeps answering."""
    if not are_on_one_node(replicas):
        return ""
    if not movable:
        return "it will be down until the node is back"
    if len(replicas) == 1:
        return "it will be down while its only replica moves"
    if not first_half(replicas, movable):
        return "it will be down, because its restart policy lets its replicas move only together"
    return ""

"""Tell from a service's tasks whether it was stopped, or keeps crashing."""

import re
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from itertools import pairwise, takewhile

from provision.access.swarm import answering_manager, container_of, info_of, members
from provision.access.view import ClusterView, NoAnswer, Node
from provision.agent.cluster import health
from provision.docker_types import Task

CRASHES = 3
"""The number of crashes in a row that make a loop. Docker keeps five tasks per replica."""

_LONGEST_CYCLE = 1200.0
"""Crashes that are more seconds apart are no loop."""


def seconds(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def was_stopped(view: ClusterView, task: Task) -> bool | None:
    """Return whether a task has exited with 0 only because it was told to; None if unknown."""
    return _was_told_to_stop(view, task) if task["Status"]["State"] == "complete" else None


def failed_when_stopped(view: ClusterView, task: Task) -> bool:
    """Return whether a task has failed only because it was stopped, as maintenance does."""
    if "unhealthy" in task["Status"].get("Err", ""):  # Swarm stops such a task itself.
        return False
    return bool(_was_told_to_stop(view, task))


def _was_told_to_stop(view: ClusterView, task: Task) -> bool | None:
    container = container_of(task)
    with suppress(NoAnswer):
        if container and (node := node_of(view, task)):
            root = info_of(view, node)["DockerRootDir"]
            arguments = root, container, seconds(task["Status"]["Timestamp"])
            answer = view.call(node, health.was_stopped, *arguments, action="read a task")
            return None if answer is None else bool(answer)
    return None


def crashes(history: Sequence[Task], now: float) -> list[Task]:
    """Return a replica's last crashes, unless its task has run twice as long as any of them."""
    current, *earlier = history

    def is_crash(task: Task) -> bool:
        error = task["Status"].get("Err", "")
        return task["Spec"] == current["Spec"] and bool(re.search("non-zero exit|unhealthy", error))

    failed = list(takewhile(is_crash, earlier))[:CRASHES]
    if len(failed) < CRASHES or current["DesiredState"] == "shutdown":
        return []
    starts = [seconds(task["CreatedAt"]) for task in (current, *failed)]
    cycle = max(later - start for later, start in pairwise(starts))
    return failed if cycle < _LONGEST_CYCLE and now - starts[0] < 2 * cycle else []


def node_of(view: ClusterView, task: Task) -> Node | None:
    names = {entry.id: entry.name for entry in members(view, answering_manager(view))}
    return next((n for n in view.nodes if n.name == names.get(task.get("NodeID", ""))), None)

"""Decide from a service and its tasks whether it is healthy.

The monitoring role has an exact copy of this file, so it imports nothing from provision.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from enum import Enum
from typing import Any, Dict, Iterable, List, Mapping, Optional, Sequence, Tuple

Row = Mapping[str, Any]
Stopped = Mapping[str, Optional[bool]]

TIGHT_LOOP = 10.0
"""Exits with 0 are failures unless the run or the restart delay takes more seconds than this."""

LONG_DELAY = 60.0
"""Commands do not wait for a restart delay of more seconds than this."""

_DEFAULT_DELAY = 5 * 10**9
_FAILED = ("failed", "rejected")
_EXITED = ("complete", *_FAILED)
_ENDED = (*_EXITED, "shutdown", "orphaned", "remove")
_VERSION_KEYS = (
    "ContainerSpec",
    "ForceUpdate",
    "LogDriver",
    "Networks",
    "Resources",
    "RestartPolicy",
)


class State(Enum):
    """The state of a service. One that starts for the first time is also ``UPDATING``."""

    RUNNING = "running"
    UPDATING = "updating"
    BETWEEN_RUNS = "between runs"
    FINISHED = "finished"
    WAITING_FOR_DATA = "waiting for data"
    FAILING = "failing"


@dataclass
class Health:
    """The state of a service, and the tasks that decide it. Each list has one task per replica.

    Attributes:
        count: the number of replicas that the service should have.
        running: tasks of any version that run and are meant to.
        resting: tasks that wait for their turn after a successful run.
        finished: tasks that have done their work, and get no successor.
        dead: tasks that have ended otherwise, and get no successor.
        stalled: tasks that failed or were interrupted, and are replaced only after a long delay.
        delayed: tasks that wait for a long delay, whatever happened before.
        failed: the last tasks of missing replicas, if they ended badly or fit on no node.
        outdated: running and resting tasks of an earlier version.
        leaving: tasks that still run, although Swarm stops them.
        exited: tasks whose exit with 0 is a success only if nobody stopped them.
        is_paused_by_success: Swarm has paused the update, because it takes any exit for a failure,
            and also a start that it has cancelled itself.
        is_left_behind: nothing has failed, but Swarm no longer updates the outdated replicas.
    """

    state: State = State.UPDATING
    count: int = 0
    running: List[Row] = field(default_factory=list)
    resting: List[Row] = field(default_factory=list)
    finished: List[Row] = field(default_factory=list)
    dead: List[Row] = field(default_factory=list)
    stalled: List[Row] = field(default_factory=list)
    delayed: List[Row] = field(default_factory=list)
    failed: List[Row] = field(default_factory=list)
    outdated: List[Row] = field(default_factory=list)
    leaving: List[Row] = field(default_factory=list)
    exited: List[Row] = field(default_factory=list)
    is_paused_by_success: bool = False
    is_left_behind: bool = False

    @property
    def missing(self) -> int:
        """Return how many replicas neither run, nor are between two runs, nor have finished."""
        return max(0, self.count - len(self.running) - len(self.resting) - len(self.finished))

    @property
    def is_done(self) -> bool:
        return len(self.finished) >= max(self.count, 1)

    @property
    def is_healthy(self) -> bool:
        return self.state in (State.RUNNING, State.BETWEEN_RUNS, State.FINISHED)


def assess(
    service: Row,
    tasks: Iterable[Row],
    nodes: Iterable[Row] = (),
    stopped: Optional[Stopped] = None,
    lacks_data: bool = False,
) -> Health:
    """Return the health of a service.

    Parameters:
        service, tasks, nodes: rows of the Engine's API. Tasks of other services are ignored. Swarm
            lists a task as running long after its node went down, which only ``nodes`` shows.
        stopped: by the ID of a task in ``Health.exited``, whether it was told to exit. None means
            that its node could not tell.
        lacks_data: the service's home is not available.
    """
    spec, health, stopped = service["Spec"], Health(), stopped or {}
    own = [task for task in tasks if task["ServiceID"] == service["ID"]]
    known = {node["ID"]: node for node in nodes}
    own = [_as_lost(task) if _is_lost(task, known) else task for task in own]
    health.leaving = [task for task in own if _state(task) == "running" and not _is_wanted(task)]
    histories = by_replica(own, "Global" in "".join(spec["Mode"]))
    if "Global" in "".join(spec["Mode"]):
        histories = [history for history in histories if _is_expected(service, history, known)]
    (mode,) = spec["Mode"].values()
    health.count = int(mode.get("Replicas", mode.get("TotalCompletions", len(histories))))
    for history in histories:
        _add_replica(health, service, history, stopped)
    if not health.missing:  # Swarm has filled other slots instead.
        health.dead, health.stalled, health.failed = [], [], []
    health.outdated = [t for t in health.running + health.resting if not is_current(service, t)]
    cancelled = [task for task in own if _was_cancelled(task) and is_current(service, task)]
    if is_paused(service):
        runs = [
            [t for t in h if _state(t) in _EXITED and is_current(service, t) and t not in cancelled]
            for h in histories
        ]
        results = [_is_success(spec, exited[0], stopped) for exited in runs if exited]
        # A swarm may keep no ended tasks.
        health.is_paused_by_success = all(results) and bool(results or health.resting or cancelled)
    was_paused = health.resting or cancelled
    is_idle = health.is_paused_by_success or (was_paused and not update_state(service))
    is_behind = any(_is_wanted(task) and not is_current(service, task) for task, *_ in histories)
    health.is_left_behind = bool(is_idle and is_behind and not health.failed)
    health.state = _overall(health, service, lacks_data)
    return health


def is_healthy(service: Row, tasks: Iterable[Row]) -> bool:
    """Return whether a service runs, is between two runs, or has finished."""
    return assess(service, tasks).is_healthy


def is_finished(service: Row, tasks: Iterable[Row]) -> bool:
    """Return whether all replicas of the present version have done their work for good."""
    return assess(service, tasks).is_done


def needed_retry(service: Row, tasks: Iterable[Row]) -> Tuple[str, bool]:
    """Return why a service needs another update or "", and whether that must replace its tasks."""
    health = assess(service, tasks)
    if health.dead or health.stalled:
        return "failed", True
    if health.is_left_behind:
        return "paused", False
    if not is_paused(service) or health.is_healthy:
        return "", False
    current_count = len(health.running) + len(health.resting) - len(health.outdated)
    return "paused", current_count < health.count and not health.is_paused_by_success


def is_job(spec: Row) -> bool:
    return any(mode.endswith("Job") for mode in spec.get("Mode") or {})


def can_end(spec: Row) -> bool:
    """Return whether Swarm may leave a task that has ended without a successor."""
    return not _repeats(spec) or bool(_policy(spec).get("MaxAttempts"))


def is_server(spec: Row) -> bool:
    """Return whether a service has a published port or a health check, so it never finishes."""
    health = (spec["TaskTemplate"].get("ContainerSpec") or {}).get("Healthcheck") or {}
    has_check = (health.get("Test") or ["NONE"]) != ["NONE"]
    return (has_check and _policy(spec).get("Condition") != "none") or _has_ports(spec)


def is_periodic(spec: Row) -> bool:
    """Return whether a service's restart delay is a schedule, so that its runs may be short."""
    return _repeats(spec) and restart_delay(spec) > TIGHT_LOOP and not is_server(spec)


def restart_delay(spec: Row) -> float:
    """Return the seconds between the end of a task and the start of its successor."""
    return float(_policy(spec).get("Delay", _DEFAULT_DELAY)) / 10**9


def update_state(service: Row) -> str:
    return str((service.get("UpdateStatus") or {}).get("State") or "")


def is_paused(service: Row) -> bool:
    return update_state(service) in ("paused", "rollback_paused")


def is_current(service: Row, task: Row) -> bool:
    """Return whether a task belongs to the present version of its service."""
    if is_job(service["Spec"]):
        iteration = (service.get("JobStatus") or {}).get("JobIteration")
        return bool((task.get("JobIteration") or {}) == (iteration or {}))
    return _version(service["Spec"]["TaskTemplate"]) == _version(task["Spec"])


def by_replica(tasks: Iterable[Row], is_global: bool = True) -> List[List[Row]]:
    """Return the tasks of each replica of a service, the latest first.

    Parameters:
        is_global: tasks without a slot belong to their node. The Engine also omits a job's slot 0.
    """
    replicas: Dict[object, List[Row]] = {}
    # The Engine omits trailing zeros, and "Z" would sort after a digit.
    for task in sorted(tasks, key=lambda task: task["CreatedAt"].rstrip("Z"), reverse=True):
        if task["DesiredState"] != "remove":
            key = task.get("Slot") or (task.get("NodeID") if is_global else 0)
            replicas.setdefault(key, []).append(task)
    return list(replicas.values())


def seconds(text: str) -> int:
    """Return a task's or container's time, which is in UTC, in whole seconds since 1970."""
    return int(datetime.fromisoformat(text[:19] + "+00:00").timestamp())


def _add_replica(health: Health, service: Row, history: Sequence[Row], stopped: Stopped) -> None:
    spec, task = service["Spec"], history[0]
    if is_job(spec) and not is_current(service, task):
        return
    # With the order start-first, the old task runs beside the latest one.
    running = [t for t in history if _state(t) == "running" and _is_wanted(t)]
    if running:
        health.running.append(running[0])
    elif is_job(spec) and _state(task) == "complete":
        health.finished.append(task)
    elif _is_wanted(task):
        _add_waiting(health, service, history, stopped)
    elif _state(task) in _EXITED and can_end(spec) and is_current(service, task):
        was_stopped = stopped.get(task["ID"])
        is_cut_short = is_server(spec) if was_stopped is None else was_stopped
        if _state(task) == "complete":
            health.exited.append(task)
        (health.dead if is_cut_short or _state(task) in _FAILED else health.finished).append(task)
    elif is_current(service, task):
        health.failed.append(task)


def _add_waiting(health: Health, service: Row, history: Sequence[Row], stopped: Stopped) -> None:
    """Add a replica whose latest task has not started yet, or is about to be replaced."""
    task = history[0]
    spec = dict(service["Spec"], TaskTemplate=task["Spec"])
    last = task if _state(task) in _ENDED or len(history) == 1 else history[1]
    is_delayed = task["DesiredState"] == "ready"
    if is_delayed and is_periodic(spec) and _was_skipped(last):
        same = (t for t in history[1:] if _version(t["Spec"]) == _version(task["Spec"]))
        last = next((t for t in same if not _was_skipped(t)), last)
    # Swarm applies no delay in an update, or while a drained node stops the last task.
    has_ended = _state(last) in _ENDED and _version(last["Spec"]) == _version(task["Spec"])
    if has_ended:
        is_success = _is_success(spec, last, stopped)
    else:  # A swarm may keep no ended tasks.
        is_success = last is task and is_delayed and is_periodic(spec)
    is_long = is_delayed and restart_delay(spec) > LONG_DELAY and (has_ended or last is task)
    if is_long:
        health.delayed.append(task)
    if has_ended and _is_success(spec, last, {}):
        health.exited.append(last)
    is_on_time = is_delayed or _state(task) in ("ready", "starting", "complete")
    if _state(task) == "pending" and task["Status"].get("Err"):
        health.failed.append(task)
    elif is_success and is_on_time:
        health.resting.append(task)
    elif has_ended and not is_success and is_current(service, task):
        health.failed.append(last)
        if is_long:
            health.stalled.append(last)


def _was_skipped(task: Row) -> bool:
    """Return whether Swarm may have replaced a task before it ran, as a restarting leader does."""
    container = task["Status"].get("ContainerStatus") or {}
    return _state(task) == "shutdown" and not container.get("ExitCode")


def _was_cancelled(task: Row) -> bool:
    """Return whether a task failed only because Swarm changed it while its node prepared it.

    Each update tells its new tasks to run. That interrupts a request to containerd, whose error the
    Engine does not recognize as its own cancellation.
    """
    return _state(task) in _FAILED and task["Status"].get("Err", "").endswith("context canceled")


def _is_success(spec: Row, task: Row, stopped: Stopped) -> bool:
    """Return whether a task was a successful run of a service that Swarm starts again."""
    if _state(task) != "complete" or not _repeats(spec) or _has_ports(spec):
        return False
    was_stopped = stopped.get(task["ID"], False)
    if is_periodic(spec):
        return not was_stopped
    # Swarm does not record when a task started. It creates the task before the delay.
    lifetime = seconds(task["Status"]["Timestamp"]) - seconds(task["CreatedAt"])
    return was_stopped is False and lifetime - restart_delay(spec) > TIGHT_LOOP


def _overall(health: Health, service: Row, lacks_data: bool) -> State:
    if health.is_done:
        return State.FINISHED
    if health.missing and lacks_data:
        return State.WAITING_FOR_DATA
    if health.dead or health.failed or (is_paused(service) and not health.is_paused_by_success):
        return State.FAILING
    if is_job(service["Spec"]):
        is_off = "ReplicatedJob" in service["Spec"]["Mode"] and not health.count
        return State.RUNNING if health.running or is_off else State.UPDATING
    is_updating = update_state(service) in ("updating", "rollback_started")
    if health.missing or health.is_left_behind or is_updating:
        return State.UPDATING
    return State.BETWEEN_RUNS if health.resting else State.RUNNING


def _is_expected(service: Row, history: Sequence[Row], nodes: Mapping[str, Row]) -> bool:
    """Return whether a global service still has a replica on the node of these tasks."""
    task, spec = history[0], service["Spec"]
    if is_job(spec) and not is_current(service, task):
        return False
    if nodes and not is_job(spec):
        node = nodes.get(task.get("NodeID", ""))
        if not node or node["Status"]["State"] == "down" or node["Spec"]["Availability"] == "drain":
            return False
    has_exited = _state(task) in _EXITED and "constraints" not in task["Status"].get("Err", "")
    return any(map(_is_wanted, history)) or (
        has_exited and can_end(spec) and is_current(service, task)
    )


def _is_lost(task: Row, nodes: Mapping[str, Row]) -> bool:
    if not (nodes and task.get("NodeID")) or _state(task) in _ENDED:
        return False
    return task["NodeID"] not in nodes or nodes[task["NodeID"]]["Status"]["State"] == "down"


def _as_lost(task: Row) -> Row:
    return dict(task, Status=dict(task["Status"], State="orphaned", Err="its node is down"))


def _is_wanted(task: Row) -> bool:
    return task["DesiredState"] not in ("shutdown", "remove")


def _state(task: Row) -> str:
    return str(task["Status"]["State"])


def _version(template: Row) -> List[Any]:
    return [template.get(key) or None for key in _VERSION_KEYS]


def _policy(spec: Row) -> Row:
    return (spec.get("TaskTemplate") or {}).get("RestartPolicy") or {}


def _repeats(spec: Row) -> bool:
    return not is_job(spec) and _policy(spec).get("Condition", "any") == "any"


def _has_ports(spec: Row) -> bool:
    return bool((spec.get("EndpointSpec") or {}).get("Ports"))

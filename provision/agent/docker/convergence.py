"""Wait until services have converged."""

from __future__ import annotations

import time
from typing import Any, Callable, Collection, Dict, List, Mapping, Optional, Set, Tuple

from provision.agent.docker.task_ends import Ends, can_end, last_lines
from provision.agent.engine_api import Engine, segment
from provision.agent.task import ModuleFailed

STABLE_SECONDS = 5.0
"""Seconds that all tasks must run, as with `docker service create`."""
_PAUSED_STATES = ("paused", "rollback_paused")
_POLL_INTERVAL = 0.3
_REACTION_SECONDS = 1.5  # for Swarm to replace a task or to begin a rollback
_PLACEMENT_SECONDS = 10.0
_MAX_SHOWN_ERRORS = 3  # how many different errors of a service's tasks are shown
MAX_REFUSED_TASKS = 3
"""Waiting fails once this many tasks were refused for the same reason and no task is running.

Containers that start and exit do not count: they may need a service that is still starting."""


class Watch:
    """Wait until services have converged.

    Parameters:
        title: the name for these services in messages, such as ``stack shop``.
        query: the filters of ``GET /services`` that find them.
        changed: names of services that were just changed. Their running tasks may be outdated,
            and a rolled back update is a failure.
        rolling_back: the change is a rollback, so its completion is a success.
        must_finish: names of services that have converged only when their tasks have finished.
        is_unproven: tasks must keep running for a while even without a change.
    """

    def __init__(
        self,
        engine: Engine,
        title: str,
        query: Mapping[str, Any],
        changed: Collection[str],
        rolling_back: bool = False,
        must_finish: Collection[str] = (),
        is_unproven: bool = False,
    ) -> None:
        self._must_finish = must_finish
        self._is_unproven = is_unproven
        self._ends: Dict[str, Ends] = {}
        self._since: Dict[str, float] = {}
        self._explained: Set[str] = set()
        self._engine = engine
        self._title = title
        self._query = query
        self._changed = set(changed)
        self._rolling_back = rolling_back
        self._earlier_failure_ids: Optional[Set[str]] = None

    def wait(self, seconds: float, emit: Callable[[str], None]) -> None:
        """Wait until all tasks are running. After a change, they must run for ``STABLE_SECONDS``.

        Parameters:
            seconds: the timeout.
            emit: receives progress messages.

        Raises:
            ModuleFailed: an update stopped or was rolled back, no task of a service can start, or
                the timeout expired. The message contains the errors of failed tasks.
        """
        deadline = time.monotonic() + seconds
        stable_since: Optional[float] = None
        shown_text = ""
        while True:
            services = self._fetch_services()
            self._ends = {s["ID"]: Ends(self._engine, s) for s in services if can_end(s["Spec"])}
            services = [service for service in services if not self._is_done(service)]
            self._check_updates(services)
            waiting = [service for service in services if not self._has_converged(service)]
            failures = self._new_failures(services) if waiting else []
            self._check_failures(waiting, failures)
            text = "; ".join(
                _progress(service) + _latest_error(service, failures) for service in waiting
            )
            if text != shown_text:
                shown_text = text
                emit(
                    (text or ("all tasks are running" if services else "all tasks have finished"))
                    + "\n"
                )
            now = time.monotonic()
            self._check_ended(waiting)
            self._check_placement(waiting)
            self._explain_crashes(waiting, failures, emit)
            is_proven = not (services and (self._changed or self._is_unproven))
            stable_since = None if waiting else stable_since or now
            if stable_since is not None and (is_proven or now - stable_since >= STABLE_SECONDS):
                return
            if now >= deadline:
                raise ModuleFailed(
                    f"{self._title} did not converge within {seconds:g} s: "
                    f"{text or 'not yet stable'}"
                    + _reasons(self._engine, services)
                    + "".join(last_lines(self._engine, service) for service in waiting or services)
                )
            time.sleep(_POLL_INTERVAL)

    def _new_failures(self, services: List[Dict[str, Any]]) -> List[Dict[str, Any]]:
        """Return tasks that have failed since the first call, the latest first."""
        filters = {"service": [service["ID"] for service in services]}
        failed = [
            task for task in self._engine.get("/tasks", {"filters": filters}) if _has_failed(task)
        ]
        if self._earlier_failure_ids is None:
            self._earlier_failure_ids = {task["ID"] for task in failed}
        failed.sort(key=lambda task: str(task["Status"].get("Timestamp")), reverse=True)
        return [task for task in failed if task["ID"] not in self._earlier_failure_ids]

    def _check_failures(
        self, waiting: List[Dict[str, Any]], failures: List[Dict[str, Any]]
    ) -> None:
        for service in waiting:
            if _update_state(service) not in ("", "completed"):
                continue  # the Engine pauses or rolls back a failing update itself
            errors = [
                _error(task)
                for task in failures
                if task["ServiceID"] == service["ID"] and _is_refused(task)
            ]
            running_count = service["ServiceStatus"].get("RunningTasks", 0)
            if not running_count and errors and errors.count(errors[0]) >= MAX_REFUSED_TASKS:
                name = service["Spec"]["Name"]
                raise ModuleFailed(
                    f"no task of service {name} can start: {errors[0]}", service=name
                )

    def _is_done(self, service: Mapping[str, Any]) -> bool:
        """Return whether all tasks have finished. Swarm pauses an update for that, too."""
        is_undone = service["Spec"]["Name"] in self._changed and "rollback" in _update_state(
            service
        )
        ends = self._ends.get(service["ID"])
        return ends is not None and ends.is_done and not is_undone

    def _has_lasted(self, key: str, seconds: float) -> bool:
        return time.monotonic() - self._since.setdefault(key, time.monotonic()) >= seconds

    def _check_ended(self, waiting: List[Dict[str, Any]]) -> None:
        for service in waiting:
            ends, name = self._ends.get(service["ID"]), service["Spec"]["Name"]
            dead = ends.dead if ends and _update_state(service) != "rollback_started" else []
            for task in dead:
                if self._has_lasted(task["ID"], _REACTION_SECONDS):
                    raise ModuleFailed(
                        f"a task of service {name} has ended, and its restart policy leaves it so: "
                        f"{_error(task)}" + last_lines(self._engine, service),
                        service=name,
                    )

    def _check_placement(self, waiting: List[Dict[str, Any]]) -> None:
        """Fail for a task that fits on no node, unless other tasks are about to make room."""
        if not (waiting and self._has_lasted("placement", _PLACEMENT_SECONDS)):
            return
        del self._since["placement"]
        tasks = self._engine.get("/tasks")
        if any(t["DesiredState"] != "running" and t["Status"]["State"] == "running" for t in tasks):
            return
        names = {service["ID"]: service["Spec"]["Name"] for service in waiting}
        for task in tasks:
            is_wanted = task["ServiceID"] in names and task["DesiredState"] in (
                "running",
                "complete",
            )
            is_stuck = "no suitable node" in _error(task) and "not available" not in _error(task)
            if is_wanted and is_stuck and self._has_lasted(task["ID"], _REACTION_SECONDS):
                name = names[task["ServiceID"]]
                raise ModuleFailed(f"a task of service {name} has {_error(task)}", service=name)

    def _explain_crashes(
        self,
        waiting: List[Dict[str, Any]],
        failures: List[Dict[str, Any]],
        emit: Callable[[str], None],
    ) -> None:
        for service in waiting:
            crashes = [task for task in failures if task["ServiceID"] == service["ID"]]
            if len(crashes) > 1 and service["ID"] not in self._explained:
                self._explained.add(service["ID"])
                for line in last_lines(self._engine, service).splitlines()[1:]:
                    emit(line + "\n")

    def _fetch_services(self) -> List[Dict[str, Any]]:
        if self._engine.version < (1, 41):
            raise ModuleFailed("waiting for services needs Docker Engine 20.10 or newer")
        services = self._engine.get("/services", {"filters": dict(self._query), "status": True})
        services.sort(key=lambda service: service["Spec"]["Name"])  # The Engine's order is random.
        self._discount_lost_tasks(services)
        # The list lacks UpdateStatus on some Engines.
        return [
            dict(
                self._engine.get(f"/services/{segment(service['ID'])}"),
                ServiceStatus=service.get("ServiceStatus") or {},
            )
            for service in services
        ]

    def _discount_lost_tasks(self, services: List[Dict[str, Any]]) -> None:
        """Correct the counts: a swarm counts a task as running long after its node went down."""
        nodes = self._engine.get("/nodes")
        down = [node["ID"] for node in nodes if node["Status"]["State"] == "down"]
        if not down:
            return
        statuses = {service["ID"]: service.get("ServiceStatus") or {} for service in services}
        for task in self._engine.get("/tasks", {"filters": {"node": down}}):
            status = statuses.get(task["ServiceID"], {})
            if task["Status"]["State"] == "running" and status.get("RunningTasks"):
                status["RunningTasks"] -= 1

    def _has_converged(self, service: Mapping[str, Any]) -> bool:
        status, state = service["ServiceStatus"], _update_state(service)
        ends = self._ends.get(service["ID"])
        if (
            ends
            and ends.count
            and (_is_job(service) or service["Spec"]["Name"] in self._must_finish)
        ):
            return False
        rollback_is_ok = self._rolling_back or service["Spec"]["Name"] not in self._changed
        if state not in ("", "completed") and not (
            rollback_is_ok and state == "rollback_completed"
        ):
            return False
        if _is_job(service):
            total = service["Spec"]["Mode"].get("ReplicatedJob", {}).get("TotalCompletions")
            completed = status.get("CompletedTasks", 0)
            return bool(
                completed >= total
                if total is not None
                else completed and not _missing_tasks(status)
            )
        return _missing_tasks(status) in (0, len(ends.finished) if ends else 0)

    def _check_updates(self, services: List[Dict[str, Any]]) -> None:
        for service in services:
            name, state = service["Spec"]["Name"], _update_state(service)
            was_rolled_back = (
                state == "rollback_completed" and name in self._changed and not self._rolling_back
            )
            is_stopped = state in _PAUSED_STATES or was_rolled_back
            # The pause may come just before the task is known to have finished.
            if is_stopped and (
                service["ID"] not in self._ends or self._has_lasted(name, _REACTION_SECONDS)
            ):
                message = (service.get("UpdateStatus") or {}).get("Message", "")
                raise ModuleFailed(
                    f"service {name}: its update is {state}: {message}"
                    + _reasons(self._engine, [service])
                    + last_lines(self._engine, service),
                    service=name,
                    update_state=state,
                )


def unfinished_work(engine: Engine, service: Mapping[str, Any]) -> Tuple[str, bool]:
    """Return why a service needs another update or "", and whether that must replace its tasks."""
    is_paused = _update_state(service) in _PAUSED_STATES
    if not (is_paused or can_end(service["Spec"])):
        return "", False
    ends = Ends(engine, service)
    if ends.dead:
        return "failed", True
    if is_paused and not ends.is_done:
        return "paused", len(ends.running) < ends.count
    return "", False


def has_ended_tasks(engine: Engine, service: Mapping[str, Any]) -> bool:
    """Return whether a service has a replica that has ended, and that Swarm does not replace."""
    policy = (service["Spec"].get("TaskTemplate") or {}).get("RestartPolicy") or {}
    is_limited = policy.get("Condition", "any") != "any" or policy.get("MaxAttempts")
    if _is_job(service) or not is_limited:
        return False
    tasks = engine.get("/tasks", {"filters": {"service": [service["ID"]]}})
    tasks.sort(key=lambda task: task["CreatedAt"])
    latest = {task.get("Slot") or task.get("NodeID"): task for task in tasks}
    return any(
        task["DesiredState"] == "shutdown"
        and task["Status"]["State"] in ("complete", "failed", "rejected")
        for task in latest.values()
    )


def _update_state(service: Mapping[str, Any]) -> str:
    return str((service.get("UpdateStatus") or {}).get("State") or "")


def _is_job(service: Mapping[str, Any]) -> bool:
    return any(mode.endswith("Job") for mode in service["Spec"].get("Mode") or {})


def _missing_tasks(status: Mapping[str, Any]) -> int:
    return int(status.get("DesiredTasks", 0)) - int(status.get("RunningTasks", 0))


def _progress(service: Mapping[str, Any]) -> str:
    status, name = service["ServiceStatus"], service["Spec"]["Name"]
    if _is_job(service):
        return f"{name}: {status.get('CompletedTasks', 0)} completed"
    state = _update_state(service)
    updating = f", {state}" if state and state != "completed" else ""
    running = int(status.get("RunningTasks", 0))
    # While a task of a global service is replaced, it still runs but is no longer desired.
    return f"{name}: {running}/{max(running, int(status.get('DesiredTasks', 0)))}{updating}"


def _is_refused(task: Mapping[str, Any]) -> bool:
    return task["Status"]["State"] == "rejected" or "starting container failed" in _error(task)


def _error(task: Mapping[str, Any]) -> str:
    return str(task["Status"].get("Err") or task["Status"].get("Message") or "")


def _latest_error(service: Mapping[str, Any], failures: List[Dict[str, Any]]) -> str:
    errors = (_error(task) for task in failures if task["ServiceID"] == service["ID"])
    error = next(errors, "")
    return f" ({error})" if error else ""


def _has_failed(task: Mapping[str, Any]) -> bool:
    return task["Status"].get("State") in ("failed", "rejected")


def _reasons(engine: Engine, services: List[Dict[str, Any]]) -> str:
    """Return the errors of the latest failed tasks."""
    reasons = []
    for service in services:
        tasks = engine.get("/tasks", {"filters": {"service": [service["ID"]]}})
        failed = [task for task in tasks if (task.get("Status") or {}).get("Err")]
        # Failed tasks have more useful errors than tasks that are waiting for resources.
        failed = [task for task in failed if _has_failed(task)] or failed
        if failed:
            failed.sort(key=lambda task: str(task["Status"].get("Timestamp")), reverse=True)
            state = failed[0]["Status"].get("State")
            errors = list(dict.fromkeys(task["Status"]["Err"] for task in failed))
            error_text = "; ".join(errors[:_MAX_SHOWN_ERRORS])
            reasons.append(f"; a task of {service['Spec']['Name']} {state}: {error_text}")
        elif not any((task.get("Status") or {}).get("State") == "running" for task in tasks):
            states = sorted({(task.get("Status") or {}).get("State", "") for task in tasks})
            if states:
                reasons.append(f"; tasks of {service['Spec']['Name']} are {', '.join(states)}")
    return "".join(reasons)

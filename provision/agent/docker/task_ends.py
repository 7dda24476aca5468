"""Tell whether the tasks of a service's present version have finished, or have failed for good."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Dict, List, Mapping

from provision.agent.docker.streams import demultiplexed
from provision.agent.engine_api import Engine, segment
from provision.agent.task import ModuleFailed

_VERSION_KEYS = (
    "ContainerSpec",
    "ForceUpdate",
    "LogDriver",
    "Networks",
    "Resources",
    "RestartPolicy",
)
_LOG_LINES, _LOG_TIMEOUT = 15, 5

Row = Mapping[str, Any]


def is_job(spec: Row) -> bool:
    return any(mode.endswith("Job") for mode in spec.get("Mode") or {})


def can_end(spec: Row) -> bool:
    """Return whether Swarm may leave a task that has ended without a successor."""
    policy = (spec.get("TaskTemplate") or {}).get("RestartPolicy") or {}
    return (
        is_job(spec) or policy.get("Condition", "any") != "any" or bool(policy.get("MaxAttempts"))
    )


def is_server(spec: Row) -> bool:
    """Return whether a service has a published port or a health check, so it never finishes."""
    health = (spec["TaskTemplate"].get("ContainerSpec") or {}).get("Healthcheck") or {}
    has_check = (health.get("Test") or ["NONE"]) != ["NONE"]
    is_once = spec["TaskTemplate"]["RestartPolicy"].get("Condition") == "none"
    return (has_check and not is_once) or bool((spec.get("EndpointSpec") or {}).get("Ports"))


class Ends:
    """The latest task of each replica.

    Attributes:
        finished: those that have done their work. A server never has.
        dead: those that have ended otherwise, and that Swarm does not replace.
        running: those of the present version that run.
        is_done: all replicas have finished.
    """

    def __init__(self, engine: Engine, service: Row) -> None:
        spec = service["Spec"]
        latest = {task.get("Slot") or task.get("NodeID"): task for task in _tasks(engine, service)}
        if "Replicated" not in spec["Mode"]:  # Earlier runs may have used other nodes.
            latest = {
                key: task
                for key, task in latest.items()
                if _is_current(service, task) or task["DesiredState"] == "running"
            }
        tasks = [task for task in latest.values() if _is_current(service, task)]
        self.running = [task for task in tasks if task["Status"]["State"] == "running"]
        self.finished: List[Row] = []
        self.dead: List[Row] = []
        for task in tasks if can_end(spec) else ():
            state, is_given_up = task["Status"]["State"], task["DesiredState"] == "shutdown"
            if state == "complete" and (is_job(spec) or (is_given_up and not is_server(spec))):
                self.finished.append(task)
            elif state in ("complete", "failed", "rejected") and is_given_up:
                self.dead.append(task)
        (mode,) = spec["Mode"].values()
        self.count = int(mode.get("Replicas", mode.get("TotalCompletions", len(latest))))
        self.is_done = len(self.finished) >= max(self.count, 1)
        if len(self.finished) + len(self.running) >= self.count:
            self.dead = []  # Swarm has filled other slots instead.


def last_lines(engine: Engine, service: Row) -> str:
    """Return the end of the log of the task that failed last, to append to a message, or ""."""
    with suppress(ModuleFailed, OSError):
        states = ("failed", "rejected", "starting")
        tasks = [task for task in _tasks(engine, service) if task["Status"]["State"] in states]
        tasks.sort(key=lambda task: task["Status"]["State"] != "starting")
        if tasks and tasks[-1]["Status"]["State"] != "rejected":
            query = {"stdout": True, "stderr": True, "tail": _LOG_LINES}
            # The request does not end if the task's node is down.
            log = engine.waiting(_LOG_TIMEOUT).raw(f"/tasks/{segment(tasks[-1]['ID'])}/logs", query)
            log = log if tasks[-1]["Spec"]["ContainerSpec"].get("TTY") else demultiplexed(log)
            lines = [f"\n  | {line[:300]}" for line in log.decode("utf-8", "replace").splitlines()]
            if lines:
                return f"\nlast log lines of {service['Spec']['Name']}:" + "".join(
                    lines[-_LOG_LINES:]
                )
    return ""


def _tasks(engine: Engine, service: Row) -> List[Dict[str, Any]]:
    tasks = engine.get("/tasks", {"filters": {"service": [service["ID"]]}})
    if "ReplicatedJob" in service["Spec"]["Mode"]:  # The Engine omits a job's slot 0.
        tasks = [dict(task, Slot=task.get("Slot", 0) + 1) for task in tasks]
    kept = (task for task in tasks if task.get("DesiredState") != "remove")
    return sorted(kept, key=lambda task: str(task.get("CreatedAt")))


def _is_current(service: Row, task: Row) -> bool:
    if is_job(service["Spec"]):
        iteration = (service.get("JobStatus") or {}).get("JobIteration")
        return bool((task.get("JobIteration") or {}) == (iteration or {}))
    template, spec = service["Spec"]["TaskTemplate"], task.get("Spec") or {}
    return all((template.get(key) or None) == (spec.get(key) or None) for key in _VERSION_KEYS)

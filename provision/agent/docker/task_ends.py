"""Read the tasks of a service, and the log of the one that failed last."""

from __future__ import annotations

from contextlib import suppress
from typing import List

from provision.agent.docker.engine_api import Engine, segment
from provision.agent.docker.service_state import Row, is_current
from provision.agent.docker.streams import demultiplexed
from provision.agent.task import ModuleFailed

_LOG_LINES, _LOG_TIMEOUT = 15, 5


def tasks_of(engine: Engine, service: Row) -> List[Row]:
    """Return the tasks of a service, the oldest first."""
    tasks = engine.get("/tasks", {"filters": {"service": [service["ID"]]}})
    return sorted(tasks, key=lambda task: str(task["CreatedAt"]))


def attempts_of(engine: Engine, service: Row) -> List[Row]:
    """Return the tasks of the version that was deployed last, even if Swarm has rolled it back."""
    tasks = [task for task in tasks_of(engine, service) if task["DesiredState"] != "remove"]
    update = service.get("UpdateStatus") or {}
    if update.get("State", "").startswith("rollback"):
        tasks = [task for task in tasks if task["CreatedAt"] >= update.get("StartedAt", "")]
        return [t for t in tasks if t["Status"].get("Err") or not is_current(service, t)]
    return [task for task in tasks if is_current(service, task)]


def last_lines(engine: Engine, service: Row) -> str:
    """Return the end of the log of the task that failed last, to append to a message, or ""."""
    with suppress(ModuleFailed, OSError):
        states = {"complete": 0, "starting": 1, "failed": 2, "rejected": 2}  # by relevance
        tasks = [task for task in attempts_of(engine, service) if task["Status"]["State"] in states]
        tasks.sort(key=lambda task: states[task["Status"]["State"]])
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

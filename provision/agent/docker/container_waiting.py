"""Wait until a container exits, is healthy or is removed, and read its output."""

from __future__ import annotations

import time
from typing import Any, Dict, Tuple

from provision.agent.docker.engine_api import Engine, segment
from provision.agent.docker.streams import demultiplexed
from provision.agent.task import ModuleFailed


def wait_for_exit(engine: Engine, name: str) -> Tuple[int, Dict[str, Any]]:
    """Return a container's exit status, and its description with its logs as ``Output``."""
    path = f"/containers/{segment(name)}"
    status = engine.waiting().post(path + "/wait")["StatusCode"]
    container = engine.get(path + "/json")
    logs = engine.raw(path + "/logs", {"stdout": True, "stderr": True})
    if not container["Config"].get("Tty"):
        logs = demultiplexed(logs)
    container["Output"] = logs.decode("utf-8", "surrogateescape")
    return status, container


def wait_until_healthy(engine: Engine, name: str, seconds: float) -> None:
    """Wait until a container is healthy, without a limit unless ``seconds`` is positive.

    Raises:
        ModuleFailed: it has stopped, is unhealthy, has no health check, or takes too long.
    """
    deadline = time.monotonic() + (seconds if seconds > 0 else float("inf"))
    while True:
        state = engine.get(f"/containers/{segment(name)}/json")["State"]
        health = (state.get("Health") or {}).get("Status")
        if health == "healthy":
            return
        if health is None or health == "unhealthy" or not state["Running"]:
            last_output = ((state.get("Health") or {}).get("Log") or [{}])[-1].get("Output", "")
            raise ModuleFailed(
                f"container {name} is {state['Status']}, "
                f"health: {health or 'no health check'}; {last_output.strip()}".rstrip("; ")
            )
        if time.monotonic() >= deadline:
            raise ModuleFailed(f"container {name} did not become healthy")
        time.sleep(0.3)


def wait_until_removed(engine: Engine, name: str, identity: str, seconds: float) -> None:
    """Wait until the container with this ID is gone. Raises ModuleFailed after ``seconds``."""
    deadline = time.monotonic() + seconds
    while engine.find(f"/containers/{identity}/json"):
        if time.monotonic() >= deadline:
            raise ModuleFailed(f"container {name} is still being removed")
        time.sleep(0.1)

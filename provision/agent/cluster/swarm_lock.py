"""Keep the locks of commands as configs in the swarm. ``cluster.executor.lock`` uses them."""

from __future__ import annotations

from typing import Any, Callable, Dict, List

from provision.agent.cluster.survey import engine as survey
from provision.agent.docker.engine_api import Engine, EngineError, segment
from provision.agent.docker.swarm import update_object

PREFIX = "provision-lock-"

_TIMEOUT = 10.0
"""Seconds that a repair loses on a manager without a quorum."""


def locks(engine: Engine) -> List[Dict[str, Any]]:
    """Return the configs of all locks."""
    rows = engine.get("/configs", {"filters": {"name": [PREFIX]}})
    return [row for row in rows if row["Spec"]["Name"].startswith(PREFIX)]


def claim(engine: Engine, name: str, labels: Dict[str, str]) -> List[Dict[str, Any]]:
    """Create or renew a lock unless it has another holder's labels, and return all locks."""
    present = next((row for row in locks(engine) if row["Spec"]["Name"] == name), None)
    try:
        if present is None:
            engine.post("/configs/create", {"Name": name, "Labels": labels, "Data": "Cg=="})
        elif present["Spec"].get("Labels") == labels:  # Any update gives it a new version.
            update_object(engine, f"/configs/{segment(present['ID'])}", lambda row: row["Spec"])
    except EngineError as error:
        if error.status not in (404, 409):  # Another command was faster.
            raise
    return locks(engine)


def release(engine: Engine, labels: Dict[str, str]) -> None:
    """Remove the lock of the holder with these labels."""
    for row in locks(engine):
        try:
            if (row["Spec"].get("Labels") or {}) == labels:
                engine.delete(f"/configs/{segment(row['ID'])}")
        except EngineError as error:
            if error.status != 404:
                raise


def last_updates(engine: Engine) -> List[str]:
    """Return when each service was last changed, by the leader's clock."""
    return [row["UpdatedAt"] for row in engine.get("/services")]


STEPS: Dict[str, Callable[..., Any]] = {
    f.__name__: f for f in (locks, claim, release, last_updates)
}


def run(step: str, arguments: List[Any]) -> Dict[str, Any]:
    """Return the ``answer`` of one of ``STEPS``, or nothing if this node manages no swarm now."""
    if not survey.is_running():  # A request to its socket would start it.
        return {}
    try:
        return {"answer": STEPS[step](Engine(timeout=_TIMEOUT), *arguments)}
    except EngineError as error:
        if error.status != 503 or "leader" in error.reason or "rpc error" in error.reason:
            raise
        return {}

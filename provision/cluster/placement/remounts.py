"""Stop and restart the containers that use some data without having their home there.

A journal is written first, so that ``resume`` also works after an interruption.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial
from typing import Any

from provision.access.homes import Homes, constraints, replicas
from provision.access.view import NoAnswer
from provision.agent.cluster import data as agent
from provision.agent.docker.engine_api import segment
from provision.agent.docker.service_state import is_job
from provision.cluster.journal import REMOUNT
from provision.cluster.placement.rules import constrained
from provision.cluster.placement.updates import amend, replace_tasks, update
from provision.cluster.steps.operation import Operation
from provision.terminal import clean

_RESTART_TIMEOUT = 120


def stop(
    operation: Operation, homes: Homes, services: Sequence[str], nodes: Collection[str]
) -> None:
    """Scale replicated services to 0, and keep global ones off some nodes."""
    for name in services:
        if count := replicas(spec := homes.specs[name]):
            _add(operation, "replicas", {name: count})
            update(homes.engine, "services", name, partial(_scaled, old=count, new=0))
        elif count is None:
            texts = {f"node.id!={row['ID']}" for node, row in homes.entries if node in nodes}
            added = sorted(texts - {*constraints(spec)})
            _add(operation, "constraints", {name: added})
            update(homes.engine, "services", name, partial(constrained, added=added))


def note_users(operation: Operation, node: str, sources: Sequence[str]) -> None:
    """Remember the containers that mount these sources now, so that ``resume`` replaces them."""
    states = ["running", "paused"]
    target, action = operation.cluster.node(node), "list its containers"
    rows = operation.view.call(target, agent.users, sources, states, False, action=action)
    _add(operation, "containers", {row["id"]: [node, row["service"], row["name"]] for row in rows})


def resume(operation: Operation, homes: Homes) -> None:
    """Undo ``stop``, and replace the noted containers. Raises NoAnswer if the manager fails."""
    journal, engine = REMOUNT.read(operation.cluster.store), homes.engine
    changes = {s: partial(_scaled, old=0, new=n) for s, n in journal.get("replicas", {}).items()}
    changes |= {
        s: partial(constrained, removed=t) for s, t in journal.get("constraints", {}).items()
    }
    for name in changes.keys() & homes.specs.keys():
        amend(engine, name, changes[name])
    containers = journal.get("containers", {})
    tasks = engine.get("/tasks", {"filters": {"desired-state": ["running"]}}) if containers else ()
    staying = {(task["Status"].get("ContainerStatus") or {}).get("ContainerID") for task in tasks}
    for name in {containers[i][1] for i in staying & containers.keys()} & homes.specs.keys():
        if not is_job(homes.specs[name]):  # It would run again.
            replace_tasks(engine, name)
    for identity, (node, service, name) in containers.items():
        if not service and node in operation.cluster.endpoints:
            try:
                own = operation.view.engine(
                    operation.cluster.node(node),
                    f"restart container {name}",
                    timeout=_RESTART_TIMEOUT,
                )
                if any(row["Id"] == identity for row in own.get("/containers/json")):
                    own.post(f"/containers/{segment(identity)}/restart")
            except NoAnswer as error:
                operation.progress(clean(f"warning: {error}; it may still see the previous files"))
    REMOUNT.clear(operation.cluster.store)


def _scaled(spec: dict[str, Any], old: int, new: int) -> dict[str, Any]:
    return {**spec, "Mode": {"Replicated": {"Replicas": new}}} if replicas(spec) == old else spec


def _add(operation: Operation, key: str, entries: dict[str, Any]) -> None:
    if entries:
        store, journal = operation.cluster.store, REMOUNT.read(operation.cluster.store)
        journal[key] = entries | journal.get(key, {})
        REMOUNT.write(store, journal)

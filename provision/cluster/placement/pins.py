"""Keep services without a home with their data while their nodes leave the swarm and join again.

A node that joins again has a new ID, and the swarm would start its tasks elsewhere, on empty
volumes. Temporary placement constraints prevent that. They restart no task, because swarmkit keeps
the tasks that meet new constraints (``IsTaskDirty`` in manager/orchestrator/task.go). A label of
the service records them, so that any later command can remove them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from provision.access.swarm import answering_manager, members, swarm_of, tasks
from provision.access.task_history import was_stopped
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.agent.docker.engine_api import segment
from provision.agent.docker.service_state import assess, is_periodic
from provision.cluster import journal
from provision.cluster.placement.rules import PIN, pin_of, pinned, unpinned
from provision.cluster.placement.updates import amend, update
from provision.cluster.steps.operation import Operation
from provision.terminal import clean, quantity
from provision.verify.checks.base import Check
from provision.waiting import attempts

START_TIMEOUT = 120.0
"""Seconds to wait until the tasks of pinned services run."""

_UPDATE_TIMEOUT = 60.0
"""Seconds to repeat an update. A swarm that has just started may still elect its leader."""


def pin(operation: Operation, manager: Node, homes: Mapping[str, Mapping[str, int]]) -> None:
    """Let services start tasks only on certain nodes, until ``release``.

    A service that is already pinned stays as it is.

    Parameters:
        homes: maps a service's name to its number of tasks per host name.

    Raises:
        NoAnswer: the manager does not accept the change.
    """
    if not homes:
        return
    journal.PINS.write(operation.cluster.store)
    hosts = _hosts(operation, manager)
    for service, counts in homes.items():
        _update(operation, manager, service, counts, hosts)


def exist(operation: Operation) -> bool:
    """Return whether a service may be pinned."""
    return journal.PINS.exists(operation.cluster.store)


def release(operation: Operation, wait: float = START_TIMEOUT, only: Collection[str] = ()) -> None:
    """Remove the constraints of ``pin`` from the services whose tasks run again.

    The other services keep them, with a warning, because their next task could start anywhere.

    Raises:
        NoAnswer: no manager accepts the change.
    """
    if not exist(operation):
        return
    manager = answering_manager(operation.view)
    engine = operation.view.engine(manager, "list the swarm's services")
    rows = [row for row in engine.get("/services") if PIN in (row["Spec"].get("Labels") or {})]
    waiting = {row["Spec"]["Name"]: row for row in rows if not only or row["Spec"]["Name"] in only}
    has_others = len(waiting) < len(rows)
    if waiting:
        operation.progress(clean(f"waiting until these services run: {', '.join(waiting)}"))
    hosts = _hosts(operation, manager)
    for _ in attempts(wait, 1):
        for name, row in list(waiting.items()):
            spec = row["Spec"]
            homes = Counter(pin_of(spec)["homes"])
            running = _running(operation, manager, row)
            replicas = (spec["Mode"].get("Replicated") or {}).get("Replicas", 0)
            awaited = sum(count for host, count in homes.items() if host in hosts)
            if running.total() >= min(replicas, awaited):
                _update(operation, manager, name, None, set())
                operation.progress(_arrival(name, homes, running))
                del waiting[name]
        if not waiting:
            if not has_others:
                journal.PINS.clear(operation.cluster.store)
            return
    for name, row in waiting.items():
        nodes = ", ".join(pin_of(row["Spec"])["homes"])
        operation.progress(
            clean(
                f"warning: service {name} does not run yet, and stays pinned to its data on "
                f"{nodes}; run `provision docker service ps --no-trunc {name}` to see why, and "
                "`provision bootstrap swarm` to unpin it once it runs"
            )
        )


def _hosts(operation: Operation, manager: Node) -> set[str]:
    """Return the host names of the nodes that are in the swarm, or will join it."""
    declared = {node.host_name or node.name for node in operation.cluster.declaration.nodes}
    return declared | {entry.host_name for entry in members(operation.view, manager)}


def _update(
    operation: Operation, manager: Node, name: str, homes: Mapping[str, int] | None, hosts: set[str]
) -> None:
    """Pin a service, or unpin it if ``homes`` is None."""
    engine = operation.view.engine(manager, f"update service {name}")
    for elapsed in attempts(_UPDATE_TIMEOUT):
        try:
            if homes is None:
                amend(engine, name, unpinned)
            elif PIN not in (engine.get(f"/services/{segment(name)}")["Spec"].get("Labels") or {}):
                update(engine, "services", name, partial(pinned, homes=homes, hosts=hosts))
        except NoAnswer:
            if elapsed >= _UPDATE_TIMEOUT:
                raise
        else:
            return


def _running(operation: Operation, manager: Node, service: Mapping[str, Any]) -> Counter[str]:
    """Return how many replicas run, have finished or await their next run, per ready host."""
    view = operation.view
    names = {row.id: row.host_name for row in members(view, manager) if row.state == "ready"}
    own = tasks(view, manager, service=service["Spec"]["Name"])
    # A task that was stopped gets a successor, which has to start with the data.
    stopped = {task["ID"]: was_stopped(view, task) for task in assess(service, own).exited}
    health = assess(service, own, stopped=stopped)
    resting = health.resting if is_periodic(service["Spec"]) else []
    settled = (*health.running, *health.finished, *resting)
    return Counter(names[task["NodeID"]] for task in settled if task.get("NodeID") in names)


def _arrival(service: str, homes: Counter[str], running: Counter[str]) -> str:
    if missed := ", ".join(homes - running):
        return clean(f"warning: service {service} runs fewer tasks than before on {missed}")
    return clean(f"service {service} runs with its data on {', '.join(sorted(running))}")


def release_after_outage(operation: Operation, wait: float = 0) -> None:
    """Unpin the services that run with their data again, if all nodes are back."""
    view = operation.view
    if exist(operation) and not view.for_each(view.nodes, view.check_connection):
        with suppress(NoAnswer):  # `status` names the pins that stay.
            if not TASKS_ARE_CURRENT.settle(view, wait):
                release(operation, wait)


def _outdated_tasks(view: ClusterView) -> list[Finding]:
    """Find tasks that count as running, because their node has not reported their end yet."""
    containers: set[str] = set()
    identities: set[str | None] = set()

    def list_containers(node: Node) -> Sequence[Finding]:
        rows = view.engine(node, "list its containers").get("/containers/json")
        containers.update(row["Id"] for row in rows)
        identities.add(swarm_of(view, node).get("NodeID"))
        return ()

    all_tasks = tasks(view, answering_manager(view))
    if findings := view.for_each(view.nodes, list_containers):
        return findings
    count = sum(
        task["DesiredState"] == task["Status"]["State"] == "running"
        and task.get("NodeID") in identities
        and (container := task["Status"].get("ContainerStatus")) is not None
        and container.get("ContainerID") not in containers
        for task in all_tasks
    )
    problem = f"lists {quantity(count, 'task')} as running without a container"
    return [Finding("the swarm", problem)] if count else []


TASKS_ARE_CURRENT = Check("swarm.tasks", "every node has reported its tasks", _outdated_tasks)

"""Decide which nodes run tasks: their availability (drain, pause, active) and their labels."""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from provision.access.swarm import active, answering_manager, member, tasks
from provision.access.view import ClusterView, NoAnswer, Node
from provision.cluster.operation import Operation
from provision.errors import MachineError
from provision.terminal import quantity

DRAIN_TIMEOUT = 180.0
"""Seconds to wait until the tasks of a drained node run on other nodes."""

POLL_INTERVAL = 0.5
"""Seconds between two requests for the state of tasks."""


def set_availability(
    operation: Operation, node: Node, availability: str, *, wait: float | None = DRAIN_TIMEOUT
) -> None:
    """Set a node's availability and save it in the cluster's shape.

    Parameters:
        wait: the same as for ``drain``. None does not wait.

    Raises:
        MachineError: the tasks do not run on other nodes in time. The node stays drained.
    """
    manager = answering_manager(operation.view)
    identity = member(operation.view, manager, node.name).id
    cluster = operation.cluster
    cluster.shape = cluster.shape.with_availability(node.name, availability)
    if cluster.node(node.name).availability != availability:  # managers are drained by default
        explicit_values = {**cluster.shape.availability, node.name: availability}
        cluster.shape = dataclasses.replace(cluster.shape, availability=explicit_values)
    cluster.save()
    moving = _services(operation.view, manager, identity) if availability == "drain" else {}
    _apply_availability(operation, manager, node, identity, availability)
    if availability == "drain" and wait is not None:
        _wait_for_moves(operation, manager, node, identity, moving, wait)


def drain(
    operation: Operation, node: Node, manager: Node, identity: str, wait: float = DRAIN_TIMEOUT
) -> None:
    """Drain a node, and wait until its tasks run on other nodes.

    Parameters:
        manager: the manager that gets the request.
        identity: the node's ID in the swarm.
        wait: seconds to wait until the tasks run on other nodes.

    Raises:
        MachineError: the tasks do not run on other nodes in time. The node stays drained.
    """
    moving = _services(operation.view, manager, identity)
    _apply_availability(operation, manager, node, identity, "drain")
    _wait_for_moves(operation, manager, node, identity, moving, wait)


def _apply_availability(
    operation: Operation, manager: Node, node: Node, identity: str, availability: str
) -> None:
    args = {"hostname": identity, "availability": availability}
    changed = operation.module(manager, "docker_node", args)["changed"]
    state = {"drain": "drained", "pause": "paused", "active": "active"}[availability]
    operation.progress(f"{node.name}: {'' if changed else 'already '}{state}")


def _services(view: ClusterView, manager: Node, identity: str) -> dict[str, int]:
    """Return the services with tasks on a node, and their numbers of replicas.

    The number is 0 for global services and jobs, whose tasks do not move.
    """
    specs = _service_specs(view, manager)
    replicas = {}
    for service in {task["ServiceID"] for task in active(tasks(view, manager, node=identity))}:
        if service not in specs:  # The service was removed, so its tasks will end.
            continue
        replicated = (specs[service].get("Mode") or {}).get("Replicated") or {}
        replicas[service] = int(replicated.get("Replicas", 1)) if replicated else 0
    return replicas


def _service_specs(view: ClusterView, manager: Node) -> dict[str, Any]:
    """Return the specs of the swarm's services by ID."""
    services = view.engine(manager, "list the swarm's services").get("/services")
    return {service["ID"]: service["Spec"] for service in services}


def _wait_for_moves(
    operation: Operation,
    manager: Node,
    node: Node,
    identity: str,
    moving: Mapping[str, int],
    seconds: float,
) -> None:
    deadline = time.monotonic() + seconds
    while reasons := _pending_moves(operation.view, manager, identity, moving):
        if time.monotonic() > deadline:
            lines = "".join(f"\n  {reason}" for reason in reasons)
            raise MachineError(
                f"{node.name} is drained, but not all its tasks run on other nodes after "
                f"{seconds:g} s:{lines}",
                hint=f"run `provision node activate {node.name}` to let tasks run there again",
            )
        time.sleep(POLL_INTERVAL)
    if moving:
        operation.progress(
            f"{node.name}: the tasks of {quantity(len(moving), 'service')} run elsewhere"
        )


def _pending_moves(
    view: ClusterView, manager: Node, identity: str, moving: Mapping[str, int]
) -> list[str]:
    """Return the reasons why a node's tasks have not finished moving."""
    try:
        remaining = active(tasks(view, manager, node=identity))
        reasons = [f"{quantity(len(remaining), 'task')} still on the node"] if remaining else []
        specs = _service_specs(view, manager) if moving else {}
        for service, replicas in moving.items():
            if service not in specs:  # The service was removed in the meantime.
                continue
            service_tasks = tasks(view, manager, service=service)
            running = [
                task
                for task in service_tasks
                if task.get("NodeID") != identity
                and task["DesiredState"] == "running"
                and task["Status"]["State"] == "running"
            ]
            if len(running) < replicas:
                reasons.append(
                    f"{len(running)} of {replicas} replicas of {specs[service]['Name']} run "
                    f"elsewhere{_latest_error(service_tasks)}"
                )
        return reasons
    except NoAnswer as error:
        return [str(error)]


def _latest_error(service_tasks: Sequence[Mapping[str, Any]]) -> str:
    """Return the latest error of a service's tasks in parentheses, or ""."""
    newest_first = sorted(service_tasks, key=lambda task: str(task["CreatedAt"]), reverse=True)
    errors = [task["Status"].get("Err") for task in newest_first if task["Status"].get("Err")]
    return f" ({errors[0]})" if errors else ""


def change_labels(
    operation: Operation, node: Node, new: Mapping[str, str], removed: Collection[str]
) -> None:
    """Set and remove labels of a node, and save its labels in the cluster's shape.

    Parameters:
        new: the labels to set.
        removed: the names of the labels to remove.

    Raises:
        UsageError: the node is not in the swarm.
    """
    manager = answering_manager(operation.view)
    identity = member(operation.view, manager, node.name).id
    cluster = operation.cluster
    present_labels = cluster.shape.labels.get(node.name, {})
    kept_labels = {key: text for key, text in present_labels.items() if key not in removed}
    cluster.shape = cluster.shape.with_labels(node.name, {**kept_labels, **new})
    cluster.save()
    args = {"hostname": identity, "labels": dict(new), "labels_to_remove": list(removed)}
    labels = operation.module(manager, "docker_node", args)["node"]["Spec"].get("Labels") or {}
    text = ", ".join(f"{key}={value}" for key, value in sorted(labels.items()))
    operation.progress(f"{node.name}: {text or 'no labels'}")

"""Stop and restart the containers that use some data without having their home there.

A journal is written first, so that ``resume`` also works after an interruption.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from provision.access.homes import Homes
from provision.access.swarm_reader import SwarmNode, SwarmReader
from provision.access.view import NoAnswer
from provision.agent.cluster import data as agent
from provision.agent.docker.engine_api import segment
from provision.agent.docker.service_state import is_job
from provision.cluster.journal import REMOUNT
from provision.cluster.placement.rules import constrained
from provision.cluster.placement.updates import amend, replace_tasks, update
from provision.cluster.steps.operation import Operation
from provision.docker_types import ServiceSpec, constraints, replicas
from provision.notices import Notice
from provision.terminal import clean

_RESTART_TIMEOUT = 120


@dataclass(frozen=True, slots=True)
class _Container:
    """A container that has mounted the previous files.

    Parameters:
        service: its service, or "" if it is no task of the swarm.
    """

    id: str
    node: str
    service: str
    name: str


def stop(
    operation: Operation, homes: Homes, services: Sequence[str], nodes: Collection[str]
) -> None:
    """Scale replicated services to 0, and keep global ones off some nodes."""
    for name in services:
        spec = homes.specs[name]
        count = replicas(spec)
        if count is None:  # A global service or a job cannot be scaled to 0.
            node_ids = [SwarmNode(row).id for node, row in homes.entries if node in nodes]
            exclusions = {f"node.id!={node_id}" for node_id in node_ids}
            # The service's existing constraints must outlast ``resume``.
            added = sorted(exclusions - set(constraints(spec)))
            _add_to_journal(operation, "constraints", {name: added})
            update(homes.engine, "services", name, partial(constrained, added=added))
        elif count != 0:
            _add_to_journal(operation, "replicas", {name: count})
            update(homes.engine, "services", name, partial(_scaled, old=count, new=0))


def note_users(operation: Operation, node: str, sources: Sequence[str]) -> None:
    """Remember the containers that mount these sources now, so that ``resume`` replaces them."""
    states = ["running", "paused"]
    target = operation.cluster.node(node)
    rows = operation.view.call(
        target, agent.users, sources, states, False, action="list its containers"
    )
    containers = {row["id"]: [node, row["service"], row["name"]] for row in rows}
    _add_to_journal(operation, "containers", containers)


def resume(operation: Operation, homes: Homes) -> None:
    """Undo ``stop``, and replace the noted containers. Raises NoAnswer if the manager fails."""
    journal = REMOUNT.read(operation.cluster.store)
    _undo_stop(homes, journal)
    containers = [
        _Container(container_id, node, service, name)
        for container_id, (node, service, name) in journal.get("containers", {}).items()
    ]
    _replace_noted_tasks(homes, containers)
    for container in containers:
        is_standalone = not container.service
        if is_standalone and container.node in operation.cluster.endpoints:
            _restart_if_running(operation, container)
    REMOUNT.clear(operation.cluster.store)


def _undo_stop(homes: Homes, journal: Mapping[str, Any]) -> None:
    """Give the stopped services that still exist their replicas and their nodes back."""
    changes = {}
    for name, count in journal.get("replicas", {}).items():
        changes[name] = partial(_scaled, old=0, new=count)
    for name, added in journal.get("constraints", {}).items():
        changes[name] = partial(constrained, removed=added)
    for name in changes.keys() & homes.specs.keys():
        amend(homes.engine, name, changes[name])


def _replace_noted_tasks(homes: Homes, containers: Sequence[_Container]) -> None:
    """Replace the tasks of each service for which Swarm still keeps one of these containers."""
    if not containers:
        return
    tasks = SwarmReader(homes.engine).tasks({"desired-state": ["running"]})
    kept_ids = {task.container_id for task in tasks}
    services = {container.service for container in containers if container.id in kept_ids}
    for name in services & homes.specs.keys():
        if not is_job(homes.specs[name]):  # A job would run again.
            replace_tasks(homes.engine, name)


def _restart_if_running(operation: Operation, container: _Container) -> None:
    """Restart a container that is no task, so that it mounts the new files. A failure warns."""
    try:
        node = operation.cluster.node(container.node)
        action = f"restart container {container.name}"
        engine = operation.view.engine(node, action, timeout=_RESTART_TIMEOUT)
        is_running = any(row["Id"] == container.id for row in engine.get("/containers/json"))
        if is_running:
            engine.post(f"/containers/{segment(container.id)}/restart")
    except NoAnswer as error:
        operation.progress(clean(Notice.warning(f"{error}; it may still see the previous files")))


def _scaled(spec: ServiceSpec, old: int, new: int) -> ServiceSpec:
    """Return a Spec with ``new`` replicas, unless somebody has changed their ``old`` number."""
    if replicas(spec) != old:
        return spec
    return {**spec, "Mode": {"Replicated": {"Replicas": new}}}


def _add_to_journal(operation: Operation, section: str, entries: dict[str, Any]) -> None:
    """Add entries. Those of an interrupted run are kept, because they have the original values."""
    if not entries:
        return
    store = operation.cluster.store
    journal = REMOUNT.read(store)
    journal[section] = entries | journal.get(section, {})
    REMOUNT.write(store, journal)

"""Send the tasks of a restored or recovered swarm to the nodes that have their data."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import datetime

from provision.access.swarm import members, tasks
from provision.access.view import Node
from provision.cluster.placement import pins
from provision.cluster.placement.rules import choose_homes, last_places
from provision.cluster.steps.operation import SETTLE_TIMEOUT, Operation
from provision.cluster.survey.look import look
from provision.cluster.survey.model import Service, Survey
from provision.errors import MachineError
from provision.terminal import clean
from provision.waiting import attempts


def pin_to_data(operation: Operation, manager: Node, before: Survey, moment: datetime) -> None:
    """Pin services to the nodes with their data, and warn of those whose data is not found.

    Call this as soon as the manager leads, and before members are removed.

    Parameters:
        before: the survey from before the swarm started, which may create empty volumes.
        moment: when the state was last in use. Later tasks may be in the wrong place.

    Raises:
        MachineError: the manager does not list its services.
    """
    view = operation.view
    skip = dict.fromkeys(before.silent, "it did not answer")
    for _ in attempts(SETTLE_TIMEOUT, 1):
        survey = look(operation.cluster, operation.sessions, parts=["engine"], skip=skip)
        own = survey.nodes.get(manager.name)
        if own is not None and own.services is not None:
            break
    else:
        raise MachineError(
            "the manager leads the swarm, but does not list its services",
            host=manager.name,
            hint="run `provision status` to see why, then run the same command again",
        )
    names = {entry.id: entry.name for entry in members(view, manager)}
    host_names = {node.name: node.host_name or node.name for node in view.nodes}
    homes = {}
    for service in own.services:
        if service.mode != "Replicated" or not service.replicas or service.has_home:
            continue
        # A folder counts only if it holds data, unlike a socket or /proc.
        folders = {v.name for node in survey.nodes.values() for v in node.volumes}
        data = [*service.volumes, *(path for path in service.binds if path in folders)]
        if not data:
            continue
        places = last_places(tasks(view, manager, service=service.name), names, moment)
        holders = [name for name in survey.nodes if _holds(before, survey, name, service, data)]
        found = choose_homes(places, holders)
        for line in warnings(service.name, data, places, found, holders):
            operation.progress(clean(f"warning: {line}"))
        if found:
            homes[service.name] = {host_names[name]: count for name, count in found.items()}
    pins.pin(operation, manager, homes)


def warnings(
    service: str,
    data: Sequence[str],
    places: Counter[str],
    homes: Counter[str],
    holders: Sequence[str],
) -> Iterator[str]:
    """Yield the reasons why a service's tasks may not get their data."""
    volumes, others = ", ".join(data), ", ".join(name for name in holders if name not in homes)
    if homes.total() < places.total():
        lost = ", ".join(name for name in places if name not in homes)
        yield f"service {service} starts without the data that it had in {volumes} on {lost}"
    if others and homes:
        yield (
            f"service {service} returns to {', '.join(homes)}, but {others} also has data in "
            f"{volumes}, which may be newer"
        )
    elif others:
        yield f"service {service} may start on any node, and {others} have data in {volumes}"
    if len(homes) > 1 and "{{" in volumes:
        yield f"the replicas of service {service} may swap nodes, and then miss their {volumes}"


def _holds(before: Survey, now: Survey, name: str, service: Service, data: Sequence[str]) -> bool:
    """Return whether a node had data of a service before the swarm started."""
    earlier = before.nodes.get(name)
    kept = {volume.name for volume in earlier.volumes if not volume.is_empty} if earlier else ()
    return any(
        service.name in volume.services
        and (volume.name in data if volume.driver == "bind" else volume.name in kept)
        for volume in now.nodes[name].volumes
    )

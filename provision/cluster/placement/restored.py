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
from provision.notices import Notice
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
    survey, services = _survey_with_services(operation, manager, before)
    names_by_id = {entry.id: entry.name for entry in members(view, manager)}
    host_names = {node.name: node.host_name or node.name for node in view.nodes}
    homes_by_service = {}
    for service in services:
        has_replicas = service.mode == "Replicated" and bool(service.replicas)
        if not has_replicas or service.has_home:  # A home needs no pin.
            continue
        data = _data_of(service, survey)
        if not data:
            continue
        places = last_places(tasks(view, manager, service=service.name), names_by_id, moment)
        holders = [name for name in survey.nodes if _had_data(before, survey, name, service, data)]
        homes = choose_homes(places, holders)
        for line in warnings(service.name, data, places, homes, holders):
            operation.progress(clean(Notice.warning(line)))
        if homes:
            tasks_per_host = {host_names[name]: count for name, count in homes.items()}
            homes_by_service[service.name] = tasks_per_host
    pins.pin(operation, manager, homes_by_service)


def _survey_with_services(
    operation: Operation, manager: Node, before: Survey
) -> tuple[Survey, Sequence[Service]]:
    """Survey the nodes until the manager lists its services. Raises MachineError."""
    skip = dict.fromkeys(before.silent, "it did not answer")
    for _ in attempts(SETTLE_TIMEOUT, 1):
        survey = look(operation.cluster, operation.sessions, parts=["engine"], skip=skip)
        answer = survey.nodes.get(manager.name)
        if answer is not None and answer.services is not None:
            return survey, answer.services
    raise MachineError(
        "the manager leads the swarm, but does not list its services",
        host=manager.name,
        hint="run `provision status` to see why, then run the same command again",
    )


def _data_of(service: Service, survey: Survey) -> list[str]:
    """Return a service's volumes, and those of its mounted folders that hold data."""
    # The survey lists a folder among the volumes only if it holds data, unlike a socket or /proc.
    stored = {volume.name for node in survey.nodes.values() for volume in node.volumes}
    folders = [path for path in service.binds if path in stored]
    return [*service.volumes, *folders]


def warnings(
    service: str,
    data: Sequence[str],
    places: Counter[str],
    homes: Counter[str],
    holders: Sequence[str],
) -> Iterator[str]:
    """Yield the reasons why a service's tasks may not get their data.

    Parameters:
        data: its volumes and folders.
        places: the number of tasks that each node had.
        homes: the number of tasks that each node gets.
        holders: the nodes that have some of the data.
    """
    volumes = ", ".join(data)
    if homes.total() < places.total():
        lost = ", ".join(name for name in places if name not in homes)
        yield f"service {service} starts without the data that it had in {volumes} on {lost}"
    others = ", ".join(name for name in holders if name not in homes)
    if others and homes:
        yield (
            f"service {service} returns to {', '.join(homes)}, but {others} also has data in "
            f"{volumes}, which may be newer"
        )
    elif others:
        yield f"service {service} may start on any node, and {others} have data in {volumes}"
    # A pin chooses the nodes, but not which replica runs on which of them.
    has_volume_per_replica = "{{" in volumes
    if len(homes) > 1 and has_volume_per_replica:
        yield f"the replicas of service {service} may swap nodes, and then miss their {volumes}"


def _had_data(
    before: Survey, now: Survey, node: str, service: Service, data: Sequence[str]
) -> bool:
    """Return whether a node had data of a service before the swarm started."""
    earlier = before.nodes.get(node)
    earlier_volumes = earlier.volumes if earlier else ()
    filled_before = {volume.name for volume in earlier_volumes if not volume.is_empty}
    for volume in now.nodes[node].volumes:
        if service.name not in volume.services:
            continue
        is_folder = volume.driver == "bind"
        if is_folder and volume.name in data:
            return True
        # A task that has started in the wrong place since may have created and filled a volume.
        if not is_folder and volume.name in filled_before:
            return True
    return False

"""Decide what a restart of a node's Docker Engine does to its tasks and containers.

`plan` shows these decisions, and ``provision.cluster.swarm.restart`` carries them out.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.survey import replicas
from provision.cluster.survey.answers import meets
from provision.cluster.survey.interruption import of_containers
from provision.cluster.survey.model import Container, NodeSurvey, Service, Survey
from provision.cluster.survey.tasks import Schedule, Task
from provision.errors import MachineError
from provision.terminal import clean

_NO_DATA = re.compile(r"/(dev|proc|sys|run|var/run)(/.*)?|.*\.sock")


@dataclass(frozen=True, slots=True)
class Fate:
    """What happens to a task.

    Parameters:
        verb: ``move`` to another node first, ``restart`` on its node, or ``stop`` for good.
        reason: why it does not move.
        data: its local volumes and the folders that it mounts for writing.
        has_room: whether another node could run it.
        rivals: the IDs of the other nodes that have to pause, so that it waits for its own.
        outage: says that its service stops answering, although it has no local data.
        goes_first: whether it moves while the other replicas on its node still answer.
    """

    task: Task
    verb: Verb
    reason: str = ""
    data: tuple[str, ...] = ()
    has_room: bool = True
    rivals: frozenset[str] = frozenset()
    outage: str = ""
    goes_first: bool = False

    @property
    def details(self) -> str:
        return "; ".join(filter(None, (self.reason, self.outage)))


def fates(survey: Survey, name: str, identity: str = "") -> list[Fate]:
    """Return the fate of each task on a node that restarts. See ``departures``."""
    schedule = schedule_with(survey, name, identity)
    result = _keep_apart(departures(survey, name, identity), schedule)
    if any(fate.rivals for fate in result):
        result = [_without_drain(fate) for fate in result]
    return _with_outages(result, schedule)


def schedule_with(survey: Survey, name: str, identity: str = "") -> Schedule:
    """Return the tasks and nodes of a node's swarm."""
    identity = identity or (survey.nodes.get(name) or NodeSurvey(name)).swarm.get("NodeID", "")
    schedules = (other.schedule for other in survey.nodes.values())
    return next((s for s in schedules if identity in [n["ID"] for n in s.nodes]), Schedule())


def departures(survey: Survey, name: str, identity: str = "") -> list[Fate]:
    """Return where each task on a node can go. Without a manager's answer, there are none.

    Parameters:
        identity: the node's ID in the swarm, in case the node did not answer.
    """
    node = survey.nodes.get(name) or NodeSurvey(name)
    identity = identity or node.swarm.get("NodeID", "")
    schedule = schedule_with(survey, name, identity)
    others = [row for row in schedule.nodes if row["ID"] != identity]
    placed = [task for task in schedule.tasks if task.node != identity]
    result = []
    for task in sorted(schedule.tasks, key=lambda task: (task.service, task.slot)):
        if task.node != identity:
            continue
        data = local_data(survey, node, task)
        allowed = [row for row in others if all(meets(row, text) for text in task.constraints)]
        destination, obstacle = _place(task, allowed, placed)
        if task.restart == "none":
            result.append(Fate(task, Verb.STOP, "its restart condition is 'none'", data))
        elif task.is_global:
            result.append(Fate(task, Verb.RESTART, "it is a global service", data))
        elif data or task.has_home:
            allowed = [] if task.has_home else allowed
            reason, rivals = f"stays with {', '.join(data)}", frozenset(n["ID"] for n in allowed)
            result.append(Fate(task, Verb.RESTART, reason, data, bool(destination), rivals))
        elif not destination:
            result.append(Fate(task, Verb.RESTART, obstacle, has_room=False))
        else:
            placed.append(replace(task, node=destination))
            result.append(Fate(task, Verb.MOVE))
    return _with_outages(result, schedule)


def _with_outages(plan: Sequence[Fate], schedule: Schedule) -> list[Fate]:
    """Mark the replicas that go first, and the services that are down nevertheless."""
    moving = {fate.task for fate in plan if fate.verb == Verb.MOVE}
    result = []
    for fate in plan:
        ready = replicas.running(schedule.tasks, fate.task.service)
        if fate.task not in ready or fate.data or fate.task.has_home or fate.verb == Verb.STOP:
            result.append(fate)
            continue
        movable = [task for task in ready if task in moving]
        outage = replicas.outage(ready, movable)
        goes_first = fate.task in replicas.first_half(ready, movable)
        result.append(replace(fate, outage=outage, goes_first=goes_first))
    return result


def _keep_apart(plan: list[Fate], schedule: Schedule) -> list[Fate]:
    """Let a replica wait for its node if it would join all others, and could never leave them."""
    rigid = [f for f in plan if f.verb == Verb.MOVE and not f.task.is_replaced_when_stopped]
    if any(fate.outage for fate in rigid):  # The pause would keep that service down for longer.
        return plan
    result = []
    for fate in plan:
        task = fate.task
        destinations = {
            row["ID"]
            for row in schedule.nodes
            if row["ID"] != task.node and _is_active(row)
            if all(meets(row, text) for text in task.constraints)
        }
        places = {other.node for other in replicas.running(schedule.tasks, task.service)}
        if fate in rigid and len(destinations) == 1 and places == {task.node, *destinations}:
            reason = "its other replicas answer meanwhile"
            result.append(Fate(task, Verb.RESTART, reason, rivals=frozenset(destinations)))
        else:
            result.append(fate)
    return result


def _is_active(row: Mapping[str, Any]) -> bool:
    return (row["Spec"]["Availability"], row["Status"]["State"]) == ("active", "ready")


def moving_replicas(survey: Survey, name: str) -> set[str]:
    """Return the services with several replicas of which one can leave a node."""
    all_tasks = schedule_with(survey, name).tasks
    services = {fate.task.service for fate in departures(survey, name) if fate.verb == Verb.MOVE}
    return {service for service in services if len(replicas.running(all_tasks, service)) > 1}


def local_data(survey: Survey, node: NodeSurvey, task: Task) -> tuple[str, ...]:
    """Return the volumes and folders of a task that exist only on its node.

    Only its container knows the volumes that the image declares, and only its service knows the
    mounts of a task that has no container yet.
    """
    users: list[Container | Service] = [
        *(container for container in node.containers if container.task == task.id),
        *(service for service in survey.services if service.name == task.service),
    ]
    return _data(node, [(user.volumes, user.binds) for user in users])


def services_with_data(node: NodeSurvey) -> list[str]:
    """Return the services whose running containers have local data. This needs no manager."""
    tasks = [c for c in node.containers if c.is_running and c.service]
    return sorted({c.service for c in tasks if _data(node, [(c.volumes, c.binds)])})


def require_manager(survey: Survey, name: str) -> None:
    """Raise MachineError if a node has tasks with local data, and no manager can hold them."""
    node = survey.nodes[name]
    managers = [other for other in survey.nodes.values() if other.services is not None]
    managed = {row["ID"] for manager in managers for row in manager.schedule.nodes}
    services = services_with_data(node)
    if services and node.is_in_swarm and node.swarm.get("NodeID") not in managed:
        raise MachineError(
            "Docker was not restarted, because no manager of its swarm answers, and these services "
            f"could move away from their data: {clean(', '.join(services))}",
            host=name,
            hint="run `provision status` to see why the managers do not answer, or add a manager "
            "of this swarm to the cluster, then run the same command again",
        )


def require_room(survey: Survey, name: str) -> None:
    """Raise MachineError if there are other active nodes, but without room for a node's tasks."""
    stuck = [f"{f.task.service}.{f.task.slot}" for f in fates(survey, name) if not f.has_room]
    if stuck and survey.manager and survey.manager.available - {name}:
        raise MachineError(
            f"no other node can run these tasks: {clean(', '.join(stuck))}",
            host=name,
            hint="add --force to let them stop until the node is back",
        )


def in_order(names: Collection[str], survey: Survey, interrupted: Collection[str]) -> list[str]:
    """Put interrupted restarts first, and the leader last, so that there is only one election."""
    return sorted(names, key=lambda name: (name not in interrupted, _rank(survey.nodes.get(name))))


def is_idle(node: NodeSurvey | None) -> bool:
    """Return whether a restart is known to affect nothing."""
    if node is None or node.engine_error or node.is_in_swarm:
        return False
    return not any(container.is_running for container in node.containers)


def _rank(node: NodeSurvey | None) -> int:
    """Return 0 for a worker, 1 for a manager and 2 for the leader."""
    if node is None or not node.swarm.get("ControlAvailable"):
        return 0
    own_rows = [row for row in node.schedule.nodes if row["ID"] == node.swarm.get("NodeID")]
    return 1 + any((row.get("ManagerStatus") or {}).get("Leader") for row in own_rows)


def of_restart(survey: Survey, nodes: Collection[str]) -> list[Effect]:
    """Return the effects of restarting Docker on nodes."""
    effects = []
    for name in filter(survey.nodes.__contains__, nodes):
        for fate in fates(survey, name):
            effects.append(Effect(fate.verb, Kind.SERVICE, fate.task.service, name, fate.details))
        effects += of_containers(survey, name, Verb.RESTART)
    return list(dict.fromkeys(effects))


def _data(
    node: NodeSurvey, mounts: Sequence[tuple[Sequence[str], Sequence[str]]]
) -> tuple[str, ...]:
    remote = {volume.name for volume in node.volumes if not volume.is_local}
    names = {name for volumes, _ in mounts for name in volumes if name not in remote}
    names |= {path for _, binds in mounts for path in binds if not _NO_DATA.fullmatch(path)}
    return tuple(sorted(names))


def _without_drain(fate: Fate) -> Fate:
    """Return a task's fate on a node whose drain would also send away tasks with data.

    There, a task moves because its container is stopped. Swarm must be certain to replace it.
    """
    if fate.verb != Verb.MOVE or fate.task.is_replaced_when_stopped:
        return fate
    return replace(fate, verb=Verb.RESTART, reason="Swarm might not replace it if it stopped first")


def _place(
    task: Task, allowed: Sequence[Mapping[str, Any]], placed: Sequence[Task]
) -> tuple[str, str]:
    """Return the ID of a node that has room for a task, or "" and the reason why none has."""
    reason = "no other active node meets its constraints"
    if not task.constraints:
        reason = "no other node is active"
    for row in allowed:
        if not _is_active(row):
            continue
        tasks = [other for other in placed if other.node == row["ID"]]
        size = (row.get("Description") or {}).get("Resources") or {}
        count = sum(other.service_id == task.service_id for other in tasks)
        if ports := sorted(task.host_ports & {p for other in tasks for p in other.host_ports}):
            reason = f"its port {ports[0]} is in use on the other nodes"
        elif 0 < task.max_per_node <= count:
            reason = "the other nodes have their maximum of its replicas"
        elif (task.cpus and sum(t.cpus for t in (task, *tasks)) > size.get("NanoCPUs", 0)) or (
            task.memory and sum(t.memory for t in (task, *tasks)) > size.get("MemoryBytes", 0)
        ):
            reason = "no other node has the resources that it reserves"
        else:
            return row["ID"], ""
    return "", reason

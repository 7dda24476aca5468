"""Compare the swarm's tasks with the containers on the nodes, which outrank them.

Tasks change while they are read. So a container counts as a stray only if it ran both before and
after the manager listed its task as ended, and a task as dead only if it ended before the listing.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from provision import grouping
from provision.access import repairs, snapshot
from provision.access.snapshot import Container, Data, NodeState, TaskContainers
from provision.access.swarm import ENDED_STATES, answering_manager, names_by_id
from provision.access.swarm_reader import SwarmNode, SwarmReader, SwarmTask
from provision.access.view import ClusterView, Finding, Node
from provision.agent.cluster.sources import is_in
from provision.verify.checks.base import check

REPORT_SECONDS = 30.0
"""How long a node may need to tell the managers that a container has exited."""


class _Swarm:
    """What a manager says. Each list is requested once, and only if it is needed."""

    def __init__(self, view: ClusterView) -> None:
        self._view = view

    @cached_property
    def _reader(self) -> SwarmReader:
        manager = answering_manager(self._view)
        return SwarmReader(self._view.engine(manager, "list the swarm's tasks"))

    @cached_property
    def tasks(self) -> dict[str, SwarmTask]:
        return {task.id: task for task in self._reader.tasks()}

    @cached_property
    def nodes(self) -> dict[str, SwarmNode]:
        return {node.id: node for node in self._reader.nodes()}

    @cached_property
    def service_names(self) -> dict[str, str]:
        return {service.id: service.name for service in self._reader.services()}

    def is_down(self, node_id: str) -> bool:
        return node_id in self.nodes and self.nodes[node_id].state == "down"

    def has_given_up(self, container: Container) -> bool:
        """Return whether nothing is going to stop a container whose task is over."""
        task = self.tasks.get(container.task)
        if task is None:  # The checks of membership report a node of another swarm.
            return container.node_id in self.nodes
        if task.state in ENDED_STATES:
            return True
        return self.is_down(container.node_id) and self.has_successor(container)

    def has_successor(self, container: Container) -> bool:
        """Return whether another task runs in a container's place."""
        replica = container.name.rpartition(".")[0]
        return any(
            task.is_running and task.id != container.task and self._replica(task) == replica
            for task in self.tasks.values()
        )

    def _replica(self, task: SwarmTask) -> str:
        return f"{self.service_names.get(task.service_id)}.{task.slot or task.node_id}"


@dataclass(frozen=True, slots=True)
class _Stray:
    """A running container of an ended task.

    Parameters:
        shared: the volumes and paths to which another task writes too, or writes in its place.
    """

    node: str
    container: Container
    shared: Sequence[str]

    def finding(self) -> Finding:
        name, subject = self.container.name, f"service {self.container.service}"
        # A program that saves when it stops would overwrite the newer data, so it is killed.
        removal = repairs.on_node(self.node, "docker", "rm", "--force", name, to="remove it")
        reason = f"the container {name} runs, although Swarm has given up its task"
        problem = f"has a stray container on {self.node}"
        if self.shared:
            problem = f"has a second writer to {', '.join(self.shared)} on {self.node}"
        return Finding(subject, problem, reason, str(removal), repair=removal)


@check(
    "swarm.tasks",
    "every running task has a live container, and no container of an ended task writes to data",
    repair=repairs.READ_LOGS,
)
def tasks(view: ClusterView) -> Iterator[Finding]:
    nodes, swarm = _read(view), _Swarm(view)
    for stray in _strays(view, nodes, swarm):
        if stray.shared:
            # A node that comes back stops its old tasks by itself.
            yield replace(stray.finding(), is_final=not swarm.is_down(stray.container.node_id))
    for node, state in nodes.items():
        yield from _dead_tasks(node.name, state, swarm)


def risks(view: ClusterView) -> list[Finding]:
    """Return the strays that share no data, and the tasks on nodes that do not answer."""
    nodes, swarm = _read(view), _Swarm(view)
    findings = [stray.finding() for stray in _strays(view, nodes, swarm) if not stray.shared]
    silent = [node.name for node in view.nodes if node not in nodes]
    if silent:
        findings += _unconfirmed(view, silent, swarm)
    return findings


def ended_tasks(view: ClusterView) -> set[str]:
    """Return the IDs of the tasks that do not run according to their nodes, whatever Swarm says."""
    return {container.task for state in _read(view).values() for container in _ended(state)}


def _read(view: ClusterView) -> dict[Node, TaskContainers]:
    """Return the containers of each node that answers. Other checks report the rest."""
    states = snapshot.of_all(view, "task_containers")
    return {node: states[node.name].task_containers for node in view.nodes if node.name in states}


def _running(state: TaskContainers) -> list[Container]:
    return [container for container in state.containers if container.state == "running"]


def _strays(
    view: ClusterView, nodes: Mapping[Node, TaskContainers], swarm: _Swarm
) -> Iterator[_Stray]:
    suspects = {
        node: {container.id for container in _running(state) if swarm.has_given_up(container)}
        for node, state in nodes.items()
        if state.has_engine
    }

    def read_again(node: Node) -> TaskContainers:
        return snapshot.read(view, node, {"task_containers": {}}, NodeState.parse).task_containers

    later, _ = view.ask_each([node for node in suspects if suspects[node]], read_again)
    for node, state in later.items():
        running = _running(state)
        for container in running:
            if container.id in suspects[node]:
                yield _Stray(node.name, container, _shared(container, running, swarm))


def _shared(stray: Container, running: Sequence[Container], swarm: _Swarm) -> list[str]:
    written = [data for data in stray.data if not data.is_own]
    if not swarm.has_successor(stray):
        others = [data for other in running if other.id != stray.id for data in other.data]
        written = [data for data in written if any(_overlap(data, other) for other in others)]
    return sorted({data.source for data in written})


def _overlap(first: Data, second: Data) -> bool:
    if not (first.folder and second.folder):
        return first.source == second.source
    return is_in(first.folder, second.folder) or is_in(second.folder, first.folder)


def _ended(state: TaskContainers) -> list[Container]:
    """Return the containers without a process, except those whose end may be on its way."""

    def has_ended(container: Container) -> bool:
        is_overdue = not state.has_engine or container.seconds_since_exit > REPORT_SECONDS
        return container.state == "vanished" or (container.state == "exited" and is_overdue)

    return list(filter(has_ended, state.containers))


def _dead_tasks(node: str, state: TaskContainers, swarm: _Swarm) -> Iterator[Finding]:
    """Yield a finding if Swarm counts tasks on a node whose processes have ended."""

    def is_counted(container: Container) -> bool:
        task = swarm.tasks.get(container.task)
        is_running = task is not None and task.is_running and task.desired_state == "running"
        return is_running and not swarm.is_down(container.node_id)

    dead = list(filter(is_counted, _ended(state)))
    if not dead:
        return
    services = grouping.names(sorted({container.service for container in dead}))
    finding = Finding(node, f"has dead tasks of {services}, which Swarm still counts as running")
    if not state.has_engine:
        yield replace(finding, reason="its Docker does not run", repair=repairs.BOOTSTRAP)
    elif vanished := [container.name for container in dead if container.state == "vanished"]:
        # A restart of containerd does not help, because it repeats no event that was lost.
        purpose = "remove their containers, so that Swarm replaces them"
        removal = repairs.on_node(node, "docker", "rm", "--force", *vanished, to=purpose)
        reason = "their processes have ended, and Docker has not noticed that"
        yield replace(finding, reason=reason, repair=removal)
    else:
        restart = repairs.on_node(
            node, "systemctl", "restart", "docker", to="restart Docker with all its containers"
        )
        reason = "their containers have exited, and the node has not told the managers"
        yield replace(finding, reason=reason, choices=(restart,))


def _unconfirmed(view: ClusterView, silent: Sequence[str], swarm: _Swarm) -> Iterator[Finding]:
    """Yield a finding per silent node that has running tasks according to Swarm."""
    names = names_by_id(view.nodes, swarm.nodes.values())
    services = defaultdict[str, set[str]](set)
    for task in swarm.tasks.values():
        node = names.get(task.node_id or "", "")
        if task.is_running and node in silent and task.service_id in swarm.service_names:
            services[node].add(swarm.service_names[task.service_id])
    for node in filter(services.__contains__, silent):
        listed = grouping.names(sorted(services[node]))
        problem = f"does not answer, so its tasks of {listed} may be dead"
        yield Finding(node, problem, "Swarm still counts them as running")

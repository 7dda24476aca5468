"""Functions of earlier releases that worked on shapes, or knew tasks by their titles."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, TypeVar

import click

from provision.access.swarm import Member, answering_manager, member
from provision.access.view import ClusterView, Node
from provision.cli.context import settings
from provision.cli.operation import confirm
from provision.cli.plan import show
from provision.cluster.cluster import Cluster, requested_declaration
from provision.cluster.commands.drills import choice
from provision.cluster.commands.drills.leaders import FindLeader
from provision.cluster.commands.monitoring import prometheus_of
from provision.cluster.commands.up.changes import UpPlan, compare
from provision.cluster.commands.up.proposal import UpProposal
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.commands.up.requirements import with_requirements
from provision.cluster.model.declaration import Declaration
from provision.cluster.model.request import ClusterRequest, apply
from provision.cluster.model.shape import Shape, request_of
from provision.cluster.placement import hold
from provision.cluster.steps.operation import Operation
from provision.cluster.survey.leaders import consul_leader
from provision.cluster.swarm.drain import DRAIN_TIMEOUT
from provision.cluster.swarm.install import restart_engines
from provision.errors import MachineError
from provision.machines.driver import Progress
from provision.machines.store import ClusterState, ClusterStore
from provision.old_names.planners import plan_installation
from provision.old_names.up import observe
from provision.runner.events import Event, HostFinished, Status, TaskStarted
from provision.transport.pool import SessionPool

CONFIG_CHECK_TASK = "docker : Compare the running Docker with its configuration"
RESTART_HANDLER = "docker : Restart Docker"
ELECTION_TASK = "consul : Wait until there is a leader"

Result = TypeVar("Result")


class Changes:
    """Collect the titles of the tasks that changed something, in ``by_host``."""

    def __init__(self) -> None:
        self.by_host: dict[str, list[str]] = {}
        self._paths: dict[int, str] = {}

    def __call__(self, event: Event) -> None:
        if isinstance(event, TaskStarted):
            self._paths[event.task_id] = event.path
        elif isinstance(event, HostFinished) and event.status is Status.CHANGED:
            self.by_host.setdefault(event.host, []).append(self._paths[event.task_id])


def declare(options: Mapping[str, Any], present: Shape | None, cluster: str) -> Shape:
    """Return the shape that options declare, including releases."""
    before = present.declaration(cluster) if present else None
    return Shape.of(apply(request_of(options, cluster), cluster, before))


def declared_shape(
    state: ClusterState | None,
    options: Mapping[str, Any],
    name: str,
    *,
    store: ClusterStore | None = None,
) -> Shape:
    """Return the shape that options make of a cluster's state."""
    request = request_of(options, name)
    if store is not None:
        return Shape.of(requested_declaration(store, state, request)).as_created()
    present = Declaration.load(state.declaration) if state else None
    has_machines = bool(state and state.machines)
    return Shape.of(apply(request, name, present, has_machines=has_machines)).as_created()


def with_release(shape: Shape, cluster: str, node: str, text: str) -> Shape:
    """Return the shape with another release for one node."""
    return Shape.of(shape.declaration(cluster).with_release(node, text))


def plan_of(store: ClusterStore, state: ClusterState | None, after: Shape) -> UpPlan:
    """Return the changes of machines and roles that lead from a cluster's state to a shape."""
    declaration = after.declaration(store.name)
    if state is None:
        return compare(None, declaration, {})
    cluster = Cluster.from_state(store, state)
    states = {machine.name: machine.state for machine in cluster.driver.machines(cluster.spec)}
    return compare(cluster.declaration if state.machines or states else None, declaration, states)


def approve(plan: UpPlan, *, yes: bool) -> None:
    """Show a plan, and ask for confirmation unless ``yes`` is set."""
    show(settings(click.get_current_context()).cluster, plan)
    confirm("Continue?", yes=yes)


def index_of(operation: Operation, node: Node) -> int:
    """Return the index of a node's machine."""
    return operation.cluster.declaration.node(node.name).index


def restart_outdated(
    operation: Operation, names: Sequence[str], *, wait: float = DRAIN_TIMEOUT
) -> None:
    """Restart Engines that run with an old configuration, one after another."""
    restart_engines(operation, names, "docker", wait=wait)


def member_of_node(operation: Operation, node: Node) -> Member:
    """Return a node's entry in the swarm."""
    return member(operation.view, answering_manager(operation.view), node.name)


def change(operation: Operation, manager: Node, member: Member, **args: object) -> None:
    """Change a node's entry in the swarm, with the arguments of the module docker_node."""
    hold.change(operation, manager, member.id, **args)


def install_monitoring(operation: Operation, node: str | None) -> Node:
    """Install exporters and Prometheus, and return the node of Prometheus."""
    for step in plan_installation(operation, node):
        step.run(operation)
    return prometheus_of(operation.cluster)


def first_servers_leader(view: ClusterView) -> Node | None:
    """Return the Consul leader that the first server follows."""
    return consul_leader(view, view.servers[0]) if view.has_consul else None


def require_leader(find_leader: FindLeader, view: ClusterView, source: Node, name: str) -> Node:
    """Return the leader that a node follows. Raises MachineError."""
    if leader := find_leader(view, source):
        return leader
    hint = "run `provision status` to see how to repair the cluster"
    raise MachineError(f"{name} has no leader", hint=hint)


def require_others(view: ClusterView, node: Node) -> None:
    """Raise UsageError if the cluster cannot work without this node."""
    nodes, managers, servers = (
        [other.name for other in group] for group in (view.nodes, view.managers, view.servers)
    )
    choice.follower(choice.Situation(nodes, managers, servers, (), target=node.name))


def propose(
    store: ClusterStore,
    request: ClusterRequest,
    sessions: SessionPool,
    *,
    progress: Progress = lambda machine, line: None,
    **options: Any,
) -> UpProposal:
    return observe(store, UpRequest(request, **options), sessions, progress)


def executable(proposal: UpProposal, sessions: SessionPool, **options: Any) -> UpProposal:
    return with_requirements(proposal, UpRequest({}, **options), sessions)

"""Functions of earlier releases that planned and changed a node in one call."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from provision.access.homes import Homes
from provision.access.view import Node
from provision.cluster.cluster import Cluster
from provision.cluster.connections.docker_context import remove_context
from provision.cluster.connections.machine_lookup import ClusterMachine, host_vars
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.executor.execution import Execution
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.nodes.data import saved_volumes
from provision.cluster.nodes.machine_steps import Start
from provision.cluster.nodes.observe import observe, observe_member
from provision.cluster.nodes.planning import (
    MembershipRequest,
    plan_availability,
    plan_labels,
    plan_membership,
    plan_stop,
)
from provision.cluster.nodes.snapshot import ClusterState, NodesSnapshot
from provision.cluster.nodes.steps import Drain, Leave
from provision.cluster.steps.common import AwaitHealthy
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.operation import Operation
from provision.cluster.survey import effects
from provision.cluster.survey.model import Survey
from provision.cluster.survey.restart import fates
from provision.cluster.swarm import departure, overlay_repair
from provision.cluster.swarm.drain import DRAIN_TIMEOUT
from provision.data.commands import evacuation
from provision.errors import UsageError
from provision.machines.driver import Progress
from provision.old_names.gate import operation_on, run_actions
from provision.old_names.planners import membership_plan
from provision.old_names.steps import FunctionStep, bound, carry_out, function_step
from provision.runner.events import Subscriber
from provision.terminal import clean


def set_availability(
    operation: Operation, node: Node, availability: str, *, wait: float | None = DRAIN_TIMEOUT
) -> None:
    snapshot = observe_member(operation, node.name)
    run_actions(operation, plan_availability(snapshot, node.name, availability, wait))


def change_labels(
    operation: Operation, node: Node, new: Mapping[str, str], removed: Collection[str]
) -> None:
    run_actions(
        operation, plan_labels(observe_member(operation, node.name), node.name, new, removed)
    )


def promote(operation: Operation, node: Node) -> None:
    reduce(operation, promoted=[node.name])


def demote(operation: Operation, node: Node, *, force: bool = False) -> None:
    run_actions(
        operation,
        membership_plan(operation, MembershipRequest(demoted=[node.name], force_cost=force)),
    )


def reduce(operation: Operation, **request: Any) -> None:
    run_actions(
        operation, membership_plan(operation, MembershipRequest(**request, force_cost=True))
    )


def remove(
    operation: Operation, node: Node, *, consent: Consent | None = None, **request: Any
) -> None:
    request["force_cost"] = request.get("force") or request.get("force_cost")
    plan = membership_plan(operation, MembershipRequest(removed=[node.name], **request))
    steps = [bound(action, operation, f"Remove {node.name}?") for action in plan]
    carry_out(steps, consent or Consent(yes=True))


def remove_from_clusters(
    operation: Operation, node: Node, *, approve: Callable[[], None] = lambda: None, **request: Any
) -> ClusterState:
    snapshot = observe(operation, [node.name])
    plan = plan_membership(snapshot, MembershipRequest(removed=[node.name], **request))
    approve()
    run_actions(operation, [action for action in plan if isinstance(action, Drain | Leave)])
    return snapshot.state


def removal_steps(
    operation: Operation,
    node: Node,
    *,
    force: bool,
    force_cost: bool = False,
    wait: float,
    move_data: bool = False,
) -> list[FunctionStep]:
    moves = evacuation(operation, node, wait, removed=True) if move_data else []
    moved = [effect for step in moves for effect in step.effects()]
    request = MembershipRequest(
        removed=[node.name], force=force, force_cost=force or force_cost, wait=wait, moves=moved
    )
    plan = membership_plan(operation, request)
    return [
        *(bound(step, operation) for step in moves),
        *(bound(action, operation, f"Remove {node.name}?") for action in plan),
    ]


def demotion(operation: Operation, node: Node, *, force: bool) -> FunctionStep:
    plan = membership_plan(operation, MembershipRequest(demoted=[node.name], force_cost=force))
    for cost in plan[0].details():
        operation.progress(cost)
    return function_step(plan[0].describe(), partial(run_actions, operation, plan))


def leave_swarm(
    operation: Operation, node: Node, *, is_reachable: bool, wait: float = DRAIN_TIMEOUT
) -> None:
    if is_reachable:
        snapshot = observe(operation, [node.name])
        entries = snapshot.entries(node.name)
        if snapshot.identity(node.name) not in ("", *(entry.id for entry in entries)):
            raise UsageError(
                f"{node.name} is not in the same swarm as the managers",
                hint=f"run `docker swarm leave` on {node.name} if it should leave that swarm",
            )
        drain = partial(Drain, node.name, wait=wait, disposal=effects.Disposal([node.name]))
        run_actions(operation, [drain(entry.id) for entry in entries if entry.state == "ready"])
    departure.remove_member(operation, node, is_reachable=is_reachable)


def converge(operation: Operation, parts: list[str]) -> None:
    for part in parts:
        operation.play(part)
        AwaitHealthy("consul" if part == "consul" else "swarm").run(operation)
    if "swarm" in parts:
        overlay_repair.repair_networks(operation)


def forget(cluster: Cluster, machine: str) -> None:
    forget_certificates(cluster, machine)
    host_vars(cluster.store, machine).unlink(missing_ok=True)
    saved_volumes.discard(cluster.store, machine)


def forget_certificates(cluster: Cluster, machine: str) -> None:
    docker_tls.forget(cluster.store, machine)
    for path in consul_tls.files_of(cluster.store).server(machine):
        path.unlink(missing_ok=True)
    remove_context(ClusterMachine(cluster, machine))


def start_locked(
    names: Sequence[str], cluster: Cluster, progress: Progress, subscribers: Sequence[Subscriber]
) -> None:
    with operation_on(cluster, progress, subscribers) as operation:
        Start(names).run(operation)


def protection(visit: Execution, names: Sequence[str]) -> FunctionStep:
    pin = partial(begin_outage, visit.operation(Operation), visit.survey, names)
    return function_step("pin services without a home to their data", pin)


def begin_outage(operation: Operation, survey: Survey, names: Collection[str]) -> None:
    # The planner refuses to power off existing servers, but here the caller stops the machines.
    declaration = operation.cluster.declaration
    declaration = replace(
        declaration, nodes=tuple(replace(node, driver="") for node in declaration.nodes)
    )
    *pins, stop = plan_stop(NodesSnapshot(declaration, survey), list(names))
    for warning in stop.details():
        operation.progress(clean(warning))
    run_actions(operation, pins)


def losses(survey: Survey, names: Collection[str]) -> Iterator[Effect]:
    for name in filter(survey.nodes.__contains__, names):
        yield from effects.of_temporary_containers(survey, name)
        yield from effects.of_ended_tasks(survey, name)


def waiting(survey: Survey, names: Collection[str]) -> Iterator[Effect]:
    return (
        Effect(
            Verb.STOP, Kind.SERVICE, fate.task.service, name, f"it waits for {', '.join(fate.data)}"
        )
        for name in names
        for fate in fates(survey, name)
        if fate.data and not fate.task.is_global
    )


def of_drain(operation: Operation, node: Node) -> list[Effect]:
    details = "it waits for its data in {}; --move-data moves both"
    return [
        Effect(
            Verb.STOP, Kind.SERVICE, home.service, node.name, details.format(", ".join(home.data))
        )
        for home in Homes.read(operation.view).in_use()
        if home.node == node.name
    ]


def of_replacement(
    survey: Survey, node: str, carried: Collection[str], *, force: bool
) -> list[Effect]:
    volumes = [volume for volume in effects.volumes_on(survey, node) if volume.name in carried]
    users = {service for volume in volumes for service in volume.services}
    return [effects.volume_effect(Verb.KEEP, v, "copied to the new machine") for v in volumes] + [
        replace(effect, verb=Verb.RESTART, details="it is down until the new machine has joined")
        if effect.kind == Kind.SERVICE and (effect.name in users or effect.verb == Verb.STOP)
        else effect
        for effect in effects.of_removal(survey, [node], force=force)
        if effect.kind != Kind.VOLUME or effect.name not in carried
    ]

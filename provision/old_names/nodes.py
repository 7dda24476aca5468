"""Functions of earlier releases that planned and changed a node in one call."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Any

from provision.access.view import Node
from provision.cluster.act.steps import carry_out
from provision.cluster.nodes.commands import membership_plan
from provision.cluster.nodes.observe import observe, observe_member
from provision.cluster.nodes.planning import (
    Plan,
    Request,
    plan_availability,
    plan_labels,
    plan_membership,
)
from provision.cluster.nodes.snapshot import ClusterState
from provision.cluster.nodes.steps import Drain, Leave
from provision.cluster.operation import Operation
from provision.cluster.survey.consent import Consent
from provision.cluster.swarm.placement import DRAIN_TIMEOUT


def _run(operation: Operation, plan: Plan) -> None:
    for action in plan:
        action.run(operation)


def set_availability(
    operation: Operation, node: Node, availability: str, *, wait: float | None = DRAIN_TIMEOUT
) -> None:
    snapshot = observe_member(operation, node.name)
    _run(operation, plan_availability(snapshot, node.name, availability, wait))


def change_labels(
    operation: Operation, node: Node, new: Mapping[str, str], removed: Collection[str]
) -> None:
    _run(operation, plan_labels(observe_member(operation, node.name), node.name, new, removed))


def promote(operation: Operation, node: Node) -> None:
    reduce(operation, promoted=[node.name])


def demote(operation: Operation, node: Node, *, force: bool = False) -> None:
    _run(operation, membership_plan(operation, Request(demoted=[node.name], force_cost=force)))


def reduce(operation: Operation, **request: Any) -> None:
    _run(operation, membership_plan(operation, Request(**request, force_cost=True)))


def remove(
    operation: Operation, node: Node, *, consent: Consent | None = None, **request: Any
) -> None:
    request["force_cost"] = request.get("force") or request.get("force_cost")
    plan = membership_plan(operation, Request(removed=[node.name], **request))
    steps = [action.bound(operation, f"Remove {node.name}?") for action in plan]
    carry_out(steps, consent or Consent(yes=True))


def remove_from_clusters(
    operation: Operation, node: Node, *, approve: Callable[[], None] = lambda: None, **request: Any
) -> ClusterState:
    snapshot = observe(operation, [node.name])
    plan = plan_membership(snapshot, Request(removed=[node.name], **request))
    approve()
    _run(operation, [action for action in plan if isinstance(action, Drain | Leave)])
    return snapshot.state

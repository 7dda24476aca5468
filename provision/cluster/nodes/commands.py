"""Observe and plan the changes of membership that `node` and `up` share."""

from __future__ import annotations

from provision.cluster.inventories.roles import refuse_demotion, refuse_promotion, refuse_succession
from provision.cluster.nodes.observe import observe
from provision.cluster.nodes.planning import Plan, Request, plan_membership
from provision.cluster.steps.operation import Operation


def membership_plan(operation: Operation, request: Request) -> Plan:
    """Return the steps of a request. Raises UsageError if an inventory or the planner objects."""
    store, declaration = operation.cluster.store, operation.cluster.declaration
    for name in request.promoted:
        refuse_promotion(store, declaration.node(name))
    for name in request.demoted:
        refuse_demotion(store, declaration.node(name))
    if not request.promoted:
        refuse_succession(store, declaration, request.removed)
    snapshot = observe(operation, [*request.promoted, *request.demoted, *request.removed])
    return plan_membership(snapshot, request)

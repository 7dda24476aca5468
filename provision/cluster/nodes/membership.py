"""Observe the cluster for the changes of membership that `node` and `up` share."""

from provision.cluster.inventories.roles import refuse_demotion, refuse_promotion, refuse_succession
from provision.cluster.nodes.observe import observe
from provision.cluster.nodes.planning import MembershipRequest
from provision.cluster.nodes.snapshot import NodesSnapshot
from provision.cluster.steps.operation import Operation


def observe_membership(operation: Operation, request: MembershipRequest) -> NodesSnapshot:
    """Return what ``plan_membership`` needs. Raises UsageError if an inventory objects."""
    store, declaration = operation.cluster.store, operation.cluster.declaration
    for name in request.promoted:
        refuse_promotion(store, declaration.node(name))
    for name in request.demoted:
        refuse_demotion(store, declaration.node(name))
    if not request.promoted:
        refuse_succession(store, declaration, request.removed)
    return observe(operation, [*request.promoted, *request.demoted, *request.removed])

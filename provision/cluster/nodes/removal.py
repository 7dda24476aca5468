"""Reduce a cluster for `up`."""

from __future__ import annotations

from typing import Any

from provision.cluster.nodes.commands import membership_plan
from provision.cluster.nodes.planning import Request
from provision.cluster.operation import Operation


def reduce(operation: Operation, **request: Any) -> None:
    """Run a request that the caller has had approved."""
    for action in membership_plan(operation, Request(**request, force_cost=True)):
        action.run(operation)

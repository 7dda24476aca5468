"""What the commands for a running cluster share on their way to the executor."""

from collections.abc import Callable, Sequence
from typing import Any

from provision.cluster.cluster import Cluster
from provision.cluster.credentials import consul_tls
from provision.cluster.executor.execution import (
    Execution,
    execute,
    execute_as_guest,
)
from provision.cluster.node_variables import require_readable
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.machines.store import ClusterStore
from provision.transport.pool import SessionPool


def change_cluster[OperationType: Operation](
    store: ClusterStore,
    kind: type[OperationType],
    steps: Callable[[Any], Sequence[Step[Any]]],
    *,
    complete: bool = True,
    context: Callable[[OperationType], object] = lambda operation: operation,
) -> Any:
    """Change the nodes of a cluster, and return the result of the last step.

    Parameters:
        kind: the class of the operation, such as ``SwarmOperation``.
        steps: observes and plans. It may be called repeatedly.
        complete: refuse a cluster if some of its machines do not exist.
        context: returns what ``steps`` and its result work on.
    """

    def checked_steps(execution: Execution) -> Sequence[Step[Operation]]:
        require_readable(execution.cluster)
        operation = execution.operation(kind, complete=complete)
        consul_tls.require_key(execution.cluster)
        execution.context = context(operation)
        return steps(execution.context)

    # The steps' playbooks copy the certificates to the servers.
    return execute(store.root, store.name, checked_steps, prepare=consul_tls.ensure)


def change_services(cluster: Cluster, steps: Sequence[Step[Operation]]) -> Any:
    """Run steps that change only services and images, and that lock their stacks themselves."""
    with SessionPool() as sessions:
        return execute_as_guest(Operation(cluster, sessions), steps)

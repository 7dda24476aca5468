"""What the commands for a running cluster share on their way to the executor."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from provision.cluster.cluster import Cluster
from provision.cluster.credentials import consul_tls
from provision.cluster.executor.execution import (
    Execution,
    execute,
    execute_as_guest,
    guest_operation,
)
from provision.cluster.node_variables import require_readable
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.report.command_output import CommandOutput


@dataclass(frozen=True, slots=True)
class Target:
    """The cluster that a command changes, and where the command shows its progress."""

    workspace: Path
    name: str
    output: CommandOutput


def change_cluster[OperationType: Operation](
    target: Target,
    kind: type[OperationType],
    steps: Callable[[Any], Sequence[Step[Any]]],
    *,
    complete: bool = True,
    context: Callable[[OperationType], object] = lambda operation: operation,
    consent: Consent | None = None,
) -> Any:
    """Change the nodes of a cluster, and return the result of the last step.

    Parameters:
        kind: the class of the operation, such as ``SwarmOperation``.
        steps: observes and plans. It may be called repeatedly.
        complete: refuse a cluster if some of its machines do not exist.
        context: returns what ``steps`` and its result work on.
        consent: the same as for ``execute``.
    """

    def checked_steps(execution: Execution) -> Sequence[Step[Operation]]:
        require_readable(execution.cluster)
        operation = execution.operation(kind, complete=complete)
        consul_tls.require_key(execution.cluster)
        execution.context = context(operation)
        return steps(execution.context)

    return execute(
        target.workspace,
        target.name,
        checked_steps,
        consent=consent,
        progress=target.output.progress,
        subscribers=[target.output],
        prepare=consul_tls.ensure,  # The steps' playbooks copy the certificates to the servers.
    )


def change_services(
    cluster: Cluster, steps: Sequence[Step[Operation]], *, consent: Consent | None = None
) -> Any:
    """Run steps that change only services and images, and that lock their stacks themselves."""
    with guest_operation(cluster) as operation:
        return execute_as_guest(operation, steps, consent=consent)

"""Functions of earlier releases for recoveries of the swarm."""

from __future__ import annotations

from provision.access.view import Node
from provision.cluster.operation import Operation
from provision.cluster.swarm import recover, recovery_plan


def reset_discarded_manager(operation: Operation, node: Node) -> None:
    """Make a manager leave the old swarm after a recovery has discarded it."""
    for step in recovery_plan.reset(recover.observe_returned(operation, node)):
        step.run(operation)


def octal(data: bytes) -> str:
    """Return bytes in the notation of ``printf %b``."""
    return "".join(f"\\0{byte:03o}" for byte in data)

"""`provision swarm restore`: create a swarm from a backup, on nodes that are not in a swarm.

https://docs.docker.com/engine/swarm/admin_guide/#restore-from-a-backup
"""

from __future__ import annotations

from provision.access.view import NoAnswer, Node
from provision.cluster import journal
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.survey.look import look
from provision.cluster.swarm import backup, recovery_plan
from provision.cluster.swarm.restore_steps import digest
from provision.cluster.swarm.state import read_membership
from provision.errors import MachineError


def plan_restore(
    operation: Operation, content: bytes, node: Node | None = None
) -> list[Step[Operation]]:
    """Observe the nodes, and return the steps of ``recovery_plan.restore``.

    Raises:
        MachineError: the backup is damaged, or a node does not answer.
    """
    about, nodes = backup.describe(content), []
    for other in operation.view.nodes:
        try:
            nodes.append(read_membership(operation, other))
        except NoAnswer as error:
            raise MachineError(
                f"{other.name} does not answer: {error.finding.reason}",
                hint="run `provision status` to see why",
            ) from error
    survey = look(operation.cluster, operation.sessions, parts=["engine"])
    is_begun = journal.RESTORE.read(operation.cluster.store).strip() == digest(content)
    name = node.name if node else ""
    return recovery_plan.restore(nodes, survey, about, content, name, is_begun=is_begun)

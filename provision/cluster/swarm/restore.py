"""`provision swarm restore`: create a swarm from a backup, on nodes that are not in a swarm.

https://docs.docker.com/engine/swarm/admin_guide/#restore-from-a-backup
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from provision.access.view import NoAnswer, Node
from provision.cluster import journal
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.survey.look import look
from provision.cluster.survey.model import Survey
from provision.cluster.swarm import backup, recovery_plan
from provision.cluster.swarm.restore_steps import digest
from provision.cluster.swarm.state import Membership, read_membership
from provision.errors import MachineError, UsageError


@dataclass(frozen=True, slots=True)
class SwarmRestoreSnapshot:
    """A backup, and the nodes that are to get it.

    Parameters:
        is_begun: whether a restore of this very backup was interrupted.
    """

    content: bytes = field(repr=False)
    about: backup.About
    nodes: Sequence[Membership]
    survey: Survey
    is_begun: bool


def observe(operation: Operation, content: bytes) -> SwarmRestoreSnapshot:
    """Verify a backup, and read which swarm each node is in.

    Raises:
        UsageError: the backup has expired.
        MachineError: the backup is damaged, or a node does not answer.
    """
    about, nodes = backup.describe(content), []
    is_begun = journal.RESTORE.read(operation.cluster.store).strip() == digest(content)
    if about.has_expired and not is_begun:
        raise UsageError(
            f"nothing was changed, because the manager's certificate in the backup has expired at "
            f"{about.expires}, and Docker does not start with it",
            hint="use a newer backup, or run `provision bootstrap` and deploy your stacks again",
        )
    for other in operation.view.nodes:
        try:
            nodes.append(read_membership(operation, other))
        except NoAnswer as error:
            raise MachineError(
                f"{other.name} does not answer: {error.finding.reason}",
                hint="run `provision status` to see why",
            ) from error
    survey = look(operation.cluster, operation.sessions, parts=["engine"])
    return SwarmRestoreSnapshot(content, about, nodes, survey, is_begun)


def plan(snapshot: SwarmRestoreSnapshot, manager: Node | None = None) -> list[Step[Operation]]:
    """Return the steps of ``recovery_plan.restore``."""
    name = manager.name if manager else ""
    return recovery_plan.restore(
        snapshot.nodes,
        snapshot.survey,
        snapshot.about,
        snapshot.content,
        name,
        is_begun=snapshot.is_begun,
    )

"""Plan work on one node after another: the order, the quorums, and the waits in between."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.model.quorum import Quorum
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.survey import restart
from provision.cluster.survey.model import Survey
from provision.cluster.swarm.restart_steps import FinishRestarts, Maintain, effects_of
from provision.errors import MachineError


@dataclass(frozen=True, slots=True)
class RollingSnapshot:
    """What decides a rolling restart.

    Parameters:
        interrupted: the nodes that an earlier command has left out of service.
        quorums: the raft groups that have to keep their majority, unless they have one member.
    """

    survey: Survey
    interrupted: Collection[str] = ()
    quorums: Sequence[Quorum] = ()


def plan(
    snapshot: RollingSnapshot, steps: Sequence[Maintain], waits: Sequence[Step[Operation]] = ()
) -> list[Step[Operation]]:
    """Put steps in order, and add their effects.

    Parameters:
        waits: follow each node, and fail unless it is back in its quorums.

    Raises:
        MachineError: a node does not answer, or its restart would lose a quorum or separate a
            service from its data.
    """
    survey, interrupted = snapshot.survey, snapshot.interrupted
    by_node = {step.node: step for step in steps}
    order = restart.in_order(by_node, survey, interrupted)
    result: list[Step[Operation]] = []
    returned: dict[str, bool] = {}
    if others := sorted(set(interrupted) - set(order[:1])):
        result.append(FinishRestarts(others))
        if len(others) == len(interrupted):  # Otherwise, the first node is still out of service.
            result += waits
            returned = dict.fromkeys(interrupted, True)
    for number, name in enumerate(order, 1):
        step = by_node[name]
        if name in survey.silent:
            raise MachineError(
                f"nothing was changed, because the node does not answer: {survey.silent[name]}",
                host=name,
                hint="run `provision status` for details",
            )
        restart.require_manager(survey, name)
        if not step.force and not interrupted:  # Drained and paused nodes will have room again.
            restart.require_room(survey, name)
        effects = [*_outages(snapshot.quorums, name, returned), *effects_of(survey, name)]
        afterward = [*step.afterward, *waits]
        result.append(replace(step, expected=effects, afterward=afterward, later=order[number:]))
        returned = dict.fromkeys(interrupted, True)
    return result


def _outages(
    quorums: Sequence[Quorum], name: str, returned: Mapping[str, bool]
) -> Iterator[Effect]:
    """Yield the outage of each group that has only this node. Refuse that of a larger one."""
    for quorum in (quorum for quorum in quorums if name in quorum.members):
        members = {m: m != name and returned.get(m, is_up) for m, is_up in quorum.members.items()}
        if quorum.total == 1:
            details = "it is the only one; containers on other nodes keep running"
            yield Effect(Verb.STOP, Kind.PART, f"the quorum of {quorum.name}", name, details)
        elif Quorum(quorum.name, members).tolerated < 0:
            raise MachineError(
                "the cluster would lose its quorum while the node restarts: only "
                f"{sum(members.values())} of {quorum.total} {quorum.name} would be reachable",
                host=name,
                hint="run `provision status` to see why the others do not answer"
                if quorum.total > 2
                else "run `provision node promote` or `provision node demote` to get three or one",
            )

"""`provision node`: change a node's availability, labels and role; remove and upgrade nodes.

`provision node replace` is in ``replace``.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Protocol

from provision.access.view import Node
from provision.cluster.cluster import Cluster
from provision.cluster.commands.change import change_cluster
from provision.cluster.executor.lock import variables_for_children
from provision.cluster.model.changes import Effect
from provision.cluster.nodes import upgrade_plan
from provision.cluster.nodes.membership import observe_membership
from provision.cluster.nodes.observe import observe_member
from provision.cluster.nodes.planning import (
    MembershipRequest,
    NodesPlan,
    plan_availability,
    plan_labels,
    plan_membership,
)
from provision.cluster.nodes.upgrade import observe as observe_systems
from provision.cluster.nodes.upgrade_steps import RunOwnPlaybook
from provision.cluster.steps.caller import current
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step, with_approval
from provision.cluster.swarm.plans import before_upgrade
from provision.cluster.swarm.upgrade import locked_by_restart
from provision.machines.store import ClusterStore
from provision.notices import Notice


class Evacuation(Protocol):
    """Returns the steps that move the data off a node, and wait so many seconds per service."""

    def __call__(
        self, operation: Operation, node: Node, wait: float, *, removed: bool
    ) -> list[Step[Operation]]: ...


def set_availability(
    store: ClusterStore,
    node: str,
    availability: str,
    wait: float | None = None,
    evacuation: Evacuation | None = None,
) -> None:
    """Drain, pause or activate a node.

    Parameters:
        wait: seconds to wait for its tasks to run elsewhere, or None.
        evacuation: moves its data first.
    """

    def steps(operation: Operation) -> list[Step[Operation]]:
        found = operation.cluster.node(node)
        moves = evacuation(operation, found, wait or 0, removed=False) if evacuation else []
        snapshot = observe_member(operation, found.name)
        planned = plan_availability(snapshot, found.name, availability, wait, _effects(moves))
        return _after_moves(moves, planned) if evacuation else planned

    change_cluster(store, Operation, steps)


def label(
    store: ClusterStore, node: str, labels: Mapping[str, str], removed: Sequence[str]
) -> None:
    """Set and remove swarm labels of a node."""

    def steps(operation: Operation, name: str) -> NodesPlan:
        return plan_labels(observe_member(operation, name), name, labels, removed)

    _change(store, node, steps)


def promote(store: ClusterStore, node: str) -> None:
    """Make a node a swarm manager and Consul server."""

    def steps(operation: Operation, name: str) -> NodesPlan:
        request = MembershipRequest(promoted=[name])
        return plan_membership(observe_membership(operation, request), request)

    _change(store, node, steps)


def demote(store: ClusterStore, node: str, *, force: bool) -> None:
    """Make a node a swarm worker and Consul client, with ``force`` at the cost of tolerance."""

    def steps(operation: Operation, name: str) -> NodesPlan:
        request = MembershipRequest(demoted=[name], force_cost=force)
        return plan_membership(observe_membership(operation, request), request)

    _change(store, node, steps)


def remove(
    store: ClusterStore,
    node: str,
    *,
    force: bool,
    wait: float,
    evacuation: Evacuation | None = None,
) -> None:
    """Remove a node from the cluster, and destroy its machine unless it is an existing server.

    Parameters:
        force: do so even if it does not answer, or if the cluster loses fault tolerance.
        wait, evacuation: the same as for ``set_availability``.
    """

    def steps(operation: Operation) -> list[Step[Operation]]:
        found = operation.cluster.node(node)
        question = f"Remove {found.name}, and destroy its machine?"
        if operation.cluster.declaration.node(found.name).is_server:
            question = (
                f"Remove {found.name} from the cluster? The server keeps its software and "
                "its volumes."
            )
        moves = evacuation(operation, found, wait, removed=True) if evacuation else []
        request = MembershipRequest(
            removed=[found.name], force=force, force_cost=force, wait=wait, moves=_effects(moves)
        )
        snapshot = observe_membership(operation, request)
        planned = with_approval(plan_membership(snapshot, request), question)
        return _after_moves(moves, planned) if evacuation else planned

    change_cluster(store, Operation, steps, complete=False)


@dataclass(frozen=True, slots=True)
class OwnPlaybook:
    """A user's playbook, which runs on each node in place of apt.

    Parameters:
        select: checks it, and returns the named nodes, or else all for which it has a play.
        play: runs it on the node with a name, with more variables in the environment, and returns
            the exit code of `provision play`.
    """

    file: Path
    select: Callable[[Cluster, Sequence[str]], list[str]]
    play: Callable[[Cluster, str, Mapping[str, str]], int]


def upgrade(store: ClusterStore, nodes: Sequence[str], playbook: OwnPlaybook | None) -> list[str]:
    """Update the operating system of some nodes, by default all, one at a time.

    Returns:
        a line for each group of updates that was left out.
    """
    omissions: list[str] = []

    def steps(operation: Operation) -> list[Step[Operation]]:
        cluster = operation.cluster
        names = list(dict.fromkeys(cluster.node(text).name for text in nodes))
        work = None
        if playbook:
            names = playbook.select(cluster, names)
            work = RunOwnPlaybook(str(playbook.file), partial(_play, playbook, cluster))
        if current().check and (manager := locked_by_restart(operation)):
            return before_upgrade(manager)
        snapshot = observe_systems(
            operation, names or cluster.declaration.names, asks_apt=playbook is None
        )
        planned = upgrade_plan.plan(snapshot.cluster, snapshot.systems, snapshot.failing, work)
        omissions[:] = upgrade_plan.omissions(snapshot.systems)
        for line in omissions:
            operation.progress(Notice.warning(line))
        if not planned and omissions:
            operation.progress("this command has no updates to install, and no reboot is needed")
        elif not planned:
            operation.progress("there are no updates, and no reboot is needed")
        return planned

    change_cluster(store, Operation, steps)
    return omissions


def _play(playbook: OwnPlaybook, cluster: Cluster, name: str) -> int:
    return playbook.play(cluster, name, variables_for_children())


def _change(store: ClusterStore, node: str, steps: Callable[[Operation, str], NodesPlan]) -> None:
    """Run the steps for one node, which may be named by its number."""

    def plan(operation: Operation) -> NodesPlan:
        return steps(operation, operation.cluster.node(node).name)

    change_cluster(store, Operation, plan)


def _effects(moves: Sequence[Step[Operation]]) -> list[Effect]:
    return [effect for step in moves for effect in step.effects()]


def _after_moves(
    moves: Sequence[Step[Operation]], steps: Sequence[Step[Operation]]
) -> list[Step[Operation]]:
    # An interrupted move has to end before another one is planned.
    return [*moves, *(replace(step, as_repair=False) for step in steps)]

"""Promote nodes to managers and demote them, in the swarm and in Consul."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from provision.access.swarm import Member, answering_manager, members
from provision.access.view import Node
from provision.cluster.act.steps import Step
from provision.cluster.consul import departure as consul_departure
from provision.cluster.credentials import consul_tls
from provision.cluster.inventories.roles import refuse_demotion, refuse_promotion
from provision.cluster.model.quorum import Quorum
from provision.cluster.operation import Operation
from provision.cluster.swarm import aftercare
from provision.cluster.swarm import departure as swarm_departure
from provision.errors import MachineError, UsageError
from provision.verify.checks import consul, swarm


def promote(operation: Operation, node: Node) -> None:
    """Make a node a swarm manager and a Consul server.

    The same nodes have both roles, so that both quorums depend on the same nodes.

    Raises:
        UsageError: an inventory declares the node as a worker.
        MachineError: a step failed. Run the same command again to continue.
    """
    refuse_promotion(operation.cluster.store, operation.cluster.declaration.node(node.name))
    parts = cluster_state(operation).parts
    cluster = operation.cluster
    cluster.declaration = cluster.declaration.with_role(node.name, "manager")
    cluster.save()
    consul_tls.ensure(cluster)
    converge(operation, parts)
    roles = "manager and Consul server" if node.consul else "manager"
    operation.progress(f"{node.name}: promoted to {roles}")


def demote(operation: Operation, node: Node, *, force: bool = False) -> None:
    """Make a node a worker and a Consul client.

    Parameters:
        force: continue even if the cluster loses its fault tolerance.

    Raises:
        UsageError: the cluster would lose its quorum or its fault tolerance, or an inventory
            declares the node as a manager.
        MachineError: a step failed. Run the same command again to continue.
    """
    demotion(operation, node, force=force).run()


def demotion(operation: Operation, node: Node, *, force: bool) -> Step:
    """Check that a node can be demoted, and return the step that does it."""
    refuse_demotion(operation.cluster.store, operation.cluster.declaration.node(node.name))
    state = cluster_state(operation)
    for cost in state.require(node, f"demote {node.name}", force=force):
        operation.progress(cost)
    if findings := operation.view.check_connection(node):
        raise UsageError(
            f"{node.name} does not answer: {findings[0].reason}",
            hint=f"run `provision node remove --force {node.name}` to remove it anyway",
        )
    return Step(f"demote {node.name} to a worker", partial(_demote, operation, node, state))


def _demote(operation: Operation, node: Node, state: ClusterState) -> None:
    if state.members is not None:
        manager = answering_manager(operation.view, exclude=node)
        for entry in members(operation.view, manager):
            if entry.name == node.name:
                swarm_departure.demote(operation, manager, entry)
    if state.consul is not None and node.name in state.consul.members:
        consul_departure.leave(operation, node, is_reachable=True, disable=False)
        consul_departure.forget_raft(operation, node)
    cluster = operation.cluster
    cluster.declaration = cluster.declaration.with_role(node.name, "worker")
    cluster.save()
    converge(operation, state.parts)
    if state.consul is not None:
        operation.progress(f"{node.name}: now a Consul client")


def converge(operation: Operation, parts: list[str]) -> None:
    """Run the playbooks of parts, such as ``swarm``, and wait until their checks pass."""
    for part in parts:
        operation.play(part)
        operation.settle(consul.checks(operation.view.consul) if part == "consul" else swarm.CHECKS)
    if "swarm" in parts:
        aftercare.mend_networks(operation)


@dataclass(frozen=True, slots=True)
class ClusterState:
    """The current state of the swarm and of Consul.

    Parameters:
        members: the nodes of the swarm, or None if there is no swarm.
        consul: the servers of Consul, or None if Consul does not run.
    """

    members: Sequence[Member] | None
    consul: Quorum | None

    @property
    def parts(self) -> list[str]:
        """Return the existing parts, ``consul`` and ``swarm``, in the order in which they start."""
        parts = (("consul", self.consul), ("swarm", self.members))
        return [part for part, state in parts if state is not None]

    @property
    def quorums(self) -> list[Quorum]:
        """Return the existing raft groups."""
        managers = [] if self.members is None else [swarm_departure.quorum(self.members)]
        return [*managers, *([] if self.consul is None else [self.consul])]

    @property
    def leader(self) -> str:
        """Return the name of the swarm's leader, or "" if there is none."""
        return next((member.name for member in self.members or () if member.leader), "")

    def require(self, node: Node, doing: str, *, force: bool) -> list[str]:
        """Check that the quorums survive the loss of a node, and describe the effects of the loss.

        Parameters:
            force: continue even if the cluster loses its fault tolerance.
            doing: the change, such as ``demote n1``.

        Raises:
            UsageError: the cluster would lose its quorum or its fault tolerance.
        """
        costs = []
        for quorum in self.quorums:
            if node.name in quorum.members:
                remaining = quorum.without(node.name)
                quorum.require(remaining, force=force, doing=doing)
                costs.append(quorum.cost(remaining))
        return costs


def cluster_state(operation: Operation) -> ClusterState:
    """Return the current state of the swarm and of Consul.

    Raises:
        NoAnswer: a swarm exists, but no manager answers.
        MachineError: no manager can be reached, or Consul runs but has no leader.
    """
    view = operation.view
    swarm_exists = swarm_departure.swarm_exists(view)
    if not swarm_exists and len(view.nodes) > 1 and all(map(view.check_connection, view.managers)):
        raise MachineError(
            "no manager answers, so it is unknown whether the swarm and Consul keep their quorum",
            hint="run `provision up` to start the machines",
        )
    swarm_members = members(view, answering_manager(view)) if swarm_exists else None
    return ClusterState(swarm_members, consul_departure.quorum(view))

"""Remove nodes from a cluster."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from provision.access.view import Node
from provision.cluster import ownership, servers
from provision.cluster.act import port_restriction
from provision.cluster.act.steps import Step, carry_out
from provision.cluster.cluster import Cluster
from provision.cluster.connections.docker_context import remove_context
from provision.cluster.connections.machine_lookup import ClusterMachine, host_vars
from provision.cluster.consul import departure as consul_departure
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.data import saved_volumes
from provision.cluster.inventories.roles import refuse_succession
from provision.cluster.nodes.roles import ClusterState, cluster_state, demote, promote
from provision.cluster.operation import Operation
from provision.cluster.survey import effects
from provision.cluster.survey.changes import Effect
from provision.cluster.survey.consent import Consent
from provision.cluster.survey.look import look_at_machines
from provision.cluster.swarm import departure as swarm_departure
from provision.cluster.swarm import pins
from provision.cluster.swarm.placement import DRAIN_TIMEOUT
from provision.errors import UsageError
from provision.machines.driver import MachineState


def reduce(
    operation: Operation,
    *,
    promoted: Sequence[str],
    demoted: Sequence[str],
    removed: Sequence[str],
    wait: float = DRAIN_TIMEOUT,
) -> None:
    """Promote, demote and remove nodes one at a time. The caller has asked for approval.

    The state is saved after each node, so that the same command continues after an interruption.

    Parameters:
        wait: seconds to wait until the tasks of a node run on other nodes.

    Raises:
        UsageError: a quorum would be lost, or a running node does not answer.
        MachineError: a step failed.
    """
    for name in promoted:
        promote(operation, operation.cluster.node(name))
    leader = cluster_state(operation).leader if demoted or removed else ""
    for name in sorted(demoted, key=lambda name: name == leader):
        demote(operation, operation.cluster.node(name), force=True)
    leaving = [operation.cluster.node(name) for name in removed]
    leaving.sort(key=lambda node: (node.swarm == "manager", node.name == leader))
    for node in leaving:
        remove_from_clusters(operation, node, force=False, force_cost=True, wait=wait)
        _destroy(operation, node)
    if leaving:
        update_consul(operation)


def remove(
    operation: Operation,
    node: Node,
    *,
    force: bool = False,
    force_cost: bool = False,
    wait: float = DRAIN_TIMEOUT,
    consent: Consent | None = None,
) -> None:
    """Drain a node, remove it from the swarm and Consul, and destroy its machine.

    An adopted server is not destroyed.

    Parameters:
        force: remove the node even if it does not answer.
        force_cost: continue even if the cluster loses its fault tolerance.
        wait: seconds to wait until its tasks run on other nodes.
        consent: is asked before anything changes. None approves everything except the loss of a
            volume that a service or container uses.

    Raises:
        UsageError: a quorum would be lost, the node does not answer, a service cannot run on
            another node, or the removal is not approved. Nothing was changed.
        MachineError: a step failed. Run the same command again to continue.
    """
    steps = removal_steps(operation, node, force=force, force_cost=force_cost, wait=wait)
    carry_out(steps, consent or Consent(yes=True))


def removal_steps(
    operation: Operation,
    node: Node,
    *,
    force: bool,
    force_cost: bool = False,
    wait: float,
    evacuate: Callable[[], Sequence[Step]] = list,
) -> list[Step]:
    """Return the steps of ``remove``. ``evacuate`` plans the moves of data that come first."""
    cluster, names = operation.cluster, [node.name]
    refuse_succession(cluster.store, cluster.declaration, names)
    _, leave = _departure(operation, node, force=force, force_cost=force or force_cost, wait=wait)
    survey = look_at_machines(cluster, operation.sessions, parts=["engine"], disks=names)
    effects.refuse_stranded(survey, names)
    moves = evacuate()
    moved = {(effect.kind, effect.name) for step in moves for effect in step.effects}
    # What a move has left behind is an outdated copy, unless something else uses it.
    moved -= {
        (kind, volume.name)
        for volume in effects.volumes_on(survey, node.name)
        if volume.containers or any(("service", name) not in moved for name in volume.services)
        for kind in ("volume", "folder")
    }
    losses = effects.of_removal(survey, names, kept=servers.names(cluster), force=force)
    is_server = node.name in servers.names(cluster)
    return [
        *moves,
        Step(f"drain {node.name}, and take it out of the cluster", leave),
        Step(
            f"release the server {node.name}" if is_server else f"destroy {node.name}",
            partial(_destroy, operation, node),
            [effect for effect in losses if (effect.kind, effect.name) not in moved]
            + saved_volumes.of_removal(cluster.store, names)
            + [Effect("delete", "node", node.name)],
            question=f"Remove {node.name} from the cluster? The server keeps its software and its "
            "volumes."
            if is_server
            else f"Remove {node.name}, and destroy its machine?",
        ),
    ]


def _destroy(operation: Operation, node: Node) -> None:
    cluster = operation.cluster

    def progress(name: str, line: str) -> None:
        operation.progress(f"{name}: {line}" if name else line)

    if node.name in servers.names(cluster):
        port_restriction.remove(cluster, operation.sessions, [node.name], progress)
    ownership.release_server(cluster, node.name, progress)
    cluster.driver.destroy(cluster.spec, node.name)
    forget(cluster, node.name)
    cluster.endpoints.pop(node.name, None)
    cluster.declaration = cluster.declaration.without(node.name)
    cluster.save()
    pins.release(operation, wait=0)  # An interrupted replacement may have pinned services to it.
    port_restriction.follow_removal(cluster, operation.sessions, progress)
    operation.progress(f"{node.name}: removed")


def remove_from_clusters(
    operation: Operation,
    node: Node,
    *,
    force: bool,
    force_cost: bool,
    wait: float = DRAIN_TIMEOUT,
    approve: Callable[[], None] = lambda: None,
) -> ClusterState:
    """Remove a node from the swarm and Consul, and return their previous state.

    The machine stays. ``approve`` is called after the checks, before anything changes. The other
    parameters and the errors are the same as for ``remove``.
    """
    state, leave = _departure(operation, node, force=force, force_cost=force_cost, wait=wait)
    approve()
    leave()
    return state


def _departure(
    operation: Operation, node: Node, *, force: bool, force_cost: bool, wait: float
) -> tuple[ClusterState, Callable[[], None]]:
    """Check that a node can leave, and return the function that lets it."""
    is_reachable = _is_reachable(operation, node, force=force)
    state = cluster_state(operation)
    for cost in state.require(node, f"remove {node.name}", force=force_cost):
        operation.progress(cost)

    def leave() -> None:
        if state.members is not None:
            swarm_departure.leave(operation, node, is_reachable=is_reachable, wait=wait)
        if state.consul is not None:
            consul_departure.leave(operation, node, is_reachable=is_reachable)
            operation.progress(f"{node.name}: left Consul")

    return state, leave


def forget(cluster: Cluster, machine: str) -> None:
    """Remove the local files for a node, such as its certificates and variables."""
    forget_certificates(cluster, machine)
    host_vars(cluster.store, machine).unlink(missing_ok=True)
    saved_volumes.discard(cluster.store, machine)


def forget_certificates(cluster: Cluster, machine: str) -> None:
    """Remove a node's certificates, and the Docker context that contains copies of them."""
    docker_tls.forget(cluster.store, machine)
    for path in consul_tls.files_of(cluster.store).server(machine):
        path.unlink(missing_ok=True)
    remove_context(ClusterMachine(cluster, machine))


def update_consul(operation: Operation) -> None:
    """Update Consul's configuration and tokens after a removal, if all nodes answer."""
    view = operation.view
    if cluster_state(operation).consul is None:
        return
    if findings := view.for_each(view.nodes, view.check_connection):
        names = ", ".join(finding.node for finding in findings)
        operation.progress(
            f"{names} did not answer; run `provision bootstrap` later to update Consul on all nodes"
        )
        return
    operation.play("consul")
    operation.progress("updated Consul's configuration and tokens")


def _is_reachable(operation: Operation, node: Node, *, force: bool) -> bool:
    """Return whether a node answers.

    Raises:
        UsageError: the machine runs, but the node does not answer, and ``force`` is not set.
    """
    cluster = operation.cluster
    machines = {machine.name: machine.state for machine in cluster.driver.machines(cluster.spec)}
    if node.name not in cluster.endpoints or node.name not in machines:
        return False
    findings = operation.view.check_connection(node)
    state = machines[node.name]
    is_running = state not in (MachineState.STOPPED, MachineState.ABSENT)
    if findings and is_running and not force:
        raise UsageError(
            f"the machine of {node.name} is {state}, but does not answer: {findings[0].reason}",
            hint=f"run `provision node remove --force {node.name}` to remove it anyway",
        )
    return not findings

"""Read what the planners need to know about nodes. This changes nothing."""

from collections.abc import Collection
from dataclasses import replace
from functools import partial

from provision.access.agent_nodes import PasswordRefused
from provision.access.homes import find_copies
from provision.access.swarm import answering_manager, member, members
from provision.cluster.cluster import Cluster
from provision.cluster.consul import departure as consul_departure
from provision.cluster.nodes.data import saved_volumes
from provision.cluster.nodes.snapshot import ClusterState, NodesSnapshot
from provision.cluster.steps.operation import Operation
from provision.cluster.survey.effects import data_of_tasks
from provision.cluster.survey.look import look, look_at_machines, split_by_state, with_disks
from provision.cluster.survey.model import Survey
from provision.cluster.swarm import departure as swarm_departure
from provision.cluster.swarm.drain import look_at
from provision.errors import MachineError
from provision.machines.driver import MachineState
from provision.transport.session import Sessions


def observe(operation: Operation, names: Collection[str]) -> NodesSnapshot:
    """Return both quorums, and what some nodes hold. The errors are those of ``cluster_state``."""
    cluster, view, state = operation.cluster, operation.view, cluster_state(operation)
    machines = [m for m in cluster.driver.machines(cluster.spec) if m.name in cluster.endpoints]
    existing = {machine.name for machine in machines if machine.name in names}
    findings = view.for_each([n for n in view.nodes if n.name in existing], view.check_connection)
    off = (MachineState.STOPPED, MachineState.ABSENT)
    return NodesSnapshot(
        cluster.declaration,
        look_at_machines(cluster, operation.sessions, parts=["engine"], disks=names),
        state,
        {name: "its machine does not exist" for name in names if name not in existing}
        | {finding.node: finding.reason for finding in findings},
        {machine.name: machine.state for machine in machines if machine.state not in off},
        saved_volumes.of_removal(cluster.store, names),
    )


def observe_member(operation: Operation, name: str) -> NodesSnapshot:
    """Return one node of the swarm, whatever Consul's state. Raises UsageError if it is none."""
    manager = answering_manager(operation.view)
    state = ClusterState([member(operation.view, manager, name)], None)
    return NodesSnapshot(
        operation.cluster.declaration, look_at(operation, [name, manager.name]), state
    )


def observe_stop(
    cluster: Cluster, sessions: Sessions, survey: Survey, names: Collection[str]
) -> NodesSnapshot:
    """Return some machines before they are switched off. This needs no manager."""
    data = [] if survey.manager else data_of_tasks(survey, names)
    if not data:
        return NodesSnapshot(cluster.declaration, survey)
    view, holders = cluster.view(sessions), {volume.node for volume in data}
    view = replace(view, nodes=[node for node in view.nodes if node.name in holders])
    copies = find_copies(view, {volume.name for volume in data}, partly=True)
    marked = [(node, name) for node in copies for name, copy in copies[node].items() if copy.tokens]
    return NodesSnapshot(cluster.declaration, survey, home_data=marked)


def contents(
    cluster: Cluster, sessions: Sessions, names: Collection[str], *, force: bool
) -> Survey:
    """Return what some nodes hold now. With ``force``, a broken driver makes that unknown."""
    if not set(names).isdisjoint(cluster.declaration.plain_names):
        cluster = cluster.as_machines()
    try:
        machines = cluster.driver.machines(cluster.spec)
        endpoints, skip = split_by_state(cluster.endpoints, machines)
        workers = endpoints.keys() - {*names, *(node.name for node in cluster.declaration.managers)}
        ask = partial(look, cluster, sessions, parts=["engine"], endpoints=endpoints)
        survey = ask(skip=skip | dict.fromkeys(workers, "not asked"))
        if workers and not any(n.swarm.get("ControlAvailable") for n in survey.nodes.values()):
            survey = ask(skip=skip)  # A declared worker may be a manager.
        return with_disks(survey, cluster, machines, names)
    except (MachineError, PasswordRefused) as error:
        if not force:
            raise
        return Survey(silent=dict.fromkeys(names, error.message))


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

"""Start, stop, remove and upgrade single machines, and renew their certificates."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

from provision.cluster import snapshot_files
from provision.cluster.connections.machine_lookup import ClusterMachine, by_cluster
from provision.cluster.credentials import docker_tls
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.inventories.roles import refuse_succession
from provision.cluster.model.changes import Effect
from provision.cluster.nodes.data import saved_volumes
from provision.cluster.nodes.machine_steps import IssueCertificates, RemoveCluster, Start
from provision.cluster.nodes.observe import contents, observe_stop
from provision.cluster.nodes.planning import plan_machine_removal, plan_stop
from provision.cluster.nodes.snapshot import NodesSnapshot
from provision.cluster.nodes.steps import Unpin
from provision.cluster.steps.caller import progress
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step, with_approval
from provision.cluster.survey.restart import require_manager
from provision.cluster.swarm import plans as swarm_plans
from provision.cluster.swarm.restart import is_allowed
from provision.cluster.swarm.restart_steps import ConfigureEngines, effects_of
from provision.cluster.swarm.upgrade import observe_machines
from provision.errors import MachineError, Unreachable, UsageError


def _change(
    machines: Sequence[ClusterMachine],
    plan: Callable[[Execution, list[str]], list[Step[Operation]]],
    *,
    needs_docker: bool = False,
    has_phases: bool = True,
) -> None:
    """Take machines of one or several clusters through the executor."""
    for machine in machines if needs_docker else ():
        machine.require_node()
    names = {group[0].cluster.name: [m.name for m in group] for group in by_cluster(machines)}

    def plan_cluster(execution: Execution) -> list[Step[Operation]]:
        for name in names[execution.store.name]:
            if name not in execution.cluster.as_machines().endpoints:
                raise UsageError(
                    f"another process has just removed machine '{name}'",
                    hint="run `provision machine ls` to list the remaining machines",
                )
        return plan(execution, names[execution.store.name])

    if machines:
        execute(machines[0].cluster.store.root, list(names), plan_cluster, has_phases=has_phases)


def start(machines: Sequence[ClusterMachine], *, stop_first: bool = False) -> None:
    """Start machines. Those of the same cluster start together, because managers need a quorum.

    A machine whose address has changed gets a new certificate.

    Raises:
        MachineError: some machines did not start. The others are running.
    """

    def plan(execution: Execution, names: list[str]) -> list[Step[Operation]]:
        stopping = _stopping(execution, names, kill=False) if stop_first else []
        has_nodes = any(name in execution.cluster.endpoints for name in names)
        return [*stopping, Start(names), *([Unpin()] if has_nodes else [])]

    _change(machines, plan)


def stop(machines: Sequence[ClusterMachine], *, kill: bool = False) -> None:
    """Stop machines, with ``kill`` without a shutdown. Raises MachineError."""
    _change(machines, partial(_stopping, kill=kill), has_phases=False)


def _stopping(execution: Execution, names: list[str], *, kill: bool) -> list[Step[Operation]]:
    survey = execution.survey_with(names)
    snapshot = observe_stop(execution.cluster, execution.sessions, survey, names)
    return plan_stop(snapshot, names, kill=kill)


def remove_all(machines: Sequence[ClusterMachine], *, force: bool = False) -> None:
    """Remove machines from their clusters, and destroy them unless they are existing servers.

    The caller is asked once for all machines, before anything changes.

    Parameters:
        force: also remove members of a swarm, machines whose contents are unknown, and machines
            that cannot be destroyed.

    Raises:
        UsageError: a machine is an active member of a swarm with other nodes, or the removal is
            not approved.
        MachineError: the driver cannot destroy a machine.
    """
    everyone = ", ".join(machine.name for group in by_cluster(machines) for machine in group)
    is_destroyed = not all(machine.is_server for machine in machines)
    question = f"Remove {everyone}{' and all data on them' if is_destroyed else ''}?"

    def plan(execution: Execution, names: list[str]) -> list[Step[Operation]]:
        cluster = execution.cluster
        refuse_succession(cluster.store, cluster.declaration, names)
        survey = contents(cluster, execution.sessions, names, force=force)
        saved = saved_volumes.of_removal(cluster.store, names)
        snapshot = NodesSnapshot(cluster.declaration, survey, saved=saved)
        steps = plan_machine_removal(snapshot, names, force=force)
        if any(isinstance(step, RemoveCluster) for step in steps):
            snapshot_files.refuse_loss(cluster.store)
        return with_approval(steps, question)

    _change(machines, plan, has_phases=False)
    for machine in machines:
        if not machine.cluster.store.state_file.exists():  # Its cluster has gone with it.
            progress(machine.name, "removed")


def regenerate(machines: Sequence[ClusterMachine], *, client: bool = False) -> None:
    """Issue new server certificates, and restart the affected Docker Engines one after another.

    Parameters:
        client: also create a new certificate authority and client certificate. All machines of the
            cluster then get new certificates, and the old client certificate becomes invalid.

    Raises:
        MachineError: a certificate could not be installed.
    """

    def plan(execution: Execution, names: list[str]) -> list[Step[Operation]]:
        cluster = execution.cluster
        if not client:
            docker_tls.refuse_lost_key(docker_tls.TlsFiles.of(cluster.store))
        due = cluster.endpoints if client else docker_tls.due(cluster)
        names = [name for name in cluster.endpoints if name in names or name in due]
        issue = IssueCertificates(names, client, expected=_restarts(execution, names))
        may_repair_manager = any(node.name in names for node in cluster.declaration.managers)
        if not may_repair_manager and all(is_allowed(cluster, name) for name in names):
            for name in sorted(execution.survey.nodes.keys() & names):
                require_manager(execution.survey, name)
        question = f"Replace certificates and restart Docker on {', '.join(names)}?"
        return with_approval([issue], question)

    _change(machines, plan, needs_docker=True)


def upgrade(machines: Sequence[ClusterMachine]) -> None:
    """Upgrade Docker to the newest version in its package source. Raises MachineError."""

    def plan(execution: Execution, names: list[str]) -> list[Step[Operation]]:
        snapshot = observe_machines(execution.operation(Operation), execution.survey, names)
        steps = swarm_plans.machine_upgrade(snapshot)
        return [replace(step, as_repair=True) for step in steps]

    _change(machines, plan, needs_docker=True)


def provision(machines: Sequence[ClusterMachine]) -> None:
    """Install and configure Docker as declared. Raises MachineError."""

    def plan(execution: Execution, names: list[str]) -> list[Step[Operation]]:
        docker_tls.refuse_lost_key(docker_tls.TlsFiles.of(execution.store))
        configure = ConfigureEngines("docker", names, expected=_restarts(execution, names))
        return [IssueCertificates(), configure]

    _change(machines, plan, needs_docker=True)


def _restarts(execution: Execution, names: Sequence[str]) -> list[Effect]:
    """Return the effects of restarting Engines. Raises MachineError if a machine does not run."""
    for name in names:
        if reason := execution.stopped.get(name):
            error = MachineError(
                f"nothing was changed, because {name} does not answer: {reason}",
                hint=f"run `provision machine start {name}`, then the same command again",
            )
            error.exit_code = Unreachable.exit_code  # as if the playbook had found it
            raise error
    return [effect for name in names for effect in effects_of(execution.survey, name)]

"""Start, stop, remove and upgrade single machines, and renew their certificates."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from provision.access.agent_nodes import PasswordRefused
from provision.cluster import ownership, servers
from provision.cluster.act.creation import on_each_machine, raise_failures
from provision.cluster.act.steps import Reach, Step
from provision.cluster.cluster import Cluster
from provision.cluster.connections.machine_lookup import ClusterMachine, by_cluster
from provision.cluster.credentials import docker_tls
from provision.cluster.credentials.grants import Grants
from provision.cluster.data import saved_volumes
from provision.cluster.gate.executor import Execution, execute
from provision.cluster.inventories.roles import refuse_succession
from provision.cluster.nodes.removal import forget
from provision.cluster.operation import SETTLE_TIMEOUT, Operation
from provision.cluster.survey.changes import Effect
from provision.cluster.survey.consent import Consent
from provision.cluster.survey.effects import of_removal
from provision.cluster.survey.look import look_at_machines
from provision.cluster.survey.model import Survey
from provision.cluster.swarm import outage
from provision.cluster.swarm.restart import configure, operation_on
from provision.cluster.swarm.upgrade import upgrade_machines
from provision.errors import MachineError, ProvisionError, UsageError
from provision.machines.driver import Progress
from provision.runner.events import Subscriber
from provision.transport.pool import SessionPool


def _change(
    machines: Sequence[ClusterMachine],
    plan: Callable[[Execution, list[str]], list[Step]],
    **rules: Any,
) -> None:
    """Take machines of one or several clusters through the gate."""
    names = {group[0].cluster.name: [m.name for m in group] for group in by_cluster(machines)}

    def plan_cluster(execution: Execution) -> list[Step]:
        for name in names[execution.store.name]:
            if name not in execution.cluster.endpoints:
                raise UsageError(
                    f"another process has just removed machine '{name}'",
                    hint="run `provision machine ls` to list the remaining machines",
                )
        return plan(execution, names[execution.store.name])

    if machines:
        execute(machines[0].cluster.store.root, list(names), plan_cluster, **rules)


def start(
    machines: Sequence[ClusterMachine],
    *,
    stop_first: bool = False,
    progress: Progress,
    subscribers: Sequence[Subscriber] = (),
) -> None:
    """Start machines. Those of the same cluster start together, because managers need a quorum.

    A machine whose address has changed gets a new certificate.

    Raises:
        MachineError: some machines did not start. The others are running.
    """

    def plan(execution: Execution, names: list[str]) -> list[Step]:
        power_on = partial(start_locked, names, execution.cluster, progress, subscribers)
        return [
            *(_stopping(execution, names, kill=False) if stop_first else ()),
            Step(f"start {', '.join(names)}", power_on, repairs=True),
            Step("unpin the services that run with their data again", partial(unpin, execution)),
        ]

    def unpin(execution: Execution) -> None:
        with operation_on(execution.cluster, progress, subscribers) as operation:
            outage.end(operation, SETTLE_TIMEOUT)

    _change(machines, plan, progress=progress)


def start_locked(
    names: Sequence[str], cluster: Cluster, progress: Progress, subscribers: Sequence[Subscriber]
) -> None:
    """Start machines of a cluster that the caller has locked. See ``start``."""

    def power_on(name: str) -> None:
        cluster.start_machine(name)
        progress(name, f"running at {cluster.endpoints[name].address}")

    failures = on_each_machine(names, power_on)
    cluster.save()
    for grant in Grants(cluster.store).all():
        if grant.revoked:
            progress(
                ", ".join(names),
                f"warning: {grant.name} may still have access; run `provision cluster revoke "
                f"{grant.name}` again",
            )
    issued = docker_tls.ensure(cluster).servers
    raise_failures(failures, "could not be started")
    renewed = [name for name in names if name in issued]
    if renewed:
        progress(", ".join(renewed), "new certificate: the address or the expiry date has changed")
        with operation_on(cluster, progress, subscribers) as operation:
            configure(operation, "tls", renewed)


def stop(machines: Sequence[ClusterMachine], *, kill: bool = False, progress: Progress) -> None:
    """Stop machines. Those of the same cluster stop at the same time.

    Parameters:
        kill: switch the machines off without a shutdown.

    Raises:
        MachineError: some machines did not stop. The others are stopped.
    """
    _change(machines, partial(_stopping, kill=kill), progress=progress)


def protection(execution: Execution, names: Sequence[str]) -> Step:
    """Return the step that precedes every stop of machines."""
    operation = Operation(execution.cluster, execution.sessions, partial(execution.progress, ""))
    pin = partial(outage.begin, operation, execution.survey, names)
    return Step("pin services without a home to their data", pin, reach=Reach.MACHINES)


def _stopping(execution: Execution, names: list[str], *, kill: bool) -> list[Step]:
    def power_off(name: str) -> None:
        execution.cluster.driver.stop(execution.cluster.spec, name, kill=kill)
        execution.progress(name, "killed" if kill else "stopped")

    def stop_all() -> None:
        execution.sessions.close()
        raise_failures(on_each_machine(names, power_off), "could not be stopped")

    effects = [*outage.waiting(execution.survey, names), *outage.losses(execution.survey, names)]
    description = f"{'kill' if kill else 'stop'} {', '.join(names)}"
    return [
        protection(execution, names),
        Step(description, stop_all, effects, terminal_only=True, reach=Reach.MACHINES),
    ]


def remove(machine: ClusterMachine, *, force: bool = False, progress: Progress) -> None:
    """Remove one machine without asking, unless it has a volume in use. See ``remove_all``."""
    remove_all([machine], force=force, consent=Consent(yes=True), progress=progress)


def remove_all(
    machines: Sequence[ClusterMachine], *, force: bool = False, consent: Consent, progress: Progress
) -> None:
    """Remove machines from their clusters, and destroy them unless they are existing servers.

    Parameters:
        force: also remove members of a swarm, machines whose contents are unknown, and machines
            that cannot be destroyed.
        consent: is asked once for all machines, before anything changes.

    Raises:
        UsageError: a machine is an active member of a swarm with other nodes, or the removal is
            not approved.
        MachineError: the driver cannot destroy a machine.
    """
    everyone = ", ".join(machine.name for group in by_cluster(machines) for machine in group)
    is_destroyed = any(machine.driver != "static" for machine in machines)
    question = f"Remove {everyone}{' and all data on them' if is_destroyed else ''}?"

    def plan(execution: Execution, names: list[str]) -> list[Step]:
        def remove_each() -> None:
            for name in names:
                _remove(execution.cluster, name, force=force, progress=progress)

        effects = _plan_removal(execution.cluster, names, force=force)
        effects += [Effect("delete", "machine", name) for name in names]
        return [
            Step(
                f"remove {', '.join(names)}",
                remove_each,
                effects,
                question=question,
                reach=Reach.MACHINES,
            )
        ]

    _change(machines, plan, consent=consent)


def _plan_removal(cluster: Cluster, names: Sequence[str], *, force: bool) -> list[Effect]:
    refuse_succession(cluster.store, cluster.declaration, names)
    try:
        with SessionPool() as sessions:
            survey = look_at_machines(cluster, sessions, parts=["engine"], disks=names)
    except (MachineError, PasswordRefused) as error:  # such as a broken driver
        if not force:
            raise
        survey = Survey(silent=dict.fromkeys(names, error.message))
    for name in names if len(cluster.declaration.nodes) > 1 and not force else ():
        if name in survey.nodes and survey.nodes[name].swarm.get("LocalNodeState") == "active":
            raise UsageError(
                f"{name} is an active member of a swarm",
                hint=f"run `provision node remove {name}` to remove it from the swarm as well, "
                "or `provision machine rm -f` to remove only the machine",
            )
    destroyed = [name for name in names if name not in servers.names(cluster)]
    return of_removal(survey, destroyed, force=force) + saved_volumes.of_removal(
        cluster.store, names
    )


def _remove(cluster: Cluster, name: str, *, force: bool, progress: Progress) -> None:
    ownership.release_server(cluster, name, progress)
    try:
        cluster.driver.destroy(cluster.spec, name)
    except ProvisionError as error:
        if not force:
            raise
        progress(name, f"removed from the cluster, but not destroyed: {error}")
    del cluster.endpoints[name]
    forget(cluster, name)
    declared = cluster.declaration.node(name)
    is_named = declared.is_server or not declared.is_numbered
    if len(cluster.declaration.nodes) == 1 and is_named:
        cluster.driver.cleanup(cluster.spec)
        cluster.store.remove()
        progress(name, "removed")
        return
    if is_named:
        cluster.declaration = cluster.declaration.without(name)
    cluster.save()
    progress(name, "removed")
    if not is_named:
        progress(name, "the node is still declared; run `provision up` to create it again")


def regenerate(
    machines: Sequence[ClusterMachine],
    *,
    client: bool = False,
    progress: Progress,
    subscribers: Sequence[Subscriber] = (),
    consent: Consent | None = None,
) -> None:
    """Issue new server certificates, and restart the affected Docker Engines one after another.

    Parameters:
        client: also create a new certificate authority and client certificate. All machines of the
            cluster then get new certificates, and the old client certificate becomes invalid.

    Raises:
        MachineError: a certificate could not be installed.
    """

    def issue(execution: Execution, names: list[str]) -> None:
        issued = docker_tls.ensure(execution.cluster, renew=names, renew_client=client)
        for name in issued.servers:
            progress(name, "new certificate")
        if issued.client:
            progress("", f"cluster {execution.cluster.name}: new client certificate")
        configure(execution.operation(Operation), "tls", issued.servers)

    def plan(execution: Execution, names: list[str]) -> list[Step]:
        affected = execution.cluster.endpoints if client else names
        text = f"certificates and restart Docker on {', '.join(affected)}"
        return [
            Step(
                f"replace {text}",
                partial(issue, execution, names),
                question=f"Replace {text}?",
                repairs=True,
            )
        ]

    consent = consent or Consent(yes=True)
    _change(machines, plan, consent=consent, progress=progress, subscribers=subscribers)


def upgrade(
    machines: Sequence[ClusterMachine],
    *,
    progress: Progress = lambda name, line: None,
    subscribers: Sequence[Subscriber] = (),
) -> None:
    """Upgrade Docker to the newest version in its package source. Raises MachineError."""

    def plan(execution: Execution, names: list[str]) -> list[Step]:
        run = partial(upgrade_machines, execution.operation(Operation), names)
        return [
            Step(
                f"upgrade and restart Docker on {', '.join(names)}, if it is outdated",
                run,
                repairs=True,
            )
        ]

    _change(machines, plan, progress=progress, subscribers=subscribers)


def provision(
    machines: Sequence[ClusterMachine],
    *,
    progress: Progress = lambda name, line: None,
    subscribers: Sequence[Subscriber] = (),
) -> None:
    """Install and configure Docker as declared. Raises MachineError."""

    def plan(execution: Execution, names: list[str]) -> list[Step]:
        run = partial(configure, execution.operation(Operation), "docker", names)
        return [
            Step("issue missing certificates", partial(docker_tls.ensure, execution.cluster)),
            Step(
                f"configure Docker on {', '.join(names)}, and restart it if needed",
                run,
                repairs=True,
            ),
        ]

    _change(machines, plan, progress=progress, subscribers=subscribers)

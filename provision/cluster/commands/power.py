"""`provision stop` and `provision start`: switch all machines of a cluster off and on."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from provision import grouping
from provision.access.swarm import answering_manager, swarm_of, tasks
from provision.access.view import ClusterView, Finding, Node
from provision.cluster import ownership, servers
from provision.cluster.act.creation import on_each_machine, raise_failures
from provision.cluster.cluster import Cluster
from provision.cluster.commands import status
from provision.cluster.machine.lifecycle import start_locked
from provision.cluster.operation import Operation, convert_no_answer
from provision.cluster.survey import effects, owner, restart
from provision.cluster.survey.changes import Effect
from provision.cluster.survey.consent import Consent
from provision.cluster.survey.look import look
from provision.cluster.survey.model import Survey
from provision.cluster.swarm import pins
from provision.cluster.swarm.restart import unlock_and_repair
from provision.errors import MachineError, UsageError
from provision.machines.driver import MachineState
from provision.report.command_output import CommandOutput, PhaseOutput
from provision.terminal import clean, quantity
from provision.transport.pool import SessionPool
from provision.verify.checks import consul, services, swarm
from provision.verify.checks.base import Check
from provision.waiting import attempts

START_TIMEOUT = 180.0
"""Seconds that each check may take to pass after the machines have started."""


@dataclass(frozen=True, slots=True)
class Started:
    """The result of `start`.

    Parameters:
        machines: the names of the machines that were not running before.
        next_step: the command that completes the cluster, and its purpose; None if it is complete.
    """

    machines: Sequence[str]
    next_step: tuple[str, str] | None = None


def stop(
    workspace: Path,
    name: str,
    *,
    output: CommandOutput | None = None,
    consent: Consent | None = None,
) -> list[str]:
    """Shut down all machines of a cluster, and return the names of those that were not stopped.

    Parameters:
        consent: is asked if Docker would delete anonymous volumes that have files.

    Raises:
        UsageError: the cluster has existing servers, is locked or has a new home, or data would be
            lost. Nothing was changed.
        MachineError: some machines did not stop.
    """
    output = output or CommandOutput()
    with Cluster.open_for_change(workspace, name) as cluster:
        _refuse_servers(cluster)
        owner.refuse_lost_secrets(cluster)
        states = _states(cluster)
        names = [
            n for n, s in states.items() if s not in (MachineState.STOPPED, MachineState.ABSENT)
        ]
        if not names:
            return []
        with SessionPool() as sessions, convert_no_answer():
            survey = look(cluster, sessions, parts=["engine", "owner"], skip=_silent(states))
            owner.refuse_replaced_home(cluster, survey)
            if losses := list(_losses(survey)):
                consent = consent or Consent()
                replace(consent, yes=consent.yes or consent.delete_volumes).ask(losses)
            _protect_services(Operation(cluster, sessions, partial(output.progress, "")), survey)
        with output.phase("Machines") as phase:

            def power_off(machine: str) -> None:
                cluster.driver.stop(cluster.spec, machine)
                phase.progress(machine, "stopped")

            # Managers stop first, so that none of them moves the tasks of a stopped worker.
            managers = {node.name for node in cluster.declaration.managers}
            for group in (
                [n for n in names if n in managers],
                [n for n in names if n not in managers],
            ):
                raise_failures(on_each_machine(group, power_off), "could not be stopped")
            phase.result = f"{len(names)} stopped"
        return names


def start(
    workspace: Path,
    name: str,
    *,
    output: CommandOutput | None = None,
    timeout: float = START_TIMEOUT,
) -> Started:
    """Start all machines of a cluster, unlock its managers, and wait until it is healthy.

    Parts that were never formed, and nodes that have never joined them, are not awaited.

    Parameters:
        timeout: seconds that each check may take to pass.

    Raises:
        UsageError: a machine does not exist, or the cluster is locked or has a new home.
        MachineError: a machine does not start, or a check does not pass in time.
    """
    output = output or CommandOutput()
    with Cluster.open_for_change(workspace, name) as cluster, convert_no_answer():
        cluster.require_machines()
        owner.refuse_lost_secrets(cluster)
        states = _states(cluster)
        if lost := [machine for machine, state in states.items() if state is MachineState.ABSENT]:
            raise UsageError(
                f"these machines of cluster '{name}' no longer exist: {grouping.names(lost)}",
                hint="run `provision up` to create them and to start the others",
            )
        stopped = _silent(states)
        with SessionPool() as sessions:
            owner.refuse(cluster, look(cluster, sessions, parts=["owner"], skip=stopped))
        with output.phase("Machines") as phase:
            if stopped:
                start_locked(list(stopped), cluster, phase.progress, [phase])
            counts = {"started": len(stopped), "running": len(states) - len(stopped)}
            phase.result = ", ".join(f"{count} {text}" for text, count in counts.items() if count)
        with SessionPool() as sessions, output.phase("Health") as phase:
            ownership.require_owner(cluster, sessions)
            operation = Operation(cluster, sessions, partial(phase.progress, ""), [phase])
            return Started(list(stopped), _wait_until_healthy(operation, phase, timeout))


def _states(cluster: Cluster) -> dict[str, MachineState]:
    states = {machine.name: machine.state for machine in cluster.driver.machines(cluster.spec)}
    return {name: states.get(name, MachineState.ABSENT) for name in cluster.declaration.names}


def _silent(states: dict[str, MachineState]) -> dict[str, str]:
    """Return the machines that cannot answer, each with the reason."""
    return {n: f"its machine is {s}" for n, s in states.items() if s is not MachineState.RUNNING}


def _refuse_servers(cluster: Cluster) -> None:
    if not (names := list(servers.names(cluster))):
        return
    hint = "switch servers off and on with your provider's tools, then run `provision start`"
    if created := [name for name in cluster.declaration.names if name not in names]:
        hint += f"; `provision machine stop {created[0]}` stops a machine that provision created"
    raise UsageError(
        f"nothing was stopped, because provision could not switch the existing servers of cluster "
        f"'{cluster.name}' on again: {grouping.names(names)}",
        hint=hint,
    )


def _losses(survey: Survey) -> Iterator[Effect]:
    """Yield the anonymous volumes with files that no container uses after a restart."""
    for name in survey.nodes:
        yield from effects.of_temporary_containers(survey, name)
        of_tasks = {
            volume
            for container in survey.nodes[name].containers
            if container.service and container.is_running
            for volume in container.volumes
        }
        for volume in effects.volumes_on(survey, name):
            if volume.name in of_tasks and effects.is_anonymous(volume) and not volume.is_empty:
                yield effects.volume_effect("delete", volume, "the next task gets a new one")


def _protect_services(operation: Operation, survey: Survey) -> None:
    """Pin services to their data, because Swarm replaces every task after the restart."""
    cluster = operation.cluster
    homes: defaultdict[str, Counter[str]] = defaultdict(Counter)
    movable, finishing = set(), set()
    for name in survey.nodes:
        for fate in restart.fates(survey, name):
            task = fate.task
            if task.restart != "any" and task.is_running and "Job" not in task.mode:
                finishing.add(task.service)
            if fate.data and task.mode == "Replicated":
                homes[task.service][cluster.declaration.node(name).host_name or name] += 1
                if fate.rivals:
                    movable.add(task.service)
    for service in sorted(finishing):
        operation.progress(
            clean(
                f"warning: service {service} may not start again, because its restart condition is "
                f"not 'any'; `provision docker service update --force {service}` starts it"
            )
        )
    if survey.manager is None:
        at_risk = {s for node in survey.nodes.values() for s in restart.services_with_data(node)}
        if at_risk:
            operation.progress(
                "warning: no manager answers, so these services may start on other nodes than "
                f"their data: {clean(', '.join(sorted(at_risk)))}"
            )
        return
    pins.pin(operation, cluster.node(survey.manager.name), {s: homes[s] for s in sorted(movable)})
    for service in sorted(movable):
        hosts = ", ".join(homes[service])
        operation.progress(
            clean(
                f"note: service {service} is pinned to its data on {hosts} until it runs again; "
                "this replaces the version that a rollback returns to"
            )
        )


def _wait_until_healthy(
    operation: Operation, output: PhaseOutput, timeout: float
) -> tuple[str, str] | None:
    """Wait for everything that is formed, and return the step that forms the rest."""
    cluster = operation.cluster
    rows = _wait_for_engines(operation, timeout)
    unformed = rows[0].unformed
    members = {
        row.name
        for row in rows
        if status.MISSING not in (row.docker, row.consul)
        and ("swarm" in unformed or row.swarm != "inactive")
    }
    has_swarm = bool(members) and "swarm" not in unformed
    has_consul = bool(members) and cluster.has_consul and "consul" not in unformed

    def wait(checks: Sequence[Check]) -> None:
        for check in checks:
            output.progress("", f"waiting: {check.description}")
            view = operation.view
            view = replace(view, nodes=[node for node in view.nodes if node.name in members])
            if findings := check.settle(view, timeout):
                raise _unhealthy(findings, timeout)

    if has_swarm:
        unlock_and_repair(operation)
        wait([*swarm.CHECKS, _TASKS_ARE_CURRENT])
    if has_consul:
        wait(consul.checks(cluster.consul))
    if has_swarm:
        pins.release(operation, timeout)
        wait(services.CHECKS)
    parts = {"Consul": has_consul, "swarm": has_swarm, "services": has_swarm}
    output.result = ", ".join(part for part in parts if parts[part]) or "nothing is formed yet"
    if not unformed and len(members) == len(rows):
        return None
    rows = status.ask_nodes(operation.view, status.node_rows(cluster))
    return status.repair(rows, ()) or ("provision bootstrap", "let all nodes join the cluster")


def _wait_for_engines(operation: Operation, timeout: float) -> list[status.NodeStatus]:
    """Wait until all nodes and their Docker Engines answer, and return the status of the nodes."""
    findings: list[Finding] = []
    for _ in attempts(timeout, 1):
        rows = status.ask_nodes(operation.view, status.node_rows(operation.cluster))
        findings = [
            Finding(row.name, row.faults[0].problem)
            for row in rows
            if row.state != "running" or row.problem or _is_engine_due(row)
        ]
        if not findings:
            return rows
    raise _unhealthy(findings, timeout)


def _is_engine_due(row: status.NodeStatus) -> bool:
    """Return whether a silent Engine should start. Until `up` has installed a node, it may not."""
    return row.docker == status.SILENT and row.consul != status.MISSING


def _unhealthy(findings: Sequence[Finding], timeout: float) -> MachineError:
    lines = "".join(f"\n  {finding}" for finding in findings)
    return MachineError(
        f"the machines have started, but the cluster is not healthy after {timeout:g} s:{lines}",
        hint="run `provision status` for details, or `provision start` to wait again",
    )


def _outdated_tasks(view: ClusterView) -> list[Finding]:
    """Find tasks that count as running, because their node has not reported their end yet."""
    containers: set[str] = set()
    identities: set[str | None] = set()

    def list_containers(node: Node) -> Sequence[Finding]:
        rows = view.engine(node, "list its containers").get("/containers/json")
        containers.update(row["Id"] for row in rows)
        identities.add(swarm_of(view, node).get("NodeID"))
        return ()

    all_tasks = tasks(view, answering_manager(view))
    if findings := view.for_each(view.nodes, list_containers):
        return findings
    count = sum(
        task["DesiredState"] == task["Status"]["State"] == "running"
        and task.get("NodeID") in identities
        and (container := task["Status"].get("ContainerStatus")) is not None
        and container.get("ContainerID") not in containers
        for task in all_tasks
    )
    problem = f"lists {quantity(count, 'task')} as running without a container"
    return [Finding("the swarm", problem)] if count else []


_TASKS_ARE_CURRENT = Check("swarm.tasks", "every node has reported its tasks", _outdated_tasks)

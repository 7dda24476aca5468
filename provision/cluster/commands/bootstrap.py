"""`provision bootstrap`: form the Consul cluster and the swarm on installed nodes."""

from __future__ import annotations

import dataclasses
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from provision import grouping
from provision.access.swarm import swarm_of
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.cluster import journal, ownership
from provision.cluster.act import port_restriction
from provision.cluster.act.phases import Phase, run_phases
from provision.cluster.act.playbooks import PlaybookFailed, run_playbooks
from provision.cluster.act.steps import Step
from provision.cluster.cluster import Cluster
from provision.cluster.commands import first_aid
from provision.cluster.consul import newcomers
from provision.cluster.consul.reconcile import reconcile, summary
from provision.cluster.credentials import consul_tls
from provision.cluster.data import volume_copy
from provision.cluster.gate.executor import Execution, execute
from provision.cluster.images.probe import build_probe_image
from provision.cluster.images.push import copy_to_new_nodes
from provision.cluster.images.registry import trust_everywhere
from provision.cluster.node_variables import declared_variables, require_readable
from provision.cluster.operation import Operation
from provision.cluster.planning.without_consul import refuse_dependent_settings
from provision.cluster.project.project_file import FILE, ProjectFile
from provision.cluster.survey import network_check
from provision.cluster.swarm import aftercare, recover, restart, returning
from provision.cluster.swarm.autolock import wait_for_managers
from provision.errors import MachineError, ProvisionError, Unreachable, UsageError
from provision.report.command_output import CommandOutput, PhaseOutput
from provision.runner.events import Event, HostFinished, RunFinished, Subscriber
from provision.terminal import quantity
from provision.threads import ThreadPool
from provision.transport.pool import SessionPool
from provision.verify.checks import consul, formation, swarm
from provision.verify.checks.base import Check

SETTLE_TIMEOUT = 60.0
"""Seconds to wait for the checks of a new cluster to pass. Elections and gossip take time."""

PARTS: dict[str, Callable[[ClusterView], Sequence[Check]]] = {
    "consul": lambda view: consul.checks(view.consul),
    "swarm": lambda view: swarm.CHECKS,
}
"""Maps the parts of a cluster, in order, to the checks that have to pass. Each part has a playbook
of the same name."""

CONSUL_CONFIG = formation.CONSUL_CONFIG


@dataclass(slots=True)
class BootstrapContext:
    """The data that the phases of `bootstrap` share.

    Parameters:
        runs: the playbooks that ran, successfully or not.
        consul_started: set once Consul has started. The swarm phase waits for it, because a node
            runs one task at a time and the swarm's tasks would delay Consul.
        is_new: whether Consul is declared, and had never been formed before this command.
        mtu: the measured MTU for new overlay networks; 0 if the swarm role needs none.
        skip_network_check: as for ``bootstrap``.
    """

    cluster: Cluster
    sessions: SessionPool
    output: CommandOutput
    check: bool
    runs: list[RunFinished] = field(default_factory=list)
    consul_started: threading.Event = field(default_factory=threading.Event)
    is_new: bool = False
    mtu: int = 0
    skip_network_check: bool = False


def phases(
    parts: Sequence[str], *, parallel: bool
) -> list[Phase[BootstrapContext] | list[Phase[BootstrapContext]]]:
    """Return the phases of `bootstrap`, in order.

    Parameters:
        parts: names in `PARTS`.
        parallel: form Consul and the swarm at the same time, since both wait for elections.
    """
    connections = Phase("Connections", connect)
    consul_phase = Phase("Consul", form_consul)
    swarm_phase = Phase("Swarm", form_swarm)
    images = Phase("Images", copy_images)
    if "swarm" not in parts:
        return [connections, consul_phase]
    if "consul" not in parts:
        return [connections, swarm_phase, images, Phase("Consul", join_consul)]
    if parallel:
        return [connections, [consul_phase, swarm_phase], images]
    return [connections, consul_phase, swarm_phase, images]


def bootstrap(
    workspace: Path,
    name: str,
    parts: Sequence[str] = ("consul", "swarm"),
    *,
    output: CommandOutput | None = None,
    check: bool = False,
    declared: Mapping[str, bool | None] | None = None,
    project: ProjectFile | None = None,
    variables: Mapping[str, Any] | None = None,
    skip_network_check: bool = False,
) -> None:
    """Run the playbook of each part, then wait until its checks pass.

    This is idempotent: it changes nothing on a cluster that is complete. If neither part has ever
    been formed, asking for the swarm forms Consul too; later, it joins new nodes to Consul. A
    cluster without Consul gets only a swarm.

    Parameters:
        output: shows the phases.
        check: do a dry run.
        declared: new values of the declaration's insecure_consul, autolock and drain_managers; None
            keeps the current value.
        project, variables: as for ``up``.
        skip_network_check: neither try the ports between the nodes nor measure the MTU.

    Raises:
        UsageError: a machine or its software is missing, or the only part is not declared.
        MachineError: a port is blocked, a playbook failed, or a check did not pass in time.
    """
    changes: dict[str, Any] = {k: v for k, v in (declared or {}).items() if v is not None}
    output = output or CommandOutput()

    def prepare(cluster: Cluster) -> None:
        cluster.use_settings(project, variables)
        require_readable(cluster)
        _refuse_other_declaration(cluster)
        if "swarm" not in parts:
            cluster.require_consul()
        network_check.declared_mtu(
            declared_variables(cluster, cluster.declaration.managers[0].name)
        )

    def plan(execution: Execution) -> list[Step]:
        prepare(execution.cluster)
        cluster, operation = execution.cluster, execution.operation(Operation, complete=True)
        context = BootstrapContext(cluster, execution.sessions, output, check)
        context.skip_network_check = skip_network_check
        wanted = parts if cluster.has_consul else ("swarm",)
        steps = [
            Step(
                f"form {' and '.join(wanted)}",
                partial(_form_all, context, operation, wanted, changes),
                repairs=True,
                dry_run=partial(_form_all, context, operation, wanted, changes),
            )
        ]
        if "swarm" in wanted and not check:
            steps += [
                Step("check the overlay networks", partial(aftercare.mend_networks, operation)),
                Step("give nodes their labels", partial(returning.welcome, operation)),
                Step("start stopped services", partial(aftercare.revive_services, operation)),
                Step("end a recovery", partial(recover.forget, operation)),
                Step("end replacements and pins", partial(volume_copy.conclude, operation)),
            ]
        if not check:
            steps.append(
                Step("save the settings", partial(cluster.project.store_variables, execution.store))
            )
        return steps

    execute(
        workspace,
        name,
        plan,
        check=check,
        progress=output.progress,
        subscribers=[output],
    )


def _form_all(
    context: BootstrapContext,
    operation: Operation,
    parts: Sequence[str],
    changes: Mapping[str, Any],
) -> None:
    cluster, sessions, check = context.cluster, context.sessions, context.check
    # With new values or autolock, the saved state changes after each playbook, so the parts cannot
    # run in parallel.
    parallel = not changes and cluster.declaration.autolock is None and not check
    with _declare_with_rollback(context, changes):
        # The first phase finds out what exists, and that decides which parts follow.
        run_phases(phases(parts, parallel=parallel)[:1], context, dry_run=check)
        if cluster.has_consul and _note_first_bootstrap(context):
            parts = ("consul", *parts)
        if "consul" not in parts:
            context.consul_started.set()
        if not check:
            _give_first_aid(context, operation, parts)
            port_restriction.apply(cluster, sessions, context.output.progress)
        if not context.skip_network_check:
            run_phases([Phase("Network", partial(check_network, parts=parts))], context)
        if not check:
            ownership.record_forming(cluster, sessions, list(dict.fromkeys(parts)))
            volume_copy.put_back(operation)
            if "swarm" in parts:
                # The playbook would activate nodes that an interrupted restart has paused.
                restart.resume(operation)
                returning.remember_labels(operation)
                trust_everywhere(operation)
        run_phases(phases(parts, parallel=parallel)[1:], context, dry_run=check)


def _give_first_aid(context: BootstrapContext, operation: Operation, parts: Sequence[str]) -> None:
    """Stop at the failures that the playbooks cannot repair either."""
    troubles = first_aid.give(operation, "docker") if "swarm" in parts else []
    troubles = [trouble for trouble in troubles if trouble.has_lost_state or not trouble.answers]
    if "consul" in parts and not context.is_new:
        others = first_aid.give(operation, "consul")
        # The playbook starts stopped servers, whose quorum then lets the next run repair this one.
        troubles += others if all(trouble.has_lost_state for trouble in others) else []
    first_aid.refuse(operation, troubles)


def _refuse_other_declaration(cluster: Cluster) -> None:
    """Raise UsageError if provision.yaml excludes Consul, but `up` has not applied that yet."""
    if cluster.project.shape.get("has_consul") is False and cluster.has_consul:
        raise UsageError(
            f"{FILE} declares cluster '{cluster.name}' without Consul, but it has Consul",
            hint="run `provision up` to apply this setting, or remove `enabled: false`",
        )
    refuse_dependent_settings(cluster)


def connect(context: BootstrapContext, output: PhaseOutput) -> None:
    """Check that every node answers and has Docker and, if it is declared, Consul."""
    view = context.cluster.view(context.sessions)

    def missing_software(node: Node) -> Sequence[Finding]:
        if no_answer := view.check_connection(node):
            return no_answer
        script = "command -v dockerd" + (" && command -v consul" if node.consul else "")
        problem = "lacks Docker or Consul" if node.consul else "lacks Docker"
        return [Finding(node.name, problem)] if view.run(node, "sh", "-c", script).rc else []

    if findings := view.for_each(view.nodes, missing_software):
        unreachable = any(finding.unreachable for finding in findings)
        raise (Unreachable if unreachable else UsageError)(
            grouping.joined(findings),
            hint="run `provision up` to start the machines and install missing software",
        )
    context.is_new = formation.is_consul_unformed(view)


def check_network(context: BootstrapContext, output: PhaseOutput, *, parts: Sequence[str]) -> None:
    """Check that the nodes reach each other's ports, and measure the MTU between them."""
    view = context.cluster.view(context.sessions)
    variables = {node.name: declared_variables(context.cluster, node.name) for node in view.nodes}
    is_forming = "consul" in parts and (
        context.is_new or journal.FIRST_BOOTSTRAP.exists(context.cluster.store)
    )
    context.mtu = network_check.preflight(view, output, parts, variables, is_forming=is_forming)


def _note_first_bootstrap(context: BootstrapContext) -> bool:
    """Return whether this command forms a new cluster, or continues an attempt to do so.

    After an interruption, the nodes look like those of a cluster that needs a repair. A file
    therefore records the attempt until Consul works.
    """
    store, view = context.cluster.store, context.cluster.view(context.sessions)

    def is_outside_swarm(node: Node) -> bool:
        with suppress(NoAnswer):
            return swarm_of(view, node).get("LocalNodeState") == "inactive"
        return False

    if not context.is_new or not all(map(is_outside_swarm, view.managers)):
        return journal.FIRST_BOOTSTRAP.exists(store)
    if not context.check:
        journal.FIRST_BOOTSTRAP.write(store)
    return True


def form_consul(context: BootstrapContext, output: PhaseOutput) -> None:
    """Form the Consul cluster."""

    def note_election(event: Event) -> None:
        if isinstance(event, HostFinished) and "consul_started" in event.result.get(
            "ansible_facts", ()
        ):
            context.consul_started.set()

    repairs: list[Finding] = []

    def repair(failed: bool = False) -> None:
        if not failed and not context.is_new:
            view = context.cluster.view(context.sessions)
            repairs.extend(reconcile(view, view.servers[0], check=context.check))
            for line in summary(repairs):
                output.progress("", f"note: {'to repair' if context.check else 'repaired'}: {line}")

    try:
        _form(context, output, "consul", repair, subscribers=[note_election])
    finally:
        context.consul_started.set()
    if context.check:
        with suppress(MachineError):  # A dry run has not started Consul.
            repair()
    else:
        journal.FIRST_BOOTSTRAP.clear(context.cluster.store)
        journal.CONSUL_JOIN.clear(context.cluster.store)
    output.result = f"{_roles(context, 'server', 'client')}, {output.changes}"
    output.result += f", {quantity(len(repairs), 'repair')}" if repairs else ""


def join_consul(context: BootstrapContext, output: PhaseOutput) -> None:
    """Start Consul on nodes that have never had an agent.

    Problems are only warnings, because the repair of a swarm must not depend on Consul.
    """
    if not context.cluster.has_consul:
        return
    agents = newcomers.read_agents(context.cluster.view(context.sessions))
    joining = newcomers.decide(agents, journal.CONSUL_JOIN.read(context.cluster.store).split())
    problems = list(joining.problems)
    if joining.new:
        try:
            _join(context, output, joining)
            output.result = f"{quantity(len(joining.new), 'new node')}, {output.changes}"
        except (MachineError, Unreachable, UsageError) as error:
            output.result = ""
            problems.append(f"cannot join {grouping.names(joining.new)} to Consul: {error.message}")
    if problems:
        output.progress("", f"warning: {'; '.join(problems)}; {joining.hint}")


def _join(context: BootstrapContext, output: PhaseOutput, joining: newcomers.Joining) -> None:
    cluster, view = context.cluster, context.cluster.view(context.sessions)
    newcomers.require_capable_role(cluster)
    if not context.skip_network_check:
        variables = {node.name: declared_variables(cluster, node.name) for node in view.nodes}
        network_check.preflight(view, output, ["consul"], variables, is_forming=True)
    if not context.check:
        ownership.record_forming(cluster, context.sessions, ["consul"])
        # After an interruption, a node may have an agent, but no token or name server yet.
        journal.CONSUL_JOIN.write(cluster.store, "\n".join(joining.new))
    run_playbooks(
        cluster,
        ["consul"],
        sessions=context.sessions,
        subscribers=[output],
        check=context.check,
        variables={newcomers.VARIABLE: list(joining.new)},
        limit=[*joining.members, *joining.new],
    )
    if context.check:
        return
    if servers := [server for server in view.servers if server.name in joining.members]:
        reconcile(view, servers[0], restart=False)  # A new node may have the name of a lost one.
    journal.CONSUL_JOIN.clear(cluster.store)
    if not joining.problems:
        _wait(context, output, "consul")


def form_swarm(context: BootstrapContext, output: PhaseOutput) -> None:
    """Form the swarm, and save its unlock key if autolock is on.

    Consul starts first, because its election takes longer than forming the swarm.
    """
    context.consul_started.wait()
    _form(context, output, "swarm", lambda failed: _save_unlock_key(context, failed=failed))
    cluster = context.cluster
    if context.is_new and not context.check and cluster.driver.name == "docker":
        # `verify` needs this image, and the nodes are idle until Consul has a leader.
        build_probe_image(cluster, cluster.view(context.sessions), context.sessions)
    output.result = f"{_roles(context, 'manager', 'worker')}, {output.changes}"


def _roles(context: BootstrapContext, *roles: str) -> str:
    """Return how many nodes have each of these roles, omitting roles that no node has."""
    node_roles = [role for node in context.cluster.nodes for role in (node.consul, node.swarm)]
    return ", ".join(quantity(node_roles.count(role), role) for role in roles if role in node_roles)


def copy_images(context: BootstrapContext, output: PhaseOutput) -> None:
    """Copy pushed images to new nodes, so that services can run there."""
    if not context.check:
        images = copy_to_new_nodes(context.cluster, output.progress)
        output.result = f"{', '.join(images)} copied to new nodes" if images else ""


def _form(
    context: BootstrapContext,
    output: PhaseOutput,
    part: str,
    afterwards: Callable[[bool], None] = lambda failed: None,
    subscribers: Sequence[Subscriber] = (),
) -> None:
    """Run the playbook of a part and wait until its checks pass.

    Parameters:
        afterwards: called after the playbook. Its argument is whether the playbook failed.
    """
    try:
        run = run_playbooks(
            context.cluster,
            [part],
            sessions=context.sessions,
            subscribers=[output, *subscribers],
            check=context.check,
            variables={network_check.MTU_VARIABLE: context.mtu} if context.mtu else None,
        )
    except PlaybookFailed as error:
        context.runs.append(error.run)
        if not context.check:
            afterwards(True)
        raise
    context.runs.append(run)
    if not context.check:
        afterwards(False)
        context.cluster.save()
        _wait(context, output, part)


def _wait(context: BootstrapContext, output: PhaseOutput, part: str) -> None:
    """Run the checks of a part in parallel until they pass."""
    view = context.cluster.view(context.sessions)
    checks = PARTS[part](view)
    if context.is_new:
        # The first servers are voters from the start, so there is no need to wait for autopilot.
        checks = [check for check in checks if check is not consul.autopilot]
    with ThreadPool(len(checks), thread_name_prefix="check") as pool:
        results = [pool.submit(check.settle, view, SETTLE_TIMEOUT) for check in checks]
        try:
            for check, result in zip(checks, results, strict=True):
                output.progress("", f"waiting: {check.description}")
                if findings := result.result():
                    lines = "".join(f"\n  {finding}" for finding in findings)
                    raise MachineError(
                        f"{part} is set up, but does not work after {SETTLE_TIMEOUT:g} s:{lines}",
                        hint="run `provision verify` to check the whole cluster",
                    )
        finally:
            view.given_up.set()  # ends the other checks


def _save_unlock_key(context: BootstrapContext, *, failed: bool) -> None:
    """Save the unlock key of a swarm. Autolock may be on even if the playbook failed."""
    autolock = context.cluster.declaration.autolock
    if autolock is not None:
        with suppress(NoAnswer, ProvisionError) if failed else nullcontext():
            wait_for_managers(
                Operation(context.cluster, context.sessions, lambda line: None), autolock
            )


@contextmanager
def _declare_with_rollback(context: BootstrapContext, changes: Mapping[str, Any]) -> Iterator[None]:
    """Declare new values, and restore the old ones if no node has applied them."""
    cluster = context.cluster
    previous = cluster.declaration
    cluster.declaration = dataclasses.replace(previous, **changes)
    cluster.save()
    consul_tls.ensure(cluster)
    try:
        yield
    finally:
        if cluster.declaration != previous and (context.check or not _may_be_applied(context.runs)):
            cluster.declaration = previous
            cluster.save()
            consul_tls.ensure(cluster)


def _may_be_applied(runs: Sequence[RunFinished]) -> bool:
    """Return whether nodes may have the declared values.

    No node has them if a playbook failed before it changed anything.
    """
    failed = any(run.exit_code for run in runs)
    changed = any(tally.changed for run in runs for tally in run.recap.values())
    return bool(runs) and (changed or not failed)

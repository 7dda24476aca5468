"""The steps of `bootstrap`. Each one leaves alone what already works."""

from __future__ import annotations

import dataclasses
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, nullcontext, suppress
from dataclasses import dataclass, field
from typing import ClassVar

from provision import grouping
from provision.access.view import ClusterView, Finding, NoAnswer
from provision.cluster import journal, ownership
from provision.cluster.act import port_restriction
from provision.cluster.act.playbooks import PlaybookFailed, run_playbooks
from provision.cluster.act.steps import Action, Step
from provision.cluster.cluster import Cluster
from provision.cluster.commands.repair import refuse, start_failed
from provision.cluster.consul import newcomers
from provision.cluster.consul.reconcile import reconcile, summary
from provision.cluster.credentials import consul_tls
from provision.cluster.data import volume_copy
from provision.cluster.images.probe import build_probe_image
from provision.cluster.images.push import copy_to_new_nodes
from provision.cluster.images.registry import trust_everywhere
from provision.cluster.model.declaration import Declaration
from provision.cluster.node_variables import declared_variables
from provision.cluster.operation import Operation
from provision.cluster.placement import returning
from provision.cluster.survey import network_check
from provision.cluster.survey.changes import Effect
from provision.cluster.swarm import aftercare, recover, restart
from provision.cluster.swarm.autolock import wait_for_managers
from provision.errors import MachineError, ProvisionError, Unreachable, UsageError
from provision.report.command_output import CommandOutput, PhaseOutput
from provision.runner.events import Event, HostFinished, RunFinished, Subscriber
from provision.terminal import quantity
from provision.threads import ThreadPool
from provision.verify.checks import consul, swarm
from provision.verify.checks.base import Check

SETTLE_TIMEOUT = 60.0
"""Seconds to wait for the checks of a new cluster to pass. Elections and gossip take time."""

PARTS: dict[str, Callable[[ClusterView], Sequence[Check]]] = {
    "consul": lambda view: consul.checks(view.consul),
    "swarm": lambda view: swarm.CHECKS,
}
"""Maps the parts of a cluster, in order, to the checks that have to pass. Each part has a playbook
of the same name."""


@dataclass(slots=True)
class BootstrapContext:
    """What the steps share.

    Parameters:
        cleanup: ends after the last step.
        check, skip_network_check: as for ``bootstrap``.
        is_new: whether Consul is declared, and had never been formed before this command.
        runs: the playbooks that ran, successfully or not.
        consul_started: set once Consul has started. The swarm waits for it, because a node runs one
            task at a time and the swarm's tasks would delay Consul.
        mtu: the measured MTU for new overlay networks; 0 if the swarm role needs none.
    """

    operation: Operation
    output: CommandOutput
    cleanup: ExitStack
    check: bool
    is_new: bool
    skip_network_check: bool
    runs: list[RunFinished] = field(default_factory=list)
    consul_started: threading.Event = field(default_factory=threading.Event)
    mtu: int = 0

    @property
    def cluster(self) -> Cluster:
        return self.operation.cluster


@dataclass(frozen=True, slots=True, kw_only=True)
class BootstrapStep(Action[BootstrapContext]):
    """A repair. A dry run shows its effects, and runs it only if it has a check mode.

    Parameters:
        locks: whether it conflicts with deployments even without effects.
    """

    expected: Sequence[Effect] = ()
    locks: bool = False

    repairs = True
    has_check_mode: ClassVar[bool] = False

    def effects(self) -> Sequence[Effect]:
        return self.expected

    def on(self, context: BootstrapContext) -> Step:
        step = self.bound(context, terminal_only=True)
        dry_run = step.run if self.has_check_mode else lambda: None
        return dataclasses.replace(step, disturbs=self.locks, dry_run=dry_run)


@dataclass(frozen=True, slots=True)
class Declare(BootstrapStep):
    """Declare new values, and restore the old ones in the end if no node has applied them."""

    declaration: Declaration
    is_first: bool

    has_check_mode = True

    def describe(self) -> str:
        return "write the inventory"

    def run(self, context: BootstrapContext, /) -> None:
        cluster, previous = context.cluster, context.cluster.declaration

        def declare(declaration: Declaration) -> None:
            cluster.declaration = declaration
            cluster.save()
            consul_tls.ensure(cluster)

        @context.cleanup.callback
        def roll_back() -> None:
            is_kept = not context.check and _may_be_applied(context.runs)
            if cluster.declaration != previous and not is_kept:
                declare(previous)

        declare(self.declaration)
        if self.is_first and not context.check:
            journal.FIRST_BOOTSTRAP.write(cluster.store)


@dataclass(frozen=True, slots=True)
class RepairPrograms(BootstrapStep):
    """Stop at the failures that the playbooks cannot repair either."""

    parts: Sequence[str]

    def describe(self) -> str:
        return "start the programs that have failed"

    def run(self, context: BootstrapContext, /) -> None:
        troubles = start_failed(context.operation, "docker") if "swarm" in self.parts else []
        troubles = [t for t in troubles if t.has_lost_state or not t.answers]
        others = start_failed(context.operation, "consul") if "consul" in self.parts else []
        # The playbook starts stopped servers, whose quorum then lets the next run repair this one.
        troubles += others if all(trouble.has_lost_state for trouble in others) else []
        refuse(context.operation, troubles)


@dataclass(frozen=True, slots=True)
class CheckNetwork(BootstrapStep):
    parts: Sequence[str]

    has_check_mode = True

    def describe(self) -> str:
        return "update the port rules, try the ports between the nodes, and measure the MTU"

    def run(self, context: BootstrapContext, /) -> None:
        if not context.check:
            port_restriction.apply(
                context.cluster, context.operation.sessions, context.output.progress
            )
        is_first = context.is_new or journal.FIRST_BOOTSTRAP.exists(context.cluster.store)
        with context.output.phase("Network") as output:
            is_forming = is_first and "consul" in self.parts
            context.mtu = _try_ports(context, output, self.parts, is_forming=is_forming)


@dataclass(frozen=True, slots=True)
class PrepareNodes(BootstrapStep):
    parts: Sequence[str]
    finishes_restarts: bool

    def describe(self) -> str:
        return "give the nodes what they need before they join"

    def run(self, context: BootstrapContext, /) -> None:
        operation = context.operation
        ownership.record_forming(operation.cluster, operation.sessions, self.parts)
        volume_copy.put_back(operation)
        if self.finishes_restarts:  # The playbook would activate the nodes that they have paused.
            restart.resume(operation)
        if "swarm" in self.parts:
            returning.remember_labels(operation)
            trust_everywhere(operation)


@dataclass(frozen=True, slots=True)
class Form(BootstrapStep):
    """Run the playbooks of some parts at the same time, and wait until their checks pass."""

    parts: Sequence[str]

    has_check_mode = True

    def describe(self) -> str:
        return f"form {' and '.join(self.parts)}"

    def run(self, context: BootstrapContext, /) -> None:
        phases = {
            p: context.output.phase(p.title(), list_changes=context.check) for p in self.parts
        }

        def form(part: str) -> None:
            with phases[part] as output:
                (form_consul if part == "consul" else form_swarm)(context, output)

        if "consul" not in self.parts:
            context.consul_started.set()
        with ThreadPoolExecutor() as pool:
            others = pool.map(form, self.parts[1:])
            try:
                form(self.parts[0])
                list(others)
            except KeyboardInterrupt:
                context.operation.sessions.close()  # ends the other part
                raise


@dataclass(frozen=True, slots=True)
class CopyImages(BootstrapStep):
    def describe(self) -> str:
        return "copy pushed images to new nodes, so that services can run there"

    def run(self, context: BootstrapContext, /) -> None:
        with context.output.phase("Images") as output:
            images = copy_to_new_nodes(context.cluster, output.progress)
            output.result = f"{', '.join(images)} copied to new nodes" if images else ""


@dataclass(frozen=True, slots=True)
class JoinConsul(BootstrapStep):
    has_check_mode = True

    def describe(self) -> str:
        return "start Consul on new nodes"

    def run(self, context: BootstrapContext, /) -> None:
        with context.output.phase("Consul", list_changes=context.check) as output:
            join_consul(context, output)


@dataclass(frozen=True, slots=True)
class ResumeServices(BootstrapStep):
    def describe(self) -> str:
        return "repair overlay networks, and let services run where their data is"

    def run(self, context: BootstrapContext, /) -> None:
        aftercare.mend_networks(context.operation)
        returning.welcome(context.operation)
        aftercare.revive_services(context.operation)
        recover.forget(context.operation)
        volume_copy.conclude(context.operation)


@dataclass(frozen=True, slots=True)
class SaveSettings(BootstrapStep):
    def describe(self) -> str:
        return "save the settings"

    def run(self, context: BootstrapContext, /) -> None:
        context.cluster.project.store_variables(context.cluster.store)


def _try_ports(
    context: BootstrapContext, output: PhaseOutput, parts: Sequence[str], *, is_forming: bool
) -> int:
    if context.skip_network_check:
        return 0
    view = context.operation.view
    variables = {node.name: declared_variables(context.cluster, node.name) for node in view.nodes}
    return network_check.preflight(view, output, parts, variables, is_forming=is_forming)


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
            view = context.operation.view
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
    agents = newcomers.read_agents(context.operation.view)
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
    cluster, view = context.cluster, context.operation.view
    newcomers.require_capable_role(cluster)
    _try_ports(context, output, ["consul"], is_forming=True)
    if not context.check:
        ownership.record_forming(cluster, context.operation.sessions, ["consul"])
        # After an interruption, a node may have an agent, but no token or name server yet.
        journal.CONSUL_JOIN.write(cluster.store, "\n".join(joining.new))
    run_playbooks(
        cluster,
        ["consul"],
        sessions=context.operation.sessions,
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
        build_probe_image(cluster, context.operation.view, context.operation.sessions)
    output.result = f"{_roles(context, 'manager', 'worker')}, {output.changes}"


def _roles(context: BootstrapContext, *roles: str) -> str:
    """Return how many nodes have each of these roles, omitting roles that no node has."""
    node_roles = [role for node in context.cluster.nodes for role in (node.consul, node.swarm)]
    return ", ".join(quantity(node_roles.count(role), role) for role in roles if role in node_roles)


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
            sessions=context.operation.sessions,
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
    view = context.operation.view
    checks = PARTS[part](view)
    if context.is_new:
        # The first servers are voters from the start, so there is no need to wait for autopilot.
        checks = [check for check in checks if check is not consul.autopilot]
    with ThreadPool(len(checks), thread_name_prefix="check") as pool:
        results = [
            pool.submit(check.settle, view, SETTLE_TIMEOUT, tolerant=True) for check in checks
        ]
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
                Operation(context.cluster, context.operation.sessions, lambda line: None), autolock
            )


def _may_be_applied(runs: Sequence[RunFinished]) -> bool:
    """Return whether nodes may have the declared values.

    No node has them if a playbook failed before it changed anything.
    """
    failed = any(run.exit_code for run in runs)
    changed = any(tally.changed for run in runs for tally in run.recap.values())
    return bool(runs) and (changed or not failed)

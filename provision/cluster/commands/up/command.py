"""`provision up`: look, plan, ask, then create machines and install Docker and Consul on them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from provision import deprecation, grouping
from provision.access.swarm import swarm_of
from provision.access.view import NoAnswer, Node
from provision.cluster.cluster import Cluster
from provision.cluster.commands.up import inventory_plan, old_arguments
from provision.cluster.commands.up.changes import Plan, Proposal, with_changes
from provision.cluster.commands.up.driver_choice import remove_failed_attempt
from provision.cluster.commands.up.dry_run import with_dry_run
from provision.cluster.commands.up.observe import executable, propose, with_driver_warnings
from provision.cluster.commands.up.plan import plan_machines
from provision.cluster.commands.up.steps import Setup, SetupStep
from provision.cluster.connections.each_machine import raise_failures
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.model.changes import Change, Effect, Verb
from provision.cluster.model.request import ClusterRequest
from provision.cluster.model.shape import request_of
from provision.cluster.project.project_file import ProjectFile
from provision.cluster.project.project_links import linked
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.phases import Phases
from provision.cluster.steps.step import Step
from provision.cluster.survey import versions
from provision.cluster.swarm.drain import DRAIN_TIMEOUT
from provision.errors import UsageError
from provision.report.command_output import CommandOutput, PhaseOutput
from provision.terminal import quantity
from provision.verify.checks.formation import is_consul_unformed

_SHOWN_SERVERS = 5


@dataclass(frozen=True, slots=True)
class Up(old_arguments.OldResult):
    """The result of `up`.

    Parameters:
        machines: maps each machine's name to ``created``, ``adopted``, ``started`` or ``running``.
        joined: names of the nodes that are already in the swarm with their declared role.
        seconds: the duration of each phase.
        awaits_consul: whether the swarm exists, but Consul has yet to be formed or started.
    """

    cluster: Cluster
    machines: Mapping[str, str]
    joined: Sequence[str]
    seconds: Mapping[str, float] = field(default_factory=dict)
    awaits_consul: bool = False


@deprecation.keywords(old_arguments.convert, asked="options", say="output", subscribers="output")
def up(
    workspace: Path,
    name: str,
    options: ClusterRequest | Mapping[str, Any],
    *,
    driver: str | None,
    driver_options: Mapping[str, str] | None = None,
    output: CommandOutput | None = None,
    install: bool = True,
    baked: bool = True,
    project: ProjectFile | None = None,
    variables: Mapping[str, Any] | None = None,
    approve: Callable[[Plan], None] | None = None,
    wait: float = DRAIN_TIMEOUT,
    consent: Consent | None = None,
) -> Up:
    """Create missing machines, and install Docker and Consul on all nodes.

    The state is saved after each machine. Run the command again to continue after an interruption,
    or with a different number of nodes to resize the cluster.

    Parameters:
        options: a ``ClusterRequest``, or its fields as a mapping, such as nodes, managers, cpus
            and memory (MiB). None keeps the current value.
        driver: the name of a driver, or ``auto``; None for the cluster's current driver.
        driver_options: new options of the driver. The cluster keeps its other options.
        output: shows the phases.
        install: whether to install Docker and Consul.
        baked: whether new container nodes start from a baked image.
        project: a ``provision.yaml``. Its variables are stored if the command succeeds.
        variables: extra variables of the playbooks, for this command only.
        approve: called once with a plan that removes or demotes nodes, before anything changes.
            It raises an error to refuse the plan.
        wait: seconds to wait until the tasks of a removed node run on other nodes.
        consent: is asked about the effects of such a plan, and about any loss of a volume in use.
            Without it, ``approve`` must accept the plan, and no such volume may be lost.

    Raises:
        UsageError: the request is impossible, or the plan is refused; nothing was changed.
        MachineError: a machine could not be created, or a playbook failed on it.
    """
    output = output or CommandOutput()
    answers, plans = consent or Consent(yes=approve is not None), list[Plan]()

    def steps(execution: Execution) -> list[Step]:
        store, sessions = execution.store, execution.sessions
        execution.cleanup.enter_context(linked(store))
        proposal = propose(
            store,
            request_of(options, name),
            sessions,
            driver=driver,
            driver_options=driver_options or {},
            install=install,
            project=project,
            variables=variables,
            progress=execution.progress,
        )
        raise_failures(proposal.failures, "cannot be adopted")
        proposal = executable(proposal, sessions, install=install, wait=wait)
        if execution.check:
            proposal = with_driver_warnings(proposal)
        execution.cluster = proposal.cluster
        plan, was_approved = proposal.plan, any(earlier.needs_approval for earlier in plans)
        is_shown = execution.check or (plan.needs_approval and not was_approved)
        if is_shown and install:
            plan = with_dry_run(proposal, sessions)
        elif plans:  # The slow dry run is not repeated, but its restarts are still due.
            restarts = [change for change in plans[-1].changes if change.verb == "restart"]
            plan = with_changes(plan, restarts, proposal.survey)
        if is_shown and approve:
            approve(plan)
        elif is_shown and consent is None and not execution.check:
            raise UsageError(
                f"this would {'remove or demote' if plan.reduces else 'reconfigure'} nodes",
                hint="run `provision plan` to see which ones",
            )
        plans.append(plan)
        later = plan_machines(proposal, plan, install=install, baked=baked, wait=wait)
        return _in_phases(execution, _Begin(proposal, output), later)

    def show_effect(effect: Effect) -> None:
        """Leave effects that need no answer to ``_announce``, which follows the heading."""
        if plans[-1].needs_approval or effect.loses_data:
            replace(answers, yes=True, delete_volumes=True).ask([effect])

    selective = replace(answers, show_effect=show_effect)
    result: Up = execute(workspace, name, steps, consent=selective, progress=output.progress)
    return result


def _in_phases(
    execution: Execution, begin: _Begin, later: Mapping[str, Sequence[SetupStep]]
) -> list[Step]:
    proposal, phases = begin.proposal, Phases(begin.output, execution.cleanup)
    cluster, plan = proposal.cluster, proposal.plan
    setup = Setup(cluster, execution.sessions, proposal.specs, phases.progress, phases.current)
    saved = inventory_plan.carry(proposal.present or cluster, cluster)
    leaving = [step.bound(replace(setup.operation, cluster=saved)) for step in proposal.departures]
    counts = {verb: len(plan.nodes(verb)) for verb in ("remove", "demote", "promote")}
    departed = ", ".join(f"{count} {verb}d" for verb, count in counts.items() if count)

    def installed(phase: PhaseOutput) -> str:
        names = list(cluster.endpoints)
        return f"{names[0] if len(names) == 1 else quantity(len(names), 'node')}, {phase.changes}"

    steps = [begin.bound(setup, "Continue?" if plan.needs_approval else "")]
    steps += phases.titled("Leaving nodes", leaving, lambda phase: departed)
    for title, actions in later.items():
        bound = [action.bound(setup) for action in actions]
        steps += phases.titled(title, bound, installed if title == plan.software else None)
    return [*steps, _Finish(plan, bool(later[plan.software]), phases.seconds).bound(setup)]


@dataclass(frozen=True, slots=True)
class _Begin(SetupStep):
    """Announce the plan, remove a failed attempt, and store the record of the nodes' versions."""

    proposal: Proposal = field(repr=False)
    output: CommandOutput

    def describe(self) -> str:
        nodes = quantity(len(self.proposal.specs), "node")
        return f"prepare cluster {self.proposal.cluster.name} for {nodes}"

    def run(self, setup: Setup, /) -> None:
        cluster, plan, choice = setup.cluster, self.proposal.plan, self.proposal.choice
        nodes = quantity(len(setup.specs), "node")
        self.output.heading(f"{cluster.name} · {nodes} · {cluster.driver.name}")
        if choice.reason:
            setup.progress("", f"driver {choice.driver}: {choice.reason}")
        if not plan.needs_approval:
            _announce(plan, self.output)
        _announce_addresses(plan, self.output)
        if choice.abandoned:
            remove_failed_attempt(choice.abandoned)
            cluster.subnet = cluster.declaration.subnet
        if self.proposal.versions:
            versions.write(cluster.store, self.proposal.versions)


@dataclass(frozen=True, slots=True)
class _Finish(SetupStep):
    plan: Plan
    is_installed: bool
    seconds: Mapping[str, float]

    def describe(self) -> str:
        return "save the settings"

    def run(self, setup: Setup, /) -> Up:
        cluster, old = setup.cluster, self.plan.old
        cluster.project.store_variables(cluster.store)
        joined = _joined_nodes(setup, self.plan) if self.is_installed else ()
        awaits_consul = (
            bool(joined)
            and cluster.has_consul
            and (not (old and old.has_consul) or is_consul_unformed(setup.operation.view))
        )
        return Up(cluster, setup.machines, joined, self.seconds, awaits_consul)


def _announce(plan: Plan, output: CommandOutput) -> None:
    """Show what a plan that needs no approval does to the things that users have brought."""

    def kind(change: Change) -> tuple[str, str]:
        pattern = grouping.pattern(change.details, change.node)
        return change.verb, change.node + pattern if output.verbosity else pattern

    for change, others in grouping.grouped(plan.changes, lambda change: change.node, kind):
        if change.verb == "undeclared":
            text = f"warning: {change.node} {change.details}"
            output.progress("", grouping.with_others(text, others))
        elif change.verb == "adopt":
            text = f"note: adopting {change.node}: {change.details}"
            output.progress("", grouping.with_others(text, others))
    for effect in plan.effects:
        output.progress("", f"{'warning' if effect.verb == Verb.STOP else 'note'}: {effect}")


def _announce_addresses(plan: Plan, output: CommandOutput) -> None:
    """Show the addresses that the plan selects, and what they expose."""
    servers = [server for server in plan.addresses if server.reason]
    shown = servers if output.verbosity else servers[:_SHOWN_SERVERS]
    for server in shown:
        output.progress("", f"note: {server}")
    if hidden := len(servers) - len(shown):
        rest = quantity(hidden, "more server")
        output.progress("", f"note: `provision plan` lists the addresses of {rest}")
    for warning in plan.warnings:
        output.progress("", f"warning: {warning}")


def _joined_nodes(setup: Setup, plan: Plan) -> list[str]:
    """Return the nodes that are already in the swarm with their final role."""
    view = setup.operation.view
    # New nodes have not joined this swarm. Adopted servers may belong to another one.
    pending = {name for name, change in setup.machines.items() if change in ("created", "adopted")}
    if not plan.reduces:
        pending.update(plan.nodes("promote"))

    def is_member(node: Node) -> bool:
        with suppress(NoAnswer):
            return swarm_of(view, node).get("LocalNodeState") != "inactive"
        return False

    return [node.name for node in view.nodes if node.name not in pending and is_member(node)]

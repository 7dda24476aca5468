"""`provision up`: look, plan, ask, then create machines and install Docker and Consul on them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from provision import deprecation, grouping
from provision.access.swarm import swarm_of
from provision.access.view import NoAnswer, Node
from provision.cluster import old_up, ownership, servers
from provision.cluster.act import port_restriction
from provision.cluster.act.creation import create_missing, prepare, raise_failures
from provision.cluster.act.phases import Phase, run_phases
from provision.cluster.act.steps import Reach, Step
from provision.cluster.cluster import Cluster
from provision.cluster.connections import login_choice
from provision.cluster.consul.settings import take_from_nodes
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.data import volume_copy
from provision.cluster.gate import executor
from provision.cluster.gate.executor import Execution
from provision.cluster.images.bake import with_baked_images
from provision.cluster.model.request import ClusterRequest
from provision.cluster.model.shape import Shape as Shape
from provision.cluster.model.shape import request_of
from provision.cluster.nodes import resize
from provision.cluster.nodes.removal import reduce
from provision.cluster.operation import Operation, convert_no_answer
from provision.cluster.planning import inventory_plan
from provision.cluster.planning.driver_choice import remove_failed_attempt
from provision.cluster.planning.plan import Plan, Proposal, propose, refuse, with_dry_run
from provision.cluster.project.project_file import ProjectFile
from provision.cluster.project.project_links import linked
from provision.cluster.survey import preflight, versions
from provision.cluster.survey.changes import Change, Effect
from provision.cluster.survey.consent import Consent
from provision.cluster.survey.look import look
from provision.cluster.survey.model import Survey
from provision.cluster.swarm.placement import DRAIN_TIMEOUT
from provision.cluster.swarm.restart import configure
from provision.errors import MachineError, UsageError
from provision.machines.driver import MachineSpec
from provision.report.command_output import CommandOutput, PhaseOutput
from provision.terminal import quantity
from provision.transport.pool import SessionPool
from provision.verify.checks.formation import is_consul_unformed

_SHOWN_SERVERS = 5


@dataclass(slots=True)
class UpContext:
    """The data that the phases of `up` share.

    Parameters:
        plan: the planned changes.
        cluster: the cluster with its new declaration.
        specs: the machines to create, with their images.
        wait: seconds to wait until the tasks of a removed node run on other nodes.
        install: whether to install Docker and Consul.
        machines: maps each machine's name to ``created``, ``adopted``, ``started``, or ``running``
            if it was running before.
        baked: whether new container nodes start from a baked image.
        survey: what was on the nodes before the first change.
    """

    plan: Plan
    cluster: Cluster
    sessions: SessionPool
    output: CommandOutput
    specs: Sequence[MachineSpec]
    wait: float
    install: bool
    machines: Mapping[str, str] = field(default_factory=dict)
    baked: bool = True
    survey: Survey = field(default_factory=Survey)


def phases(*, has_consul: bool = True) -> list[Phase[UpContext]]:
    """Return the phases of `up`, in order."""
    software = "Docker and Consul" if has_consul else "Docker"
    return [
        Phase(
            "Leaving nodes", remove_nodes, ("promote", "demote", "remove"), "remove surplus nodes"
        ),
        Phase("Node image", prepare_image, (), "prepare the network and the image"),
        Phase(
            "Machines",
            create_machines,
            ("create", "adopt", "start", "resize"),
            "create, start and resize machines",
        ),
        Phase("Connections", connect, (), "connect to the nodes, and mark them as this cluster's"),
        Phase("Restarts", restart_machines, (), "restart resized VMs"),
        Phase(software, install, ("configure", "restart"), f"install and configure {software}"),
    ]


@dataclass(frozen=True, slots=True)
class Up(old_up.OldResult):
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


@deprecation.keywords(old_up.convert, asked="options", say="output", subscribers="output")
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
        approve: called with a plan that removes or demotes nodes, before anything changes. It
            raises an error to refuse the plan.
        wait: seconds to wait until the tasks of a removed node run on other nodes.
        consent: is asked about the effects of such a plan, and about any loss of a volume in use.
            Without it, ``approve`` must accept the plan, and no such volume may be lost.

    Raises:
        UsageError: the request is impossible, or the plan is refused; nothing was changed.
        MachineError: a machine could not be created, or a playbook failed on it.
    """
    output = output or CommandOutput()
    seconds: dict[str, float] = {}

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
            progress=output.progress,
        )
        raise_failures(proposal.failures, "cannot be adopted")
        cluster, plan = proposal.cluster, proposal.plan
        context = UpContext(
            plan,
            cluster,
            sessions,
            output,
            proposal.specs,
            wait,
            install,
            {},
            baked,
            proposal.survey,
        )
        execution.cluster = cluster
        if plan.needs_approval:
            executor.guard_project(store, [Effect("replace", "cluster", name)])
        is_shown = plan.needs_approval or execution.check
        if is_shown and install:
            plan = with_dry_run(proposal, sessions)
        if plan.needs_approval and not execution.check:
            _approve(plan, approve, consent)

        def step(phase: Phase[UpContext]) -> Step:
            changes = [c for c in plan.changes if c.verb in phase.changes and execution.check]
            return Step(
                phase.description,
                lambda: seconds.update(run_phases([phase], context)),
                details=[f"{c.verb} {c.node}: {c.details}" for c in changes],
            )

        return [
            Step(
                f"prepare cluster {name} for {quantity(len(proposal.specs), 'node')}",
                partial(_begin, context, proposal),
                [effect for effect in plan.effects if is_shown or effect.loses_data],
                question="Continue?" if plan.needs_approval else "",
                reach=Reach.OWNERSHIP,
            ),
            *map(step, phases(has_consul=cluster.has_consul)),
            Step("save the settings", partial(_finish, context, seconds)),
        ]

    answers = consent or Consent(yes=approve is not None)
    result: Up = executor.execute(workspace, name, steps, consent=answers)
    return result


def _begin(context: UpContext, proposal: Proposal) -> None:
    cluster, plan, output, choice = context.cluster, context.plan, context.output, proposal.choice
    output.heading(
        f"{cluster.name} · {quantity(len(context.specs), 'node')} · {cluster.driver.name}"
    )
    if choice.reason:
        output.progress("", f"driver {choice.driver}: {choice.reason}")
    if not plan.needs_approval:
        _announce(plan, output)
    _announce_addresses(plan, output)
    if choice.abandoned:
        remove_failed_attempt(choice.abandoned)
        cluster.subnet = cluster.declaration.subnet
    if context.install:
        versions.prepare(
            cluster, context.sessions, skip=[*plan.nodes("create"), *proposal.survey.silent]
        )


def _finish(context: UpContext, seconds: Mapping[str, float]) -> Up:
    cluster, old = context.cluster, context.plan.old
    cluster.project.store_variables(cluster.store)
    joined = _joined_nodes(context) if context.install else ()
    had_consul = old is not None and old.has_consul
    awaits_consul = (
        bool(joined)
        and cluster.has_consul
        and (not had_consul or is_consul_unformed(cluster.view(context.sessions)))
    )
    return Up(cluster, context.machines, joined, seconds, awaits_consul)


def _approve(plan: Plan, approve: Callable[[Plan], None] | None, consent: Consent | None) -> None:
    if approve is None and consent is None:
        action = "remove or demote" if plan.reduces else "reconfigure"
        raise UsageError(
            f"this would {action} nodes", hint="run `provision plan` to see which ones"
        )
    if approve is not None:
        approve(plan)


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
        output.progress("", f"{'warning' if effect.verb == 'stop' else 'note'}: {effect}")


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


def remove_nodes(context: UpContext, output: PhaseOutput) -> None:
    """Remove and demote nodes according to the plan, one at a time."""
    if not context.plan.reduces:
        return
    state = context.cluster.store.read()
    assert state is not None
    stored_cluster = Cluster.from_state(context.cluster.store, state)
    present_cluster = inventory_plan.carry(stored_cluster, context.cluster)
    operation = Operation(
        present_cluster, context.sessions, lambda line: output.progress("", line), [output]
    )
    names = {f"{verb}d": context.plan.nodes(verb) for verb in ("remove", "demote", "promote")}
    with convert_no_answer():
        reduce(operation, **names, wait=context.wait)
    context.cluster.endpoints = present_cluster.endpoints
    output.result = ", ".join(f"{len(nodes)} {verb}" for verb, nodes in names.items() if nodes)


def prepare_image(context: UpContext, output: PhaseOutput) -> None:
    """Prepare the network and the image of new machines.

    For containers, Docker and Consul are installed only once, in an image that all nodes use.
    """
    prepare(context.cluster, context.specs, output.progress)
    if context.install and context.baked:
        context.specs = with_baked_images(
            context.cluster,
            context.specs,
            context.cluster.variables,
            progress=output.progress,
            subscribers=[output],
        )
    new_specs = [spec for spec in context.specs if spec.name not in context.cluster.endpoints]
    images = (spec.image.partition("#sha")[0] for spec in new_specs if spec.image)
    output.result = ", ".join(dict.fromkeys(images))


def create_machines(context: UpContext, output: PhaseOutput) -> None:
    """Resize, create and start machines, and issue the certificates of all nodes."""
    resized = [name for name in context.plan.nodes("resize") if name not in context.plan.reboots]
    resize.apply(context.cluster, resized, output.progress)
    names = create_missing(context.cluster, context.specs, output.progress)
    stopped = context.plan.nodes("start")
    old = context.cluster.endpoints.keys() - context.plan.nodes("create")
    if login_choice.use_working(context.cluster, context.sessions, sorted(old)):
        context.cluster.save()

    def change(name: str) -> str:
        if name not in names:
            return "running"
        if name in stopped:
            return "started"
        return "adopted" if name in servers.names(context.cluster) else "created"

    context.machines = {spec.name: change(spec.name) for spec in context.specs}
    docker_tls.ensure(context.cluster)
    consul_tls.ensure(context.cluster)
    counts = Counter(context.machines.values())
    counts["resized"] = len(resized)
    changes = ("created", "adopted", "started", "running", "resized")
    output.result = ", ".join(f"{counts[name]} {name}" for name in changes if counts[name])


def connect(context: UpContext, output: PhaseOutput) -> None:
    """Open the SSH sessions to all nodes. The error lists all nodes that do not answer."""
    if not context.install:
        return
    view = context.cluster.view(context.sessions)
    if findings := view.for_each(view.nodes, view.check_connection):
        raise MachineError(
            grouping.joined(findings),
            hint="run `provision status` to see the machines, then `provision up` to continue",
        )
    if context.survey.silent:  # Machines that were stopped can be surveyed only now.
        survey = look(context.cluster, context.sessions)
        raise_failures(servers.unknown(context.cluster, survey), "cannot be surveyed")
        refuse(context.cluster, survey)
        context.survey = Survey({**survey.nodes, **context.survey.nodes}, survey.silent)
    ownership.require_owner(context.cluster, context.sessions)
    take_from_nodes(context.cluster, context.sessions, context.survey)
    port_restriction.apply(context.cluster, context.sessions, output.progress, context.survey)
    preflight.warn(context.cluster.store, view, output.progress)


def restart_machines(context: UpContext, output: PhaseOutput) -> None:
    """Resize the running VMs. Stopped ones have started by now, so the quorum is complete."""
    plan = context.plan
    # After an interruption at the last machine, the installation finishes its restart.
    may_be_unfinished = not context.install and plan.old and resize.needs_restart(context.cluster)
    if not (plan.reboots or may_be_unfinished):
        return
    operation = Operation(
        context.cluster, context.sessions, lambda line: output.progress("", line), [output]
    )
    new = [*plan.nodes("create"), *plan.nodes("adopt")]
    with convert_no_answer():
        resize.apply_with_restarts(operation, plan.reboots, new=new, wait=context.wait)
    if plan.reboots:
        output.result = f"{len(plan.reboots)} resized"


def install(context: UpContext, output: PhaseOutput) -> None:
    """Run the install playbook on all nodes, then restart outdated Engines one by one."""
    if not context.install:
        return
    # Otherwise, ``up`` has just asked the same nodes.
    if context.plan.changes or context.survey.silent or context.plan.old is None:
        versions.prepare(context.cluster, context.sessions)
    operation = Operation(
        context.cluster, context.sessions, lambda line: output.progress("", line), [output]
    )
    variables = {"docker_warn_of_fallback": False, **context.cluster.variables}
    configure(operation, "install", variables=variables, wait=context.wait)
    volume_copy.put_back(operation)
    for line in versions.finish(context.cluster, context.sessions):
        output.progress("", f"warning: {line}")
    names = list(context.cluster.endpoints)
    nodes = names[0] if len(names) == 1 else quantity(len(names), "node")
    output.result = f"{nodes}, {output.changes}"


def _joined_nodes(context: UpContext) -> list[str]:
    """Return the nodes that are already in the swarm with their final role."""
    view = context.cluster.view(context.sessions)
    # New nodes have not joined this swarm. Adopted servers may belong to another one.
    pending = {
        name for name, change in context.machines.items() if change in ("created", "adopted")
    }
    if not context.plan.reduces:
        pending.update(context.plan.nodes("promote"))

    def is_member(node: Node) -> bool:
        with suppress(NoAnswer):
            return swarm_of(view, node).get("LocalNodeState") != "inactive"
        return False

    return [node.name for node in view.nodes if node.name not in pending and is_member(node)]

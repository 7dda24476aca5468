"""Run drills on a cluster that allows them."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from provision.access.agent_nodes import UnreachableNodes
from provision.access.homes import Homes
from provision.access.view import NoAnswer, Node
from provision.cluster.cluster import Cluster
from provision.cluster.commands.drills import leader_failures, node_failures
from provision.cluster.commands.drills.choice import Situation
from provision.cluster.commands.drills.drill import Drill, DrillRun, Moment, Report, leftovers
from provision.cluster.commands.drills.leaders import observe
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.node_variables import setting
from provision.cluster.steps.caller import current
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.operation import (
    PRECHECK_TIMEOUT,
    ConsulOperation,
    Operation,
    convert_no_answer,
)
from provision.cluster.steps.step import Step
from provision.cluster.survey.effects import of_ended_tasks, of_temporary_containers
from provision.cluster.survey.interruption import of_engine, of_tasks
from provision.cluster.survey.model import Survey
from provision.errors import UsageError
from provision.interrupts import termination_as_interrupt
from provision.transport.pool import SessionPool

DRILLS: Mapping[str, Drill] = {
    drill.name: drill for drill in (*leader_failures.DRILLS, *node_failures.DRILLS)
}

OPT_IN_VALUE = "allowed"
"""The value that the variable ``drills`` must have on every node."""

RETRY_INTERVAL = 0.5
"""Seconds before an unreachable node is retried. It is short, because drills time the recovery."""


@dataclass(frozen=True, slots=True)
class Observer:
    """Functions that are called when a drill begins, when something happens, and when it ends."""

    on_begin: Callable[[Drill], None] = lambda drill: None
    on_moment: Callable[[Moment], None] = lambda moment: None
    on_end: Callable[[Report], None] = lambda report: None


def run_drills(
    workspace: Path,
    name: str,
    drills: Sequence[Drill],
    *,
    node: str | None = None,
    observer: Observer | None = None,
) -> list[Report]:
    """Run drills one after another until one fails, because each drill needs a healthy cluster.

    A cluster without Consul skips Consul's drills, and refuses them if no others are given.

    Parameters:
        node: the node on which to cause the fault. None lets each drill choose.

    Raises:
        UsageError: the cluster or node does not exist, the cluster does not allow drills, a fault
            could delete an anonymous volume with files, or
            ``node`` is given for a drill that chooses its own node.
        MachineError: the cluster is not healthy, or did not recover in time. The fault is repaired.
    """
    observer = observer or Observer()
    reports: list[Report] = []

    def plan(execution: Execution) -> list[Step[Operation]]:
        cluster = execution.cluster
        cluster.require_machines()
        if all(drill.needs_consul for drill in drills):
            cluster.require_consul()
        possible = [drill for drill in drills if cluster.has_consul or not drill.needs_consul]
        require_allowed(cluster)
        target = _target(cluster, possible, node)
        is_consul_only = all(drill.needs_consul for drill in possible)
        operation = execution.operation(ConsulOperation if is_consul_only else Operation)
        run = DrillRun(cluster, operation.view, operation.sessions, observer.on_moment, target)
        now, survey = observe(run), Survey() if is_consul_only else execution.survey
        for drill in possible:
            drill.choose(now)
        if not leftovers(run.view):  # Otherwise, the first drill repairs them before it checks.
            run.require(operation.checks(), PRECHECK_TIMEOUT)
        return [RunDrill(drill, target, now, survey, observer, reports) for drill in possible]

    # The cluster's variables allow the disruption. The output is the observer's, and may be JSON.
    consent = Consent(yes=True, delete_volumes=current().consent.delete_volumes)
    with termination_as_interrupt():  # so that faults are repaired
        execute(workspace, name, plan, consent=consent, has_phases=False)
    return reports


@dataclass(frozen=True, slots=True)
class RunDrill(Step[Operation]):
    """Run a drill and add its report, unless an earlier one has failed.

    The fault and its repair are one step, so that nothing comes between them.
    """

    drill: Drill
    target: Node | None
    now: Situation
    survey: Survey
    observer: Observer
    reports: list[Report]

    @property
    def plays(self) -> bool:
        return not self.drill.needs_consul  # The others build the image of their service.

    def describe(self) -> str:
        return f"drill {self.drill.name}: {self.drill.summary}"

    def effects(self) -> Sequence[Effect]:
        effects, stops = [], self.drill.stops
        when = "" if self.target else "when the drill chooses this node"
        for name in [self.target.name] if self.target else self.drill.among(self.now):
            if "machine" in stops:
                effects.append(Effect(Verb.RESTART, Kind.MACHINE, name, details=when))
            if "consul" in stops and self.now.servers:
                effects.append(Effect(Verb.RESTART, Kind.PART, "Consul's agent", name, when))
            if "docker" in stops:
                effects.append(Effect(Verb.RESTART, Kind.PART, "Docker Engine", name, when))
                effects += of_engine(self.survey, name, when)
            if "network" in stops:
                effects.append(
                    Effect(Verb.STOP, Kind.PART, "traffic with the other nodes", name, when)
                )
                effects += of_tasks(self.survey, name, Verb.STOP, when)
            if "docker" in stops:
                effects += of_temporary_containers(self.survey, name)
            if "docker" in stops or "network" in stops:
                effects += of_ended_tasks(self.survey, name)
        return effects

    def run(self, operation: Operation, /) -> None:
        if all(report.passed for report in self.reports):
            self.observer.on_begin(self.drill)
            report = _run(operation.cluster, self.drill, self.target, self.observer.on_moment)
            self.reports.append(report)
            self.observer.on_end(report)


def _run(
    cluster: Cluster, drill: Drill, target: Node | None, on_moment: Callable[[Moment], None]
) -> Report:
    with SessionPool() as sessions:
        view = cluster.view(sessions, unreachable=UnreachableNodes(retry=RETRY_INTERVAL))
        run = DrillRun(cluster, view, sessions, on_moment, target)
        with suppress(NoAnswer):  # The drill explains an unhealthy cluster.
            for home in () if drill.needs_consul else Homes.read(view).in_use():
                if target is None or home.node == target.name:
                    run.note(f"service {home.service} waits for its data while {home.node} is out")
        with convert_no_answer(), run.cleanup:
            try:
                drill.run(run)
            except KeyboardInterrupt:
                run.note("interrupted: repairing the fault")
                raise
        return run.report(drill.name)


def _target(cluster: Cluster, drills: Sequence[Drill], name: str | None) -> Node | None:
    if name is None:
        return None
    for drill in drills:
        if not drill.has_target:
            raise UsageError(f"the drill {drill.name} chooses its node itself", hint="omit --node")
    return cluster.node(name)


def require_allowed(cluster: Cluster) -> None:
    """Raise UsageError if the cluster's variables do not allow drills."""
    values = {str(setting(cluster, name, "drills")) for name in cluster.endpoints}
    if values != {OPT_IN_VALUE}:
        raise UsageError(
            f"cluster '{cluster.name}' does not allow drills, which interrupt its services",
            hint=f"add `variables: {{drills: {OPT_IN_VALUE}}}` to provision.yaml, which "
            "`provision init` writes, and run `provision up`",
        )

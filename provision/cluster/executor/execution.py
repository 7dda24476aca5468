"""The executor, through which all commands change a cluster. Its rules follow from the steps."""

import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import ExitStack, nullcontext, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path
from typing import Any

from provision.access.agent_nodes import UnreachableNodes
from provision.access.view import NoAnswer
from provision.cluster import snapshot_files
from provision.cluster.cluster import Cluster, saved_state
from provision.cluster.executor import other_project, unfinished
from provision.cluster.executor.approval import Approval, carry_out, dry_run
from provision.cluster.executor.cluster_lock import ClusterLock, Managers, NoManager
from provision.cluster.model.changes import Effect
from provision.cluster.project.project_roles import copies_for
from provision.cluster.steps import late_lock, ownership
from provision.cluster.steps.caller import current, diverting, showing
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.operation import Operation, convert_no_answer
from provision.cluster.steps.phases import Phase, Phases
from provision.cluster.steps.step import Reach, Step
from provision.cluster.survey import owner
from provision.cluster.survey.look import look, look_at_machines, split_by_state
from provision.cluster.survey.model import Survey
from provision.errors import MachineError, ProvisionError, UsageError
from provision.machines.store import ClusterStore
from provision.notices import Notice
from provision.transport.pool import SessionPool


@dataclass(frozen=True, slots=True)
class Draft:
    """A plan whose ``review`` shows it or runs playbooks in check mode, and returns the steps."""

    review: Callable[[], Sequence[Step[Any] | Phase]]


Planner = Callable[["Execution"], Sequence[Step[Any] | Phase] | Draft]
"""Observes a cluster and returns the steps. It changes nothing, and may be called repeatedly."""

_running: ContextVar[tuple[Execution, ...]] = ContextVar("running", default=())


def execute(
    workspace: Path,
    names: str | Sequence[str],
    plan: Planner,
    *,
    consent: Consent | None = None,
    lists_steps: bool = True,
    has_phases: bool = True,
    prepare: Callable[[Cluster], object] | None = None,
    durations: Callable[[Mapping[str, float]], object] = lambda seconds: None,
    ends_restore: bool = False,
) -> Any:
    """Plan, check project and owner, ask, lock, and run the steps. Return the last one's result.

    A question blocks no deployment, so the plan is made again after it. A step may call another
    command, which then shares the locks. The current ``Caller`` decides whether this is a dry run.

    Parameters:
        names: the clusters. All are planned and approved before the first one changes.
        consent: replaces the caller's, for a command that has rules of its own.
        lists_steps: whether a dry run shows the steps. If not, the command shows its own plan.
        has_phases: open the caller's output. If not, the caller gets only lines of progress.
        prepare: updates the workspace's files after the approval, before a cluster's first step.
        durations: gets the seconds of each phase after a cluster's last step.
        ends_restore: whether the plan can follow an interrupted restore of a snapshot.

    Raises:
        UsageError: the change is refused, or has got an effect that was not approved.
        DryRunFinished: the caller wanted only to see the steps.
    """
    caller = current()
    executions: list[Execution] = []
    with showing() if has_phases else nullcontext(), ExitStack() as cleanup, convert_no_answer():
        for name in [names] if isinstance(names, str) else names:
            store = ClusterStore(workspace, name)
            execution = Execution(store, cleanup)
            if not ends_restore:
                snapshot_files.refuse_half_restored(store)
            execution.settle_and_plan(plan)
            executions.append(execution)
        steps = [step for execution in executions for step in execution.steps]
        if caller.check:
            context_of = partial(_context_of, executions)
            return dry_run(steps, context_of, consent, lists_steps=lists_steps)
        approval = Approval(steps, consent or caller.consent)
        for execution in executions:
            if execution.lock.begin(execution.steps, execution.observed_at) or approval.has_asked:
                execution.plan(plan)
                for step in execution.steps:
                    approval.require(step, step.effects())
        result = None
        for execution in executions:
            execution.mark_nodes()
            if prepare:
                prepare(execution.cluster)
            with execution.phases:
                for step in execution.steps:
                    result = execution.run(step, approval)
            durations(execution.phases.seconds)
    return result


def execute_as_guest(operation: Operation, steps: Sequence[Step[Operation]]) -> Any:
    """Like ``execute``, for steps that anybody with access may run, and that save no state."""
    guard_project(operation.cluster.store, (effect for step in steps for effect in step.effects()))
    with convert_no_answer():
        if current().check:
            return dry_run(steps, lambda step: operation)
        return carry_out(steps, operation, current().consent)


def _context_of(executions: Sequence[Execution], step: Step[Any]) -> Any:
    execution = next(e for e in executions if any(step is other for other in e.steps))
    return execution.context_of(step)


def guard_project(store: ClusterStore, effects: Iterable[Effect]) -> None:
    """Raise UsageError if something would be deleted or replaced in another project's cluster."""
    if (selection := current().selection) and any(effect.destroys for effect in effects):
        other_project.guard(selection, store)


class Execution:
    """One command on one cluster, whose directory it locks. Planners observe through it.

    Parameters:
        cleanup: ends after the last step, while the directory is still locked.
    """

    def __init__(self, store: ClusterStore, cleanup: ExitStack) -> None:
        self._outer = next(
            (e for e in _running.get() if e.store.directory == store.directory), None
        )
        self.store: ClusterStore = self._outer.store if self._outer else store
        if self._outer is None:
            cleanup.enter_context(store.lock(imported=True))
            cleanup.callback(_running.reset, _running.set((*_running.get(), self)))
        self.cleanup = cleanup
        self.steps: Sequence[Step[Any]] = ()
        self.phases = Phases()
        self._progress, self._notes = current().output.progress, set[tuple[str, str]]()
        self.observed_at = 0.0
        self._is_planning = False
        self._marks: Survey | None = None  # None until a plan has checked the owner.
        lock = ClusterLock(self._managers, partial(self._show, ""))
        self.lock: ClusterLock = self._outer.lock if self._outer else lock

    @cached_property
    def sessions(self) -> SessionPool:
        self.store.require_home()
        return self.cleanup.enter_context(SessionPool())

    @cached_property
    def cluster(self) -> Cluster:
        return self.read_cluster()

    @cached_property
    def context(self) -> Any:
        """Return what the steps run on. A planner can set another than the plain ``Operation``."""
        return self.operation_on(self.cluster, Operation)

    def context_of(self, step: Step[Any]) -> Any:
        return None if step.reach is Reach.WORKSPACE else self.context

    def read_cluster(self) -> Cluster:
        """Return the cluster as it is saved now. Raises UsageError if it is absent or imported."""
        self.store.require_home()
        return Cluster.from_state(self.store, saved_state(self.store))

    @cached_property
    def stopped(self) -> dict[str, str]:
        """Return the machines that cannot answer before the first step, each with the reason."""
        cluster = self.cluster
        with suppress(MachineError):  # The machines of a broken driver can still be forgotten.
            running, skip = split_by_state(cluster.endpoints, cluster.driver.machines(cluster.spec))
            names = cluster.endpoints.keys() - running
            return {name: skip.get(name, "its machine is absent") for name in names}
        return {}

    @cached_property
    def survey(self) -> Survey:
        """Return the containers, volumes and services. Only plans that need them wait for this."""
        return look(self.cluster, self.sessions, parts=["engine"], skip=self.stopped)

    def survey_with(self, names: Collection[str]) -> Survey:
        """Return ``survey``, and what the plain machines hold if some of the names are theirs."""
        if set(names).isdisjoint(self.cluster.declaration.plain_names):
            return self.survey
        machines = self.cluster.as_machines()
        return look_at_machines(machines, self.sessions, parts=["engine"], disks=())

    def _show(self, machine: str, line: str) -> None:
        """Show a line, but not again if the plan is repeated."""
        if not (self._is_planning and (machine, line) in self._notes):
            self._notes.add((machine, line))
            self._progress(machine, line)

    def operation[OperationType: Operation](
        self, kind: type[OperationType], *, complete: bool = False
    ) -> OperationType:
        """Return full access to the nodes. Raises UsageError if they are not this workspace's.

        Parameters:
            complete: refuse a cluster if some of its machines do not exist.
        """
        operation = self.operation_on(self.cluster, kind)
        if self._is_planning:
            self._require_owner(complete=complete)
        return operation

    def operation_on[OperationType: Operation](
        self, cluster: Cluster, kind: type[OperationType]
    ) -> OperationType:
        """Return an operation with this command's sessions and output. It checks no owner."""
        return kind(cluster, self.sessions, partial(self._show, ""))

    def plan(self, planner: Planner) -> None:
        """Observe and plan afresh, and refuse steps that this workspace or project may not run."""
        for name in ("cluster", "context", "stopped", "survey"):
            vars(self).pop(name, None)
        self._is_planning = True
        self._marks = None
        self.observed_at = time.monotonic()
        try:
            with diverting(self._show):
                plan = planner(self)
        finally:
            self._is_planning = False
        self.steps = self.phases.flatten(plan.review() if isinstance(plan, Draft) else plan)
        guard_project(self.store, (effect for step in self.steps for effect in step.effects()))
        reach = {step.reach for step in self.steps}
        if reach - {Reach.WORKSPACE}:
            self.store.require_home()
        if any(step.plays for step in self.steps):
            self.store.require_reviewed()
            is_saved = self.store.state_file.exists()
            copies_for(self.store, self.cluster.project.folder if is_saved else None)
        if Reach.OWNERSHIP in reach:
            return
        if Reach.NODES in reach:
            self._require_owner()
        elif Reach.MACHINES in reach:
            owner.refuse_lost_secrets(self.cluster)
            marks = look(self.cluster, self.sessions, parts=["owner"], skip=self.stopped)
            owner.refuse_replaced_home(self.cluster, marks)

    def settle_and_plan(self, planner: Planner) -> None:
        """Plan. Unless that is a repair, finish the work of interrupted commands and plan again."""
        try:
            self.plan(planner)
        except (ProvisionError, NoAnswer) as error:
            is_changed = False
            with suppress(ProvisionError, NoAnswer):  # That work may be the cause of the refusal.
                is_changed = self._settle(asks_nodes=not isinstance(error, UsageError))
            if not is_changed:
                raise
        else:
            if any(step.is_repair for step in self.steps) or not self._settle(asks_nodes=True):
                return
        self.plan(planner)

    def mark_nodes(self) -> None:
        """Mark the nodes as this workspace's before they change, if the plan reaches them."""
        if self._marks is not None:
            ownership.mark_own_nodes(self.cluster, self.sessions, self._marks)

    def run(self, step: Step[Any], approval: Approval) -> Any:
        """Run a step under the lock, unless it would now delete something that is not approved."""
        context = self.context_of(step)
        self.lock.regain(step, self.steps)
        approval.require_now(step, context)
        self.lock.prepare_for(step, self.steps)
        with late_lock.offered(self.lock.acquire):
            return self.phases.run(step, context)

    def _managers(self) -> Managers:
        if not self.store.state_file.exists():
            raise NoManager("the cluster does not exist yet")
        # Agents of its own renew the lock while a step keeps the command's agents busy.
        sessions = self.cleanup.enter_context(self.sessions.with_own_agents())
        self.cleanup.callback(self.lock.release)
        # The plan's cluster may have other managers than the saved one.
        nodes = [*self.cluster.declaration.managers, *self.read_cluster().declaration.managers]
        view = self.cluster.view(sessions, unreachable=UnreachableNodes(retry=0))
        return Managers(view, {node.name for node in nodes}, self.sessions.has_reached)

    def _require_owner(self, *, complete: bool = False) -> None:
        if self._marks is None:
            self.cluster.require_nodes()
            if self._outer is None:
                unfinished.refuse_half_rebuilt(self.store)
            if complete:
                self.cluster.require_machines()
            self._marks = ownership.survey_own_nodes(self.cluster, self.sessions)

    def _settle(self, *, asks_nodes: bool) -> bool:
        """Finish the work that can be finished, name the rest, and return whether there was any."""
        if self._outer or self._marks is None:
            return False
        operation, is_changed = self.operation_on(self.cluster, Operation), False
        for work in unfinished.read(self.store, operation.view if asks_nodes else None):
            if work.finish and not current().check:
                self.lock.acquire()
                self.mark_nodes()
                work.finish(operation)
                is_changed = True
            else:
                operation.progress(Notice.warning(str(work)))
        self.lock.release()  # A question may follow.
        return is_changed

"""The one function through which commands change a cluster."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path
from typing import Any, Literal, TypeVar

from provision.cluster import ownership
from provision.cluster.act.steps import Step, carry_out, describe
from provision.cluster.cluster import Cluster, no_such_cluster
from provision.cluster.gate import caller, other_project, unfinished
from provision.cluster.operation import Operation, convert_no_answer
from provision.cluster.survey import owner
from provision.cluster.survey.consent import Consent
from provision.cluster.survey.look import look, split_by_state
from provision.cluster.survey.model import Survey
from provision.errors import MachineError
from provision.machines.driver import Progress
from provision.machines.store import ClusterStore
from provision.runner.events import Subscriber
from provision.transport.pool import SessionPool

Scope = Literal["nodes", "machines", "state", "files", "services"]
"""What a command changes, which decides what the gate demands.

nodes     the lock, and that every node that answers belongs to this workspace.
machines  the same, but a machine is its creator's to stop, even if another cluster has adopted it.
state     the lock. The cluster may be new or get new nodes, so the plan checks their owner.
files     the same, and the cluster may be imported.
services  neither: people with an imported cluster deploy too, and several at a time.
"""

Kind = TypeVar("Kind", bound=Operation)

_locked: ContextVar[tuple[ClusterStore, ...]] = ContextVar("locked", default=())


@dataclass
class Visit:
    """What a command gets from the gate to plan and run its steps.

    Parameters:
        check: whether this is a dry run.
        cleanup: ends after the last step, while the cluster is still locked.
    """

    store: ClusterStore
    sessions: SessionPool
    progress: Progress
    subscribers: Sequence[Subscriber]
    check: bool
    cleanup: ExitStack

    @cached_property
    def cluster(self) -> Cluster:
        return self.read_cluster()

    def read_cluster(self) -> Cluster:
        """Return the cluster as it is saved now. Raises UsageError if it does not exist."""
        if (state := self.store.read()) is None:
            raise no_such_cluster(self.store)
        return Cluster.from_state(self.store, state)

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

    def operation(self, kind: type[Kind]) -> Kind:
        return kind(self.cluster, self.sessions, partial(self.progress, ""), self.subscribers)

    def refuse_loss(self) -> None:
        """Do what ``destroys`` does, for a command that learns from its plan that it applies."""
        guard_project(self.store)


def change(
    workspace: Path,
    names: str | Sequence[str],
    plan: Callable[[Visit], Sequence[Step]],
    *,
    scope: Scope = "nodes",
    destroys: bool = False,
    settles: bool = False,
    rehearses: bool = False,
    prepare: Callable[[Cluster], object] | None = None,
    consent: Consent | None = None,
    progress: Progress = lambda machine, line: None,
    subscribers: Sequence[Subscriber] = (),
) -> Any:
    """Lock clusters, check their project and owner, plan, ask, and run the planned steps.

    A step may call another command, which then shares the lock.

    Parameters:
        names: the clusters. All are planned and approved before the first one changes.
        plan: returns the steps for one cluster, and changes nothing.
        destroys: the command removes machines or data, so another project's cluster is refused.
        settles: finish the work of interrupted commands first. Repairs do not, because that work
            may be what fails.
        rehearses: this is a dry run that the steps do themselves, as playbooks can.
        prepare: applies and validates the command's settings before any node is contacted.

    Returns:
        The result of the last step.

    Raises:
        UsageError: the change is refused. Nothing was changed.
        DryRunFinished: the caller wanted only to see the steps.
    """
    client = caller.current()
    check, steps = client.check or rehearses, list[Step]()
    with ExitStack() as cleanup, convert_no_answer():
        for name in [names] if isinstance(names, str) else names:
            store = ClusterStore(workspace, name)
            if destroys:
                guard_project(store)
            store = _lock(store, scope, cleanup)
            sessions = cleanup.enter_context(SessionPool())
            visit = Visit(store, sessions, progress, subscribers, check, cleanup)
            if prepare:
                prepare(visit.cluster)
            _require_owner(visit, scope)
            if settles:
                unfinished.settle(visit.operation(Operation), check=check)
            steps += plan(visit)
        if client.check:
            describe(steps, client.consent.show)
            raise caller.DryRunFinished
        return carry_out(steps, Consent(True, True) if rehearses else consent or client.consent)


def guard_project(store: ClusterStore) -> None:
    """Raise UsageError if the caller may not remove anything, because this is another project."""
    if selection := caller.current().selection:
        other_project.guard(selection, store)


def _lock(store: ClusterStore, scope: Scope, cleanup: ExitStack) -> ClusterStore:
    for held in _locked.get():
        if held.directory == store.directory:
            return held
    if scope in ("nodes", "machines") and not store.state_file.exists():
        raise no_such_cluster(store)
    if scope != "services":
        cleanup.enter_context(store.lock(imported=scope == "files"))
        if scope == "nodes":
            unfinished.refuse_half_rebuilt(store)
        cleanup.callback(_locked.reset, _locked.set((*_locked.get(), store)))
    return store


def _require_owner(visit: Visit, scope: Scope) -> None:
    if scope == "nodes":
        ownership.require_owner(visit.cluster, visit.sessions, check=visit.check)
    elif scope == "machines":
        owner.refuse_lost_secrets(visit.cluster)
        marks = look(visit.cluster, visit.sessions, parts=["owner"], skip=visit.stopped)
        owner.refuse_replaced_home(visit.cluster, marks)

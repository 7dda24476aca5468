"""Plan the steps that create, update, stop and remove single services, and track their effect."""

import copy
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from provision.agent.docker.service_state import is_job, needed_retry
from provision.docker_types import (
    ServiceSpec,
    constraints,
    replicas,
    service_labels,
    set_constraints,
    set_label,
)
from provision.stacks.planning.plan import StackPlan
from provision.stacks.snapshot import StackSnapshot
from provision.stacks.specs import STOPPED, changes, replaces_tasks
from provision.stacks.steps import Step
from provision.stacks.steps.objects import PutService, Remove


@dataclass(frozen=True, slots=True)
class _Retry:
    """Whether a service needs an update even without a change.

    Parameters:
        problem: the state that calls for it, such as "failed", or "" if it needs none.
        replaces_tasks: only new tasks end that state.
    """

    problem: str
    replaces_tasks: bool


def _retry(snapshot: StackSnapshot, name: str) -> _Retry:
    if name in snapshot.stopped:
        return _Retry("stopped", replaces_tasks=True)
    return _Retry(*needed_retry(snapshot.services[name], snapshot.tasks_of(name)))


def _affects_scheduling(changed_paths: Iterable[str]) -> bool:
    """Return whether differences can change how many tasks a service has, or where they run."""
    return any(path.startswith(("Mode.", "TaskTemplate.")) for path in changed_paths)


def may_end_tasks(snapshot: StackSnapshot, spec: ServiceSpec) -> bool:
    """Return whether the deployment of a running service can end any of its tasks."""
    name = spec["Name"]
    changed_paths = changes(snapshot.live[name], spec)
    if _affects_scheduling(changed_paths) or replaces_tasks(changed_paths):
        return True
    return _retry(snapshot, name).replaces_tasks


class ServiceChanges:
    """The changes of one plan to a stack's services. It also fills the plan's ``diff``.

    Attributes:
        current: the services as they are after the steps so far.
        restarted: the services whose tasks are all replaced.
        disturbed: those, and the other services that lose tasks or get new ones.
    """

    def __init__(self, plan: StackPlan) -> None:
        self._plan = plan
        self._snapshot = plan.snapshot
        self.current = dict(plan.snapshot.running)
        self.restarted: set[str] = set()
        self.disturbed: set[str] = set()

    def is_stopped(self, name: str) -> bool:
        """Return whether this plan or an interrupted deployment has stopped a service."""
        return name in self.current and STOPPED in service_labels(self.current[name])

    def replaces_tasks(self, spec: ServiceSpec) -> bool:
        """Return whether the deployment of a running service replaces all its tasks."""
        name = spec["Name"]
        if replaces_tasks(changes(self.current[name], spec)):
            return True
        return _retry(self._snapshot, name).replaces_tasks

    def put(
        self, verb: str, spec: ServiceSpec, *, is_forced: bool = False, reason: str = ""
    ) -> Step:
        """Return the step that gives a service a Spec. ``verb`` and ``reason`` describe it."""
        self.current[spec["Name"]] = spec
        row = self._snapshot.services.get(spec["Name"])
        service_id = row["ID"] if row else ""
        return PutService(verb, service_id, spec, is_forced, reason)

    def deploy(self, spec: ServiceSpec) -> Step | None:
        """Return the step that creates, updates or retries a service, or None if it needs none."""
        name = spec["Name"]
        old = self.current.get(name)
        if old is None:
            self._plan.diff[name] = {"exists": (False, True)}
            return self.put("Created", spec)
        changed_paths = changes(old, spec)
        retry = _retry(self._snapshot, name)
        if not changed_paths and not retry.problem:
            return None

        # The user sees the difference to what runs now, not to the result of earlier steps.
        shown_changes = changes(self._snapshot.running[name], spec)
        self._plan.diff[name] = shown_changes or {"state": (retry.problem, "started")}
        is_restarted = self.replaces_tasks(spec)
        if is_restarted:
            self.restarted.add(name)
        if is_restarted or retry.problem or self._changes_some_tasks(old, spec, changed_paths):
            self.disturbed.add(name)

        # A new container already is a new task, and the old version's tasks may still run.
        has_new_container = any(".ContainerSpec." in path for path in changed_paths)
        is_forced = retry.replaces_tasks and not has_new_container
        return self.put("Updated" if changed_paths else "Retried", spec, is_forced=is_forced)

    def _changes_some_tasks(
        self, old: ServiceSpec, spec: ServiceSpec, changed_paths: Collection[str]
    ) -> bool:
        """Return whether an update that keeps running tasks can end some, or replace ended ones."""
        if is_job(spec):
            return True
        is_scaled_down = (replicas(spec) or 0) < (replicas(old) or 0)
        if is_scaled_down:
            return True
        if not _affects_scheduling(changed_paths):
            return False
        return not self._snapshot.health(spec["Name"]).running

    def stop(self, name: str, reason: str) -> Iterator[Step]:
        """Yield the step that ends a service's tasks, unless it is a job or already stopped."""
        spec = copy.deepcopy(self.current[name])
        if STOPPED in service_labels(spec) or is_job(spec):
            return
        set_label(spec, STOPPED, "true")
        self.disturbed.add(name)
        if replicas(spec) is None:
            # A global service cannot be scaled, so it gets a constraint that no node meets.
            set_constraints(spec, [*constraints(spec), f"node.labels.{STOPPED}==true"])
        else:
            spec["Mode"] = {"Replicated": {"Replicas": 0}}
        yield self.put("Stopped", spec, reason=reason)

    def remove(self, name: str) -> Iterator[Step]:
        """Yield the step that removes a service, unless an earlier step does."""
        if name not in self.current:
            return
        del self.current[name]
        self._plan.diff[name] = {"exists": (True, False)}
        yield Remove("services", name, self._snapshot.services[name]["ID"])

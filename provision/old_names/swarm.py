"""The upgrades, restarts and autolock of 0.5.0, on today's planners and steps."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from provision.access.swarm import answering_manager, members
from provision.access.view import ClusterView, Node
from provision.cluster.placement.updates import replace_tasks
from provision.cluster.steps.operation import Operation
from provision.cluster.survey.model import Survey
from provision.cluster.survey.restart import in_order
from provision.cluster.swarm.credential_steps import SetAutolock
from provision.cluster.swarm.drain import look_at
from provision.cluster.swarm.upgrade import (
    PackageChange,
    Upgrade,
    available,
)
from provision.errors import UsageError
from provision.notices import Notice
from provision.old_names.gate import run_actions
from provision.old_names.planners import machine_steps, plan_key, swarm_steps
from provision.terminal import clean
from provision.verify.checks import services


@dataclass(frozen=True, slots=True)
class Step:
    """The upgrade of one node."""

    node: Node
    role: str
    engine: str
    changes: Sequence[PackageChange]
    is_started: bool

    @property
    def is_needed(self) -> bool:
        return self.is_started or bool(self.changes)


def plan(operation: Operation) -> list[Step]:
    return [
        Step(operation.cluster.node(u.entry.name), *u.row()[1:3], u.changes, u.is_started)
        for u in available(operation)
    ]


def upgrade(
    operation: Operation, steps: Sequence[Step], *, keep_backup: bool = True, force: bool = False
) -> dict[str, str]:
    view = operation.view
    entries = {entry.name: entry for entry in members(view, answering_manager(view))}
    rows = [Upgrade(entries[step.node.name], step.changes) for step in steps if step.is_needed]
    run_actions(operation, swarm_steps(operation, rows, keep_backup=keep_backup, force=force))
    return {entry.name: entry.engine for entry in members(view, answering_manager(view))}


def upgrade_machines(operation: Operation, names: Sequence[str]) -> None:
    survey = look_at(operation, operation.cluster.endpoints)
    run_actions(operation, machine_steps(operation, survey, names))


def in_restart_order(
    nodes: Sequence[Node], survey: Survey, unfinished: Collection[Node]
) -> list[Node]:
    by_name = {node.name: node for node in nodes}
    return [by_name[name] for name in in_order(by_name, survey, [n.name for n in unfinished])]


def start_stopped(
    view: ClusterView, progress: Callable[[str], None], only: Collection[str] = ()
) -> bool:
    names = [name for name in services.stopped_services(view) if not only or name in only]
    for name in names:
        replace_tasks(view.engine(answering_manager(view), "restart a service"), name)
        progress(clean(Notice.note(f"started service {name} again")))
    return bool(names)


def set_autolock(operation: Operation, enabled: bool) -> None:
    SetAutolock(enabled).run(operation)


def rotate_key(operation: Operation) -> None:
    run_actions(operation, plan_key(operation, rotate=True))


def autolock_is_off() -> UsageError:
    hint = "run `provision swarm autolock on` to switch it on"
    return UsageError("there is no unlock key, because autolock is off", hint=hint)

"""The gate of 0.5.0, whose flags are properties of steps now."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Literal

from provision.cluster.cluster import Cluster
from provision.cluster.executor import unfinished
from provision.cluster.executor.execution import Execution, Planner, execute, guard_project
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Reach, Step
from provision.machines.driver import Progress
from provision.notices import Notice
from provision.old_names.steps import FunctionStep, bound, function_step, with_dry_run
from provision.runner.events import Subscriber
from provision.transport.pool import SessionPool

Scope = Literal["nodes", "machines", "state", "files", "services"]

_REACH = {"nodes": Reach.NODES, "machines": Reach.MACHINES, "files": Reach.WORKSPACE}


def change(
    workspace: Path,
    names: str | Sequence[str],
    plan: Planner,
    *,
    scope: str = "nodes",
    destroys: bool = False,
    settles: bool = False,
    rehearses: bool = False,
    prepare: Callable[[Cluster], object] | None = None,
    **options: Any,
) -> Any:
    def steps(execution: Execution) -> list[FunctionStep]:
        guard_project(execution.store, [Effect(Verb.DELETE, Kind.PART, "")] * destroys)
        if prepare:
            prepare(execution.cluster)
        reach = _REACH.get(scope, Reach.OWNERSHIP)
        planned = [
            step if isinstance(step, FunctionStep) else bound(step, execution.context)
            for step in execution.phases.flatten(plan(execution))
        ]
        planned = [replace(step, reach=reach, repairs=not settles) for step in planned]
        return [with_dry_run(step, step.function) if rehearses else step for step in planned]

    options["check"] = rehearses
    return execute(workspace, names, steps, **options)


def run_actions(operation: Operation, actions: Iterable[Step[Operation]]) -> Any:
    """Return the last action's result. As in 0.5.0, asking and locking are up to the caller."""
    return [None, *(action.run(operation) for action in actions)][-1]


def single_step(
    description: str, run: Callable[..., Any], *arguments: Any, **options: Any
) -> Callable[[Any], list[FunctionStep]]:
    return lambda first: [function_step(description, partial(run, first, *arguments, **options))]


@contextmanager
def operation_on(
    cluster: Cluster, progress: Progress, subscribers: Sequence[Subscriber]
) -> Iterator[Operation]:
    with SessionPool() as sessions:
        yield Operation(cluster, sessions, partial(progress, ""), subscribers)


def settle(operation: Operation, *, check: bool) -> None:
    for work in unfinished.read(operation.cluster.store, operation.view):
        if work.finish and not check:
            work.finish(operation)
        else:
            operation.progress(Notice.warning(str(work)))

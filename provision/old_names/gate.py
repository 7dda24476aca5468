"""The gate of 0.5.0, whose flags are properties of steps now."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from provision.cluster.act.steps import Reach, Step
from provision.cluster.cluster import Cluster
from provision.cluster.gate.executor import Execution, Planner, execute, guard_project
from provision.cluster.survey.changes import Effect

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
    def steps(execution: Execution) -> list[Step]:
        guard_project(execution.store, [Effect("delete", "", "")] * destroys)
        if prepare:
            prepare(execution.cluster)
        reach = _REACH.get(scope, Reach.OWNERSHIP)
        return [
            replace(step, reach=reach, repairs=not settles, dry_run=step.run if rehearses else None)
            for step in plan(execution)
        ]

    return execute(workspace, names, steps, check=rehearses, **options)

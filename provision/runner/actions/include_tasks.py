"""include_tasks: run the tasks of a file, whose name can depend on earlier tasks."""

from typing import Any

from provision.errors import TaskFailed
from provision.playbook.catalog import STATEMENTS
from provision.playbook.loader import load_tasks
from provision.playbook.model import Task
from provision.playbook.search import find_task_file
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result
from provision.runner.play.cursor import Include, IncludedTasks

MAX_DEPTH = 500
"""The maximum nesting depth of includes. It leaves room for retries by recursive includes."""


def run(context: TaskContext) -> Result:
    refuse_endless_include(context)
    task, state, play = context.task, context.run, context.play
    name = str(context.args["file"])
    path = find_task_file(name, file=task.file, role=task.role, base=play.directory, at=task.at)
    key = (task.id, path)
    with state.lock:
        tasks: Any = state.loaded.get(key)
        if tasks is None:
            tasks = load_tasks(
                path,
                state.catalog,
                settings=task.apply or task.settings,
                role=task.role,
                handlers=any(task is handler for handler in play.handlers.tasks),
                base=play.directory,
                roles_path=state.options.roles_path,
                replaced_roles=state.options.replaced_roles,
                read=state.read_yaml,
                variables={**play.play.vars, **state.extra_vars, "groups": state.magic["groups"]},
                deferred=[],  # a task with errors fails when a host reaches it
            )
            state.loaded[key] = tasks
            play.add_roles(tasks.roles)
        play.handlers.include(tasks.handlers, context.inherited(), context.host)
    included = IncludedTasks(tasks, context.inherited(), str(path.absolute()))
    context.outcome.included.append(included)
    return {"changed": False}


def refuse_endless_include(context: TaskContext) -> None:
    """Refuse an include that is nested ``MAX_DEPTH`` deep, because it probably includes itself.

    Raises:
        TaskFailed: There are too many includes.
    """
    cursor = context.play.cursors.get(context.host)
    include = cursor.innermost_include if cursor is not None else None
    if include is None or include.depth < MAX_DEPTH:
        return
    raise TaskFailed(
        f"{include.depth} nested includes: {_cycle(include, context.task)}",
        at=context.task.at,
        hint="add a `when` condition that ends the recursion",
    )


def _cycle(include: Include | None, task: Task) -> str:
    """Return the locations of the includes that form the cycle."""
    places = [str(task.at)]
    while include is not None and (len(places) < 2 or places[0] != places[-1]):
        places.insert(0, str(include.task.at))
        include = include.outer
    return " -> ".join(places)


ACTION = Action(next(spec for spec in STATEMENTS if spec.name == "include_tasks"), run)

"""Track what check mode leaves undone, and skip tasks that fail because of unknown values.

A command that check mode skips registers an empty result. A later task that fails because of that
is skipped instead, with the reason, and so are the tasks that depend on it.
"""

from collections.abc import Mapping
from typing import Any

from provision.playbook.foreign import ForeignSpec
from provision.playbook.model import Task
from provision.runner.actions.registry import ACTIONS
from provision.runner.context import TaskContext
from provision.runner.outcome import Result
from provision.runner.variables.collected import CollectedVariables
from provision.templating import Scope
from provision.templating.names import names_mentioned

_FILE_ACTIONS = ("assemble", "copy", "template", "unarchive")


def hosts_of(context: TaskContext) -> set[str]:
    """Return a task's host and its delegate."""
    return {context.host, context.delegate or context.host}


def note_pending(context: TaskContext, result: Result) -> None:
    """Record whether check mode has left a change undone, or has skipped a task."""
    is_silent = False in (context.task.changed_when or ())
    if result.get("changed") and not is_silent:
        context.run.would_change.update(hosts_of(context))
    elif result.get("changed") or result.get("skipped"):
        context.run.might_change.update(hosts_of(context))


def may_have_assumed(context: TaskContext) -> bool:
    """Return whether a task's module may have accepted something missing, and can run again."""
    if isinstance(context.spec, ForeignSpec) or context.job_directory:
        return False
    action = context.task.action
    return not context.run.options.as_ansible and (action in _FILE_ACTIONS or action not in ACTIONS)


def skip_if_guess_failed(
    task: Task, scope: Scope, collected: CollectedVariables, result: Result
) -> Result:
    """Return a task's result, or a skipped result if the task failed because of guessed values."""
    if not result.get("failed") or not collected.guessed:
        return result
    guessed = sorted(_guesses_used(task, scope, collected))
    if not guessed:
        return result
    names = ", ".join(f"'{name}'" for name in guessed)
    return {
        "changed": False,
        "skipped": True,
        "msg": f"check mode does not know {names}, which this task uses: {result.get('msg', '')}",
    }


def note_guesses(task: Task, scope: Scope, collected: CollectedVariables, result: Result) -> None:
    """Record which of the variables that a task sets are guesses."""
    names = task.registered_names
    if task.action == "set_fact" and isinstance(task.args, Mapping):
        names += [str(name) for name in task.args]
    if not names:
        return
    if _is_guess(result) or (collected.guessed and _guesses_used(task, scope, collected)):
        collected.guessed.update(names)
    else:
        collected.guessed.difference_update(names)


def _is_guess(result: Mapping[str, Any]) -> bool:
    items = result.get("results")
    if isinstance(items, list) and items:
        return any(_is_guess(item) for item in items if isinstance(item, Mapping))
    if result.get("skipped"):
        return "false_condition" not in result
    return bool(result.get("changed"))


def _guesses_used(task: Task, scope: Scope, collected: CollectedVariables) -> set[str]:
    """Return the guessed variables that a task uses, directly or through other variables."""
    loop = task.loop.items if task.loop is not None else None
    keywords = (task.settings.when, task.changed_when, task.failed_when, task.until)
    conditions = [condition for keyword in keywords for condition in keyword or ()]
    if task.action == "assert" and isinstance(task.args, Mapping):
        that = task.args.get("that")
        conditions += that if isinstance(that, list) else [that]
    values = [task.args, task.settings.environment, task.settings.delegate_to, loop]
    return scope.mentions(names_mentioned(values, conditions)) & collected.guessed

"""Evaluate ``when``, ``changed_when``, ``failed_when``, ``until`` and ``break_when``."""

from collections.abc import Iterable
from typing import Any

from provision.errors import ProvisionError
from provision.playbook.model import Task
from provision.runner.outcome import NO_TRACEBACK, Result
from provision.runner.task.registration import TASK_OBJECT
from provision.runner.variables.release import with_oldest_release
from provision.templating import Scope, Templar


def first_false(task: Task, scope: Scope, templar: Templar) -> Any:
    """Return the first condition of ``when`` that is false, or None. Raises TemplateError."""
    for condition in task.settings.when:
        if not templar.condition(condition, scope, at=task.at):
            return condition
    oldest = with_oldest_release(task.settings.when, scope) if task.action == "fail" else None
    if oldest is not None:
        for condition in task.settings.when:
            if not templar.condition(condition, oldest, at=task.at):
                return condition
    return None


def apply_result_conditions(task: Task, result: Result, scope: Scope, templar: Templar) -> None:
    """Apply ``changed_when`` and ``failed_when`` to a result."""
    if not task.changed_when and not task.failed_when:
        return
    key = "changed_when_result"
    try:
        if task.changed_when:
            result["changed"] = _all_true(task, task.changed_when, result, scope, templar)
        key = "failed_when_result"
        if task.failed_when:
            failed = _all_true(task, task.failed_when, result, scope, templar)
            if result.get("failed") and not failed:
                exception = result.pop("exception", NO_TRACEBACK)
                result["failed_when_suppressed_exception"] = exception
            result["failed"] = result["failed_when_result"] = failed
    except ProvisionError as error:
        result["failed"] = True
        result[key] = str(error)
        result["msg"] = result.get("msg") or str(error)


def needs_no_retry(task: Task, result: Result, scope: Scope, templar: Templar) -> bool:
    """Return whether ``until`` is true or, if unset, the task succeeded. Raises TemplateError."""
    if not task.until:
        return not result.get("failed")
    return _all_true(task, task.until, result, scope, templar)


def ends_loop(task: Task, result: Result, scope: Scope, templar: Templar) -> bool:
    """Return whether ``break_when`` ends the loop after this item. Raises TemplateError."""
    break_when = task.loop.break_when if task.loop is not None else ()
    return bool(break_when) and _all_true(task, break_when, result, scope, templar)


def _all_true(
    task: Task, conditions: Iterable[Any], result: Result, scope: Scope, templar: Templar
) -> bool:
    # A new scope sees what an earlier keyword has changed in the result.
    own_variables = {
        name: scope.raw(name) for name in (*task.projections, TASK_OBJECT) if name in scope
    }
    if task.register:
        own_variables[task.register] = result
    scope = scope.child(own_variables)
    return all(templar.condition(condition, scope, at=task.at) for condition in conditions)

"""Evaluate ``when``, ``changed_when``, ``failed_when``, ``until`` and ``break_when``."""

from collections.abc import Iterable
from typing import Any

from provision.errors import ProvisionError
from provision.playbook.model import Task
from provision.runner.outcome import NO_TRACEBACK, Result
from provision.runner.task.registration import TASK_OBJECT
from provision.templating import Scope, Templar


def first_false(task: Task, scope: Scope, templar: Templar) -> Any:
    """Return the first condition of ``when`` that is false, or None. Raises TemplateError."""
    for condition in task.settings.when:
        if not templar.condition(condition, scope, at=task.at):
            return condition
    return None


def apply_result_conditions(task: Task, result: Result, scope: Scope, templar: Templar) -> None:
    """Apply ``changed_when`` and ``failed_when`` to a result."""
    if task.changed_when:
        if not _record("changed_when", task.changed_when, task, result, scope, templar):
            return
        result["changed"] = result["changed_when_result"]
    if task.failed_when and _record("failed_when", task.failed_when, task, result, scope, templar):
        _set_exception_aside("failed_when", result)
        result["failed"] = result["failed_when_result"]


def apply_break_when(task: Task, result: Result, scope: Scope, templar: Templar) -> None:
    """Set an item's ``break_when_result``, which ends the loop if it is true or an error."""
    if task.loop is not None and task.loop.break_when:
        _record("break_when", task.loop.break_when, task, result, scope, templar)


def _record(
    keyword: str,
    conditions: Iterable[Any],
    task: Task,
    result: Result,
    scope: Scope,
    templar: Templar,
) -> bool:
    """Add a keyword's verdict to a result. After an error, fail the result and return False."""
    try:
        result[f"{keyword}_result"] = _all_true(task, conditions, result, scope, templar)
    except ProvisionError as error:
        _set_exception_aside(keyword, result)
        result.update({"failed": True, f"{keyword}_result": str(error)})
        result["msg"] = result.get("msg") or str(error)
        return False
    return True


def _set_exception_aside(keyword: str, result: Result) -> None:
    if result.get("failed"):
        result[f"{keyword}_suppressed_exception"] = result.pop("exception", NO_TRACEBACK)


def needs_no_retry(task: Task, result: Result, scope: Scope, templar: Templar) -> bool:
    """Return whether ``until`` is true or, if unset, the task succeeded. Raises TemplateError."""
    if not task.until:
        return not result.get("failed")
    return _all_true(task, task.until, result, scope, templar)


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

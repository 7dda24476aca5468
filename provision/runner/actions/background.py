"""Run tasks with ``async`` in the background on the node."""

import time
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from provision.errors import PlaybookError, TaskFailed, Unreachable
from provision.playbook.foreign import ForeignSpec
from provision.playbook.model import Task
from provision.runner.actions.registry import ACTIONS
from provision.runner.context import TaskContext
from provision.runner.events import Polled
from provision.runner.keywords import render_number, variable_value
from provision.runner.outcome import Result, add_lines
from provision.templating import is_template
lazy from provision.runner.foreign.call import result_of, take_secrets

DEFAULT_POLL = 15.0
"""Seconds between two reports that a job is still running."""
FIRST_PAUSE, LAST_PAUSE = 0.02, 1.0
"""Seconds between status checks of a job. The pause doubles from the first value to the last."""
_OUTPUT_KEYS = ("rc", "module_stdout", "module_stderr", "stdout_lines", "stderr_lines")

_HINT = "remove async and poll, or use command or shell"
_ASYNC_ACTIONS = frozenset({"package", "uri"})
"""The actions that support ``async``, because they only prepare a single module call."""


def job_directory(variables: Mapping[str, Any]) -> str:
    """Return the node's folder for results of jobs. ``~`` is the home of the task's user."""
    return str(variable_value("ansible_async_dir", variables) or "~/.ansible_async")


def refuse_action(task: Task) -> None:
    """Refuse ``async`` for actions, because they need the controller until they end.

    Raises:
        PlaybookError: The task is such an action.
    """
    is_certain = task.async_ and not is_template(task.async_)  # a template may give omit or 0
    if is_certain and _needs_controller(task):
        raise PlaybookError(_refusal(task), at=task.at, hint=_HINT)


def run_in_background(context: TaskContext) -> None:
    """Let a task with ``async`` run in the background. ``wait_for_job`` waits for it.

    Raises:
        TaskFailed: The task cannot run in the background.
    """
    task, templar = context.task, context.run.templar
    if _needs_controller(task):
        raise TaskFailed(_refusal(task), at=task.at, hint=_HINT)
    poll = render_number("poll", task.poll, context.scope, templar, task.at)
    context.poll = DEFAULT_POLL if poll is None else poll
    has_plugin = isinstance(context.spec, ForeignSpec) and context.spec.action
    if context.poll and (context.check or has_plugin):
        context.poll = 0.0  # run it in the foreground
    else:
        context.job_directory = job_directory(context.scope)


def job_status(context: TaskContext, args: Mapping[str, Any]) -> Result:
    """Run `async_status` on the node, and return the job's result if it has ended."""
    directory = job_directory(context.scope)
    result = context.call("async_status", {**args, "_async_dir": directory})
    for name in ("stdout", "stderr"):
        # The jobs that Ansible starts have only the text.
        if isinstance(result.get(name), str) and not result.get(f"{name}_lines"):
            result[f"{name}_lines"] = result[name].splitlines()
    if "module_stdout" not in result:
        return result
    # The job was a foreign module, whose result is in its output.
    result = take_secrets(context, {"module_stderr": "", **result})
    if "msg" in result:
        return result
    job = {name: value for name, value in result.items() if name not in _OUTPUT_KEYS}
    job.update({"stderr": result["module_stderr"], **result_of("the module", result)})
    add_lines(job)
    return job


def wait_for_job(context: TaskContext, started: Result) -> Result:
    """Return the result of a job once it has ended.

    The job continues if the connection breaks, for example when the job restarts the network.

    Raises:
        Unreachable: The host is still unreachable after the timeout.
    """
    job = started.get("ansible_job_id")
    if job is None:
        return started
    status_context = replace(context, job_directory=None, timeout=None)
    began = time.monotonic()
    pause, next_report = FIRST_PAUSE, began + context.poll
    while True:
        context.sleep(pause)
        pause = min(pause * 2, context.poll, LAST_PAUSE)
        timed_out = time.monotonic() > began + (context.timeout or 0.0) + context.poll
        try:
            result = job_status(status_context, {"jid": job, "mode": "status"})
        except Unreachable:
            if timed_out:
                raise
            status_context.reconnect()
            continue
        if result["finished"]:
            job_status(status_context, {"jid": job, "mode": "cleanup"})
            return result
        if timed_out:
            message = (
                f"async task did not complete within the requested time - {context.timeout:g}s"
            )
            return {**result, "failed": True, "msg": message}
        if time.monotonic() >= next_report:
            next_report += context.poll
            task_id = context.play.event_id(context.task, context.host)
            context.run.publish(Polled(task_id=task_id, host=context.host, job=str(job)))


def _needs_controller(task: Task) -> bool:
    return task.action in ACTIONS and task.action not in _ASYNC_ACTIONS


def _refusal(task: Task) -> str:
    return f"This action ({task.action}) does not support async."

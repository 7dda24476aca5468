"""Translate the events of a run into the calls that ansible-core makes to callback plugins."""

import copy
from collections.abc import Callable, Iterator, Mapping, Sequence
from importlib import import_module
from types import SimpleNamespace
from typing import Any

from provision.playbook.model import Task
from provision.report.results import failure_message, warning_texts
from provision.report.text import plain_value
from provision.runner import events
from provision.runner.events import Event, Status, Tally
from provision.runner.foreign.playbook_objects import objects_of
from provision.runner.state import RunState
from provision.templating import is_template

Call = tuple[Any, ...]
"""The name of a method, followed by its arguments."""


class Calls:
    """Follows one run, and creates the arguments for the methods of plugins."""

    def __init__(self, run: RunState) -> None:
        self._run = run
        self._objects = objects_of(run)
        self._inventory = self._objects.variables._inventory
        self._tasks: dict[int, Any] = {}
        self._started: dict[int, set[str]] = {}
        self._has_playbook = False

    def of(self, event: Event) -> Iterator[Call]:
        """Yield the calls for an event."""
        match event:
            case events.PlaybookStarted():
                assert self._run.playbook is not None
                if self._has_playbook:  # For plugins, each playbook ends with its own recap.
                    custom_stats = self._run.secrets.hide(self._run.custom_stats)
                    yield "v2_playbook_on_stats", _stats(self._run.recap, custom_stats)
                self._has_playbook = True
                yield "v2_playbook_on_start", self._objects.playbook(self._run.playbook)
            case events.PlayStarted():
                yield "v2_playbook_on_play_start", self._play(event.name, event.hosts)
            case events.NoHosts():
                yield "v2_playbook_on_play_start", self._play(event.play, ())
                yield ("v2_playbook_on_no_hosts_matched",)
            case events.TaskStarted():
                yield from self._start_task(event)
            case events.MetaFinished() if event.path:
                yield from self._meta(event)
            case events.Included():
                yield "v2_playbook_on_include", self._included(event)
            case events.RunFinished():
                yield "v2_playbook_on_stats", _stats(event.recap, event.stats)
            case (
                events.ItemFinished() | events.Retrying() | events.Polled() | events.HostFinished()
            ):
                # The free strategy does not announce the hosts of a task.
                yield from self._start_hosts(event.task_id, [event.host])
                yield from self._results(event)

    def _start_task(self, event: events.TaskStarted) -> Iterator[Call]:
        assert event.task is not None
        task_id = event.task.id
        task = self._task(event.path, event.hosts, lambda task: task.id == task_id)
        self._tasks[event.task_id] = task
        self._started[event.task_id] = set()
        yield _start(task, event.handler)
        yield from self._start_hosts(event.task_id, event.hosts)

    def _meta(self, event: events.MetaFinished) -> Iterator[Call]:
        task = self._task(event.path, [event.host], lambda task: task.at == event.location)
        if task is None:
            return
        yield _start(task, event.handler)
        if event.skipped:
            result = {"skipped": True, "skip_reason": event.message}
            yield "v2_runner_on_skipped", self._result(task, event.host, result)

    def _start_hosts(self, task_id: int, hosts: Sequence[str]) -> Iterator[Call]:
        for host in hosts:
            if host not in self._started[task_id]:
                self._started[task_id].add(host)
                yield "v2_runner_on_start", self._inventory.host(host), self._tasks[task_id]

    def _results(self, event: Event) -> Iterator[Call]:
        match event:
            case events.ItemFinished():
                result = {**event.result, "_ansible_item_label": event.label}
                outcome = _outcome(event.status).replace("unreachable", "failed")
                task_result = self._result(self._task_with_delegate(event), event.host, result)
                if result.get("diff") and result.get("changed"):
                    yield "v2_on_file_diff", task_result
                yield f"v2_runner_item_on_{outcome}", task_result
            case events.Retrying():
                task = self._tasks[event.task_id]
                yield "v2_runner_retry", self._result(task, event.host, event.result)
            case events.Polled():
                job = {"ansible_job_id": event.job, "started": 1, "finished": 0}
                task = self._tasks[event.task_id]
                yield "v2_runner_on_async_poll", self._result(task, event.host, job)
            case events.HostFinished():
                yield from self._finish(event)

    def _finish(self, event: events.HostFinished) -> Iterator[Call]:
        outcome, task = _outcome(event.status), self._task_with_delegate(event)
        if event.status is Status.FAILED and task.ignore_errors is not None:
            task.ignore_errors = event.ignored  # the keyword may be a template
        task_result = self._result(task, event.host, event.result)
        if event.result.get("ansible_job_id") and event.result.get("finished"):
            yield f"v2_runner_on_async_{outcome}", task_result
        assert self._run.play is not None
        for name in event.notify:
            for handler in self._run.play.handlers.for_notification(name):
                host = self._inventory.host(event.host)
                yield "v2_playbook_on_notify", self._objects.handler(handler), host
        if event.result.get("diff") and event.result.get("changed"):
            yield "v2_on_file_diff", task_result
        ignored = (event.ignored,) if event.status is Status.FAILED else ()
        yield f"v2_runner_on_{outcome}", task_result, *ignored

    def _play(self, name: str, hosts: Sequence[str]) -> Any:
        play = self._objects.begin_batch(hosts)
        play.name = str(name)
        return play

    def _task(self, title: str, hosts: Sequence[str], is_wanted: Callable[[Task], bool]) -> Any:
        """Return the task that one of the hosts is at, or None if another has ended their play.

        Parameters:
            hosts: The hosts to search. If there are none, search the whole batch.
        """
        assert self._run.play is not None
        cursors = self._run.play.cursors
        for host in hosts or cursors:
            step = cursors[host].current
            if step is not None and is_wanted(step.task):
                break
        else:
            return None
        task = self._objects.task(step, cursors[host].parents)
        task.delegate_to = None  # Results name the host, and the keyword may be a template.
        task._ds = self._objects.source(step.task)
        role = step.task.role
        if step.task.name:
            task.name = str(title.removeprefix(f"{role.name} : ") if role else title)
        return task

    def _task_with_delegate(self, event: events.ItemFinished | events.HostFinished) -> Any:
        """Return a copy of the event's task with ``delegate_to`` set."""
        task = copy.copy(self._tasks[event.task_id])
        task.delegate_to = event.delegate
        return task

    def _result(self, task: Any, host: str, result: Mapping[str, Any]) -> Any:
        """Return a result with errors and warnings as the objects that plugins print."""
        messages: Any = import_module("ansible.module_utils._internal._messages")

        def summary(kind: str, text: Any, origin: str | None = None) -> Any:
            event = messages.Event(msg=str(text), formatted_source_context=origin)
            return getattr(messages, kind)(event=event)

        data = {k: plain_value(v) for k, v in result.items() if k not in ("failed", "skipped")}
        data["_ansible_no_log"] = "censored" in result
        if "results" in data or result.get("skipped"):
            data.pop(events.ALWAYS_SHOWN, None)
        if result.get("failed"):
            reason = failure_message(result).removeprefix("Task failed: ")
            origin = f"Origin: {task.get_path()}"
            data["exception"] = summary("ErrorSummary", f"Task failed: {reason}", origin)
        if delegate := task.delegate_to:
            address = self._run.inventory_variables(delegate).get("ansible_host")
            data["_ansible_delegated_vars"] = {
                "ansible_delegated_host": delegate,
                "ansible_host": str(address if address and not is_template(address) else delegate),
            }
        for key, kind in (("warnings", "WarningSummary"), ("deprecations", "DeprecationSummary")):
            if key in result:
                data[key] = [summary(kind, text) for text in warning_texts(result[key])]
        result_class: Any = import_module("ansible.executor.task_result").TaskResult
        if "utr" in result_class.__init__.__code__.co_varnames:
            return result_class(self._inventory.host(host), task, _unified_result(data, result))
        fields = task.dump_attrs()
        return result_class(self._inventory.host(host), task, data, fields)

    def _included(self, event: events.Included) -> Any:
        included_file_class: Any = import_module("ansible.playbook.included_file").IncludedFile
        values = {"item": event.label} if event.label else {}
        task = self._tasks[event.task_id]
        is_role = task.action.endswith("include_role")
        included = included_file_class(event.source, {}, values, task, is_role)
        for host in event.hosts:
            included.add_host(self._inventory.host(host))
        return included


def _unified_result(data: Mapping[str, Any], result: Mapping[str, Any]) -> Any:
    """Return the object from which newer versions of ansible-core read a callback's result."""
    to_native = import_module("ansible.utils.vars").transform_to_native_types
    states = ("changed", "failed", "skipped", "unreachable")
    return SimpleNamespace(
        **{name: bool(result.get(name)) for name in states},
        **{name: data.get(name) for name in ("deprecations", "exception", "warnings")},
        no_log=data["_ansible_no_log"],
        as_result_dict=lambda **_: to_native(dict(data)),
    )


def _outcome(status: Status) -> str:
    return "ok" if status is Status.CHANGED else status.value


def _start(task: Any, handler: bool) -> Call:
    if handler:
        return "v2_playbook_on_handler_task_start", task
    return "v2_playbook_on_task_start", task, False


def _stats(recap: Mapping[str, Tally], custom: Mapping[str, Mapping[str, Any]]) -> Any:
    stats = import_module("ansible.executor.stats").AggregateStats()
    names = {"failed": "failures", "unreachable": "dark"}
    for host, tally in recap.items():
        stats.processed[host] = 1
        for name in type(tally).__slots__:
            if count := getattr(tally, name):
                getattr(stats, names.get(name, name))[host] = count
    stats.custom = {host or "_run": dict(data) for host, data in custom.items()}
    return stats

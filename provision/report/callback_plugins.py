"""Callback plugins, which follow a run, for example to measure its tasks or to send mail.

They are written for ansible-core's classes, so they need an installed ansible-core. They receive
the same results as the console, without secrets. Their options come from ansible.cfg and the
environment only.

https://docs.ansible.com/ansible/latest/plugins/callback.html
"""

from __future__ import annotations

import copy
from collections.abc import Iterator, Mapping, Sequence
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from provision.errors import Location
from provision.installed_ansible import how_to_install
from provision.report.results import failure_message, warning_texts
from provision.report.text import plain_value
from provision.runner import events
from provision.runner.events import Event, PluginOutput, Status, Subscriber, Warned
from provision.runner.run_secrets import hide_plugin_secrets
from provision.templating.plugins import PLUGINS

_STYLES = {
    "green": "ok",
    "yellow": "changed",
    "cyan": "skipped",
    "red": "failed",
    "bright red": "unreachable",
    "bright purple": "warning",
    "dark gray": "retry",
}
"""Maps Ansible's default colors to the console styles with the same meaning."""
_INCLUDES = {
    "include_tasks": "task_include.TaskInclude",
    "include_role": "role_include.IncludeRole",
}
_KEYWORD_ARGUMENTS = {
    "v2_playbook_on_task_start": "is_conditional",
    "v2_runner_on_failed": "ignore_errors",
}
"""Methods whose last argument has to be given by name."""


def find_callbacks(
    console: Subscriber, enabled: Sequence[str], stdout: str, arguments: Mapping[str, Any]
) -> CallbackPlugins | None:
    """Return the callback plugins of the user, or None if there are none.

    Parameters:
        console: Shows the run and the output of the plugins.
        enabled: The names of the plugins that the user has enabled.
        stdout: A plugin that replaces the console, or "".
        arguments: The command line as plugins see it, with Ansible's names.
    """
    has_adjacent_plugins = any(any(folder.glob("*.py")) for folder in PLUGINS.folders("callback"))
    if not (enabled or stdout or has_adjacent_plugins):
        return None
    loader = PLUGINS.loader("callback")
    if loader is None:
        reason = "callback plugins are not used, because they need ansible-core 2.19"
        console(Warned(message=f"{reason}: {how_to_install('ansible.builtin')}"))
        return None
    command_line: Any = import_module("ansible.context")
    command_line.CLIARGS = type(command_line.CLIARGS)(arguments)
    display = import_module("ansible.utils.display").Display()
    display.verbosity = arguments["verbosity"]
    display.display = _printer(console)
    replacement = _load(loader.get(stdout, class_only=True), stdout, console) if stdout else None
    plugins = [replacement] if replacement else []
    classes: dict[str, Any] = {}
    for name in enabled:
        plugin = loader.get(name, class_only=True)
        classes[plugin.ansible_name if plugin else name] = plugin
    for plugin in loader.all(class_only=True):
        if not _needs_enabling(plugin):
            classes.setdefault(plugin.ansible_name, plugin)
    for name, plugin in classes.items():
        if getattr(plugin, "CALLBACK_TYPE", "") != "stdout":
            plugins += filter(None, [_load(plugin, name, console)])
    return CallbackPlugins(console, plugins, replaces_console=replacement is not None)


def _needs_enabling(plugin: Any) -> bool:
    legacy_flag = getattr(plugin, "CALLBACK_NEEDS_WHITELIST", False)
    return bool(getattr(plugin, "CALLBACK_NEEDS_ENABLED", legacy_flag))


def _load(plugin: Any, name: str, console: Subscriber) -> Any:
    """Return an instance of a plugin. If that fails, warn and return None."""
    reason = "it was not found"
    if plugin:
        try:
            instance = plugin()
            instance.set_options()
            return instance
        except Exception as error:  # noqa: BLE001 - foreign code may raise anything
            reason = str(error)
    console(Warned(message=f"the callback plugin '{name}' is not used: {reason}"))
    return None


def _printer(console: Subscriber) -> Any:
    """Return a replacement for ``Display.display``, through which all plugins print."""

    def display(
        msg: str,
        color: str | None = None,
        stderr: bool = False,
        screen_only: bool = False,
        log_only: bool = False,
        **_: Any,
    ) -> None:
        # Skip log-only text, because it repeats text that is already on the screen.
        if screen_only or not log_only:
            text = hide_plugin_secrets(str(msg)).replace("\r", "").removesuffix("\n")
            console(PluginOutput(text=text, style=_STYLES.get(color or "", ""), error=stderr))

    return display


class CallbackPlugins:
    """Passes events to the console and to plugins, as the objects that ansible-core would use.

    Parameters:
        replaces_console: The first plugin shows the run, so the console shows only warnings.
    """

    def __init__(
        self, console: Subscriber, plugins: Sequence[Any], *, replaces_console: bool
    ) -> None:
        self._console = console
        self._plugins = plugins
        self._replaces_console = replaces_console
        self._tasks: dict[int | Location, Any] = {}
        self._hosts: dict[str, Any] = {}
        self._warnings: set[str] = set()

    def __call__(self, event: Event) -> None:
        if not self._replaces_console or isinstance(event, Warned):
            self._console(event)
        for method, *arguments in self._calls(event):
            keyword = _KEYWORD_ARGUMENTS.get(method)
            keywords = {keyword: arguments.pop()} if keyword else {}
            self._call(method, arguments, keywords)

    def _call(self, method: str, arguments: Sequence[Any], keywords: Mapping[str, Any]) -> None:
        for plugin in self._plugins:
            if plugin.disabled:
                continue
            # Plugins modify results, so each plugin gets a copy, which reads its data on first use.
            plugin_arguments = [copy.copy(a) if _is_result(a) else a for a in arguments]
            plugin._current_task_result = next(filter(_is_result, plugin_arguments), None)
            try:
                getattr(plugin, method)(*plugin_arguments, **keywords)
                plugin.v2_on_any(*plugin_arguments, **keywords)
            except Exception as error:  # noqa: BLE001 - foreign code may raise anything
                name = plugin._load_name
                reason = f"{type(error).__name__}: {error}"
                message = f"{method} of the callback plugin '{name}' failed: {reason}"
                if message not in self._warnings:
                    self._warnings.add(message)
                    self._console(Warned(message=message))

    def _calls(self, event: Event) -> Iterator[tuple[Any, ...]]:
        """Yield the methods to call for an event, with their arguments."""
        match event:
            case events.PlaybookStarted():
                yield "v2_playbook_on_start", _playbook(event)
            case events.PlayStarted():
                yield "v2_playbook_on_play_start", _play(event.name, event.hosts, event.location)
            case events.NoHosts():
                yield "v2_playbook_on_play_start", _play(event.play, event.pattern, None)
                yield ("v2_playbook_on_no_hosts_matched",)
            case events.TaskStarted():
                task = self._tasks[event.task_id] = self._tasks.get(event.task_id) or _task(event)
                yield _start(task, event.handler)
                for host in event.hosts:
                    yield "v2_runner_on_start", self._host(host), task
            case events.MetaFinished() if event.path:
                task = self._tasks.get(event.location) or _playbook_object(
                    "task.Task", event.path, event.location
                )
                task.action = "meta"
                self._tasks[event.location] = task
                yield _start(task, event.handler)
                if event.skipped:
                    result = {"skipped": True, "skip_reason": event.message}
                    yield "v2_runner_on_skipped", self._result(task, event.host, result)
            case events.Included():
                yield "v2_playbook_on_include", self._included(event)
            case events.RunFinished():
                yield "v2_playbook_on_stats", _stats(event)
            case _:
                yield from self._results(event)

    def _results(self, event: Event) -> Iterator[tuple[Any, ...]]:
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
                outcome, task = _outcome(event.status), self._task_with_delegate(event)
                if event.status is Status.FAILED and task.ignore_errors is not None:
                    task.ignore_errors = event.ignored  # the keyword may be a template
                task_result = self._result(task, event.host, event.result)
                if event.result.get("ansible_job_id") and event.result.get("finished"):
                    yield f"v2_runner_on_async_{outcome}", task_result
                for name in event.notify:
                    handler = _playbook_object("handler.Handler", name, None)
                    yield "v2_playbook_on_notify", handler, event.host
                if event.result.get("diff") and event.result.get("changed"):
                    yield "v2_on_file_diff", task_result
                ignored = (task.ignore_errors,) if event.status is Status.FAILED else ()
                yield f"v2_runner_on_{outcome}", task_result, *ignored

    def _host(self, name: str) -> Any:
        if name not in self._hosts:
            self._hosts[name] = import_module("ansible.inventory.host").Host(name)
        return self._hosts[name]

    def _task_with_delegate(self, event: events.ItemFinished | events.HostFinished) -> Any:
        """Return a copy of the event's task with ``delegate_to`` set."""
        task = copy.copy(self._tasks[event.task_id])
        task.delegate_to = event.delegate
        return task

    def _result(self, task: Any, host: str, result: Mapping[str, Any]) -> Any:
        """Return a result with errors and warnings as the objects that plugins print."""
        messages: Any = import_module("ansible.module_utils._internal._messages")

        def summary(kind: str, text: Any, **fields: Any) -> Any:
            return getattr(messages, kind)(event=messages.Event(msg=str(text)), **fields)

        data = {k: plain_value(v) for k, v in result.items() if k not in ("failed", "skipped")}
        data["_ansible_no_log"] = "censored" in result
        if "results" in data:
            data.pop(events.ALWAYS_SHOWN, None)  # the items have been shown
        if result.get("failed"):
            reason = failure_message(result).removeprefix("Task failed: ")
            data["exception"] = summary("ErrorSummary", f"Task failed: {reason}")
        for key, kind in (("warnings", "WarningSummary"), ("deprecations", "DeprecationSummary")):
            if key in result:
                data[key] = [summary(kind, text) for text in warning_texts(result[key])]
        result_class: Any = import_module("ansible.executor.task_result").TaskResult
        if "utr" in result_class.__init__.__code__.co_varnames:
            return result_class(self._host(host), task, _unified_result(data, result))
        fields = {"name": task.name, "action": task.action, "args": task.args}
        return result_class(self._host(host), task, data, fields)

    def _included(self, event: events.Included) -> Any:
        included_file_class: Any = import_module("ansible.playbook.included_file").IncludedFile
        values = {"item": event.label} if event.label else {}
        included = included_file_class(event.source, {}, values, self._tasks[event.task_id])
        for host in event.hosts:
            included.add_host(self._host(host))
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


def _is_result(value: Any) -> bool:
    return hasattr(value, "is_changed")


def _outcome(status: Status) -> str:
    return "ok" if status is Status.CHANGED else status.value


def _start(task: Any, handler: bool) -> tuple[Any, ...]:
    if handler:
        return "v2_playbook_on_handler_task_start", task
    return "v2_playbook_on_task_start", task, False


def _playbook_object(kind: str, name: str, at: Location | None) -> Any:
    """Return an ansible-core play, task or handler with this name and location."""
    module, _, class_name = kind.partition(".")
    base = getattr(import_module(f"ansible.playbook.{module}"), class_name)
    path = f"{Path(at.file).absolute()}:{at.line}" if at else ""
    methods = {"get_name": lambda self, **_: name, "get_path": lambda self: path}
    value = type(class_name, (base,), methods)()
    value.name = name
    return value


def _playbook(event: events.PlaybookStarted) -> Any:
    """Return a playbook whose plays have only names. A plugin that wants more gets a warning."""
    path = Path(event.path)
    plays = [SimpleNamespace(name=name, get_name=name.__str__) for name in event.play_names]
    return SimpleNamespace(_file_name=str(path), _basedir=str(path.parent), get_plays=plays.copy)


def _play(name: str, hosts: Any, at: Location | None) -> Any:
    play = _playbook_object("play.Play", name, at)
    play.hosts = hosts
    return play


def _task(event: events.TaskStarted) -> Any:
    """Return a task with its keywords as written, but without arguments if it has ``no_log``."""
    source = event.task
    kind = "handler.Handler" if event.handler else _INCLUDES.get(event.module, "task.Task")
    task = _playbook_object(kind, event.path, event.location)
    task.no_log = event.no_log
    task.action = event.module
    task.connection = "ssh"
    if source is None:
        return task
    settings = source.settings
    task.action = source.module or source.action
    task.args = source.args if isinstance(source.args, dict) else {}
    task.connection = settings.connection or "ssh"
    task.tags = list(settings.tags)
    task.loop = source.loop.items if source.loop else None
    task.register = source.register
    task.ignore_errors = settings.ignore_errors
    task.ignore_unreachable = settings.ignore_unreachable
    if role := source.role:
        task.name = event.path.removeprefix(f"{role.name} : ")
        task._role = SimpleNamespace(
            _role_name=role.name, _role_path=str(role.path), get_name=lambda **_: role.name
        )
    if not source.name:
        task.name = ""
    return task


def _stats(event: events.RunFinished) -> Any:
    stats = import_module("ansible.executor.stats").AggregateStats()
    names = {"failed": "failures", "unreachable": "dark"}
    for host, tally in event.recap.items():
        stats.processed[host] = 1
        for name in type(tally).__slots__:
            if count := getattr(tally, name):
                getattr(stats, names.get(name, name))[host] = count
    stats.custom = {host or "_run": dict(data) for host, data in event.stats.items()}
    return stats

"""Run a foreign module's action plugin: the part of the module that runs on the controller.

Action plugins are written for ansible-core's classes, so they need an installed ansible-core. Their
commands and files go through provision's own session with the node.

https://docs.ansible.com/ansible/latest/dev_guide/developing_plugins.html#action-plugins
"""

import math
import sys
import traceback
from collections import ChainMap
from collections.abc import Mapping
from dataclasses import replace
from functools import cache, partial
from importlib import import_module
from pathlib import Path
from typing import Any, cast

from provision.errors import ProvisionError, TaskFailed
from provision.installed_ansible import installed_ansible
from provision.located import is_trusted
from provision.playbook.foreign import ForeignSpec
from provision.runner.actions import plugin_effects
from provision.runner.actions.copy import send
from provision.runner.context import TaskContext
from provision.runner.files.contents import Content
from provision.runner.foreign.playbook_objects import objects_of
from provision.runner.foreign.variable_manager import HostVars, as_written
from provision.runner.keywords import render_bool
from provision.runner.outcome import Result, add_lines
from provision.runner.play.cursor import Step
from provision.templating.plugin_values import Variables, without_marks
from provision.templating.plugins import PLUGINS, how_to_upgrade


def run(context: TaskContext) -> Result:
    """Run a task's action plugin. Raises Unreachable or TaskFailed."""
    assert isinstance(context.spec, ForeignSpec)
    name = context.spec.action
    context.makes_several_calls()
    loader = PLUGINS.loader("action")
    if loader is None:
        message = f"the installed ansible-core cannot load the action plugin {name}"
        raise TaskFailed(message, at=context.task.at, hint=how_to_upgrade())
    data_loader = import_module("ansible.parsing.dataloader").DataLoader()
    data_loader.set_basedir(str(context.play.directory))
    variables = _variables(context)
    play_context = _play_context(context)
    # Without this context, plugins print their warnings, even those of tasks with no_log.
    display = import_module("ansible._internal._display_utils")
    warning_context = display.DeferredWarningContext(variables={})
    try:
        with warning_context, plugin_effects.applied_to(context):
            plugin = loader.get(
                name,
                task=_task(context, play_context),
                connection=_connection(context, play_context),
                play_context=play_context,
                loader=data_loader,
                templar=import_module("ansible.template").Templar(data_loader, variables),
                shared_loader_obj=import_module("ansible.plugins.loader"),
            )
            if plugin is None:
                message = f"the action plugin {name} has no class ActionModule with a method run"
                raise TaskFailed(message, at=context.task.at)
            try:
                raw_result = plugin.run(task_vars=variables)
            finally:
                plugin.cleanup()
        if not isinstance(raw_result, Mapping):
            kind = type(raw_result).__name__
            message = f"the action plugin {name} returned {kind} instead of a dictionary"
            raise TaskFailed(message, at=context.task.at)
        context.censor.no_log |= bool(raw_result.get("_ansible_no_log"))
        result = _plain_result(raw_result)
        plugin_effects.apply_result(context, result)
    except ProvisionError:
        raise
    except SystemExit as error:
        message = f"the action plugin {name} called sys.exit({error.code!r})"
        raise TaskFailed(message, at=context.task.at) from None
    except Exception as error:  # noqa: BLE001 - foreign code may raise anything
        result = _result_of_error(error)
    warnings = [_message(entry) for entry in warning_context.get_warnings()]
    deprecations = [_deprecation(entry) for entry in warning_context.get_deprecation_warnings()]
    for key, entries in (("warnings", warnings), ("deprecations", deprecations)):
        # Since 2.21, the result of a module that the plugin has run includes them.
        if new_entries := [entry for entry in entries if entry not in result.get(key, ())]:
            result[key] = [*result.get(key, ()), *new_entries]
    return result


def _task(context: TaskContext, play_context: Any) -> Any:
    """Return the task as ansible-core represents it, with its blocks, includes, role and play."""
    folders = tuple(str(folder) for folder in context.search())
    cursor = context.play.cursors.get(context.host)
    step, parents = (cursor.current, cursor.parents) if cursor else (None, [])
    if step is None or step.task.at != context.task.at:
        step, parents = Step(context.task, (), context.extras), []
    task = objects_of(context.run).task(step, parents, partial(_with_search_path, folders))
    task.name = str(context.task.name)
    task.action = str(context.spec.name)
    task.args = _with_trust(context.args, context.task.args)
    task.check_mode = context.check
    task.diff = context.diff
    task.no_log = context.censor.no_log
    task.become = play_context.become
    task.become_user = play_context.become_user
    task.connection = play_context.connection
    task.delegate_to = context.delegate
    task.environment = []  # the session sets it
    is_in_background = context.job_directory is not None
    task.async_val = math.ceil(context.timeout or 0) if is_in_background else 0
    task.poll = 0
    for name in ("delegate_facts", "run_once"):
        keyword = getattr(context.task.settings, name)
        setattr(task, name, render_bool(keyword, context.scope, context.run.templar))
    return task


def _with_trust(value: Any, written: Any) -> Any:
    """Return arguments in which plugins can evaluate the user's literal text, such as a condition.

    Parameters:
        written: The same arguments before they were rendered.
    """
    if isinstance(value, dict) and isinstance(written, dict):
        return {without_marks(key): _with_trust(value[key], written.get(key)) for key in value}
    if isinstance(value, list) and isinstance(written, list) and len(value) == len(written):
        return list(map(_with_trust, value, written, strict=True))
    is_literal = is_trusted(written) and value == written
    return as_written(written) if is_literal else without_marks(value)


@cache
def _with_search_path(folders: tuple[str, ...], base: type) -> type:
    """Return a class of tasks that knows their folders, because plugins copy their task."""
    return type(base.__name__, (base,), {"get_search_path": lambda self: list(folders)})


def _variables(context: TaskContext) -> Mapping[str, Any]:
    """Return the variables of a task. Plugins modify them, which changes only the first mapping."""
    interpreter = {"ansible_python_interpreter": _interpreter(context)}
    overrides: dict[str, Any] = {**interpreter, "hostvars": HostVars(context.run)}
    if context.delegate:
        scope = context.play.scope(context.delegate, context.task, context.extras)
        of_delegate = ChainMap(interpreter, cast(Any, Variables(scope)))
        overrides["ansible_delegated_vars"] = {context.delegate: of_delegate}
    return ChainMap(overrides, cast(Any, Variables(context.scope)))


def _interpreter(context: TaskContext) -> Any:
    """Return the Python for the modules that a plugin runs, which ansible-core packs itself."""
    python, ansible = without_marks(context.connection.target.python), installed_ansible()
    # Before 2.22, these packages do not start on provision's Python.
    if python == sys.executable and ansible is not None and ansible.release < (2, 22):
        return ansible.python
    return python


def _play_context(context: TaskContext) -> Any:
    """Return the connection's settings, which older plugins read."""
    target, become = context.connection.target, context.connection.become
    settings: Any = import_module("ansible.playbook.play_context").PlayContext()
    settings.remote_addr = target.address or target.name
    settings.connection = str(target.connection)
    settings.port = target.port
    settings.remote_user = target.user
    settings.become = become is not None
    settings.become_user = become.user if become else None
    settings.check_mode = context.check
    settings.diff = context.diff
    return settings


class _Connection:
    """Sends a plugin's commands and files through the session of the task, as the task's user."""

    transport = "provision"
    has_pipelining = always_pipeline_modules = True
    context: TaskContext
    options: Mapping[str, Any]

    def get_option(self, option: str, hostvars: Any = None) -> Any:
        return self.options[option]

    def _connect(self) -> Any:
        return self

    def close(self) -> None:
        pass

    def reset(self) -> None:
        self.context.reconnect()

    def exec_command(
        self, cmd: str, in_data: bytes | None = None, sudoable: bool = True
    ) -> tuple[int, bytes, bytes]:
        arguments = self._arguments(
            "shell",
            cmd=_text(cmd),
            stdin=None if in_data is None else _text(in_data),
            stdin_add_newline=False,
            strip_empty_ends=False,
        )
        result = self.context.call("shell", arguments)
        if result.get("rc") is None:
            self._check(result)
        return result["rc"], _bytes(result["stdout"]), _bytes(result["stderr"])

    def put_file(self, in_path: str, out_path: str) -> None:
        source = Path(_text(in_path))
        arguments = self._arguments("copy", dest=_text(out_path))
        self._check(send(self.context, Content(source.read_bytes()), source, arguments))

    def fetch_file(self, in_path: str, out_path: str) -> None:
        arguments = self._arguments("slurp", src=_text(in_path), as_blob=True)
        result, content = self.context.call_with_blob("slurp", arguments)
        self._check(result)
        Path(_text(out_path)).write_bytes(content)

    def _arguments(self, module: str, **arguments: Any) -> dict[str, Any]:
        return self.context.arguments_for(module, arguments)

    def _check(self, result: Result) -> None:
        if result.get("failed"):
            raise TaskFailed(str(result.get("msg")), at=self.context.task.at)


def _connection(context: TaskContext, play_context: Any) -> Any:
    """Return the task's connection as ansible-core represents it."""
    base: Any = import_module("ansible.plugins.connection").ConnectionBase
    connection_class: Any = type("Connection", (_Connection, base), {"_load_name": "provision"})
    connection = connection_class(play_context)
    # Plugins such as community.general.shutdown check this before they stop the controller.
    if play_context.connection == "local":
        connection.transport = "local"
    folder = _temporary_folder(context.remote_tmp, play_context)
    folders = {"remote_tmp": folder, "async_dir": context.job_directory}
    connection._shell.set_options(direct={k: str(path) for k, path in folders.items() if path})
    # Hide the output of commands. Plugins decide which commands check mode skips.
    connection.context = replace(context, check=False, on_output=None)
    if context.job_directory is not None:  # the plugin starts the job itself
        connection.context = replace(connection.context, job_directory=None, timeout=None)
        connection.always_pipeline_modules = False  # 2.19 would ignore async
    connection.options = {
        "remote_user": play_context.remote_user,
        "host": play_context.remote_addr,
        "port": play_context.port,
        "pipelining": True,
    }
    return connection


def _temporary_folder(configured: str | None, play_context: Any) -> str | None:
    """Return the node's folder for a plugin's files, or None for ansible-core's default.

    ansible-core takes `~` for the login's home, but here the task's user creates the folder. Other
    users cannot write there, and a folder of root's would make the login's later tasks fail.
    """
    folder = configured or "~/.ansible/tmp"
    is_login = play_context.become_user in (None, play_context.remote_user)
    if is_login or not folder.startswith("~"):
        return configured
    if play_context.become_user != "root":
        return "/var/tmp"  # nosec B108
    _, _, below_home = folder.partition("/")
    return f"~root/{below_home}"


def _text(value: str | bytes) -> str:
    return value.decode("utf-8", "surrogateescape") if isinstance(value, bytes) else str(value)


def _bytes(text: str) -> bytes:
    return text.encode("utf-8", "surrogateescape")


def _result_of_error(error: Exception) -> Result:
    """Return the result of a plugin that raised an error. Some errors skip the task."""
    result = without_marks(dict(getattr(error, "result", {})))
    message = str(error) or type(error).__name__
    kinds = {kind.__name__ for kind in type(error).__mro__}
    if "AnsibleActionSkip" in kinds:
        result.setdefault("skipped", True)
    if not result.get("skipped") and "AnsibleActionNoCheckMode" not in kinds:
        result["failed"] = True
        if not isinstance(error, import_module("ansible.errors").AnsibleError):
            message = f"Task failed: {message}"
            result["exception"] = "".join(traceback.format_exception(error))
    return {"msg": message, **_plain_result(result)}


def _plain_result(raw: Any) -> Result:
    """Return a plugin's result as data of built-in types, without Ansible's internal keys."""
    result: Result = {
        key: value
        for key, value in without_marks(dict(raw)).items()
        if key != "invocation" and not key.startswith("_ansible_")
    }
    for kind, convert in (("warnings", _message), ("deprecations", _deprecation)):
        if kind in result:
            result[kind] = [convert(e) if hasattr(e, "event") else e for e in result[kind]]
    if not isinstance(result.get("exception", ""), str):
        result["exception"] = _message(result["exception"])
    add_lines(result)
    return result


def _message(entry: Any) -> Any:
    """Return the text of a warning or an error. Newer versions of ansible-core wrap it."""
    event = getattr(entry, "event", None)
    return entry if event is None else str(event.msg)


def _deprecation(entry: Any) -> dict[str, Any]:
    """Return a deprecation in the format of registered results."""
    name = entry.deprecator and entry.deprecator.resolved_name
    fields = {
        "msg": _message(entry),
        "collection_name": name and ".".join(name.split(".")[:2]),
        "version": entry.version,
        "date": entry.date,
    }
    return {key: value for key, value in fields.items() if value is not None}

"""Apply the changes that action plugins make to a run: new variables, hosts and groups."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import replace
from functools import cache
from importlib import import_module
from typing import Any

from provision.runner.actions import add_host, group_by
from provision.runner.context import TaskContext
from provision.runner.outcome import Result
from provision.runner.variables.collected import VariableUpdate
from provision.templating.plugin_values import without_marks

_ACTIONS_BY_LAYER = {"CACHEABLE_FACT": "setup", "INCLUDE_VARS": "include_vars"}
"""The actions whose variables have the precedence of a layer. For the others, it is set_fact."""

_context: ContextVar[TaskContext] = ContextVar("context")


@contextmanager
def applied_to(context: TaskContext) -> Iterator[None]:
    """Direct the changes of a plugin, and of all plugins that it calls, to a task."""
    _replace_methods()
    token = _context.set(context)
    try:
        yield
    finally:
        _context.reset(token)


def apply_result(context: TaskContext, result: Result) -> None:
    """Add the host or group that a result asks for, which is the only way before 2.21."""
    if result.get("failed"):
        return
    changed = False
    with applied_to(context):
        if isinstance(host := result.get("add_host"), dict):
            changed |= _add_host(host["host_name"], host.get("host_vars"), host.get("groups"))
        if group := result.get("add_group"):
            changed |= _add_group(group, result.get("parent_groups"))
    if changed:
        result["changed"] = True


@cache
def _replace_methods() -> None:
    """Replace the methods with which plugins reach ansible-core's main process since 2.21."""
    base: Any = import_module("ansible.plugins.action").ActionBase
    base.register_host_variables = staticmethod(_register_variables)
    base.add_host = staticmethod(_add_host)
    base.add_group = staticmethod(_add_group)


def _register_variables(variables: Mapping[str, Any], layer: Any = None) -> None:
    """Give the task's host variables if the task succeeds."""
    context = _context.get()
    action = _ACTIONS_BY_LAYER.get(getattr(layer, "name", ""), "set_fact")
    context.outcome.updates.append(VariableUpdate(context.host, action, without_marks(variables)))


def _add_host(
    host_name: str,
    host_vars: Mapping[str, Any] | None = None,
    parent_group_names: Sequence[str] | None = None,
) -> bool:
    arguments = {**(host_vars or {}), "name": host_name, "groups": parent_group_names}
    return bool(add_host.run(replace(_context.get(), args=without_marks(arguments)))["changed"])


def _add_group(group_name: str, parent_group_names: Sequence[str] | None = None) -> bool:
    arguments = {"key": group_name, "parents": parent_group_names or ["all"]}
    return bool(group_by.run(replace(_context.get(), args=without_marks(arguments)))["changed"])

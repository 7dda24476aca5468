"""List all actions, and import each one when a playbook uses it."""

import functools
import importlib
from collections.abc import Callable

from provision.agent.spec import Spec
from provision.playbook.foreign import ForeignSpec
from provision.playbook.model import Task
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result
lazy from provision.runner.actions import action_plugin, service_defaults
lazy from provision.runner.foreign import call

_NAMES = (
    "add_host",
    "assemble",
    "assert",
    "async_status",
    "copy",
    "debug",
    "docker_stack",
    "fail",
    "fetch",
    "gather_facts",
    "group_by",
    "include_role",
    "include_tasks",
    "include_vars",
    "meta",
    "package",
    "pause",
    "raw",
    "reboot",
    "script",
    "set_fact",
    "set_stats",
    "synchronize",
    "template",
    "unarchive",
    "uri",
    "validate_argument_spec",
    "wait_for_connection",
)
ACTIONS = frozenset(_NAMES)
_FILE_NAMES = {"assert": "assert_"}


@functools.cache
def load_action(name: str) -> Action:
    """Import and return one of ``ACTIONS``."""
    module = importlib.import_module(f"provision.runner.actions.{_FILE_NAMES.get(name, name)}")
    action: Action = module.ACTION
    return action


def controller_part(task: Task, spec: Spec) -> Callable[[TaskContext], Result] | None:
    """Return the function that runs a task on the controller, or None for other modules."""
    if isinstance(spec, ForeignSpec):
        # Import these here, because few playbooks need them.
        if spec.action is not None and not spec.refusal:
            return action_plugin.run
        return call.run
    if task.action == "service" and task.settings.module_defaults:
        return service_defaults.run
    return load_action(task.action).run if task.action in ACTIONS else None

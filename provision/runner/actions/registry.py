"""List all actions, and import each one when a playbook uses it."""

import importlib
from collections.abc import Callable, Iterator, Mapping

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
_FILE_NAMES = {"assert": "assert_"}


class _Actions(Mapping[str, Action]):
    """The actions by name. Each is imported when it is first used."""

    def __init__(self) -> None:
        self._actions: dict[str, Action | None] = dict.fromkeys(_NAMES)

    def __getitem__(self, name: str) -> Action:
        action = self._actions[name]
        if action is None:
            module = f"provision.runner.actions.{_FILE_NAMES.get(name, name)}"
            action = self._actions[name] = importlib.import_module(module).ACTION
        assert action is not None
        return action

    def __contains__(self, name: object) -> bool:
        return name in self._actions

    def __iter__(self) -> Iterator[str]:
        return iter(self._actions)

    def __len__(self) -> int:
        return len(self._actions)


ACTIONS: Mapping[str, Action] = _Actions()


def controller_part(task: Task, spec: Spec) -> Callable[[TaskContext], Result] | None:
    """Return the function that runs a task on the controller, or None for other modules."""
    if isinstance(spec, ForeignSpec):
        # Import these here, because few playbooks need them.
        if spec.action is not None and not spec.refusal:
            return action_plugin.run
        return call.run
    if task.action == "service" and task.settings.module_defaults:
        return service_defaults.run
    return ACTIONS[task.action].run if task.action in ACTIONS else None

"""``delegate_to``: run a task on another host, with the variables of the original host."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from provision.errors import TaskFailed
from provision.located import location_of
from provision.playbook.model import Task
from provision.runner.play.state import PlayState
from provision.runner.variables.layers import Layers
from provision.runner.variables.magic import HostVars
from provision.templating import OMIT, Scope, is_template


class Delegate(NamedTuple):
    """The host that runs a task instead of the task's own host.

    Parameters:
        layers: The delegate's variables as written. They determine how to connect.
        scope: The same variables, rendered on use.
    """

    name: str
    layers: Layers
    scope: Scope

    def variables(self, host: str) -> HostVars:
        """Return ``ansible_delegated_vars`` of a task for ``host``."""
        scope = self.scope.child({"inventory_hostname": host})
        return HostVars(lambda: {self.name: None}, lambda _: scope)


def find_delegate(
    play: PlayState, task: Task, extras: tuple[Mapping[str, Any], ...], scope: Scope
) -> Delegate | None:
    """Return the host that ``delegate_to`` names, or None if its value is empty.

    Raises:
        TemplateError: The template cannot be rendered.
        TaskFailed: The value is not the name of a host.
    """
    value = task.settings.delegate_to
    name = play.run.templar.render(value, scope, at=task.at) if is_template(value) else value
    if name is None or name is OMIT or name == "":
        return None
    if not isinstance(name, str):
        raise TaskFailed(
            f"delegate_to must name a host, not {name!r}", at=location_of(value) or task.at
        )
    layers = play.layers(name, task, extras)
    return Delegate(str(name), layers, play.scope_of(layers, task))


def connection_variables(layers: Layers, delegate: Delegate) -> dict[str, Any]:
    """Return the delegate's connection variables, except those set for the original host."""
    *higher_layers, defaults = layers.layers
    variables = {
        name: delegate.scope[name]
        for name in defaults
        if not any(name in layer for layer in higher_layers) and name in delegate.scope
    }
    if "ansible_host" in variables and not any(
        "ansible_host" in layer for layer in delegate.layers.layers[:-1]
    ):
        variables["ansible_host"] = delegate.name  # even for an implicit localhost, as in Ansible
    return variables

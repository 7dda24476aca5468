"""Render a task's keywords and arguments for one host, and find the host of ``delegate_to``."""

import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any, NamedTuple

from jinja2.utils import missing

from provision.agent.spec import Spec
from provision.errors import PlaybookError, TaskFailed, TemplateError
from provision.located import location_of
from provision.playbook.foreign import ForeignSpec
from provision.playbook.model import Task
from provision.runner.actions import background
from provision.runner.censor import Censor
from provision.runner.connections.resolver import NAMES, Connection
from provision.runner.context import TaskContext
from provision.runner.events import Output
from provision.runner.keywords import render_bool, render_number
from provision.runner.outcome import Outcome
from provision.runner.play.cursor import Step
from provision.runner.play.state import Arguments, PlayState
from provision.runner.task import conditions, consul_token
from provision.runner.task.arguments import environment_of, prepare_arguments
from provision.runner.variables import implied
from provision.runner.variables.layers import Layers
from provision.runner.variables.magic import HostVars
from provision.templating import OMIT, Scope, is_template
from provision.templating.reads import recording

MAX_TIMEOUT = 100_000_000
"""The maximum ``timeout`` in seconds. Timers cannot be set for much longer."""
OPEN_FILES_VARIABLE = "ansible_python_module_rlimit_nofile"
_INTERPRETER = "ansible_python_interpreter"
_OWN_HOSTVARS = re.compile(r"hostvars\[\s*inventory_hostname\s*\]")


class TaskPreparation:
    """Renders the keywords and arguments of one task on one host.

    Attributes:
        layers: The host's variables, not rendered.
        scope: The same variables, rendered on use.
        task, spec: The task and its module, whose name may be a template.
        censor: Removes the secrets of the task from its results.
        delegate: The host of ``delegate_to``, after ``delegate_scope`` has found it.
    """

    def __init__(self, play: PlayState, host: str, step: Step, outcome: Outcome) -> None:
        self._play = play
        self._run = play.run
        self._templar = play.run.templar
        self._host = host
        self._step = step
        self._outcome = outcome
        self.layers = play.layers(host, step.task, step.extras)
        self.scope = play.scope_of(self.layers, step.task)
        self.task, self.spec = self._resolve_module()
        self.censor = Censor(play.run.options.verbosity, play.run.secrets)
        self.delegate: Delegate | None = None

    def _resolve_module(self) -> tuple[Task, Spec]:
        """Return the task and its module, whose name may be a template."""
        task = self._step.task
        if task.read_as is not None:
            try:
                name = self._templar.render(task.action, self.scope, at=task.at)
                task = replace(task.read_as(str(name)), id=task.id)
            except (PlaybookError, TemplateError) as error:
                return task, ForeignSpec(task.action, refusal=error.message, hint=error.hint)
        spec = self._run.catalog.of_task(task.action)
        assert spec is not None
        return task, spec

    def context(
        self, scope: Scope, item: Mapping[str, Any], arguments: Arguments | None = None
    ) -> TaskContext:
        """Render and validate the task's keywords and arguments.

        Parameters:
            item: The variables of the loop's item.
            arguments: Those of the previous attempt, which are reused instead of rendered again.

        Raises:
            TaskFailed, TemplateError: A keyword or an argument is invalid.
        """
        task, settings, options = self.task, self.task.settings, self._run.options
        for error in settings.keyword_errors:
            raise TaskFailed(error.message, at=error.at, hint=error.hint)
        with recording(self.censor.reads):
            arguments = arguments or prepare_arguments(task, self.spec, scope, self._play)
        args = dict(arguments.validated)
        if task.action == "shell" and arguments.given.get("executable") in (None, ""):
            args["executable"] = self._shell(scope) or args.get("executable")
        self.censor.path = str(args.get("dest") or args.get("path") or "")
        if secrets := self.spec.secrets(args):
            self.censor.add_secrets(secrets)
            self._run.secrets.add_parameters(secrets)
        context = TaskContext(
            play=self._play,
            host=self._host,
            task=task,
            spec=arguments.spec,
            scope=scope,
            args=args,
            given_args=arguments.given,
            check=render_bool(settings.check_mode, scope, self._templar, options.check),
            diff=render_bool(settings.diff, scope, self._templar, options.diff),
            outcome=self._outcome,
            connect=lambda: self.connection(scope),
            open_files_limit=lambda: self._open_files_limit(scope),
            extras=(item, *self._step.extras) if item else self._step.extras,
            items=1 if item else 0,
            delegate=self.delegate.name if self.delegate else None,
            censor=self.censor,
        )
        # In the result of `debug`, "diff" is the name of a variable.
        self.censor.shows_diff &= context.diff or task.action == "debug"
        if settings.environment:
            gathers_facts = task is self._play.gather_facts
            warn = self._play.run.warn
            context.env = environment_of(
                settings, scope, self._templar, warn, skip_facts=gathers_facts
            )
        if self.spec.name in consul_token.MODULES or self.spec.name in consul_token.ACL_MODULES:
            consul_token.withhold_exported_token(context, self.spec.name)
        if self.spec.name in consul_token.MODULES:
            consul_token.add_token(context, self.spec.name)
        async_limit = render_number("async", task.async_, scope, self._templar, task.at)
        context.timeout = self._timeout(scope) if async_limit is None else async_limit or None
        if async_limit:
            background.run_in_background(context)
        if not self.censor.no_log:
            context.on_output = self._publish_output
        return context

    def delegate_scope(self, scope: Scope, item: Mapping[str, Any]) -> Scope:
        """Find the host of ``delegate_to``, and return the variables that the call sees."""
        if self.task.settings.delegate_to is None:
            return scope
        extras = (item, *self._step.extras) if item else self._step.extras
        self.delegate = find_delegate(self._play, self.task, extras, scope)
        if self.delegate is None:
            return scope
        return self.delegate.scope_of_call(self._host, self.layers, scope)

    def connection(self, scope: Scope) -> Connection:
        """Return the host and user of the task's session. Raises ProvisionError."""
        name, layers, variables = self._host, self.layers, scope
        if self.delegate is not None:
            name, layers, variables = self.delegate
        raw_variables = layers.among(NAMES)
        with recording(None):  # A password for the login does not make every task secret.
            return self._run.connections.get(
                name, self.task.settings, raw_variables, variables, scope
            )

    def false_condition(self, scope: Scope) -> Any:
        """Return the first condition of ``when`` that is false, or None. Raises TemplateError."""
        return conditions.first_false(self.task, scope, self._templar)

    def number(self, name: str, value: Any, default: float, scope: Scope) -> float:
        """Render a keyword that holds a number. Raises TaskFailed."""
        number = render_number(name, value, scope, self._templar, self.task.at)
        return default if number is None else number

    def _timeout(self, scope: Scope) -> float | None:
        """Render the keyword ``timeout``. Return None if there is no limit. Raises TaskFailed."""
        value = self.task.settings.timeout
        limit = render_number("timeout", value, scope, self._templar, self.task.at)
        if limit is None:
            return self._run.options.task_timeout
        if not 0 <= limit <= MAX_TIMEOUT:
            raise TaskFailed(
                f"Timeout {limit:.10g} is invalid, it must be between 0 and {MAX_TIMEOUT}",
                at=self.task.at,
            )
        return limit or None

    def _shell(self, scope: Scope) -> str | None:
        """Return the shell of the host that runs the task, if a variable or a setting names one."""
        variables = self.delegate.scope if self.delegate else scope
        for name in (implied.SHELL, "ansible_executable"):
            if name in variables and variables[name] is not OMIT:
                return str(variables[name])
        return self._run.options.connection_variables.get(implied.SHELL)

    def _open_files_limit(self, scope: Scope) -> int:
        """Return the module's soft limit on open files, or 0 to keep the node's limit."""
        default = self._run.options.open_files_limit
        if OPEN_FILES_VARIABLE not in self.layers or (value := scope[OPEN_FILES_VARIABLE]) is OMIT:
            return default
        return int(self.number(OPEN_FILES_VARIABLE, value, default, scope))

    def read_no_log(self, scope: Scope) -> None:
        """Read ``no_log``. If that fails, everything stays hidden. Raises TemplateError."""
        if not self.censor.no_log:
            self.censor.no_log = True
            self.censor.no_log = render_bool(
                self.task.settings.no_log, scope, self._templar, self._run.options.no_log
            )

    def _publish_output(self, text: str) -> None:
        text = self.censor.text(text)
        task_id = self._play.event_id(self.task, self._host)
        self._run.publish(Output(task_id=task_id, host=self._host, text=text))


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

    def scope_of_call(self, host: str, layers: Layers, scope: Scope) -> Scope:
        """Return the variables of a task's own host, with those that describe the delegate."""
        variables = connection_variables(layers, self)
        variables["ansible_delegated_vars"] = self.variables(host)
        # As a variable, the address also reaches those that are defined by way of it.
        if "ansible_ssh_host" not in scope:
            is_implicit = not any("ansible_host" in layer for layer in self.layers.layers[:-1])
            has_no_address = is_implicit and "ansible_ssh_host" not in self.layers
            address = self.name if has_no_address else self.scope.lookup("ansible_ssh_host")
            variables["ansible_ssh_host"] = address
        call_scope = scope.child(variables)
        call_scope.implied = lambda name, inner: self._implied(name, inner, scope)
        return call_scope

    def _implied(self, name: str, inner: Scope, own: Scope) -> Any:
        if name in implied.OF_CONNECTION:
            return self.scope.lookup(name)
        return own.implied(name, inner) if own.implied else missing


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
    if name == "" and is_template(value):
        raise TaskFailed(f'Empty hostname produced from delegate_to: "{value}"', at=task.at)
    if name is None or name is OMIT or name == "":
        return None
    if not isinstance(name, str):
        raise TaskFailed(
            f"delegate_to must name a host, not {name!r}", at=location_of(value) or task.at
        )
    layers = play.layers(name, task, extras)
    delegate = Delegate(str(name), layers, play.scope_of(layers, task))
    values = _rendered_for_own_host(play, task, delegate, scope)
    return delegate._replace(scope=delegate.scope.child(values)) if values else delegate


def _rendered_for_own_host(
    play: PlayState, task: Task, delegate: Delegate, scope: Scope
) -> dict[str, Any]:
    """Return the delegate's connection variables that the task's own host has to render.

    As in Ansible, that host renders the keyword ``connection`` and a playbook's interpreter. It
    renders ``remote_user`` only if the delegate cannot, and never the delegate's address.
    """
    *higher_layers, _ = delegate.layers.layers
    inventory = play.run.inventory_variables(delegate.name)
    values = {}
    for name in ("ansible_connection", "ansible_user", _INTERPRETER):
        template = delegate.layers.get(name)
        if not is_template(template):
            continue
        is_keyword = not any(name in layer for layer in higher_layers)
        if name == _INTERPRETER:
            prefers_delegate = template is inventory.get(name)
        elif is_keyword:
            prefers_delegate = name == "ansible_user"
        else:
            continue
        for candidate in (delegate.scope, scope) if prefers_delegate else (scope, delegate.scope):
            with suppress(TemplateError):  # The connection reports it, if it needs the value.
                values[name] = play.run.templar.render(template, candidate, at=task.at)
                break
    # This is Ansible's documented way for a playbook to log in with values of the task's own host.
    as_own_host = delegate.scope.child({"inventory_hostname": scope["inventory_hostname"]})
    for name in NAMES - {"ansible_host", "ansible_ssh_host"}:
        template = delegate.layers.get(name)
        is_in_playbook = template is not inventory.get(name)
        if is_in_playbook and is_template(template) and _OWN_HOSTVARS.search(str(template)):
            with suppress(TemplateError):
                values[name] = play.run.templar.render(template, as_own_host, at=task.at)
    return values


def connection_variables(layers: Layers, delegate: Delegate) -> dict[str, Any]:
    """Return the delegate's connection variables, except those set for the original host."""
    *higher_layers, defaults = layers.layers
    variables = {
        name: delegate.scope.lookup(name)
        for name in defaults
        if not any(name in layer for layer in higher_layers) and name in delegate.scope
    }
    if "ansible_host" in variables and not any(
        "ansible_host" in layer for layer in delegate.layers.layers[:-1]
    ):
        variables["ansible_host"] = delegate.name  # even for an implicit localhost, as in Ansible
    return variables

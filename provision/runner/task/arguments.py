"""Prepare a task's arguments, including ``module_defaults``, and its ``environment``."""

from collections.abc import Callable, Mapping
from typing import Any

from provision.agent.spec import ArgumentError, Spec
from provision.errors import Location, TaskFailed, TemplateError
from provision.installed_ansible import how_to_install
from provision.located import location_of
from provision.playbook import reference
from provision.playbook.arguments import ARGS_TEMPLATE, RAW_PARAMS, is_whole_template
from provision.playbook.foreign import ForeignSpec
from provision.playbook.model import Settings, Task
from provision.playbook.settings import module_defaults_for
from provision.runner.play.state import Arguments, PlayState
from provision.templating import OMIT, Scope, Templar, UndefinedVariable, is_template


class ArgumentsRefused(TaskFailed):
    """A module does not accept its arguments. Ansible learns that only from the module's result."""


def prepare_arguments(task: Task, spec: Spec, scope: Scope, play: PlayState) -> Arguments:
    """Render and validate a task's arguments.

    Raises:
        TemplateError: An argument cannot be rendered.
        TaskFailed: The module does not accept an argument.
    """
    if isinstance(spec, ForeignSpec) and spec.refusal:  # the task fails for that reason
        return Arguments(spec, {}, {})
    cached_args = play.constant_args.get(task)
    if cached_args is not None:
        return cached_args
    sources = _sources(task.args, spec)
    if task.settings.module_defaults == () and len(sources) == 1 and not is_template(task.args):
        args = _validate(task, spec, dict(task.args or {}), play)
        play.constant_args[task] = args
        return args
    arguments: dict[str, Any] = {}
    defaults = module_defaults_for(task.action, task.settings, play.run.catalog)
    templar = play.run.templar
    for source in (*defaults, *sources):
        if isinstance(source, str) and not is_whole_template(source):
            at = location_of(source) or task.at
            raise TaskFailed(f"{task.action} does not support raw params: '{source}'", at=at)
        rendered = _render(source, scope, templar, task) if is_template(source) else source
        if rendered is None or rendered is OMIT:
            continue
        if not isinstance(rendered, dict):
            kind = "text" if isinstance(rendered, str) else type(rendered).__name__
            raise TaskFailed(
                f"Finalization of task args failed: they must resolve to a 'dict', not {kind}",
                at=location_of(source) or task.at,
            )
        arguments.update(rendered)
        if isinstance(source, dict):  # omitting an argument omits its module_defaults too
            for name in source.keys() - rendered.keys():
                arguments.pop(name, None)
    return _validate(task, spec, arguments, play)


def _render(source: Any, scope: Scope, templar: Templar, task: Task) -> Any:
    """Render arguments. Raises TemplateError, which names the argument that failed."""
    if not isinstance(source, dict):
        return templar.render(source, scope, at=task.at)
    rendered = {}
    for name, template in source.items():
        if name == "that" and task.action == "assert":  # assert evaluates each condition itself
            rendered[name] = template
            continue
        try:
            value = templar.render(template, scope, at=task.at)
        except TemplateError as error:
            message = f"Error while resolving value for '{name}': {error.message}"
            raise TemplateError(message, at=error.at, hint=error.hint) from None
        if value is not OMIT:
            rendered[name] = value
    return rendered


def _sources(args: Any, spec: Spec) -> list[Any]:
    """Return the templates that render to mappings, then the named arguments that override them."""
    if not isinstance(args, dict):
        return [args]
    keys = (ARGS_TEMPLATE,) if spec.free_form else (ARGS_TEMPLATE, RAW_PARAMS)
    templates = [args[key] for key in keys if key in args]
    if not templates:
        return [args]
    return [*templates, {key: args[key] for key in args if key not in keys}]


def _validate(task: Task, spec: Spec, given: dict[str, Any], play: PlayState) -> Arguments:
    """Validate arguments. Some actions, such as set_fact, accept additional names."""
    catalog, arguments = play.run.catalog, given
    if task.action == "assert" and arguments.get("that", "") is None:
        arguments["that"] = ""  # The condition is empty, not missing.
    extra_args: dict[str, Any] = {}
    if catalog.is_open_ended(spec):
        declared_names = {name for param in spec.params for name in (param.name, *param.aliases)}
        extra_args = {
            name: value for name, value in arguments.items() if name not in declared_names
        }
        arguments = {name: value for name, value in arguments.items() if name in declared_names}
    try:
        validated = {**extra_args, **spec.validate(arguments)}
    except ArgumentError as error:
        if (other := reference.find_accepting(spec, given, error, catalog)) is not None:
            return Arguments(other, given, given)
        at = location_of(task.args.get(error.param)) if isinstance(task.args, dict) else None
        message = error.message.removeprefix(f"{spec.name}: ")
        hint = reference.hint_for(spec, error, catalog)
        # Ansible's module would have run the task, so no condition may take this for its result.
        is_own_limit = error.param in dict(spec.refused)
        is_final = is_own_limit or _is_refused_by_action(spec, arguments)
        kind = TaskFailed if is_final else ArgumentsRefused
        raise kind(message, at=at or task.at, hint=hint) from None
    if play.run.options.as_ansible and reference.is_stricter(spec, validated):
        other = reference.find(spec, catalog)
        if other is None:
            play.run.warn(
                f"{spec.collection} is not installed, so provision's modules run instead, and "
                f"accept some tasks that fail under Ansible; {how_to_install(spec.collection)}"
            )
        elif not (other.action and task.async_):  # Action plugins cannot start jobs here.
            return Arguments(other, given, given)
    return Arguments(spec, validated, given)


def environment_of(
    settings: Settings,
    scope: Scope,
    templar: Templar,
    warn: Callable[[str, Location | None], None],
    *,
    skip_facts: bool = False,
) -> dict[str, str]:
    """Return the environment variables of a task. Those nearest to the task take precedence.

    Parameters:
        warn: Receives a message about each entry that is ignored because it is not a mapping.
        skip_facts: Leave out variables that need facts, because the task gathers them.
    """
    environment: dict[str, str] = {}
    entries = list(settings.environment)
    if skip_facts:  # split the entries, so that an undefined variable drops only itself
        entries = [
            part
            for entry in entries
            for part in ([{n: v} for n, v in entry.items()] if isinstance(entry, dict) else [entry])
        ]
    for entry in entries:
        try:
            rendered = templar.render(entry, scope)
        except UndefinedVariable:
            if skip_facts:
                continue
            raise
        if isinstance(rendered, dict):
            environment.update((str(name), str(value)) for name, value in rendered.items())
        elif rendered is not OMIT and rendered not in (None, "", []):
            message = "could not parse environment value, skipping: it must be a mapping"
            warn(message, location_of(entry))
    return environment


def _is_refused_by_action(spec: Spec, arguments: Mapping[str, Any]) -> bool:
    """Return whether Ansible refuses these arguments before it has a result for ``failed_when``."""
    if spec.name not in ("assemble", "template", "unarchive"):
        return False
    lacks_path = arguments.get("src") is None or arguments.get("dest") is None
    return lacks_path or (spec.name == "template" and "state" in arguments)

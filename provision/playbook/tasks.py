"""Read lists of tasks and blocks, including files that import_tasks inserts."""

from dataclasses import replace
from pathlib import Path
from typing import Any

from provision.errors import Location, PlaybookError, did_you_mean
from provision.located import LocatedDict, location_of
from provision.playbook import values
from provision.playbook.actions import Action, check_can_run, check_is_installed, find_action
from provision.playbook.arguments import (
    merge_arguments,
    refuse_internal_names,
    validate_arguments,
    without_secret_lines,
)
from provision.playbook.catalog import IMPORTS, INCLUDES
from provision.playbook.context import LoadState, TaskListContext
from provision.playbook.expressions import check_lookup, check_templates, is_template
from provision.playbook.imports import check_include_keywords, import_arguments, read_apply
from provision.playbook.keywords import Level
from provision.playbook.model import Block, Loop, Node, Task
from provision.playbook.search import find_task_file
from provision.playbook.settings import (
    check_keywords,
    merge_settings,
    module_defaults_for,
    read_keyword,
    read_or_defer,
    read_settings,
    without_empty_keywords,
)
from provision.playbook.values import key_location
from provision.templating.values import with_fallback

_BLOCK_KEYS = ("block", "rescue", "always")
_CONDITIONS = ("until", "changed_when", "failed_when")
_TASK_FIELDS = frozenset(
    {
        *("args", "async", "changed_when", "delay", "failed_when", "listen", "notify", "poll"),
        *("register", "retries", "until"),
    }
)
_LOOP_CONTROL = {
    "loop_var": values.identifier_or_template,
    "index_var": values.identifier_or_template,
    "label": values.anything,
    "pause": values.number,
    "extended": values.boolean,
    "extended_allitems": values.boolean,
    "break_when": values.conditions,
}


def read_task_file(
    path: Path, context: TaskListContext, state: LoadState, at: Location | None
) -> list[Node]:
    """Return the tasks and blocks of a task file.

    Parameters:
        at: the place that names the file.

    Raises:
        PlaybookError: the file cannot be read, or imports itself.
    """
    resolved = path.resolve()
    if resolved in context.importing:
        chain = " -> ".join(file.name for file in (*context.importing, resolved))
        raise PlaybookError(f"this file imports itself: {chain}", at=at)
    file_context = context._replace(file=path, importing=(*context.importing, resolved))
    return read_nodes(state.read_yaml(path, at), file_context, state, Location(str(path)))


def read_nodes(data: Any, context: TaskListContext, state: LoadState, at: Location) -> list[Node]:
    """Return the tasks and blocks in a list. Entries with errors are left out."""
    if data is None:
        return []
    if not isinstance(data, list):
        hint = "begin each task with '- '" if isinstance(data, dict) else None
        place = location_of(data) or at
        state.errors.add(PlaybookError("this must be a list of tasks", at=place, hint=hint))
        return []
    nodes: list[Node] = []
    for entry in data:
        if entry is None and not context.in_block:  # like Ansible, ignore a "-" without a task
            continue
        with state.errors.collect():
            nodes += _read_entry(entry, context, state, location_of(entry) or at)
    return nodes


def _read_entry(entry: Any, context: TaskListContext, state: LoadState, at: Location) -> list[Node]:
    if not isinstance(entry, LocatedDict):
        description = "nothing" if entry is None else f"'{entry}'"
        raise PlaybookError(f"a task must be a mapping, not {description}", at=at)
    if any(key in entry for key in _BLOCK_KEYS):
        return [_read_block(without_empty_keywords(entry, "block"), context, state, at)]
    level: Level = "handler" if context.handlers else "task"
    return _read_task(without_empty_keywords(entry, level), level, context, state, at)


def _read_block(
    data: LocatedDict, context: TaskListContext, state: LoadState, at: Location
) -> Block:
    if context.handlers and context.in_block:
        raise PlaybookError(
            "Using a block as a handler is not supported inside another block",
            at=at,
            hint="use include_tasks in a handler",
        )
    check_keywords(data, "block", at)
    for key in (key for key in _BLOCK_KEYS if key in data):
        if "block" not in data:
            raise PlaybookError(
                f"'{key}' needs a 'block' next to it", at=key_location(data, key, at)
            )
        if data[key] is None:
            raise PlaybookError(f"this {key} is empty", at=key_location(data, key, at))
    own_settings = read_settings(data, "block", state, at)
    inner_context = context._replace(
        settings=merge_settings(context.settings, own_settings), in_block=True
    )

    def nodes(key: str) -> list[Node]:
        return read_nodes(data.get(key), inner_context, state, location_of(data.get(key)) or at)

    return Block(
        at=at,
        name=_read_name(data, "block", state, at),
        settings=inner_context.settings,
        block=nodes("block"),
        rescue=nodes("rescue"),
        always=nodes("always"),
        role=context.role,
    )


def _read_name(data: LocatedDict, level: Level, state: LoadState, at: Location) -> str:
    if data.get("name") is None:
        return ""
    name: str = read_keyword("name", data, level, at)
    state.check_templates("name", name, key_location(data, "name", at))
    return name


def _read_task(
    data: LocatedDict,
    level: Level,
    context: TaskListContext,
    state: LoadState,
    at: Location,
    module: str | None = None,
) -> list[Node]:
    """Return a task, or the tasks that an import inserts.

    Parameters:
        module: the rendered module name, if ``action`` is a template.
    """
    collections = context.settings.collections or ()
    if "collections" in data:
        collections = tuple(read_keyword("collections", data, level, at))
    action = find_action(data, state.catalog, level, at, collections, module)
    action_name = action.spec.name
    if context.handlers and action_name in ("import_role", "include_role"):
        raise PlaybookError(
            f"Using '{action_name}' as a handler is not supported: a handler is a single task",
            at=action.at,
            hint="notify a handler of the role, or use include_tasks",
        )
    if module and action_name in (*IMPORTS, *INCLUDES, "meta"):
        raise PlaybookError(f"a template cannot name the action '{module}'", at=action.at)
    own_settings = read_settings(data, level, state, at)
    if action.local:
        if own_settings.delegate_to is not None:
            raise PlaybookError("a task cannot have local_action and delegate_to", at=action.at)
        own_settings = replace(own_settings, delegate_to="localhost")
    errors: list[PlaybookError] = []
    if context.handlers and action_name == "meta":
        _check_meta_handler(action, state, errors)
    loop = _read_loop(data, state, at, errors)
    fields = _read_fields(data, level, state, at, errors)
    own_settings = replace(own_settings, keyword_errors=(*own_settings.keyword_errors, *errors))
    args = merge_arguments(action.args, fields.pop("args", None), key_location(data, "args", at))
    settings = merge_settings(context.settings, own_settings)
    check_is_installed(action, state.catalog)
    with state.errors.defer():
        check_can_run(action, settings)
    name = _read_name(data, level, state, at)
    notify = with_fallback(fields.pop("notify", None), settings.notify)

    if action_name in IMPORTS:
        # As in Ansible, an import ignores keywords for the result of a task, such as register.
        inner_context = context._replace(settings=replace(settings, notify=notify))
        args = import_arguments(action, args, data, inner_context, state)
        if action_name == "import_role":
            return state.import_role(args, inner_context, state, action.at)
        return _import_tasks(args, inner_context, state, action.at)
    apply = None
    if action_name in INCLUDES:
        check_include_keywords(action_name, data, at)
        apply, args = read_apply(args, own_settings, context.settings, state, action.at)
    refuse_internal_names(action.spec, action.args, action.at)
    defaults = module_defaults_for(action_name, settings, state.catalog)
    with state.errors.defer(), without_secret_lines(action.spec, args):
        check_templates(action_name, args, action.at)
        validate_arguments(action.spec, args, defaults, state.catalog, action.at)
    task = Task(
        at=at,
        name=name,
        action=action_name,
        module=action.written,
        args=args,
        settings=settings,
        file=context.file,
        role=context.role,
        loop=loop,
        apply=apply,
        own_vars=own_settings.vars[-1] if own_settings.vars else {},
        notify=(notify,) if isinstance(notify, str) else notify or (),
        **fields,
    )
    if is_template(task.action):

        def read_as(module: str) -> Task:
            (node,) = _read_task(data, level, context, state, at, module)
            assert isinstance(node, Task)
            return node

        task.read_as = read_as
    return [task]


def _import_tasks(
    args: LocatedDict, context: TaskListContext, state: LoadState, at: Location
) -> list[Node]:
    place = location_of(args["file"]) or at
    path = find_task_file(
        str(args["file"]), file=context.file, role=context.role, base=state.base, at=place
    )
    return read_task_file(path, context, state, place)


def _check_meta_handler(action: Action, state: LoadState, errors: list[PlaybookError]) -> None:
    """Check that a ``meta`` task can be a handler. flush_handlers fails only once it is notified.

    Parameters:
        errors: as for ``read_or_defer``.
    """
    operation = action.args.get("free_form") if isinstance(action.args, dict) else None
    if operation == "end_role":
        raise PlaybookError("Cannot execute 'end_role' from a handler", at=action.at)
    if operation == "flush_handlers":
        with state.errors.defer(errors):
            raise PlaybookError("flush_handlers cannot be used as a handler", at=action.at)


def _read_fields(
    data: LocatedDict, level: Level, state: LoadState, at: Location, errors: list[PlaybookError]
) -> dict[str, Any]:
    """Return the keywords that only tasks and handlers have, as fields of Task.

    Parameters:
        errors: as for ``read_or_defer``.
    """
    fields: dict[str, Any] = {}
    for key in data:
        if key not in _TASK_FIELDS:
            continue
        value = read_or_defer(key, data, level, state, at, errors)
        if value is None:
            continue
        place = key_location(data, key, at)
        if key == "register" and isinstance(value, dict):
            state.check_conditions(key, value.values(), place)
            fields["projections"] = value
            continue
        if key in _CONDITIONS:
            value = list(value)
            state.check_conditions(key, value, place)
        else:
            state.check_templates(key, value, place)
        fields["async_" if key == "async" else key] = value
    return fields


def _read_loop(
    data: LocatedDict, state: LoadState, at: Location, errors: list[PlaybookError]
) -> Loop | None:
    """Return a task's loop, or None if it has none or an error was deferred.

    Parameters:
        errors: as for ``read_or_defer``.
    """
    keys = [
        key for key in data if isinstance(key, str) and (key == "loop" or key.startswith("with_"))
    ]
    if len(keys) > 1:
        raise PlaybookError(
            f"this task has two loops: '{keys[0]}' and '{keys[1]}'",
            at=key_location(data, keys[1], at),
            hint="remove one; use the filter product to loop over all combinations",
        )
    if not keys:
        _read_loop_control(data, state, at)  # some roles set it without a loop
        return None
    key = keys[0]
    place = key_location(data, key, at)
    if key == "loop":
        lookup = None
        items = read_or_defer("loop", data, "task", state, at, errors)
        if errors:
            return None
    else:
        lookup = key.removeprefix("with_")
        with state.errors.defer():
            check_lookup(key, lookup, place)
        lookup = lookup.removeprefix("ansible.builtin.")
        items = data[key]
    if items is None:
        raise PlaybookError(f"{key} is empty", at=place)
    state.check_templates(key, items, place)
    return Loop(items=items, lookup=lookup, **_read_loop_control(data, state, at))


def _read_loop_control(data: LocatedDict, state: LoadState, at: Location) -> dict[str, Any]:
    """Return ``loop_control`` as fields of Loop."""
    if "loop_control" not in data:
        return {}
    control = read_keyword("loop_control", data, "task", at)
    control_at = location_of(control) or key_location(data, "loop_control", at)
    fields: dict[str, Any] = {}
    for key, value in control.items():
        place = key_location(control, key, control_at)
        name = f"loop_control: {key}"
        if key not in _LOOP_CONTROL:
            hint = did_you_mean(str(key), _LOOP_CONTROL) or f"supported: {', '.join(_LOOP_CONTROL)}"
            raise PlaybookError(f"loop_control has no '{key}'", at=place, hint=hint)
        fields[key] = _LOOP_CONTROL[key](name, value, location_of(value) or place)
        if key == "break_when":
            state.check_conditions(name, fields[key], place)
        else:
            state.check_templates(name, value, place)
    return fields

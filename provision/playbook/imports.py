"""Read the arguments of imports and includes. Imports are resolved before anything runs."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from provision.errors import Location, PlaybookError
from provision.located import LocatedDict, LocatedStr, location_of
from provision.playbook.actions import Action
from provision.playbook.arguments import validate_arguments
from provision.playbook.context import LoadState, TaskListContext, checked_name, render_early
from provision.playbook.expressions import is_template
from provision.playbook.keywords import keywords_of
from provision.playbook.model import Settings
from provision.playbook.settings import (
    check_keywords,
    merge_settings,
    read_settings,
    without_empty_keywords,
)
from provision.playbook.values import key_location, located_copy
from provision.templating import OMIT
from provision.templating.values import with_fallback

_INCLUDE_KEYWORDS = frozenset(
    {
        *("action", "args", "collections", "debugger", "ignore_errors", "listen", "loop"),
        *("loop_control", "name", "no_log", "register", "run_once", "tags", "timeout"),
        *("vars", "when"),
    }
)
"""The keywords that Ansible accepts on include_tasks and include_role."""


def import_arguments(
    action: Action, args: Any, data: LocatedDict, context: TaskListContext, state: LoadState
) -> LocatedDict:
    """Return the arguments of import_tasks or import_role, with all templates rendered.

    Parameters:
        data: the task.
        context: the context of the imported tasks.

    Raises:
        PlaybookError: the import has a loop, an unknown argument, or a template that cannot be
            rendered yet.
    """
    name = action.spec.name
    if name == "import_playbook":
        raise PlaybookError(
            "import_playbook must be in the list of plays, not inside a play",
            at=action.at,
            hint="use import_tasks or import_role here",
        )
    include = name.replace("import", "include")
    for key in data:
        if key in ("listen", "loop") or str(key).startswith("with_"):
            raise PlaybookError(
                f"{name} cannot have '{key}', because it is resolved before anything runs",
                at=key_location(data, key, action.at),
                hint=f"use {include}",
            )
    hint = f"use {include}, which is resolved when it runs"
    if not isinstance(args, LocatedDict):
        raise PlaybookError(
            f"the args of {name} cannot be a template, because {name} is resolved before the run",
            at=action.at,
            hint=hint,
        )
    rendered = located_copy(args, args.at or action.at)
    if any(is_template(value) for value in args.values()):
        variables = _known_variables(context, state)
        flags = {param.name for param in action.spec.params if param.type == "bool"}
        for key, value in args.items():
            if is_template(value):
                place = location_of(value) or action.at
                description = f"{name}: '{key}'"
                result = render_early(description, value, variables, place, hint)
                if result is OMIT:
                    del rendered[key]
                elif key in flags:
                    rendered[key] = result
                else:
                    text = checked_name(description, result, place, hint)
                    rendered[key] = LocatedStr(text, place, unsafe=True)
    validate_arguments(action.spec, rendered, (), state.catalog, action.at)
    return rendered


def _known_variables(context: TaskListContext, state: LoadState) -> list[Mapping[str, Any]]:
    """Return the variables that an import can use, highest precedence first."""
    layers: list[Mapping[str, Any]] = [state.extra_vars, *reversed(context.settings.vars)]
    role = context.role
    if role:
        layers += [{"role_path": str(role.path.absolute()), "role_name": role.name}]
        layers += [role.params, role.vars]
    return [*layers, *state.name_variables(), role.defaults if role else {}]


def check_include_keywords(name: str, data: LocatedDict, at: Location) -> None:
    """Reject keywords that would have no effect on an include.

    Raises:
        PlaybookError: for the first such keyword.
    """
    keywords = keywords_of("handler")
    for key in data:
        if key in keywords and key not in _INCLUDE_KEYWORDS:
            raise PlaybookError(
                f"{name} cannot have '{key}'",
                at=key_location(data, key, at),
                hint=f"move it to the parameter apply of {name} to set it for the included tasks"
                if key in keywords_of("block")
                else "move it to the tasks inside",
            )


def read_apply(
    args: Any, own: Settings, outer: Settings, state: LoadState, at: Location
) -> tuple[Settings, Any]:
    """Return the settings that included tasks inherit, and the include's other arguments.

    The tasks inherit the settings around the include, its ``vars``, and its parameter ``apply``.
    The include's ``when``, ``tags``, and other keywords apply to the include alone.

    Parameters:
        own: the include's own settings.
        outer: the settings around the include.

    Raises:
        PlaybookError: ``apply`` is a template or contains anything other than block keywords.
    """
    inherited = merge_settings(outer, Settings(vars=own.vars))
    if not isinstance(args, LocatedDict) or "apply" not in args:
        return inherited, args
    place = key_location(args, "apply", at)
    rest = located_copy(args, args.at or at)
    apply = rest.pop("apply")
    if not isinstance(apply, LocatedDict):
        raise PlaybookError(
            "apply must be a mapping of keywords",
            at=place,
            hint="write a mapping; only its values can be templates",
        )
    apply = without_empty_keywords(apply, "block")
    check_keywords(apply, "block", place)
    for key in ("block", "rescue", "always"):
        if key in apply:
            raise PlaybookError(f"apply cannot have '{key}'", at=key_location(apply, key, place))
    applied = read_settings(apply, "block", state, place)
    # `apply` is an argument, which drops an entry that is `omit`, so even delegate_to is inherited.
    delegate = with_fallback(applied.delegate_to, inherited.delegate_to)
    return merge_settings(inherited, replace(applied, delegate_to=delegate)), rest

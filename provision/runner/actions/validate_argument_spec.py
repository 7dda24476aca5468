"""validate_argument_spec: check variables against a role's argument specification.

A role's ``meta/argument_specs.yml`` declares its options (type, elements, required, choices and
nested options), and rules for combining them, such as ``mutually_exclusive``.
https://docs.ansible.com/ansible/latest/playbook_guide/playbooks_reuse_roles.html#role-argument-validation
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from provision.agent import conversion
from provision.agent.spec import ArgumentError, Param, Spec
from provision.errors import nearest
from provision.runner import private_values
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result
from provision.templating.failures import type_name

Options = Mapping[str, Mapping[str, Any]]

_TEXT = frozenset({"str", "path", "raw"})
_ONLY_EMPTY_ENTRY = re.compile(r"must contain only .*; got ''( found in |$)")
"""The error for a list with one empty string, which releases up to 0.3 accepted."""


def run(context: TaskContext) -> Result:
    args = context.args
    options = args["argument_spec"]
    result: Result = {
        "changed": False,
        "validate_args_context": args["validate_args_context"] or {},
    }
    values = {name: context.scope[name] for name in options if name in context.scope}
    values.update(args["provided_arguments"] or {})
    aliases = [alias for option in options.values() for alias in option.get("aliases") or ()]
    by_alias = {alias: context.scope[alias] for alias in aliases if alias in context.scope}
    secret_values = secrets(options, {**by_alias, **values})
    context.censor.add_secrets(secret_values)
    for value in set(secret_values) - {"True", "False"}:
        private_values.add_answer(value)
    errors = find_errors(options, values)
    if errors and not context.run.options.as_ansible and is_tolerated(errors):
        result["warnings"] = [f"Ansible refuses this: {error}" for error in errors]
    elif errors:
        result.update(
            failed=True,
            msg="Validation of arguments failed:\n" + "\n".join(errors),
            argument_errors=errors,
            argument_spec_data=options,
        )
    else:
        result["msg"] = "all arguments are valid"
    return result


def find_errors(options: Options, values: Mapping[str, Any]) -> list[str]:
    """Return a sentence for each error. Errors about undeclared values come last."""
    undeclared: list[str] = []
    return [*_check(options, dict(values), (), {}, undeclared), *undeclared]


def is_tolerated(errors: list[str]) -> bool:
    """Return whether a role runs despite the result of ``find_errors``."""
    return all(map(_ONLY_EMPTY_ENTRY.search, errors))


def secrets(options: Options, values: Mapping[str, Any]) -> list[str]:
    """Return the values of options with ``no_log``, and their defaults."""
    spec = Spec("", "", params=tuple(_param(*entry) for entry in options.items()))
    return spec.secrets(values) + spec.secrets(_defaults(options))


def _defaults(options: Options) -> dict[str, Any]:
    """Return the default of each option, or else the defaults of its suboptions."""
    defaults = {}
    for name, option in options.items():
        if option.get("default"):
            defaults[name] = option["default"]
        elif nested_defaults := _defaults(option.get("options") or {}):
            defaults[name] = nested_defaults
    return defaults


def _param(name: str, option: Mapping[str, Any]) -> Param:
    suboptions = tuple(_param(*entry) for entry in (option.get("options") or {}).items())
    aliases = tuple(option.get("aliases") or ())
    return Param(name, aliases=aliases, options=suboptions, secret=bool(option.get("no_log")))


def _check(
    options: Options,
    values: dict[str, Any],
    path: tuple[str, ...],
    parent: Mapping[str, Any],
    undeclared: list[str],
) -> Iterator[str]:
    """Yield the errors of a dictionary's values, and of the dictionaries inside it.

    Parameters:
        path: The names of the options that contain the dictionary.
        parent: The innermost of these options, which has the rules for combining values.
    """
    suffix = f" found in {' -> '.join(path)}" if path else ""
    undeclared += _remove_undeclared(options, values, path)
    yield from (error + suffix for error in _check_values(options, values, parent))
    for name, option in options.items():
        suboptions, value = option.get("options"), values.get(name)
        if not suboptions or value is None:
            continue
        for entry in value if isinstance(value, list) else [value]:
            if isinstance(entry, dict):
                yield from _check(suboptions, dict(entry), (*path, name), option, undeclared)
            else:
                yield f"'{name}' must contain only dictionaries{suffix}"


def _remove_undeclared(
    options: Options, values: dict[str, Any], path: tuple[str, ...]
) -> Iterator[str]:
    """Resolve aliases, then remove undeclared values and yield an error for them."""
    for name, option in options.items():
        for alias in option.get("aliases") or ():
            if alias in values:
                values[name] = values.pop(alias)
    undeclared = sorted(str(name) for name in values if name not in options)
    if not undeclared:
        return
    names = ", ".join(".".join((*path, name)) for name in undeclared)
    similar = nearest(undeclared[0], options)
    hint = f" Did you mean '{similar}'?" if similar else ""
    yield f"{names}. Supported parameters include: {', '.join(sorted(options))}.{hint}"
    for key in [key for key in values if key not in options]:
        del values[key]


def _check_values(
    options: Options, values: dict[str, Any], parent: Mapping[str, Any]
) -> Iterator[str]:
    """Yield the errors of a dictionary's own values, and convert them to their types."""
    for names in _groups(parent.get("mutually_exclusive")):
        if sum(values.get(name) is not None for name in names) > 1:
            yield f"parameters are mutually exclusive: {', '.join(names)}"
    missing = sorted(
        name for name, option in options.items() if option.get("required") and name not in values
    )
    if missing:
        yield f"missing required arguments: {', '.join(missing)}"
    for name, option in options.items():
        if values.get(name) is not None:
            yield from _check_type(name, option, values)
        elif name in values and option.get("required"):
            kind = str(option.get("type") or "str")
            if kind not in _TEXT:
                source, article = ('"None"', "an") if kind == "int" else (str(type(None)), "a")
                reason = f"{source} cannot be converted to {article} {kind}"
                yield f"{_type_error(name, None, kind)}: {reason}"
    for name, option in options.items():
        if name in values and option.get("choices"):
            yield from _check_choices(name, option["choices"], values[name])
    defaults = {
        name: option["default"]
        for name, option in options.items()
        if option.get("default") is not None
    }
    yield from _check_relations(parent, {**defaults, **values})


def _check_type(name: str, option: Mapping[str, Any], values: dict[str, Any]) -> Iterator[str]:
    kind = str(option.get("type") or "str")
    try:
        values[name] = _convert(kind, values[name])
    except ArgumentError as error:
        yield _type_error(name, values[name], kind) + _reason(option, error)
        return
    element = option.get("elements")
    if kind != "list" or not element:
        return
    try:
        values[name] = [_convert(str(element), value) for value in values[name]]
    except ArgumentError as error:
        yield f"each item of '{name}' must be of type {element}{_reason(option, error)}"


def _type_error(name: str, value: Any, kind: str) -> str:
    """Return Ansible's exact message for a wrong type, because role tests check for it."""
    actual = type_name(value)
    return f"argument '{name}' is of type {actual} and we were unable to convert to {kind}"


def _reason(option: Mapping[str, Any], error: ArgumentError) -> str:
    return "" if option.get("no_log") else f": {error.message}"


def _convert(kind: str, value: Any) -> Any:
    """Convert a value to a type. Raises ArgumentError."""
    if kind in ("int", "float") and isinstance(value, bool):
        value = int(value)
    if kind == "list" and isinstance(value, dict):
        raise ArgumentError(f"{value!r} is not a list")
    try:
        return conversion.BY_TYPE[kind](value) if kind in conversion.BY_TYPE else value
    except ValueError as error:
        raise ArgumentError(f"{value!r} is not {error}") from None


def _check_choices(name: str, choices: list[Any], value: Any) -> Iterator[str]:
    choices_text = ", ".join(str(choice) for choice in choices)
    if isinstance(value, list):
        invalid_entries = [str(entry) or "''" for entry in value if entry not in choices]
        if invalid_entries:
            yield f"'{name}' must contain only {choices_text}; got {', '.join(invalid_entries)}"
    elif conversion.to_choice(value, choices) not in choices:
        yield f"'{name}' must be one of {choices_text}; got {value}"


def _check_relations(parent: Mapping[str, Any], values: Mapping[str, Any]) -> Iterator[str]:
    for names in _groups(parent.get("required_together")):
        existing = [name for name in names if name in values]
        if existing and len(existing) < len(names):
            yield f"parameters are required together: {', '.join(names)}"
    for names in _groups(parent.get("required_one_of")):
        if not any(name in values for name in names):
            yield f"one of these parameters is required: {', '.join(names)}"
    for name, value, required, *more in parent.get("required_if") or ():
        missing = [other for other in required if other not in values]
        one_is_enough = bool(more and more[0])
        if one_is_enough and len(missing) < len(required):
            continue
        if name in values and values[name] == value and missing:
            needs = "one of these" if one_is_enough else "these"
            yield f"'{name}' is {value}, which requires {needs}: {', '.join(missing)}"
    for name, required in (parent.get("required_by") or {}).items():
        names = [required] if isinstance(required, str) else required
        missing = [
            other
            for other in names
            if values.get(other) is None and parent["options"].get(other, {}).get("default") is None
        ]
        if values.get(name) is not None and missing:
            yield f"'{name}' requires these: {', '.join(missing)}"


def _groups(names: Any) -> list[list[str]]:
    """Return a list of lists of names. A single group may be written as a flat list."""
    groups = list(names or ())
    return [groups] if groups and all(isinstance(name, str) for name in groups) else groups


ACTION = Action(
    Spec(
        name="validate_argument_spec",
        summary="Check variables against an argument specification.",
        params=(
            Param("argument_spec", "Specification per argument.", type="dict", required=True),
            Param("provided_arguments", "Values in addition to the variables.", type="dict"),
            Param("validate_args_context", "Information about the role.", type="dict"),
        ),
        returns=(("argument_errors", "a sentence per error"),),
    ),
    run,
)

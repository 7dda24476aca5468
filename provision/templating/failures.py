"""Convert exceptions of Jinja and of filters to errors that users can act on."""

import re
from collections.abc import Iterable, Mapping
from typing import Any
lazy import traceback

from jinja2 import nodes
from jinja2.exceptions import SecurityError, TemplateNotFound, TemplateSyntaxError
from jinja2.utils import missing
lazy from jinja2 import Environment

from provision.errors import Location, ProvisionError, TemplateError, did_you_mean
from provision.templating.plugins import how_to_get
from provision.templating.undefined import UndefinedUse, UndefinedVariable
from provision.templating.values import has_markers
lazy from provision.templating.scope import Scope

_UNKNOWN = r"No (?P<kind>filter|test) named '(?P<name>[^']+)'"
_SHOWN_KEYS = 12


def describe(
    error: Exception, source: str, scope: Scope, at: Location | None, environment: Environment
) -> TemplateError:
    """Return a TemplateError for an exception that rendering raised.

    Parameters:
        source: the template or expression, to name the value that was used.
        at: the location of the template.
    """
    if isinstance(error, TemplateError):
        return error
    if isinstance(error, UndefinedUse):
        return _undefined(error, source, scope, at, environment)
    if isinstance(error, TemplateSyntaxError):
        return _syntax(error, source, at, environment)
    if isinstance(error, TemplateNotFound):
        folders = ", ".join(str(folder) for folder in scope.search)
        return TemplateError(
            f"the template '{error.name}' does not exist",
            at=at,
            hint=f"create it, or correct its name; searched {folders}" if folders else None,
        )
    if isinstance(error, ProvisionError):
        return TemplateError(error.message, at=at or error.at, hint=error.hint)
    if isinstance(error, RecursionError):
        return TemplateError("this template includes or calls itself endlessly", at=at)
    if isinstance(error, SecurityError):
        return TemplateError(f"this operation is not allowed in templates: {error}", at=at)
    return TemplateError(
        f"Error rendering template: {_reason(error)}, in {quote_shortened(source)}", at=at
    )


def line_of(error: BaseException, fallback: str | None) -> tuple[str | None, int]:
    """Return the template file and line that an error comes from. The line is 0 if unknown."""
    # An included file that cannot be compiled has no frame in the traceback.
    if isinstance(error, TemplateSyntaxError) and error.filename:
        return error.filename, error.lineno
    position: tuple[str | None, int] = (fallback, 0)
    for frame, line in traceback.walk_tb(error.__traceback__):
        template = frame.f_globals.get("__jinja_template__")
        if template is not None:
            number = template.get_corresponding_lineno(line)
            position = (fallback if template.name is None else template.filename, number)
    return position


def _undefined(
    error: UndefinedUse, source: str, scope: Scope, at: Location | None, environment: Environment
) -> TemplateError:
    name = error.name
    if error.owner is missing:
        if name is None:
            return UndefinedVariable(str(error), at=at)
        if name == "_task":
            hint = "it holds a task's results in changed_when, failed_when, until and register"
            return UndefinedVariable(f"'{name}' is undefined", at=at, hint=hint)
        failure = UndefinedVariable(f"'{name}' is undefined", at=at)
        return failure.hinted_by(lambda: _with_vault(name, scope, _hint_for_variable(name, scope)))
    # Playbooks look for these words in the results of failed tasks.
    is_host = isinstance(error.owner, type(scope))
    kind = "HostVarsVars" if is_host else type_name(error.owner)
    message = (
        f"{kind} object has no element {name}"
        if isinstance(name, int)
        else f"object of type '{kind}' has no attribute {name!r}"
    )
    if is_host and str(name).startswith("ansible_") and not error.owner.get("ansible_facts"):
        hint = "that host has no facts: no earlier play has gathered them, or --limit leaves it out"
        return UndefinedVariable(message, at=at, hint=hint)
    failure = UndefinedVariable(message, at=at)
    return failure.hinted_by(
        lambda: _with_vault(name, scope, _hint_for_item(error, source, environment))
    )


def _with_vault(name: Any, scope: Scope, hint: str) -> str:
    """Begin a hint with the encrypted files that may have the missing name."""
    vault = scope.templar.vault
    vault_hint = vault.hint_for_undefined(str(name)) if vault else None
    return f"{vault_hint}; otherwise, {hint}" if vault_hint else hint


def _hint_for_variable(name: Any, scope: Scope) -> str:
    suggestion = did_you_mean(str(name), (key for key in scope if key != name))
    return suggestion or f"define it, or give it a default: {{{{ {name} | default(...) }}}}"


def _hint_for_item(error: UndefinedUse, source: str, environment: Environment) -> str:
    owner = _owner(source, error.name, environment) or "the value"
    if isinstance(error.owner, Mapping):
        keys = [str(key) for key in error.owner]
        return did_you_mean(str(error.name), keys) or _keys(owner, keys)
    if isinstance(error.owner, list | tuple) and isinstance(error.name, int):
        return f"the length of {owner} is {len(error.owner)}"
    return f"{owner} is not a mapping"


def type_name(value: Any) -> str:
    """Return the name of a value's type, using the base type for str, dict and list subclasses."""
    types: tuple[type, ...] = (str, dict, list)
    return next((kind.__name__ for kind in types if isinstance(value, kind)), type(value).__name__)


def _keys(owner: str, keys: Iterable[str]) -> str:
    sorted_keys = sorted(keys)
    more = f" and {len(sorted_keys) - _SHOWN_KEYS} more" if len(sorted_keys) > _SHOWN_KEYS else ""
    return (
        f"{owner} has: {', '.join(sorted_keys[:_SHOWN_KEYS])}{more}"
        if sorted_keys
        else f"{owner} is empty"
    )


def _owner(source: str, name: Any, environment: Environment) -> str | None:
    """Return the expression before ``.name`` or ``['name']`` as the user wrote it."""
    try:
        tree = environment.parse(source if "{" in source else "{{ " + source + " }}")
    except TemplateSyntaxError:
        return None
    for node in tree.find_all((nodes.Getattr, nodes.Getitem)):
        if isinstance(node, nodes.Getattr) and node.attr == name:
            return _source_name(node.node)
        if isinstance(node, nodes.Getitem):
            constant = isinstance(node.arg, nodes.Const)
            if not constant or node.arg.value == name:  # type: ignore[attr-defined]
                return _source_name(node.node)
    return None


def _source_name(node: nodes.Node) -> str | None:
    if isinstance(node, nodes.Name):
        return f"'{node.name}'"
    if isinstance(node, nodes.Getattr):
        inner = _source_name(node.node)
        return f"{inner[:-1]}.{node.attr}'" if inner else None
    if isinstance(node, nodes.Getitem):
        inner = _source_name(node.node)
        if inner and isinstance(node.arg, nodes.Const):
            return f"{inner[:-1]}[{node.arg.value!r}]'"
        if inner and isinstance(node.arg, nodes.Name):
            return f"{inner[:-1]}[{node.arg.name}]'"
    return None


def _syntax(
    error: TemplateSyntaxError, source: str, at: Location | None, environment: Environment
) -> TemplateError:
    message = error.message or "it is malformed"
    match = re.search(_UNKNOWN, message)
    if match:
        functions = environment.filters if match["kind"] == "filter" else environment.tests
        return TemplateError(
            f"No {match['kind']} named '{match['name']}'",
            at=at,
            hint=how_to_get(match["name"]) or did_you_mean(match["name"], functions),
        )
    if error.filename and error.source:  # The error is in an included file.
        source = error.source
    kind = "template" if has_markers(source) else "expression"
    return TemplateError(f"Syntax error in {kind} {quote_shortened(source)}: {message}", at=at)


def _reason(error: Exception) -> str:
    text = str(error) or type(error).__name__
    for name, plain in (("LazyDict", "dict"), ("LocatedStr", "str"), ("DecryptedText", "str")):
        text = text.replace(f"'{name}'", f"'{plain}'")
    if isinstance(error, KeyError):
        return f"there is no key {text}"
    return text


def quote_shortened(source: str) -> str:
    """Return the start of a template on one line, for an error message."""
    line = " ".join(source.split())
    return f"'{line}'" if len(line) <= 80 else f"'{line[:77]}...'"

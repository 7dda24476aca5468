"""Checks of templates and conditions.

They run when a playbook is loaded, so that a missing brace or a misspelled filter is reported
before any host is changed.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from jinja2 import TemplateSyntaxError, nodes

from provision import templating
from provision.errors import Location, PlaybookError, TemplateError, did_you_mean
from provision.located import LocatedDict, VaultText, location_of
from provision.templating.environment import native_environment
from provision.templating.lookups import find_lookup
from provision.templating.names import plain_parts
from provision.templating.plugins import how_to_get

_LOOKUP_CALLS = ("lookup", "query", "q")

_valid_templates: set[str] = set()
"""Templates that passed the check. They are cached because each use of a role rereads its files."""


def is_template(value: Any) -> bool:
    """Return whether a value is text that contains a template.

    Lists and mappings that contain templates do not count, because their type is known.
    """
    return isinstance(value, str) and templating.is_template(value)


def check_condition(name: str, condition: Any, at: Location) -> None:
    """Check a condition such as ``when: x == 1`` for errors that do not depend on variables.

    Raises:
        PlaybookError: the condition has a syntax error or uses an unknown filter, test, or lookup.
    """
    if not isinstance(condition, str):
        return
    source = condition if is_template(condition) else "{{ " + condition + " }}"
    _check(name, source, condition, location_of(condition) or at)


def check_templates(name: str, value: Any, at: Location) -> None:
    """Check all templates in a value for errors that do not depend on variables.

    Raises:
        PlaybookError: a template has a syntax error or uses an unknown filter, test, or lookup.
    """
    if isinstance(value, str):
        if is_template(value) and not isinstance(value, VaultText):
            _check(name, value, value, location_of(value) or at)
    elif isinstance(value, dict):
        for key, inner in value.items():
            place = value.key_at.get(key, at) if isinstance(value, LocatedDict) else at
            check_templates(name, key, place)
            check_templates(name, inner, place)
    elif isinstance(value, (list, tuple)):
        for inner in value:
            check_templates(name, inner, at)


def check_lookup(name: str, lookup: str, at: Location) -> None:
    """Check that a lookup exists.

    Raises:
        PlaybookError: the lookup is unknown or needs a package that is not installed.
    """
    try:
        find_lookup(lookup)
    except TemplateError as error:
        raise PlaybookError(f"{name}: {error.message}", at=at, hint=error.hint) from None


def _check(name: str, source: str, written: str, at: Location) -> None:
    if source in _valid_templates or plain_parts(source) is not None:
        return
    environment = native_environment()
    try:
        tree = environment.parse(source)
    except TemplateSyntaxError as error:
        raise PlaybookError(
            f"{name}: this template has a syntax error: {error.message}",
            at=_line_location(at, written, error.lineno),
            hint=_syntax_hint(written),
        ) from None
    for node in tree.find_all((nodes.Filter, nodes.Test, nodes.Call)):
        if isinstance(node, nodes.Filter):
            _check_name(name, "filter", node, environment.filters, written, at)
        elif isinstance(node, nodes.Test):
            _check_name(name, "test", node, environment.tests, written, at)
        elif (lookup := _lookup_of(node)) is not None:
            check_lookup(name, lookup, _line_location(at, written, node.lineno))
    _valid_templates.add(source)


def _lookup_of(call: nodes.Node) -> str | None:
    """Return the lookup that a call names as a constant, or None."""
    assert isinstance(call, nodes.Call)
    first = call.args[0] if call.args else None
    if not isinstance(call.node, nodes.Name) or call.node.name not in _LOOKUP_CALLS:
        return None
    return str(first.value) if isinstance(first, nodes.Const) else None


def _check_name(
    name: str,
    kind: str,
    node: nodes.Filter | nodes.Test,
    names: dict[str, Any],
    written: str,
    at: Location,
) -> None:
    place = _line_location(at, written, node.lineno)
    try:
        exists = node.name in names
    except TemplateError as error:
        raise PlaybookError(f"{name}: {error.message}", at=place) from None
    if not exists:
        raise PlaybookError(
            f"{name}: No {kind} named '{node.name}'",
            at=place,
            hint=how_to_get(node.name) or did_you_mean(node.name, names),
        )


def _line_location(at: Location, written: str, line: int) -> Location:
    """Return the location of a line in a template.

    The exact line is known only in a literal block scalar (``|``), which begins on the next line
    and keeps its line breaks.
    """
    if "\n" not in written.rstrip("\n"):
        return at
    try:
        lines = Path(at.file).read_text(encoding="utf-8").splitlines()
        literal = lines[at.line - 1][at.column - 1] == "|"
    except (OSError, IndexError, UnicodeDecodeError):
        return at
    return Location(at.file, at.line + line) if literal else at


def _syntax_hint(written: str) -> str | None:
    if written.count("{{") != written.count("}}"):
        return "close each {{ with }}"
    if written.count("{%") != written.count("%}"):
        return "close each {% with %}"
    if written.count("'") % 2 or written.count('"') % 2:
        return "close each quote"
    return None

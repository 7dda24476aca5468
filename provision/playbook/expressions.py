"""Checks of templates and conditions.

They run when a playbook is loaded, so that a missing brace or a misspelled filter is reported
before any host is changed.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from jinja2 import TemplateSyntaxError

from provision import templating
from provision.errors import Location, PlaybookError, TemplateError, did_you_mean
from provision.located import LocatedDict, VaultText, location_of
from provision.templating.environment import native_environment
from provision.templating.lookups import find_lookup
from provision.templating.names import functions_named
from provision.templating.plugins import how_to_get

_valid_templates: set[tuple[str, bool]] = set()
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
    _check(name, condition, location_of(condition) or at, is_expression=not is_template(condition))


def check_templates(name: str, value: Any, at: Location) -> None:
    """Check all templates in a value for errors that do not depend on variables.

    Raises:
        PlaybookError: a template has a syntax error or uses an unknown filter, test, or lookup.
    """
    if isinstance(value, str):
        if is_template(value) and not isinstance(value, VaultText):
            _check(name, value, location_of(value) or at)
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


def _check(name: str, written: str, at: Location, *, is_expression: bool = False) -> None:
    if (written, is_expression) in _valid_templates:
        return
    try:
        functions = functions_named(written, is_expression=is_expression)
    except TemplateSyntaxError as error:
        raise PlaybookError(
            f"{name}: this template has a syntax error: {error.message}",
            at=_line_location(at, written, error.lineno),
            hint=_syntax_hint(written),
        ) from None
    for kind, function, line in functions:
        try:
            _check_function(name, kind, function, at)
        except PlaybookError as error:
            error.at = _line_location(at, written, line)  # It reads the file.
            raise
    _valid_templates.add((written, is_expression))


def _check_function(name: str, kind: str, function: str, at: Location) -> None:
    if kind == "lookup":
        check_lookup(name, function, at)
        return
    environment = native_environment()
    names: Mapping[str, Any] = environment.filters if kind == "filter" else environment.tests
    try:
        exists = function in names
    except TemplateError as error:
        raise PlaybookError(f"{name}: {error.message}", at=at) from None
    if not exists:
        raise PlaybookError(
            f"{name}: No {kind} named '{function}'",
            at=at,
            hint=how_to_get(function) or did_you_mean(function, names),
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
    except OSError, IndexError, UnicodeDecodeError:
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

"""Render keywords, and convert values to booleans and numbers. ``omit`` means "not set"."""

from collections.abc import Mapping
from typing import Any

from provision.agent.spec import FALSE_WORDS, TRUE_WORDS
from provision.errors import InventoryError, Location, TaskFailed
from provision.located import OMIT, location_of
lazy from provision.templating import Scope, Templar


def as_bool(value: Any) -> bool:
    """Convert a value to a boolean as Ansible does. None and "" are false.

    Raises:
        InventoryError: The value is neither true nor false.
    """
    if isinstance(value, bool):
        return value
    if value is None:
        return False
    word = str(value).strip().lower()
    if word in TRUE_WORDS:
        return True
    if word in FALSE_WORDS or word == "":
        return False
    raise InventoryError(f"{value!r} is neither true nor false", at=location_of(value))


def variable_value(name: str, variables: Mapping[str, Any], default: Any = None) -> Any:
    """Return a variable that configures the runner, or ``default`` if it is unset or ``omit``."""
    if name not in variables:
        return default
    value = variables[name]
    return default if value is OMIT else value


def render_keyword(value: Any, scope: Scope, templar: Templar, at: Location | None = None) -> Any:
    """Render a keyword. Return None if it is not set, or is ``omit``. Raises TemplateError."""
    rendered = templar.render(value, scope, at=at)
    return None if rendered is OMIT else rendered


def render_bool(value: Any, scope: Scope, templar: Templar, default: bool = False) -> bool:
    """Render a keyword that holds a boolean. Return ``default`` if the keyword is not set.

    Raises:
        TemplateError: The template cannot be rendered.
        InventoryError: The value is neither true nor false.
    """
    if value is None:
        return default
    if isinstance(value, bool):
        return value
    rendered = templar.render(value, scope)
    return default if rendered is OMIT else as_bool(rendered)


def render_number(
    name: str, value: Any, scope: Scope, templar: Templar, at: Location | None
) -> float | None:
    """Render a keyword that holds a number. Return None if the keyword is not set.

    Raises:
        TemplateError: The template cannot be rendered.
        TaskFailed: The value is not a number.
    """
    if value is None:
        return None
    rendered = templar.render(value, scope, at=at)
    if rendered is OMIT:
        return None
    try:
        return float(rendered)
    except TypeError, ValueError:
        raise TaskFailed(f"{name}: {rendered!r} is not a number", at=at) from None

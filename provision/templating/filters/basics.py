"""Filters for default values, booleans and types."""

from collections.abc import Callable
from typing import Any

from provision.located import LocatedDict, LocatedList, LocatedStr
from provision.templating.lazy import LazyDict
from provision.templating.undefined import Undefined, UndefinedVariable, takes_undefined

_TRUE = frozenset({"yes", "on", "true", "1", "y", "t"})


@takes_undefined
def default(value: Any, default_value: Any = "", boolean: bool = False) -> Any:
    """Return the value, or the default if the value is undefined.

    If ``boolean`` is true, the default also replaces a falsy value.
    """
    if isinstance(value, Undefined):
        if value.broken:
            value.use()
        return default_value
    return default_value if boolean and not value else value


@takes_undefined
def mandatory(value: Any, msg: str | None = None) -> Any:
    """Return the value. Raises an error if it is undefined."""
    if isinstance(value, Undefined):
        if msg is not None:
            raise UndefinedVariable(str(msg))
        value.use()
    return value


def to_bool(value: Any) -> bool:
    """Return whether a value means yes: True, 1, or "yes", "on" or "true" in any case."""
    if isinstance(value, bool):
        return value
    if isinstance(value, str):
        return value.strip().lower() in _TRUE
    return value == 1 if isinstance(value, int | float) else False


@takes_undefined
def ternary(value: Any, true_val: Any, false_val: Any, none_val: Any = None) -> Any:
    """Return ``true_val`` if the value is truthy, or ``false_val`` otherwise.

    If the value is None and ``none_val`` is given, return ``none_val`` instead. The unused values
    may be undefined.
    """
    if isinstance(value, Undefined):
        return value
    if value is None and none_val is not None:
        return none_val
    return true_val if bool(value) else false_val


@takes_undefined
def type_debug(value: Any) -> str:
    """Return the name of a value's type."""
    for own_type, name in ((LocatedStr, "str"), (LazyDict, "dict"), (LocatedDict, "dict")):
        if isinstance(value, own_type):
            return name
    return "list" if isinstance(value, LocatedList) else type(value).__name__


def undef(hint: str | None = None) -> Undefined:
    """Return an undefined value whose error message is ``hint``."""
    return Undefined(hint=hint or "a mandatory variable has not been overridden")


BASICS: dict[str, Callable[..., Any]] = {
    "default": default,
    "d": default,
    "mandatory": mandatory,
    "bool": to_bool,
    "ternary": ternary,
    "type_debug": type_debug,
}

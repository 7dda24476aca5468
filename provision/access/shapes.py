"""Check that the JSON from a node fits a type, such as ``list[docker_types.Task]``.

A type consists of TypedDicts, ``list``, ``dict``, ``tuple``, scalars and ``object``, each of which
may be optional. The check never copies or changes a value, and ignores unknown keys.
"""

from collections.abc import Callable
from functools import cache
from types import NoneType
from typing import Any, Union, get_args, get_origin, get_type_hints, is_typeddict

_WORDS = {
    str: "a string", int: "an integer", bool: "a boolean", list: "a list", dict: "an object",
}  # fmt: skip

type _Check = Callable[[Any], str]
"""Returns "" for a value that fits, or else a path and its problem: ``.Spec is missing``."""


def mismatch(shape: Any, value: object) -> str:
    """Return which key of a value does not fit a type, or "". It never shows a value."""
    problem = _check_for(shape)(value)
    return f"it{problem}" if problem.startswith(" ") else problem.removeprefix(".")


@cache
def _check_for(shape: Any) -> _Check:
    origin, arguments = get_origin(shape), get_args(shape)
    if is_typeddict(shape):
        return _check_keys(shape)
    if origin is Union:
        (inner,) = set(arguments) - {NoneType}
        check = _check_for(inner)
        return lambda value: "" if value is None else check(value)
    if origin in (list, dict):
        return _check_entries(origin, _check_for(arguments[-1]))
    if origin is tuple:
        return _check_positions([_check_for(argument) for argument in arguments])
    problem = "" if shape is object else f" is not {_WORDS[shape]}"
    return lambda value: "" if isinstance(value, shape) else problem


def _check_keys(shape: Any) -> _Check:
    checks = [(key, _check_for(hint)) for key, hint in get_type_hints(shape).items()]
    required = shape.__required_keys__

    def check(value: Any) -> str:
        if not isinstance(value, dict):
            return " is not an object"
        for key, check_part in checks:
            if key in value:
                if problem := check_part(value[key]):
                    return f".{key}{problem}"
            elif key in required:
                return f".{key} is missing"
        return ""

    return check


def _check_entries(kind: type, check_entry: _Check) -> _Check:
    def check(value: Any) -> str:
        if type(value) is not kind:
            return f" is not {_WORDS[kind]}"
        entries: Any = value
        for key, entry in entries.items() if kind is dict else enumerate(entries):
            if problem := check_entry(entry):
                return f"[{key!a:.80}]{problem}"
        return ""

    return check


def _check_positions(checks: list[_Check]) -> _Check:
    def check(value: Any) -> str:
        if not isinstance(value, list) or len(value) != len(checks):
            return f" is not a list of {len(checks)} values"
        for index, check_entry in enumerate(checks):
            if problem := check_entry(value[index]):
                return f"[{index}]{problem}"
        return ""

    return check

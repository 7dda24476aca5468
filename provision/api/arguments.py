"""Read the arguments of the API. Each function raises UsageError for a wrong value."""

import json
import os
from collections.abc import Callable, Mapping
from typing import Any

from provision.cluster.model import sizes
from provision.errors import UsageError


def text(name: str, value: object) -> str:
    """Return a value that can be an argument of a command."""
    if not isinstance(value, str) or "\0" in value:
        raise _wrong(name, value, "one string")
    return value


def path(name: str, value: object) -> str:
    """Return a path as text."""
    return text(name, os.fspath(value) if isinstance(value, os.PathLike) else value)


def as_json(variables: Mapping[str, Any] | None) -> str:
    """Return variables as JSON, with paths as text. Raises UsageError for other objects."""
    try:
        mapping = dict(variables or {})
    except TypeError, ValueError:
        raise UsageError(
            f"variables cannot be of type {type(variables).__name__}", hint="pass a dictionary"
        ) from None
    try:
        return json.dumps(mapping, default=os.fspath, ensure_ascii=False)
    except (TypeError, ValueError) as error:
        raise UsageError(
            f"the variables cannot be converted to JSON: {error}",
            hint="use only text, paths, numbers, booleans, None, lists and dictionaries",
        ) from None


def pattern(limit: str | None) -> str | None:
    """Return a limit. A list of hosts that turned out empty must not select all of them."""
    if limit is not None and not text("limit", limit).strip():
        raise UsageError("the limit is empty", hint="name some hosts, or use None for all")
    return limit


def request_values(**arguments: object) -> dict[str, Any]:
    """Return the fields of ``ClusterRequest`` for arguments in any form that `up` takes."""
    return {
        "has_consul" if name == "consul" else name: _READERS[name](name, value)
        for name, value in arguments.items()
        if value is not None
    }


def _count(name: str, value: object) -> int:
    try:
        return int(str(value))
    except ValueError:
        raise _wrong(name, value, "a whole number") from None


def _switch(name: str, value: object) -> bool:
    if value not in (True, False):
        raise _wrong(name, value, "True or False")
    return bool(value)


def _wrong(name: str, value: object, expected: str) -> UsageError:
    return UsageError(f"{name} cannot be {value!r}", hint=f"pass {expected}")


_READERS: dict[str, Callable[[str, object], object]] = {
    "nodes": _count,
    "managers": _count,
    "cpus": lambda name, value: sizes.cpu_count(value),
    "memory": lambda name, value: sizes.memory_mib(value),
    "release": lambda name, value: str(value),
    "consul": _switch,
}

"""Read the arguments of the API. Each function raises UsageError for a wrong value."""

import os
from collections.abc import Callable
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

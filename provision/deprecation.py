"""Tell users that they use an old spelling, which keeps working."""

from __future__ import annotations

import functools
import re
from collections.abc import Callable
from typing import Any, TypeVar

from provision.notices import Notice, announce, as_notice

_Callable = TypeVar("_Callable", bound=Callable[..., Any])

_reported: set[str] = set()


def warn(old: str, new: str) -> None:
    """Print one line on stderr that names the new spelling, once per process.

    Python hides a DeprecationWarning by default, and `-W error` would turn it into a failure.
    """
    if old not in _reported:
        _reported.add(old)
        announce(Notice.warning(f"`{old}` is deprecated; use `{new}`"))


def is_deprecation(line: str) -> bool:
    """Return whether ``warn`` has printed a line."""
    notice = as_notice(line)
    if notice is None or not notice.is_warning:
        return False
    return re.match("`.+` is deprecated", notice.message) is not None


def keywords(
    convert: Callable[[dict[str, Any]], None] | None = None, /, **renames: str
) -> Callable[[_Callable], _Callable]:
    """Let a function, or the constructor of a class, accept keyword arguments by their old names.

    Parameters:
        convert: replaces the old keyword arguments that need more than a new name.
        renames: maps each old name to the new one, or to "" if the argument is now ignored.
    """

    def decorate(function: Any) -> Any:
        if isinstance(function, type):
            function.__init__ = decorate(function.__init__)  # type: ignore[misc]
            return function
        name = function.__qualname__.removesuffix(".__init__")

        @functools.wraps(function)
        def call(*args: Any, **kwargs: Any) -> Any:
            if old_names := renames.keys() & kwargs:
                for old in sorted(old_names):
                    warn(f"{name}({old}=)", f"{name}({renames[old] and renames[old] + '='})")
                    if renames[old] in kwargs:
                        raise TypeError(f"{name}() got both '{old}' and '{renames[old]}'")
                if convert:
                    convert(kwargs)
                kwargs = {renames.get(key, key): value for key, value in kwargs.items()}
                kwargs.pop("", None)
            return function(*args, **kwargs)

        vars(call)["old_keywords"] = renames
        return call

    return decorate


def attribute(new: str) -> Any:
    """Return a class attribute that stands for the method or attribute ``new``."""
    return _OldAttribute(new)


class _OldAttribute:
    def __init__(self, new: str) -> None:
        self.new_name = new

    def __set_name__(self, owner: type, name: str) -> None:
        self._names = (f"{owner.__name__}.{name}", f"{owner.__name__}.{self.new_name}")

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is None:  # Tools such as dataclasses and mock look at all attributes.
            return getattr(owner, self.new_name, self)
        warn(*self._names)
        return getattr(instance, self.new_name)

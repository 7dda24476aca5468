"""Placeholders for undefined variables and for values that could not be rendered.

A placeholder raises its error only when it is used, so that ``{{ a.b.c | default(1) }}`` works
and an unused branch costs nothing. Most filters return a placeholder unchanged.
"""

from collections.abc import Callable
from functools import cached_property
from typing import Any, NoReturn, Self

import jinja2
from jinja2.runtime import StrictUndefined
from jinja2.utils import missing

from provision.errors import Location, TemplateError


class UndefinedVariable(TemplateError):
    """A variable, attribute or item that does not exist was used."""

    def hinted_by(self, find_hint: Callable[[], str | None]) -> Self:
        """Compute the hint only if it is read. That is slow, and ``default`` drops most errors."""
        self._find_hint = find_hint
        del self.hint
        return self

    @cached_property
    def hint(self) -> str | None:  # type: ignore[override]
        hint = self._find_hint()
        return self.at.hide(hint) if hint and self.at else hint


class Undecryptable(TemplateError):
    """An encrypted variable was used, but there is no password for it.

    Parameters:
        ciphertext: the encrypted text, which the filter ``unvault`` can decrypt.
    """

    def __init__(
        self, message: str, ciphertext: str, *, at: Location | None, hint: str | None
    ) -> None:
        super().__init__(message, at=at, hint=hint)
        self.ciphertext = ciphertext


class UndefinedUse(jinja2.UndefinedError):
    """Raised inside a template when it uses an undefined value.

    Parameters:
        name: the variable or attribute; None if the template called ``undef()``.
        owner: the value without this attribute; ``missing`` for a variable.
    """

    def __init__(self, message: str, name: Any, owner: Any) -> None:
        super().__init__(message)
        self.name = name
        self.owner = owner


class Undefined(StrictUndefined):
    """The placeholder for an undefined value and for all of its attributes and items."""

    __slots__ = ()

    def __init__(
        self,
        hint: str | None = None,
        obj: Any = missing,
        name: str | None = None,
        exc: Any = None,
    ) -> None:
        def use(message: str) -> UndefinedUse:
            return UndefinedUse(message, name, obj)

        super().__init__(hint, obj, name, exc if isinstance(exc, _Captured) else use)  # type: ignore[arg-type]

    @property
    def failure(self) -> TemplateError | None:
        """The error, if this stands for a value that could not be rendered."""
        captured: Any = self._undefined_exception
        return captured.failure if isinstance(captured, _Captured) else None

    @property
    def broken(self) -> bool:
        """Whether this is an error that ``default`` must not hide."""
        failure = self.failure
        return failure is not None and not isinstance(failure, UndefinedVariable)

    def use(self) -> NoReturn:
        """Raise the error."""
        self._fail_with_undefined_error()

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):
            raise AttributeError(name)
        return self

    def __getitem__(self, key: Any) -> Any:
        return self

    def __repr__(self) -> str:
        # The text of a list or mapping contains the representations of its items.
        self.use()


def takes_undefined[Function: Callable[..., Any]](function: Function) -> Function:
    """Mark a filter or test that accepts undefined values."""
    function.takes_undefined = True  # type: ignore[attr-defined]
    return function


class _Captured:
    def __init__(self, failure: TemplateError) -> None:
        self.failure = failure

    def __call__(self, message: str) -> TemplateError:
        return self.failure


def error_placeholder(failure: TemplateError) -> Undefined:
    """Return a placeholder for a value that could not be rendered."""
    return Undefined(hint=failure.message, exc=_Captured(failure))

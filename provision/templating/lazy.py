"""Wrap values so that their templates are rendered on access, and convert them to plain data.

``a: {x: 1, y: "{{ a.x }}"}`` works because access to ``a`` renders neither of its values.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Protocol

import jinja2
from jinja2.utils import missing

from provision.errors import TemplateError
from provision.located import LocatedStr
from provision.templating.undefined import Undefined, UndefinedUse
from provision.templating.values import OMIT, is_template, unsafe


class SupportsEvaluate(Protocol):
    """Evaluates templates, as ``Scope`` does."""

    def evaluate(self, text: str) -> Any: ...


class LazyDict(dict[Any, Any]):
    """A copy of a mapping that renders each value in a scope on first access."""

    def __init__(self, raw: Mapping[Any, Any], scope: SupportsEvaluate) -> None:
        super().__init__(raw)
        self._scope = scope
        self._pending = {
            key for key, value in raw.items() if not isinstance(value, bool | int | float | None)
        }

    def __getitem__(self, key: Any) -> Any:
        if key in self._pending:
            value = self._render(key)
            super().__setitem__(key, value)
            self._pending.discard(key)
            return value
        return super().__getitem__(key)

    def _render(self, key: Any) -> Any:
        return wrap(super().__getitem__(key), self._scope)

    def __setitem__(self, key: Any, value: Any) -> None:
        super().__setitem__(key, value)
        self._pending.discard(key)

    def _all(self) -> LazyDict:
        for key in list(self._pending):
            self[key]
        return self

    # Overridden so that dict(), {**x} and json read the values instead of copying storage.
    def __iter__(self) -> Iterator[Any]:
        return super().__iter__()

    def get(self, key: Any, default: Any = None) -> Any:
        return self[key] if key in self else default

    def items(self) -> Any:
        return dict.items(self._all())

    def values(self) -> Any:
        return dict.values(self._all())

    def copy(self) -> dict[Any, Any]:
        return dict(dict.items(self._all()))

    def pop(self, key: Any, *default: Any) -> Any:
        self._all()
        return super().pop(key, *default)

    def popitem(self) -> tuple[Any, Any]:
        self._all()
        return super().popitem()

    def setdefault(self, key: Any, default: Any = None) -> Any:
        if key not in self:
            self[key] = default
        return self[key]

    def update(self, *args: Any, **kwargs: Any) -> None:
        for key, value in dict(*args, **kwargs).items():
            self[key] = value

    def __eq__(self, other: object) -> bool:
        return dict.__eq__(self._all(), other._all() if isinstance(other, LazyDict) else other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    __hash__ = None

    def __or__(self, other: Any) -> dict[Any, Any]:
        return self.copy() | dict(other)

    def __ror__(self, other: Any) -> Any:
        return dict(other) | self.copy()

    def __repr__(self) -> str:
        return repr(finalize(self))


def wrap(value: Any, scope: SupportsEvaluate) -> Any:
    """Return a raw value as expressions see it: rendered, or a container that renders lazily."""
    if type(value) is str:
        return value
    if isinstance(value, str):
        return scope.evaluate(value) if is_template(value) else value
    if isinstance(value, dict):
        return value if isinstance(value, LazyDict) else LazyDict(value, scope)
    if isinstance(value, list | tuple):
        return [rendered for item in value if (rendered := wrap(item, scope)) is not OMIT]
    return value


def finalize(value: Any, undefined: Callable[[Undefined], Any] = Undefined.use) -> Any:
    """Return plain data: dicts, lists and scalars without undefined, omitted or lazy values.

    Remaining templates, such as keys of mappings, are marked so that they are never rendered.

    Parameters:
        undefined: returns the replacement for an undefined value, or raises an error.

    Raises:
        TemplateError: a value is undefined or could not be rendered.
    """
    return _finalize(value, (), undefined)


def _finalize(
    value: Any, ancestor_ids: tuple[int, ...], undefined: Callable[[Undefined], Any]
) -> Any:
    if type(value) is str:
        return value
    if isinstance(value, str):
        return unsafe(value) if isinstance(value, LocatedStr) else str.__str__(value)
    if value is None or isinstance(value, bool | int | float):
        return value
    if isinstance(value, Undefined):
        return undefined(value)
    if isinstance(value, jinja2.Undefined):
        raise UndefinedUse("an 'if' without 'else' has no value here", None, missing)
    if callable(value):
        raise TemplateError("the expression returns a function", hint="add () to call it")
    if isinstance(value, Mapping):
        if id(value) in ancestor_ids:
            return OMIT
        visited_ids = (*ancestor_ids, id(value))
        pairs = ((key, _finalize(value[key], visited_ids, undefined)) for key in list(value))
        return {
            _finalize(key, (), undefined) if isinstance(key, str) else key: plain
            for key, plain in pairs
            if plain is not OMIT
        }
    if isinstance(value, bytes | bytearray | memoryview):
        return value
    if isinstance(value, Iterable):
        if id(value) in ancestor_ids:
            return OMIT
        visited_ids = (*ancestor_ids, id(value))
        return [
            plain
            for item in value
            if (plain := _finalize(item, visited_ids, undefined)) is not OMIT
        ]
    return value

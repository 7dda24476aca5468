"""The values that plugins receive and return.

As under Ansible, a mapping renders only the values that a plugin reads. Most of ``hostvars`` is
never read, and some of it cannot be rendered, such as a variable that needs another host's facts.
"""

import contextlib
import functools
from collections.abc import Callable, Iterator, Mapping
from importlib import import_module
from typing import Any

from yaml.representer import Representer, SafeRepresenter

from provision.errors import TemplateError
from provision.located import is_trusted
from provision.templating.lazy import LazyDict, finalize
from provision.templating.scope import Scope
from provision.templating.values import OMIT

Convert = Callable[[Any], Any]


class _OnDemand(LazyDict):
    """A plugin's copy of a mapping. Reading a value that is undefined raises its error."""

    def __init__(self, source: Mapping[Any, Any], convert: Convert) -> None:
        keys = [without_marks(key) for key in source]
        dict.__init__(self, dict.fromkeys(keys))
        self._pending = set(keys)
        self._source = source
        self._convert = convert

    def _render(self, key: Any) -> Any:
        return self._convert(self.unread(key))

    def unread(self, key: Any) -> Any:
        source = self._source
        return source.lookup(key) if isinstance(source, Scope) else source[key]

    def _all(self) -> LazyDict:
        for key in list(self._pending):
            if self[key] is OMIT:
                del self[key]
        return self

    def __delitem__(self, key: Any) -> None:
        super().__delitem__(key)
        self._pending.discard(key)

    def __reduce__(self) -> tuple[Any, ...]:
        return dict, (self.copy(),)


_OnDemand.__name__ = "dict"  # The functions of JMESPath recognize a mapping by this name.
for _representer in (SafeRepresenter, Representer):
    _representer.add_representer(_OnDemand, SafeRepresenter.represent_dict)


def for_plugin(value: Any, text: Callable[[str], str] = str) -> Any:
    """Return a copy of a value with built-in types, without the marks that make text a template.

    Parameters:
        text: converts each string instead.
    """
    if isinstance(value, str):
        return text(value)
    if isinstance(value, Mapping):
        return _OnDemand(value, lambda item: for_plugin(item, text))
    if isinstance(value, list | tuple):
        return [for_plugin(item, text) for item in value if item is not OMIT]
    return without_marks(finalize(value))


def with_trust(value: Any) -> Any:
    """Like ``for_plugin``, but with ansible-core's mark on the user's own text.

    Plugins can evaluate the user's text as an expression. Text from nodes gets no such mark.
    """
    mark = import_module("ansible._internal._datatag._tags").TrustedAsTemplate().tag

    def text(part: str) -> str:
        return mark(str(part)) if is_trusted(finalize(part)) else str(part)

    return for_plugin(value, text)


def returned(value: Any) -> Any:
    """Return the result of a filter. What the filter has not read may still be undefined."""
    if isinstance(value, _OnDemand):
        return {
            key: value.unread(key) if key in value._pending else returned(value[key])
            for key in value
        }
    if isinstance(value, dict):
        return {without_marks(key): returned(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [returned(item) for item in value]
    return without_marks(value)


def without_marks(value: Any) -> Any:
    """Return a value without ansible-core's marks, such as the origin of a string."""
    if type(value) is str:
        return value
    for kind in (str, int, float):
        if isinstance(value, kind):
            return value if isinstance(value, bool) else kind(value)
    if isinstance(value, dict):
        return {without_marks(key): without_marks(item) for key, item in value.items()}
    return [without_marks(item) for item in value] if isinstance(value, list | tuple) else value


class Variables(Mapping[str, Any]):
    """The variables as foreign plugins see them. Each is rendered on first access.

    Later accesses return the same object, since some plugins change it.
    """

    def __init__(self, scope: Scope) -> None:
        self._scope = scope
        self._rendered: dict[str, Any] = {}

    def __getitem__(self, key: str) -> Any:
        if key not in self._rendered:
            self._rendered[key] = self._render(key)
        return self._rendered[key]

    def _render(self, key: str) -> Any:
        """Return plain data where that is cheap, because ansible-core warns of other types."""
        value = self._scope.lookup(key)
        if isinstance(value, dict):
            with contextlib.suppress(TemplateError):
                return without_marks(self._scope[key])
        if isinstance(value, Mapping):
            return for_plugin(value)
        return without_marks(self._scope[key])

    def __iter__(self) -> Iterator[str]:
        return iter(self._scope)

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def copy(self) -> dict[str, Any]:
        """Return the variables that can be rendered."""
        rendered = {}
        for key in self:
            with contextlib.suppress(TemplateError):
                rendered[key] = self[key]
        return rendered


@functools.cache
def accept_in_ansibles_templates(*other_types: type) -> None:
    """Let ansible-core's templates read variables that provision renders on use.

    Its templar takes only plain dicts, for which provision would have to render every variable.
    """
    jinja: Any = import_module("ansible._internal._templating._jinja_bits")
    flatten = jinja._flatten_and_lazify_vars

    def layers_of(mapping: Any) -> Any:
        return [mapping] if isinstance(mapping, Variables) else flatten(mapping)

    jinja._flatten_and_lazify_vars = layers_of
    containers = import_module("ansible._internal._templating._lazy_containers")
    containers.register_known_types(Variables, _OnDemand, *other_types)

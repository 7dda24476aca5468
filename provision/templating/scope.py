"""Variables as expressions see them. Each is rendered once, on first use.

A child scope (for a loop item or a task's vars) shares the values that its parent has rendered,
except for variables that depend on a name which the child defines.
"""

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol

from jinja2.utils import missing

from provision.errors import Location, TemplateError
from provision.inventory.vault import Vault
from provision.located import location_of
from provision.templating.lazy import wrap
from provision.templating.names import CONTROLLER, names_mentioned, names_used
from provision.templating.reads import current
from provision.templating.undefined import error_placeholder
from provision.templating.values import OMIT
lazy from provision.agent.guard.password_store import PasswordStore

_UNKNOWN = object()
_VOLATILE = frozenset({CONTROLLER, "hostvars"})
"""What can change while a scope is in use. The variables of other hosts can contain anything."""


class Secrets(Protocol):
    """The values that a run hides in its output."""

    def add(self, secrets: Iterable[str]) -> None: ...

    def hide(self, value: Any) -> Any: ...

    def mask(self, text: str, placeholder: str) -> str: ...


class Renderer(Protocol):
    """The methods of ``Templar`` that scopes and lookups need."""

    @property
    def vault(self) -> Vault | None: ...

    @property
    def secrets(self) -> Secrets | None: ...

    @property
    def settings(self) -> Mapping[str, Any]: ...

    @property
    def password_store(self) -> PasswordStore | None: ...

    def evaluate(self, text: str, scope: Scope, *, at: Location | None = None) -> Any: ...

    def settle(
        self, value: Any, scope: Scope, source: str = "", *, at: Location | None = None
    ) -> Any: ...

    def render_file_value(self, text: str, scope: Scope, *, name: str) -> Any: ...


class _Trail(threading.local):
    """The variables that are being rendered, outermost first."""

    def __init__(self) -> None:
        self.steps: list[tuple[Scope, str]] = []


_trail = _Trail()

Implied = Callable[[str, "Scope"], Any]


class Scope(Mapping[str, Any]):
    """A read-only view of raw variables with their templates rendered.

    Create it with ``Templar.scope``. Values are cached: create a new scope when raw values change.
    Only variables that use nothing but pure functions are cached (``provision.templating.purity``).

    Parameters:
        search: folders for relative paths in lookups and includes.
        at: the location for errors in values without a location.
        implied: returns what expressions get for a name that no variable has, or ``missing``.
        action: the module of the task that has these variables, if there is one.
    """

    def __init__(
        self,
        templar: Renderer,
        raw: Mapping[str, Any],
        parent: Scope | None = None,
        search: Sequence[Path] = (),
        at: Location | None = None,
        implied: Implied | None = None,
        action: str = "",
    ) -> None:
        self.templar = templar
        self.action = action
        self.implied = implied
        self.parent = parent
        self.search = tuple(search)
        self.at = at
        self._raw = raw
        self._rendered: dict[str, Any] = {}
        self._final: dict[str, Any] = {}
        self._uses: dict[str, frozenset[str] | None] = {}

    def child(self, extra: Mapping[str, Any]) -> Scope:
        """Return a scope with more variables on top of this one, which stays unchanged."""
        return Scope(self.templar, extra, self, self.search, self.at, self.implied, self.action)

    def fresh(self) -> Scope:
        """Return a copy with nothing rendered yet, so that changes to its values stay separate."""
        parent = self.parent and self.parent.fresh()
        return Scope(
            self.templar, self._raw, parent, self.search, self.at, self.implied, self.action
        )

    def __getitem__(self, key: str) -> Any:
        """Return the value of a variable as plain data.

        Raises:
            KeyError: the variable does not exist.
            TemplateError: the variable cannot be rendered.
        """
        if key in self._final:
            if (reads := current.reads) is not None:
                reads.variables.add((self, key))
            return self._final[key]
        value = self.lookup(key)
        if value is missing:
            raise KeyError(key)
        plain = self.templar.settle(value, self, at=location_of(self._find(key)))
        if key in self._rendered:
            self._final[key] = plain
        return plain

    def __contains__(self, key: object) -> bool:
        return key in self._raw or (self.parent is not None and key in self.parent)

    def __iter__(self) -> Iterator[str]:
        yield from self._raw
        if self.parent is not None:
            yield from (key for key in self.parent if key not in self._raw)

    def __len__(self) -> int:
        return sum(1 for _ in self)

    # Compare by identity: comparing scopes as mappings would render every variable in both.
    __eq__ = object.__eq__
    __hash__ = object.__hash__

    def __repr__(self) -> str:
        return f"Scope({len(self)} variables)"

    def raw(self, key: str, default: Any = None) -> Any:
        """Return a variable without rendering it."""
        value = self._find(key)
        return default if value is missing else value

    def lookup(self, key: str) -> Any:
        """Return a variable as expressions see it, possibly a lazy container or a placeholder.

        Returns:
            ``jinja2.utils.missing`` if there is no such variable.
        """
        if (reads := current.reads) is not None:
            reads.variables.add((self, key))
        rendered = self._rendered.get(key, _UNKNOWN)
        if rendered is not _UNKNOWN:
            return rendered
        home = self._home(key)
        if home is None:
            value = {"vars": self, "omit": OMIT}.get(key, missing)
            return self.implied(key, self) if value is missing and self.implied else value
        value = self._render(key) if home is self else home.lookup(key)
        uses = self.uses(key)
        if uses is not None and uses.isdisjoint(_VOLATILE):
            self._rendered[key] = value
        return value

    def is_rendering(self, key: str) -> bool:
        """Return whether the present expression is a part of a variable's definition."""
        return any(name == key for _, name in _trail.steps)

    def evaluate(self, text: str) -> Any:
        """Evaluate a template string. Return a placeholder if it cannot be rendered."""
        try:
            return self.templar.evaluate(text, self)
        except TemplateError as failure:
            return error_placeholder(failure)

    def uses(self, key: str) -> frozenset[str] | None:
        """Return the names that a variable depends on, directly and indirectly.

        Returns:
            None under the same conditions as ``names_used``.
        """
        names = self._uses.get(key, _UNKNOWN)
        if names is _UNKNOWN:
            names = self._uses[key] = self._trace(key)
        return names  # type: ignore[return-value]

    def mentions(self, names: Iterable[str]) -> set[str]:
        """Return names, and those that are written in their variables, directly and indirectly."""
        all_names = set(names)
        queue = list(all_names)
        while queue:
            new_names = names_mentioned(self._find(queue.pop())) - all_names
            queue.extend(new_names)
            all_names |= new_names
        return all_names

    def _trace(self, key: str) -> frozenset[str] | None:
        if key not in self._raw and self.parent is not None:
            parent_names = self.parent.uses(key)
            if parent_names is None or not any(name in self._raw for name in parent_names):
                return parent_names
        all_names: set[str] = set()
        queue = [key]
        while queue:
            direct_names = names_used(self._find(queue.pop()))
            if direct_names is None:
                return None
            queue.extend(direct_names - all_names)
            all_names |= direct_names
        return frozenset(all_names)

    def _home(self, key: str) -> Scope | None:
        """Return the outermost scope in which a variable has the same value."""
        if key in self._raw:
            return self
        if self.parent is None:
            return None
        home = self.parent._home(key)
        if home is None or not self._raw:
            return home
        uses = self.parent.uses(key)
        if uses is None or any(name in self._raw for name in uses):
            return self
        return home

    def _find(self, key: str) -> Any:
        scope: Scope | None = self
        while scope is not None:
            if key in scope._raw:
                return scope._raw[key]
            scope = scope.parent
        return missing

    def _render(self, key: str) -> Any:
        raw = self._find(key)
        if not isinstance(raw, str | dict | list | tuple):
            return raw
        step = (self, key)
        steps = _trail.steps
        if step in steps:
            cycle = [name for _, name in steps[steps.index(step) :]]
            chain = " -> ".join(f"'{name}'" for name in [*cycle, key])
            return error_placeholder(
                TemplateError(
                    f"Recursive loop detected in template: {chain}",
                    at=getattr(raw, "at", None) or self.at,
                    hint="give one of them another name",
                )
            )
        steps.append(step)
        try:
            return wrap(raw, self)
        finally:
            steps.pop()

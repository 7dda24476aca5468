"""Read templates without rendering them: their parts, and the variables that they use."""

import re
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from typing import Any, NamedTuple

from jinja2 import Environment, nodes
from jinja2.exceptions import TemplateSyntaxError

from provision.located import OPTIONS_PREFIX, VaultText
from provision.templating import disk_cache
from provision.templating.escapes import QuietEnvironment
from provision.templating.header import split_value_header
from provision.templating.once import once
from provision.templating.purity import Purity, purity_of
from provision.templating.values import FallbackTemplate, RenderedList, has_markers, is_template

Part = str | tuple[str, ...]
"""Literal text, or the name of a variable and the attributes that follow it."""

CONTROLLER = "<controller>"
"""Stands for the controller's files among the names that a template uses."""

_VARIABLE = re.compile(r"\{\{\s*([A-Za-z_]\w*)((?:\.[A-Za-z_]\w*)*)\s*\}\}")
_KEYWORDS = frozenset({"true", "false", "none", "True", "False", "None", "not", "self", "super"})
_NO_NAMES: frozenset[str] = frozenset()
_UNPREDICTABLE = frozenset({"vars", "now", "undef", "lipsum"})
_LOOKUPS = frozenset({"lookup", "query", "q"})
_LOADING_NODES = (nodes.Extends, nodes.FromImport, nodes.Import, nodes.Include)
_APPLYING_FILTERS = {
    "map": ("filter", 0),
    "reject": ("test", 0),
    "rejectattr": ("test", 1),
    "select": ("test", 0),
    "selectattr": ("test", 1),
}
"""The kind of function that these filters apply, and the position of its name."""


@lru_cache(maxsize=8192)
def plain_parts(template: str) -> tuple[Part, ...] | None:
    """Split a template that only inserts variables into text (``{{ root }}/etc``).

    Most templates in playbooks are of this kind. Jinja needs 1.5 ms to check and compile each, so
    bypassing it saves 50 ms of CPU time on the 52 tasks of ``benchmarks/converged.py``.

    Returns:
        None for any other template.
    """
    if template.startswith(OPTIONS_PREFIX):
        return None
    # Like Jinja, ignore a newline at the end: a single expression then keeps its type.
    split = _VARIABLE.split(template.removesuffix("\n"))
    parts: list[Part] = []
    for text, name, rest in zip(split[::3], [*split[1::3], ""], [*split[2::3], ""], strict=True):
        if "{" in text or "\r" in text or name in _KEYWORDS:
            return None
        if text:
            parts.append(text)
        if name:
            parts.append((name, *rest.split(".")[1:]))
    return tuple(parts)


def names_used(value: Any, conditions: Iterable[Any] = ()) -> frozenset[str] | None:
    """Return the names of the variables that the templates in raw data use.

    The names include ``CONTROLLER`` if a template reads the controller's files.

    Parameters:
        conditions: expressions without braces, whose names are included.

    Returns:
        None if the result may depend on anything else, such as the time or a plugin.
    """
    if conditions:
        return _union((names_used(value), *map(_names_in_condition, conditions)))
    if isinstance(value, FallbackTemplate):
        return _union((names_in(value), names_used(value.fallback)))
    if isinstance(value, str):
        if not is_template(value):
            return _NO_NAMES
        return None if isinstance(value, VaultText) else names_in(value)
    if isinstance(value, dict):
        value = value.values()
    elif not isinstance(value, (list, tuple)) or type(value) is RenderedList:
        return _NO_NAMES
    return _union(map(names_used, value)) if value else _NO_NAMES


def names_mentioned(value: Any, conditions: Iterable[Any] = ()) -> set[str]:
    """Return the names that are written in templates and conditions, whatever else they use."""
    names: set[str] = set()
    for condition in conditions:
        if isinstance(condition, str):
            names |= _usage(condition, is_expression=not has_markers(condition)).names
    if isinstance(value, FallbackTemplate):
        names |= names_mentioned(value.fallback)
    if isinstance(value, str) and is_template(value):
        names |= _usage(value, is_expression=False).names
    elif isinstance(value, dict | list | tuple):
        for part in value.values() if isinstance(value, dict) else value:
            names |= names_mentioned(part)
    return names


def _names_in_condition(condition: Any) -> frozenset[str] | None:
    if not isinstance(condition, str):
        return _NO_NAMES
    # Braces can produce the text of another expression, whose names are unknown.
    return None if has_markers(condition) else names_in(condition, is_expression=True)


def _union(groups: Iterable[frozenset[str] | None]) -> frozenset[str] | None:
    union = _NO_NAMES
    for names in groups:
        if names is None:
            return None
        if names:
            union |= names
    return union


def names_in(text: str, *, is_expression: bool = False) -> frozenset[str] | None:
    """Return the names that one template uses, including those it defines itself.

    Parameters:
        is_expression: the text has no braces around it.

    Returns:
        None under the same conditions as ``names_used``.
    """
    names, functions, is_complete = _usage(text, is_expression=is_expression)
    if not is_complete:
        return None
    for function in functions:  # not cached, because an included role can replace a function
        purity = purity_of(*function)
        if purity is Purity.UNKNOWN:
            return None
        if purity is Purity.READS_CONTROLLER:
            names |= {CONTROLLER}
    return names


class _Function(NamedTuple):
    """A filter, test or lookup. The name is empty if it is only known while rendering."""

    kind: str
    name: str


class _Usage(NamedTuple):
    """The variables and functions in a template, and whether it uses nothing else."""

    names: frozenset[str] = _NO_NAMES
    functions: frozenset[_Function] = frozenset()
    is_complete: bool = False


@once(8192)
def _usage(text: str, *, is_expression: bool) -> _Usage:
    template = "{{ " + text + " }}" if is_expression else str(text)
    parts = plain_parts(template)
    if parts is not None:
        names = frozenset(part[0] for part in parts if not isinstance(part, str))
        return _Usage(names, is_complete=names.isdisjoint(_UNPREDICTABLE | _LOOKUPS))

    def as_builtin_types() -> tuple[frozenset[str], list[tuple[str, str]], bool]:
        names, functions, is_complete = _parsed_usage(template)
        return names, [(kind, name) for kind, name in functions], is_complete

    purpose = "names in expression" if is_expression else "names"
    file = disk_cache.file_of(text)
    names, functions, is_complete = disk_cache.cached(purpose, text, file, as_builtin_types)
    return _Usage(names, frozenset(map(_Function._make, functions)), is_complete)


def _parsed_usage(text: str) -> _Usage:
    try:
        tree = _parse(text)
    except TemplateSyntaxError:  # Values can still be valid, because they have no escapes.
        return _Usage()
    loaded = [node.name for node in tree.find_all(nodes.Name) if node.ctx == "load"]
    lookups = [call for call in tree.find_all(nodes.Call) if _is_lookup(call)]
    functions = {_lookup_of(call) for call in lookups}
    for filter_ in tree.find_all(nodes.Filter):
        functions.update(_applied_by(filter_.name, filter_.args, filter_.dyn_args is not None))
    functions.update(_Function("test", test.name) for test in tree.find_all(nodes.Test))
    passes_lookup_on = sum(name in _LOOKUPS for name in loaded) > len(lookups)
    loads_template = tree.find(_LOADING_NODES) is not None  # type: ignore[arg-type]
    is_complete = _UNPREDICTABLE.isdisjoint(loaded) and not passes_lookup_on and not loads_template
    return _Usage(frozenset(loaded), frozenset(functions), is_complete)


def functions_named(text: str, *, is_expression: bool = False) -> list[tuple[str, str, int]]:
    """Return the kind, name and line of each filter, test and lookup that a template names.

    Parameters:
        is_expression: the text has no braces around it.

    Raises:
        TemplateSyntaxError: the text is not a valid template.
    """
    template = "{{ " + text + " }}" if is_expression else str(text)
    if plain_parts(template) is not None:
        return []
    purpose = "functions in expression" if is_expression else "functions"
    file = disk_cache.file_of(text)
    return disk_cache.cached(purpose, text, file, lambda: list(_parsed_functions(template)))


def _parsed_functions(template: str) -> Iterator[tuple[str, str, int]]:
    for node in _parse(template).find_all((nodes.Filter, nodes.Test, nodes.Call)):
        if isinstance(node, nodes.Filter):
            yield "filter", node.name, node.lineno
        elif isinstance(node, nodes.Test):
            yield "test", node.name, node.lineno
        elif isinstance(node, nodes.Call) and _is_lookup(node):
            name = node.args[0] if node.args else None
            if isinstance(name, nodes.Const):
                yield "lookup", str(name.value), node.lineno


def _is_lookup(call: nodes.Call) -> bool:
    return isinstance(call.node, nodes.Name) and call.node.name in _LOOKUPS


def _lookup_of(call: nodes.Call) -> _Function:
    """Return the lookup of a call. It is unknown if the arguments contain further templates."""
    has_templates = any(has_markers(str(text.value)) for text in call.find_all(nodes.Const))
    return _Function("lookup", "" if has_templates else _constant(call.args[:1]))


def _applied_by(name: str, args: Sequence[nodes.Expr], has_more_args: bool) -> Iterator[_Function]:
    """Yield a filter, and the functions that it applies if it is one like ``map`` or ``select``."""
    yield _Function("filter", name)
    applied = _APPLYING_FILTERS.get(name.rpartition(".")[2])
    if applied is None:
        return
    kind, position = applied
    if len(args) <= position and not has_more_args:
        return
    inner_name = _constant(args[position:])
    if kind == "filter":
        yield from _applied_by(inner_name, args[position + 1 :], has_more_args)
    else:
        yield _Function(kind, inner_name)


def _constant(args: Sequence[nodes.Expr]) -> str:
    """Return the first argument if it is a constant, or else ""."""
    return str(args[0].value) if args and isinstance(args[0], nodes.Const) else ""


def _parse(template: str) -> nodes.Template:
    body, options = split_value_header(template)
    # An empty line takes the place of the header, so that the numbers of the lines stay right.
    return _parser(options).parse(f"\n{body}" if options else body)


@once(64)
def _parser(options: tuple[tuple[str, Any], ...]) -> Environment:
    """Return an environment that only parses, and therefore needs no filters."""
    return QuietEnvironment(**dict(options))

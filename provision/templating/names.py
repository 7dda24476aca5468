"""Read templates without rendering them: their parts, and the variables that they use."""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import lru_cache
from typing import Any

from jinja2 import Environment, nodes
from jinja2.exceptions import TemplateSyntaxError

from provision.located import VaultText
from provision.templating.escapes import QuietEnvironment
from provision.templating.once import once
from provision.templating.values import has_markers, is_template

Part = str | tuple[str, ...]
"""Literal text, or the name of a variable and the attributes that follow it."""

_VARIABLE = re.compile(r"\{\{\s*([A-Za-z_]\w*)((?:\.[A-Za-z_]\w*)*)\s*\}\}")
_KEYWORDS = frozenset({"true", "false", "none", "True", "False", "None", "not", "self", "super"})
_NO_NAMES: frozenset[str] = frozenset()
_UNPREDICTABLE = frozenset({"vars", "lookup", "query", "q", "now", "undef"})
_UNPREDICTABLE_FILTERS = frozenset({"random", "shuffle", "password_hash", "fileglob"})


@lru_cache(maxsize=8192)
def plain_parts(template: str) -> tuple[Part, ...] | None:
    """Split a template that only inserts variables into text (``{{ root }}/etc``).

    Most templates in playbooks are of this kind. Jinja needs 1.5 ms to check and compile each, so
    bypassing it saves 50 ms of CPU time on the 52 tasks of ``benchmarks/converged.py``.

    Returns:
        None for any other template.
    """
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

    Parameters:
        conditions: expressions without braces, whose names are included.

    Returns:
        None if the names cannot be known before rendering, for example because of a lookup.
    """
    if conditions:
        return _union((names_used(value), *map(_names_in_condition, conditions)))
    if isinstance(value, str):
        if not is_template(value):
            return _NO_NAMES
        return None if isinstance(value, VaultText) else names_in(str(value))
    if isinstance(value, dict):
        value = value.values()
    elif not isinstance(value, (list, tuple)):
        return _NO_NAMES
    return _union(map(names_used, value)) if value else _NO_NAMES


def _names_in_condition(condition: Any) -> frozenset[str] | None:
    if not isinstance(condition, str):
        return _NO_NAMES
    # Braces can produce the text of another expression, whose names are unknown.
    return None if has_markers(condition) else names_in("{{ " + condition + " }}")


def _union(groups: Iterable[frozenset[str] | None]) -> frozenset[str] | None:
    union = _NO_NAMES
    for names in groups:
        if names is None:
            return None
        if names:
            union |= names
    return union


@once(8192)
def names_in(text: str) -> frozenset[str] | None:
    """Return the names that one template uses, including those it defines itself.

    Returns:
        None under the same conditions as ``names_used``.
    """
    parts = plain_parts(text)
    if parts is not None:
        names = frozenset(part[0] for part in parts if not isinstance(part, str))
        return None if names & _UNPREDICTABLE else names
    try:
        tree = _parser().parse(text)
    except TemplateSyntaxError:
        return _NO_NAMES
    names = frozenset(node.name for node in tree.find_all(nodes.Name) if node.ctx == "load")
    filters = {_filter_name(node).rpartition(".")[2] for node in tree.find_all(nodes.Filter)}
    if names & _UNPREDICTABLE or filters & _UNPREDICTABLE_FILTERS:
        return None
    if next(tree.find_all((nodes.Include, nodes.Import, nodes.FromImport)), None):
        return None
    return names


def _filter_name(node: nodes.Filter) -> str:
    """Return the name of a filter, or of the filter that ``map`` applies."""
    if node.name == "map" and node.args and isinstance(node.args[0], nodes.Const):
        return str(node.args[0].value)
    return node.name


@once(1)
def _parser() -> Environment:
    """Return an environment that only parses, and therefore needs no filters."""
    return QuietEnvironment()

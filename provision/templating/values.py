"""Decide which values are templates, and what stands for a result of ``omit``."""

from typing import Any

from provision.located import OMIT as OMIT
from provision.located import OPTIONS_PREFIX, LocatedStr, VaultText, is_trusted
from provision.located import Omit as Omit

USED_PASSWORDS: set[str] = set()
"""The passwords that lookups have returned and that filters have received. A run hides them."""


class FallbackTemplate(LocatedStr):
    """A template that has the value of ``fallback`` if its own result is ``omit``."""

    __slots__ = ("fallback",)
    fallback: Any


def with_fallback(value: Any, fallback: Any) -> Any:
    """Return a value that stands for ``fallback`` if it is None, or renders to ``omit``.

    Parameters:
        fallback: raw data, which is rendered only if it is needed.
    """
    if value is None:
        return fallback
    may_be_omit = isinstance(value, LocatedStr) and has_markers(value) and is_trusted(value)
    if fallback is None or not may_be_omit:
        return value
    if isinstance(value, FallbackTemplate):
        fallback = with_fallback(value.fallback, fallback)
    template = FallbackTemplate(value, value.at)
    template.fallback = fallback
    return template


class RenderedList(list[Any]):
    """A list that is known to contain no template, so that nothing has to search it."""

    __slots__ = ()


def has_markers(text: str) -> bool:
    """Return whether text contains template syntax, or begins with options for Jinja."""
    if "{" in text and ("{{" in text or "{%" in text or "{#" in text):
        return True
    return "#" in text and text.startswith(OPTIONS_PREFIX)


def is_template(value: Any) -> bool:
    """Return whether a value contains a template or ``!vault`` text.

    Only trusted text counts. Results of modules and of templates are never templates.
    """
    if isinstance(value, str):
        return (has_markers(value) or isinstance(value, VaultText)) and is_trusted(value)
    if isinstance(value, dict):
        return any(map(is_template, value.values()))
    return isinstance(value, (list, tuple)) and any(map(is_template, value))


def unsafe(value: Any) -> Any:
    """Return the same data with every template in it marked as text that is never rendered.

    Use it to keep text of a playbook as it was written, such as the arguments of a failed task.
    Data from nodes needs no mark, because a plain ``str`` is never rendered.
    """
    if isinstance(value, LocatedStr):
        if isinstance(value, VaultText) or value.unsafe or not has_markers(value):
            return value
        return LocatedStr(value, value.at, unsafe=True)
    if isinstance(value, dict):
        marked_items = {
            key: marked
            for key, item in value.items()
            if type(item) is not str and (marked := unsafe(item)) is not item
        }
        return {**value, **marked_items} if marked_items else value
    if isinstance(value, list | tuple) and type(value) is not RenderedList:
        items = [item if type(item) is str else unsafe(item) for item in value]
        return value if all(new is old for new, old in zip(items, value, strict=True)) else items
    return value

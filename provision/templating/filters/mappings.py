"""Filters for mappings: merge them, and convert them to lists and back."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Literal

from jinja2.filters import do_dictsort

from provision.errors import TemplateError, did_you_mean
from provision.templating.filters.lists import flatten
from provision.templating.lazy import finalize

_LIST_MERGES = ("replace", "keep", "append", "prepend", "append_rp", "prepend_rp")


def combine(*terms: Any, recursive: bool = False, list_merge: str = "replace") -> dict[Any, Any]:
    """Merge mappings. Later ones take precedence.

    Parameters:
        recursive: merge nested mappings instead of replacing them.
        list_merge: how to combine lists under the same key: replace, keep, append or prepend;
            append_rp and prepend_rp also remove duplicates from the older list.
    """
    if list_merge not in _LIST_MERGES:
        raise TemplateError(
            f"list_merge cannot be '{list_merge}'",
            hint=did_you_mean(str(list_merge), _LIST_MERGES)
            or f"use one of {', '.join(_LIST_MERGES)}",
        )
    merged: dict[Any, Any] = {}
    for mapping in flatten(terms, levels=1):
        if not isinstance(mapping, Mapping):
            raise TemplateError(
                f"failed to combine variables, expected dicts but got {mapping!r}",
                hint="convert it with | dict or | items2dict",
            )
        merged = _merge(merged, mapping, recursive, list_merge)
    return merged


def _merge(
    old: Mapping[Any, Any], new: Mapping[Any, Any], recursive: bool, list_merge: str
) -> dict[Any, Any]:
    if old == new:  # do not append equal lists to each other
        return dict(new)
    if not recursive and list_merge == "replace":
        return {**old, **new}
    merged = dict(old)
    for key, value in new.items():
        old_value = merged.get(key)
        if recursive and isinstance(old_value, Mapping) and isinstance(value, Mapping):
            merged[key] = _merge(old_value, value, recursive, list_merge)
        elif isinstance(old_value, list) and isinstance(value, list):
            merged[key] = _merge_lists(old_value, value, list_merge)
        else:
            merged[key] = value
    return merged


def _merge_lists(old: list[Any], new: list[Any], how: str) -> list[Any]:
    match how:
        case "keep":
            return old
        case "append":
            return old + new
        case "prepend":
            return new + old
        case "append_rp":
            return [item for item in old if item not in new] + new
        case "prepend_rp":
            return new + [item for item in old if item not in new]
    return new


def dictsort(
    value: Mapping[Any, Any],
    case_sensitive: bool = False,
    by: Literal["key", "value"] = "key",
    reverse: bool = False,
) -> list[Any]:
    """Return the sorted pairs of a mapping."""
    return [list(pair) for pair in do_dictsort(value, case_sensitive, by, reverse)]


def dict2items(mapping: Any, key_name: str = "key", value_name: str = "value") -> list[Any]:
    """Convert a mapping to a list of ``{key: ..., value: ...}``."""
    if not isinstance(mapping, Mapping):
        raise TemplateError(f"dict2items needs a mapping, not {finalize(mapping)!r}")
    return [{key_name: key, value_name: value} for key, value in mapping.items()]


def items2dict(items: Any, key_name: str = "key", value_name: str = "value") -> dict[Any, Any]:
    """Convert a list of ``{key: ..., value: ...}`` to a mapping."""
    if isinstance(items, str | Mapping) or not all(isinstance(item, Mapping) for item in items):
        raise TemplateError("items2dict needs a list of mappings")
    for item in items:
        for name in (key_name, value_name):
            if name not in item:
                raise TemplateError(
                    f"an item of items2dict has no '{name}'",
                    hint=f"it has: {', '.join(map(str, item))}",
                )
    return {item[key_name]: item[value_name] for item in items}


def rekey_on_member(data: Any, key: str, duplicates: str = "error") -> dict[Any, Any]:
    """Return a dictionary of the mappings, indexed by their value for ``key``.

    Parameters:
        duplicates: ``error`` or ``overwrite`` if two mappings have the same value.
    """
    if duplicates not in ("error", "overwrite"):
        raise TemplateError(
            f"duplicates parameter to rekey_on_member has unknown value: {duplicates}",
            hint="use error or overwrite",
        )
    if isinstance(data, str) or not isinstance(data, Iterable):
        raise TemplateError("rekey_on_member: Type is not a valid list, set, or dict")
    by_value: dict[Any, Any] = {}
    for item in data.values() if isinstance(data, Mapping) else data:
        if not isinstance(item, Mapping):
            raise TemplateError(f"rekey_on_member: List item is not a valid dict: {item!r}")
        if key not in item:
            raise TemplateError(f"rekey_on_member: Key {key} was not found in an item")
        if item[key] in by_value and duplicates == "error":
            raise TemplateError(f"Key {item[key]} is not unique, cannot convert to dict")
        by_value[item[key]] = item
    return by_value


MAPPINGS: dict[str, Callable[..., Any]] = {
    "combine": combine,
    "dict2items": dict2items,
    "dictsort": dictsort,
    "items2dict": items2dict,
    "rekey_on_member": rekey_on_member,
}

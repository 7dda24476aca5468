"""Filters for lists: flatten, combine, select, and use them as sets."""

import itertools
from collections.abc import Callable, Iterable, Mapping
from random import Random, SystemRandom
from typing import Any

from jinja2 import Environment, pass_environment
from jinja2.filters import do_unique

from provision.errors import TemplateError
from provision.templating.undefined import Undefined

_NULLS = (None, "None", "null")


def flatten(values: Any, levels: int | None = None, skip_nulls: bool = True) -> list[Any]:
    """Return nested lists as one list.

    Parameters:
        levels: the number of levels to flatten; all if None.
        skip_nulls: drop null items.
    """
    flat: list[Any] = []
    for item in values:
        if skip_nulls and item in _NULLS:
            continue
        if isinstance(item, list | tuple) and (levels is None or levels >= 1):
            flat.extend(flatten(item, None if levels is None else levels - 1, skip_nulls))
        else:
            flat.append(item)
    return flat


def zip_(*lists: Iterable[Any]) -> list[list[Any]]:
    """Return lists of the first items, the second items and so on, until one list ends."""
    return [list(items) for items in zip(*lists, strict=False)]


def zip_longest(*lists: Iterable[Any], fillvalue: Any = None) -> list[list[Any]]:
    """Combine lists like ``zip``, but until the longest list ends."""
    return [list(items) for items in itertools.zip_longest(*lists, fillvalue=fillvalue)]


def product(*lists: Iterable[Any], repeat: int = 1) -> list[list[Any]]:
    """Return every combination of one item per list."""
    return [list(items) for items in itertools.product(*lists, repeat=repeat)]


def permutations(values: Iterable[Any], length: int | None = None) -> list[list[Any]]:
    """Return every ordering of ``length`` of the items."""
    return [list(items) for items in itertools.permutations(values, length)]


def combinations(values: Iterable[Any], length: int) -> list[list[Any]]:
    """Return every selection of ``length`` of the items."""
    return [list(items) for items in itertools.combinations(values, length)]


@pass_environment
def unique(
    environment: Environment,
    values: Iterable[Any],
    case_sensitive: bool | None = None,
    attribute: str | None = None,
) -> list[Any]:
    """Return the items without duplicates. Ignore case, unless ``case_sensitive`` is true."""
    items = list(values)
    try:
        return list(do_unique(environment, items, bool(case_sensitive), attribute))
    except TypeError:  # unhashable items
        if attribute or case_sensitive is False:
            raise TemplateError(
                "these items are not hashable, and unique cannot fall back to comparing whole "
                "items, because that would ignore attribute and case_sensitive"
            ) from None
        return distinct(items)


@pass_environment
def extract(environment: Environment, key: Any, container: Any, morekeys: Any = None) -> Any:
    """Return the value under a key of a container, or under further keys within that."""
    keys = [key] if morekeys is None else [key, *_list(morekeys)]
    for step in keys:
        if isinstance(container, Undefined):
            return container
        container = environment.getitem(container, step)
    return container


def _list(value: Any) -> list[Any]:
    return list(value) if isinstance(value, list | tuple) else [value]


def subelements(obj: Any, subelements: Any, skip_missing: bool = False) -> list[Any]:
    """Return pairs of each item and each member of the list under a key of that item.

    Parameters:
        obj: a list or mapping of mappings.
        subelements: the key, as dotted text or as a list of keys.
        skip_missing: skip items in which the key is missing or its parent is null, instead of
            raising an error.
    """
    items = list(obj.values()) if isinstance(obj, Mapping) else obj
    if not isinstance(items, list | tuple):
        raise TemplateError("subelements needs a list or mapping of mappings")
    path = subelements.split(".") if isinstance(subelements, str) else list(subelements)
    pairs: list[Any] = []
    for item in items:
        value: Any = item
        for key in path:
            if skip_missing and (
                value is None or (isinstance(value, Mapping) and key not in value)
            ):
                value = []
                break
            if not isinstance(value, Mapping):
                raise TemplateError(
                    f"the path to '{key}' should point to a dictionary, not to {value!r}"
                )
            if key not in value:
                raise TemplateError(
                    f"could not find '{key}' key in iterated item",
                    hint="set skip_missing=True to skip such items",
                )
            value = value[key]
        if not isinstance(value, list | tuple):
            raise TemplateError(
                f"'{'.'.join(map(str, path))}' should point to a list in every item"
            )
        pairs.extend([item, member] for member in value)
    return pairs


def random(end: Any, start: int | None = None, step: int | None = None, seed: Any = None) -> Any:
    """Return a random number below ``end``, or a random item if ``end`` is a list."""
    source = SystemRandom() if seed is None else Random(seed)
    if isinstance(end, int):
        return source.randrange(start or 0, end, step or 1)
    if not isinstance(end, Iterable):
        raise TemplateError("random needs a number or a list")
    if start or step:
        raise TemplateError("random accepts start and step only with a number, not with a list")
    return source.choice(list(end))


def shuffle(values: Iterable[Any], seed: Any = None) -> list[Any]:
    """Return the items in random order, repeatable with a seed."""
    items = list(values)
    (SystemRandom() if seed is None else Random(seed)).shuffle(items)
    return items


def distinct(values: Iterable[Any]) -> list[Any]:
    """Return the items in their order, without duplicates."""
    items = list(values)
    try:
        return list(dict.fromkeys(items))
    except TypeError:  # unhashable items
        kept: list[Any] = []
        for item in items:
            if item not in kept:
                kept.append(item)
        return kept


def _members(values: Iterable[Any]) -> Any:
    items = list(values)
    try:
        return frozenset(items)
    except TypeError:
        return items


def union(a: Iterable[Any], b: Iterable[Any]) -> list[Any]:
    """Return the items that are in either list."""
    return distinct([*a, *b])


def intersect(a: Iterable[Any], b: Iterable[Any]) -> list[Any]:
    """Return the items that are in both lists."""
    items, members = list(a), _members(b)
    return [item for item in distinct(items) if _is_member(item, members)]


def difference(a: Iterable[Any], b: Iterable[Any]) -> list[Any]:
    """Return the items of the first list that are not in the second."""
    items, members = list(a), _members(b)
    return [item for item in distinct(items) if not _is_member(item, members)]


def symmetric_difference(a: Iterable[Any], b: Iterable[Any]) -> list[Any]:
    """Return the items that are in exactly one of the lists."""
    first, second = list(a), list(b)
    return [*difference(first, second), *difference(second, first)]


def _is_member(value: Any, members: Any) -> bool:
    try:
        return value in members
    except TypeError:  # a set cannot contain an unhashable value
        return False


LISTS: dict[str, Callable[..., Any]] = {
    "flatten": flatten,
    "zip": zip_,
    "zip_longest": zip_longest,
    "product": product,
    "permutations": permutations,
    "combinations": combinations,
    "unique": unique,
    "extract": extract,
    "subelements": subelements,
    "random": random,
    "shuffle": shuffle,
    "union": union,
    "intersect": intersect,
    "difference": difference,
    "symmetric_difference": symmetric_difference,
}

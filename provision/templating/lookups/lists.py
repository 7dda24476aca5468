"""Lookups that combine lists, for the older ``with_NAME`` loops."""

import itertools
import random
import re
from collections.abc import Iterator, Mapping
from typing import Any

from provision.errors import TemplateError
from provision.templating.filters import lists as list_filters
from provision.templating.lazy import finalize
from provision.templating.lookups.base import Lookup, Request

_SEQUENCE_SHORTHAND = r"(?P<start>\w+-)?(?P<end>\w+)(?P<stride>/\w+)?(?P<format>:.+)?"


def items(request: Request) -> list[Any]:
    """Return the terms, with lists among them flattened by one level."""
    request.take()
    return request.items()


def list_(request: Request) -> list[Any]:
    """Return the terms unchanged."""
    request.take()
    return request.terms


def flattened(request: Request) -> list[Any]:
    """Return the terms, with lists among them flattened completely."""
    request.take()
    items = list_filters.flatten(request.terms, skip_nulls=False)
    return [item for item in items if item not in ("None", "null")]


def dict_(request: Request) -> list[Any]:
    """Return the entries of mappings as a list of ``{key, value}``."""
    request.take()
    entries: list[Any] = []
    for mapping in request.items():
        if not isinstance(mapping, Mapping):
            value = finalize(mapping)
            raise TemplateError(f"the 'dict' lookup plugin expects a dictionary, got {value!r}")
        entries.extend({"key": key, "value": value} for key, value in mapping.items())
    return entries


def indexed_items(request: Request) -> list[Any]:
    """Return pairs of an index, starting at 0, and an item."""
    request.take()
    return [[number, item] for number, item in enumerate(request.items())]


def nested(request: Request) -> list[Any]:
    """Return every combination of one item per list."""
    request.take()
    if not request.terms:
        raise TemplateError("the lookup 'nested' needs at least one list")
    lists = [term if isinstance(term, list) else [term] for term in request.terms]
    return [
        list_filters.flatten(term, levels=1, skip_nulls=False) for term in itertools.product(*lists)
    ]


def together(request: Request) -> list[Any]:
    """Return lists of the first items, the second items and so on. Fill short lists with null."""
    request.take()
    if not request.terms:
        raise TemplateError("with_together requires at least one element in each list")
    lists = [term if isinstance(term, list) else [term] for term in request.terms]
    rows = list_filters.zip_longest(*lists)
    return [list_filters.flatten(term, levels=1, skip_nulls=False) for term in rows]


def subelements(request: Request) -> list[Any]:
    """Return pairs of each item and each member of the list under a key of that item."""
    request.take(skip_missing=False)
    if len(request.terms) not in (2, 3):
        raise TemplateError(
            "subelements expects a list of two or three items: the items, a key, and options"
        )
    source, key = request.terms[:2]
    if not isinstance(source, Mapping | list) or not isinstance(key, str):
        raise TemplateError("subelements needs first a dict or a list, second a string with a key")
    flags = request.terms[2] if len(request.terms) == 3 else request.options
    if not isinstance(flags, Mapping):
        raise TemplateError("subelements: the optional third item must be a dict with options")
    skip = bool(flags.get("skip_missing", False))
    if isinstance(source, Mapping):
        # The result of a skipped task has no items.
        source = [] if source.get("skipped") else list(source.values())
    items = [
        member for member in source if not (isinstance(member, Mapping) and member.get("skipped"))
    ]
    path = key.split(".")
    pairs = list_filters.subelements(items, path, skip)
    return [[_without(finalize(item), path), member] for item, member in pairs]


def _without(item: dict[str, Any], path: list[str]) -> dict[str, Any]:
    """Return the item without its list of members, like Ansible."""
    parent: Any = item
    for key in path[:-1]:
        parent = parent.get(key, {})
    parent.pop(path[-1], None)
    return item


def random_choice(request: Request) -> list[Any]:
    """Return a random term."""
    request.take()
    return [random.choice(request.terms)] if request.terms else []


def sequence(request: Request) -> list[Any]:
    """Return numbers as text: ``start=1 end=9 stride=2 format=web%02d`` or ``1-9/2:web%02d``."""
    defaults: dict[str, Any] = {
        "start": 1,
        "end": None,
        "count": None,
        "stride": None,
        "format": "%d",
    }
    numbers: list[Any] = []
    common_options = request.take(**defaults)
    for term in request.terms or ([""] if request.options else []):
        numbers.extend(_numbers({**common_options, **_sequence_options(str(term))}))
    return numbers


def _sequence_options(term: str) -> dict[str, Any]:
    if "=" in term:
        pairs = dict(word.split("=", 1) for word in term.split() if "=" in word)
        for name in pairs.keys() - {"start", "end", "count", "stride", "format"}:
            raise TemplateError(f"unrecognized arguments to with_sequence: {name}")
        return pairs
    if not term.strip():
        return {}
    match = re.fullmatch(_SEQUENCE_SHORTHAND, term.strip())
    if not match:
        raise TemplateError(f"'{term}' is not a sequence", hint="write it like 1-9/2:web%02d")
    options = {"end": match["end"]}
    for name, strip in (("start", "-"), ("stride", "/"), ("format", ":")):
        if match[name]:
            options[name] = match[name].strip(strip) if name != "format" else match[name][1:]
    return options


def _numbers(options: Mapping[str, Any]) -> Iterator[str]:
    values: dict[str, int | None] = {}
    for name in ("start", "end", "count", "stride"):
        try:
            value = options[name]
            values[name] = None if value is None else int(str(value), 0)
        except ValueError:
            raise TemplateError(
                f"{name} of a sequence has an invalid value: '{value}' is not a number"
            ) from None
    start, end, count = values["start"] or 0, values["end"], values["count"]
    if end is None and count is None:
        raise TemplateError("must specify count or end in with_sequence")
    if end is not None and count is not None:
        raise TemplateError("can't specify both count and end in with_sequence")
    stride = 1 if values["stride"] is None else values["stride"]
    if stride == 0:
        return
    if count == 0:
        return
    # Like Ansible, subtract 1 even if the stride is negative. Such a sequence then has more than
    # `count` numbers.
    last = end if count is None else start + count * stride - 1
    assert last is not None
    if stride > 0 and last < start:
        raise TemplateError(f"{start} to {last}: to count backwards make stride negative")
    if stride < 0 and last > start:
        raise TemplateError(f"{start} to {last}: to count forward don't make stride negative")
    for number in range(start, last + (1 if stride > 0 else -1), stride):
        try:
            yield str(options["format"]) % number
        except TypeError, ValueError:
            raise TemplateError(
                f"bad formatting string: {options['format']}", hint="write it like web%02d"
            ) from None


LISTS: dict[str, Lookup] = {
    "items": items,
    "list": list_,
    "flattened": flattened,
    "community.general.flattened": flattened,
    "dict": dict_,
    "indexed_items": indexed_items,
    "nested": nested,
    "cartesian": nested,
    "community.general.cartesian": nested,
    "together": together,
    "subelements": subelements,
    "random_choice": random_choice,
    "sequence": sequence,
}

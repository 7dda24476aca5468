"""Filters of community.general: JMESPath, lists as sets, dictionaries, CSV and durations."""

import csv
import io
import itertools
import re
import unicodedata
import zlib
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cmp_to_key
from typing import Any

from provision.errors import TemplateError, did_you_mean
from provision.templating.fallbacks.libraries import library
from provision.templating.filters.lists import distinct, flatten
from provision.templating.filters.mappings import combine
from provision.templating.versions import version

_UNITS: dict[str, float] = {
    "millisecond": 0.001,
    "second": 1,
    "minute": 60,
    "hour": 3600,
    "day": 86400,
    "week": 604800,
    "month": 2592000,
    "year": 31536000,
}
_SHORT_UNITS = {
    **dict.fromkeys(("ms", "msec", "msecond"), "millisecond"),
    **dict.fromkeys(("s", "sec"), "second"),
    **dict.fromkeys(("m", "min"), "minute"),
    **dict(zip(("h", "d", "w", "mo", "y"), ("hour", "day", "week", "month", "year"), strict=True)),
}
_SPAN = r"\s*([+-]?\d+(?:\.\d+)?)\s*([a-z]*)"


def json_query(data: Any, expr: str) -> Any:
    """Return the result of a JMESPath expression; see https://jmespath.org."""
    return library("jmespath").search(expr, data)


def counter(values: Iterable[Any]) -> dict[Any, int]:
    """Count how often each value occurs."""
    return dict(Counter(values))


def crc32(value: Any) -> str:
    """Return the CRC32 of a text in hexadecimal digits."""
    return f"{zlib.crc32(str(value).encode()) & 0xFFFFFFFF:x}"


def accumulate(values: Any) -> list[Any]:
    """Return the running totals of a list."""
    return list(itertools.accumulate(values))


def dict_of(pairs: Iterable[Any]) -> dict[Any, Any]:
    """Convert pairs to a dictionary."""
    return dict(pairs)


def dict_kv(value: Any, key: str) -> dict[str, Any]:
    """Return a dictionary with one key."""
    return {key: value}


def groupby_as_dict(values: Iterable[Any], attribute: str) -> dict[Any, Any]:
    """Index dictionaries by an attribute, which must be unique."""
    result: dict[Any, Any] = {}
    for item in values:
        if not isinstance(item, Mapping) or attribute not in item:
            raise TemplateError(f"an item of groupby_as_dict has no '{attribute}'")
        if item[attribute] in result:
            raise TemplateError(f"two items have the {attribute} {item[attribute]!r}")
        result[item[attribute]] = item
    return result


def _folded(fold: Callable[[list[Any], list[Any]], list[Any]]) -> Callable[..., list[Any]]:
    def function(first: Any, *others: Any, flatten: bool = False) -> list[Any]:
        lists = [first, *others]
        if flatten:
            lists = [item for group in lists for item in group]
        result = list(lists[0])
        for item in lists[1:]:
            result = fold(result, list(item))
        return distinct(result)

    return function


lists_union = _folded(lambda left, right: left + right)
lists_intersect = _folded(lambda left, right: [item for item in left if item in right])
lists_difference = _folded(lambda left, right: [item for item in left if item not in right])
lists_symmetric_difference = _folded(
    lambda left, right: [e for e in left if e not in right] + [e for e in right if e not in left]
)


def lists_mergeby(
    *lists: Any, recursive: bool = False, list_merge: str = "replace"
) -> list[dict[Any, Any]]:
    """Merge the dictionaries of several lists that have the same value at a key, and sort them.

    Parameters:
        lists: the lists, followed by the key.
        recursive, list_merge: as for ``combine``.
    """
    *sources, key = lists
    result: dict[Any, dict[Any, Any]] = {}
    for item in flatten(sources):
        if not isinstance(item, Mapping):
            raise TemplateError("lists_mergeby takes lists of mappings")
        if key in item:
            old = result.get(item[key], {})
            result[item[key]] = combine(old, item, recursive=recursive, list_merge=list_merge)
    return [result[name] for name in sorted(result)]


def from_csv(
    data: Any,
    dialect: str = "excel",
    fieldnames: list[str] | None = None,
    delimiter: str | None = None,
    skipinitialspace: bool | None = None,
    strict: bool | None = None,
) -> list[dict[str, Any]]:
    """Parse CSV. Without ``fieldnames``, the first line names the columns."""
    settings = {"delimiter": delimiter, "skipinitialspace": skipinitialspace, "strict": strict}
    options: dict[str, Any] = {name: value for name, value in settings.items() if value is not None}
    try:
        return list(csv.DictReader(io.StringIO(str(data)), fieldnames, dialect=dialect, **options))
    except csv.Error as error:
        raise TemplateError(f"this is not CSV: {error}") from None


def _matcher(names: Any, matching: str) -> Callable[[str], bool]:
    tests: dict[str, Callable[[str, str], bool]] = {
        "equal": lambda key, name: key == name,
        "starts_with": str.startswith,
        "ends_with": str.endswith,
        "regex": lambda key, name: re.match(name, key) is not None,
    }
    if matching not in tests:
        raise TemplateError(
            f"matching_parameter cannot be '{matching}'",
            hint=did_you_mean(matching, tests) or ", ".join(tests),
        )
    patterns = [names] if isinstance(names, str) else list(names)
    return lambda key: any(tests[matching](key, str(name)) for name in patterns)


def keep_keys(data: Any, target: Any, matching_parameter: str = "equal") -> list[Any]:
    """Keep only the matching keys in each dictionary of a list."""
    matches = _matcher(target, matching_parameter)
    return [{key: value for key, value in item.items() if matches(key)} for item in data]


def remove_keys(data: Any, target: Any, matching_parameter: str = "equal") -> list[Any]:
    """Remove the matching keys from each dictionary of a list."""
    matches = _matcher(target, matching_parameter)
    return [{key: value for key, value in item.items() if not matches(key)} for item in data]


def replace_keys(data: Any, target: Any, matching_parameter: str = "equal") -> list[Any]:
    """Rename keys in a list of dictionaries. Items of ``target`` have ``before`` and ``after``."""
    renames = [(_matcher(item["before"], matching_parameter), item["after"]) for item in target]

    def name(key: str) -> str:
        return next((after for matches, after in renames if matches(key)), key)

    return [{name(key): value for key, value in item.items()} for item in data]


def unicode_normalize(data: Any, form: str = "NFC") -> str:
    """Convert text to a Unicode normal form."""
    if form not in ("NFC", "NFD", "NFKC", "NFKD"):
        raise TemplateError(f"there is no normal form '{form}'", hint="use NFC, NFD, NFKC or NFKD")
    return unicodedata.normalize(form, str(data))  # type: ignore[arg-type]


def version_sort(values: Iterable[Any], reverse: bool = False) -> list[Any]:
    """Sort versions."""
    order = cmp_to_key(lambda a, b: version(str(a), str(b), ">") - version(str(a), str(b), "<"))
    return sorted(values, key=order, reverse=reverse)


def to_time_unit(
    human_time: Any = "", unit: str = "ms", year: float = 365, month: float = 30
) -> float:
    """Convert a duration such as ``1h 30m`` to a unit.

    Parameters:
        year, month: their length in days.
    """
    lengths = {**_UNITS, "year": year * 86400, "month": month * 86400}
    text = str(human_time)
    seconds = sum(number * lengths[_unit(name)] for number, name in _spans(text))
    return round(seconds / lengths[_unit(unit)], 12)


def _spans(text: str) -> Iterator[tuple[float, str]]:
    at = 0
    while at < len(text.rstrip()):
        result = re.compile(_SPAN, re.IGNORECASE).match(text, at)
        if not result:
            raise TemplateError(f"'{text}' is not a duration", hint="write it like 1h 30m")
        yield float(result[1]), result[2]
        at = result.end()


def _unit(name: str) -> str:
    plain = name.lower()
    if plain not in _SHORT_UNITS and plain not in _UNITS:
        plain = plain.removesuffix("s")
    plain = _SHORT_UNITS.get(plain, plain)
    if plain not in _UNITS:
        raise TemplateError(
            f"'{name}' is not a unit of time", hint=f"use one of {', '.join(_SHORT_UNITS)}"
        )
    return plain


def _converter(unit: str) -> Callable[..., float]:
    def convert(human_time: Any, **lengths: Any) -> float:
        return to_time_unit(human_time, unit, **lengths)

    return convert


FILTERS: dict[str, Callable[..., Any]] = {
    "accumulate": accumulate,
    "counter": counter,
    "crc32": crc32,
    "dict": dict_of,
    "dict_kv": dict_kv,
    "from_csv": from_csv,
    "groupby_as_dict": groupby_as_dict,
    "json_query": json_query,
    "keep_keys": keep_keys,
    "lists_difference": lists_difference,
    "lists_intersect": lists_intersect,
    "lists_mergeby": lists_mergeby,
    "lists_symmetric_difference": lists_symmetric_difference,
    "lists_union": lists_union,
    "remove_keys": remove_keys,
    "replace_keys": replace_keys,
    "to_time_unit": to_time_unit,
    "unicode_normalize": unicode_normalize,
    "version_sort": version_sort,
    **{f"to_{unit}s": _converter(unit) for unit in _UNITS},
}

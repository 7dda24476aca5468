"""Read typed values from a mapping of a compose file. Errors point at the line and column."""

import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from provision.agent.quantities import nanoseconds, size
from provision.agent.task import ModuleFailed
from provision.compose.mistakes import Mistakes
from provision.errors import DataError, Location, did_you_mean
from provision.located import location_of

_TRUE = ("true", "yes", "on", "y", "1")
_FALSE = ("false", "no", "off", "n", "0")
_QUOTED = re.compile(r"""'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.)""", re.DOTALL)
_WORD = re.compile(
    rf"""#[^\n]*|(?P<word>(?:{_QUOTED.pattern}|[^ \t\r\n'"\\])+)|(?P<open>['"\\])""", re.DOTALL
)


class Section:
    """One mapping of a compose file.

    Parameters:
        data: the mapping. None counts as an empty one.
        name: the name in messages, such as ``services.web``.
        at: the location to report for values that have none.

    Raises:
        DataError: the data is not a mapping.
    """

    def __init__(self, data: Any, name: str, at: Location) -> None:
        self.name = name
        self.at = location_of(data) or at
        if data is None:
            data = {}
        if not isinstance(data, dict):
            # A single value may be a secret, or an env file that was passed as a Compose file.
            kind = "a list" if isinstance(data, list) else "a single value"
            raise DataError(f"{name} is {kind}, not a mapping", at=self.at)
        self._data = {str(key): value for key, value in data.items()}
        key_at: Mapping[Any, Location] = getattr(data, "key_at", {})
        self._key_at = {str(key): place for key, place in key_at.items()}

    def __contains__(self, key: str) -> bool:
        return self._data.get(key) is not None

    def __bool__(self) -> bool:
        return bool(self._data)

    def names(self) -> list[str]:
        """Return the keys in the order of the file."""
        return list(self._data)

    def location(self, key: str) -> Location:
        """Return the location of a value, or else of its key or of this mapping."""
        return location_of(self._data.get(key)) or self._key_at.get(key) or self.at

    def invalid(self, key: str, expected: str, hint: str | None = None) -> DataError:
        """Return the error for a value that is not what the key expects."""
        value = _describe(self._data.get(key))
        return DataError(
            f"{self.name}.{key} is {value}, not {expected}", at=self.location(key), hint=hint
        )

    def allow_only(self, known: Iterable[str]) -> None:
        """Raise DataError for a key that is neither known nor an extension (``x-``)."""
        names = set(known)
        mistakes = Mistakes()
        for key in (key for key in self._data if key not in names and not key.startswith("x-")):
            with mistakes.collect():
                raise DataError(
                    f"{self.name} has no '{key}'",
                    at=self._key_at.get(key) or self.at,
                    hint=did_you_mean(key, names) or f"use one of: {', '.join(sorted(names))}",
                )
        mistakes.raise_all()

    def only(self, *keys: str, **more: Any) -> Section:
        """Return a copy with some of the keys, and with defaults."""
        part = Section(
            more | {k: self._data[k] for k in keys if k in self._data}, self.name, self.at
        )
        part._key_at = self._key_at
        return part

    def raw(self, key: str) -> Any:
        return self._data.get(key)

    def section(self, key: str) -> Section:
        return Section(self._data.get(key), f"{self.name}.{key}", self.location(key))

    def sections(self) -> list[tuple[str, Section]]:
        """Return every key with its mapping, in the order of the file."""
        return [(key, self.section(key)) for key in self._data]

    def entries(self, key: str) -> list[Section]:
        """Return a list of mappings."""
        at = self.location(key)
        return [
            Section(entry, f"{self.name}.{key}[{position}]", at)
            for position, entry in enumerate(self.items(key))
        ]

    def text(self, key: str) -> str | None:
        value = self._data.get(key)
        if value is None:
            return None
        if isinstance(value, (dict, list)):
            raise self.invalid(key, "text")
        return text_of(value)

    def choice(self, key: str, choices: Iterable[str], any_case: bool = False) -> str | None:
        value = self.text(key)
        if value and any_case:
            value = value.lower()
        if value is None or value in choices:
            return value
        raise self.invalid(key, f"one of: {', '.join(choices)}", did_you_mean(value, choices))

    def flag(self, key: str) -> bool | None:
        value = self._data.get(key)
        if value is None or isinstance(value, bool):
            return value
        word = str(value).strip().lower()
        if word in _TRUE:
            return True
        if word in _FALSE:
            return False
        raise self.invalid(key, "true or false")

    def number(self, key: str, minimum: int | None = None) -> int | None:
        value = self._data.get(key)
        if value is None:
            return None
        number = _integer(value)
        if number is None:
            raise self.invalid(key, "a whole number")
        if minimum is not None and number < minimum:
            raise self.invalid(key, f"at least {minimum}")
        return number

    def fraction(self, key: str) -> float | None:
        value = self._data.get(key)
        if value is None:
            return None
        try:
            number = float(text_of(value))
        except ValueError:
            raise self.invalid(key, "a number") from None
        if not 0 <= number < 1e12:
            raise self.invalid(key, "at least 0 and less than 1e12")
        return number

    def duration(self, key: str) -> int | None:
        """Return a duration in nanoseconds."""
        value = self._data.get(key)
        if value is None:
            return None
        # A plain number means nanoseconds. Below a millisecond, its author meant another unit.
        is_nanoseconds = re.fullmatch(r"[1-9]\d{6,}", str(value))
        if re.fullmatch(r"\s*[-+]?[\d.]*[1-9][\d.]*\s*", str(value)) and not is_nanoseconds:
            raise self.invalid(key, "a duration", "add a unit, such as 10s")
        return self._parse_quantity(key, nanoseconds, "a duration such as 1m30s")

    def size(self, key: str) -> int | None:
        """Return a size in bytes."""
        return (
            None
            if self._data.get(key) is None
            else self._parse_quantity(key, size, "a size such as 50M")
        )

    def _parse_quantity(self, key: str, parse: Callable[[str, Any], int], expected: str) -> int:
        try:
            # Docker also accepts +1s, .5s, 1.s and the Greek letter mu.
            text = re.sub(r"(?<!\d)\.(?=\d)", "0.", str(self._data[key]).removeprefix("+"))
            return parse(key, re.sub(r"(?<=\d)\.(?![\d.])", "", text).replace("\u03bc", "\u00b5"))
        except ModuleFailed, OverflowError:
            raise self.invalid(key, expected) from None

    def mode(self, key: str) -> int | None:
        """Return permission bits. YAML reads 0444 as octal, and strings are read as octal too."""
        value = self._data.get(key)
        if isinstance(value, str):
            try:
                return int(value, 8)
            except ValueError:
                raise self.invalid(key, "permissions such as 0444") from None
        return self.number(key, 0)

    def items(self, key: str) -> list[Any]:
        """Return a list, or an empty one if the key is missing."""
        value = self._data.get(key)
        if value is None:
            return []
        if not isinstance(value, list):
            raise self.invalid(key, "a list")
        return value

    def texts(self, key: str, single: bool = False) -> list[str]:
        """Return a list of strings.

        Parameters:
            single: accept one string instead of a list.
        """
        value = self._data.get(key)
        if single and value is not None and not isinstance(value, (list, dict)):
            return [text_of(value)]
        items = self.items(key)
        if any(isinstance(item, (dict, list)) or item is None for item in items):
            raise self.invalid(key, "a list of strings")
        return [text_of(item) for item in items]

    def pairs(self, key: str) -> dict[str, str | None]:
        """Read a mapping or a list of ``key=value`` as a dictionary of strings.

        A key without a value has the value None.
        """
        value = self._data.get(key)
        if value is None:
            return {}
        if isinstance(value, dict):
            if any(isinstance(item, (dict, list)) for item in value.values()):
                raise self.invalid(key, "a mapping of strings")
            return {str(k): None if v is None else text_of(v) for k, v in value.items()}
        if not isinstance(value, list):
            raise self.invalid(key, "a mapping or a list of key=value")
        pairs: dict[str, str | None] = {}
        for entry in self.texts(key):
            name, equals, text = entry.partition("=")
            pairs[name] = text if equals else None
        return pairs

    def labels(self, key: str) -> dict[str, str]:
        return {name: text or "" for name, text in self.pairs(key).items()}

    def words(self, key: str) -> list[str] | None:
        """Return a command as a list of words. A string is split with shell syntax."""
        value = self._data.get(key)
        if value is None:
            return None
        if isinstance(value, list):
            return self.texts(key)
        matches = list(_WORD.finditer(self.text(key) or ""))
        if any(match["open"] for match in matches):
            hint = "close its quote, or remove the last \\"
            if names := " or ".join(getattr(self.location(key), "quoting", ())):
                hint = f"write it as a list, because the value of {names} has a quote or a \\"
            raise self.invalid(key, "a command line", hint)
        return [_QUOTED.sub(_unquote, match["word"]) for match in matches if match["word"]]


def _unquote(match: re.Match[str]) -> str:
    single, double, escaped = match.groups()
    return single or escaped or re.sub(r'\\([$`"\\])', r"\1", double or "")


def text_of(value: Any) -> str:
    """Return a scalar as a string. The boolean true becomes "true"."""
    if isinstance(value, bool):
        return "true" if value else "false"
    return str(value)


def without_none(**fields: Any) -> dict[str, Any]:
    """Return the fields that are not None."""
    return {key: value for key, value in fields.items() if value is not None}


def _integer(value: Any) -> int | None:
    if isinstance(value, bool):
        return None
    try:
        number = int(str(value), 10)
    except ValueError:
        return None
    return number if abs(number) < 2**63 else None


def _describe(value: Any) -> str:
    if value is None:
        return "empty"
    if isinstance(value, dict):
        return "a mapping"
    if isinstance(value, list):
        return "a list"
    return f"'{text_of(value)}'"

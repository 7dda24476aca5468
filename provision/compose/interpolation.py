"""Replace variables in a compose file: ``$NAME``, ``${NAME}``, ``${NAME:-default}`` and so on.

Source: https://docs.docker.com/reference/compose-file/interpolation/
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from provision.compose.confidential import Confidential, GuardedLocation
from provision.compose.mistakes import Mistakes
from provision.compose.objections import is_secret_name
from provision.errors import DataError, Location
from provision.located import LocatedDict, LocatedList, LocatedStr, location_of

_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_DOLLAR = re.compile(rf"\$(\$|\{{[A-Za-z_]|{_NAME.pattern})?")
_OPERATORS = (":-", ":?", ":+", "-", "?", "+")


@dataclass(frozen=True, slots=True)
class Gap:
    """An unset variable that was replaced with an empty string.

    Parameters:
        cause, hint: the parts of a refusal that name it.
    """

    cause: str
    hint: str
    is_secret: bool


class Incomplete(str):
    """The value of a variable in a file, with the gap that it has."""

    __slots__ = ("gap",)
    gap: Gap


@dataclass(frozen=True, slots=True)
class IncompleteText:
    """A text of a document with a gap. ``keys`` are those of the mappings around it."""

    keys: tuple[str, ...]
    text: str = field(repr=False)
    at: Location
    gap: Gap


class Variables:
    """Replace variables with their values.

    Parameters:
        values: maps variable names to their values.
        warnings: receives one warning per variable that has neither a value nor a default.
        confidential: receives the values that ``fill`` inserts.
        is_quotable: errors may show lines of the file.
        keeps_dollars: a ``$`` without a name or a brace after it is text, and not a mistake.

    Attributes:
        gaps: those of all results of ``text``.
        incomplete: the texts that ``fill`` has left with a gap.
    """

    def __init__(
        self,
        values: Mapping[str, str],
        warnings: list[str],
        mistakes: Mistakes | None = None,
        confidential: Confidential | None = None,
        *,
        is_quotable: bool = False,
        keeps_dollars: bool = False,
    ) -> None:
        self._keeps_dollars = keeps_dollars
        self._confidential = confidential or Confidential()
        self._guard = partial(
            GuardedLocation, confidential=self._confidential, is_quotable=is_quotable
        )
        self._inserted: dict[str, str] = {}
        self._mistakes = mistakes or Mistakes(stops=True)
        self._values = values
        self._warnings = warnings
        self.gaps: list[Gap] = []
        self.incomplete: list[IncompleteText] = []

    def fill(self, data: Any, at: Location, keys: tuple[str, ...] = ()) -> Any:
        """Return a document with its variables replaced. Keys stay as they are.

        Raises:
            DataError: the syntax of a variable is wrong, or a required variable is not set.
        """
        location = location_of(data) or at
        if isinstance(data, dict):
            filled = LocatedDict()
            filled.at = self._guard(location)
            filled.key_at = {k: self._guard(v) for k, v in getattr(data, "key_at", {}).items()}
            for key, value in data.items():
                self._confidential.add_public(str(key))
                filled[key] = self.fill(value, filled.key_at.get(key, at), (*keys, str(key)))
            return filled
        if isinstance(data, list):
            items = LocatedList(self.fill(value, at, keys) for value in data)
            items.at = self._guard(location)
            return items
        if not isinstance(data, str):
            return data
        text, self._inserted = "1", {}  # It fits most settings, so a mistake causes no others.
        earlier_gaps = len(self.gaps)
        with self._mistakes.collect():
            text = self.text(data, self._guard(location))
        for gap in self.gaps[earlier_gaps:]:
            self.incomplete.append(IncompleteText(keys, text, self._guard(location), gap))
        self._confidential.add_public(data)
        if not self._inserted:
            return LocatedStr(text, self._guard(location), unsafe=True)
        self._confidential.add_setting(text, self._inserted)
        quoting = [name for name, value in self._inserted.items() if set(value) & set("'\"\\")]
        guarded = self._guard(location, written=data, filled=text, quoting=quoting)
        return LocatedStr(text, guarded, unsafe=True)

    def text(self, text: str, at: Location) -> str:
        """Return a string with its variables replaced. Raises the same errors as ``fill``."""
        parts: list[str] = []
        position = 0
        while True:
            dollar = text.find("$", position)
            if dollar < 0:
                return "".join((*parts, text[position:]))
            parts.append(text[position:dollar])
            value, position = self._variable(text, dollar + 1, at)
            parts.append(value)

    def _variable(self, text: str, start: int, at: Location) -> tuple[str, int]:
        """Return the value of the variable after a ``$``, and the position after it."""
        if text[start : start + 1] == "$":
            return "$", start + 1
        if text[start : start + 1] == "{":
            end = _closing_brace(text, start)
            if end is None:
                raise _syntax_error(at)
            return self._expand_braces(text[start + 1 : end], at), end + 1
        name = _NAME.match(text, start)
        if name is None and self._keeps_dollars:
            return "$", start
        if name is None:
            raise _syntax_error(at)
        return self._value(name[0]), name.end()

    def _expand_braces(self, inner: str, at: Location) -> str:
        name = _NAME.match(inner)
        if name is None:
            raise _syntax_error(at)
        rest = inner[name.end() :]
        if not rest:
            return self._value(name[0])
        operator = next((prefix for prefix in _OPERATORS if rest.startswith(prefix)), None)
        if operator is None:
            raise _syntax_error(at)
        word = rest[len(operator) :]
        value = self._values.get(name[0])
        is_set = bool(value) if operator.startswith(":") else value is not None
        if operator.endswith("+"):
            return self.text(word, at) if is_set else ""
        if is_set:
            return self._value(name[0])
        if operator.endswith("?"):
            reason = word or "it has no value"
            raise DataError(f"the variable {name[0]} is required: {reason}", at=at)
        return self._default(name[0], word, at)

    def _default(self, name: str, word: str, at: Location) -> str:
        """Return a default as it is written, unless each ``$`` in it has an evident meaning.

        ``docker stack deploy`` never looks into a default, so it may be a password hash.
        ``docker compose`` does, so it may be ``${OTHER}``.
        """
        after_dollars = _DOLLAR.findall(word)
        bare = [text for text in after_dollars if not text.startswith("{")]
        if not all(text == "$" or (text and text in self._values) for text in bare):
            return word
        if bare:
            self._warn(
                f"{at}: $$ and $NAME are replaced in the default of {name}, which docker stack "
                f"deploy would use as it is written; set {name} to get the same value from both"
            )
        return self.text(word, at)

    def _value(self, name: str) -> str:
        if name in self._values:
            if isinstance(given := self._values[name], Incomplete):
                self.gaps.append(given.gap)
            if value := str(self._values[name]):
                self._inserted[name] = value
                self._confidential.add_value(value, name)
            return value
        self._warn(f"the variable {name} has no value and is replaced with an empty string")
        hint = f"set {name}, or write ${{{name}:-}} if it may be empty"
        self.gaps.append(Gap(f"the variable {name} is not set", hint, is_secret_name(name)))
        return ""

    def _warn(self, warning: str) -> None:
        if warning not in self._warnings:
            self._warnings.append(warning)


def _closing_brace(text: str, start: int) -> int | None:
    depth = 0
    for position in range(start, len(text)):
        if text[position] == "{":
            depth += 1
        elif text[position] == "}":
            depth -= 1
            if depth == 0:
                return position
    # A default may contain a single "{". After a "$", the "}" of a nested variable is missing.
    first = text.find("}", start)
    return None if first < 0 or "${" in text[start:first] else first


def _syntax_error(at: Location) -> DataError:
    # The value may be the content of a secret.
    subject = f"the value in line {at.line}" if at.line else "a value"
    return DataError(
        f"{subject} contains a $ that does not start a variable",
        at=at,
        hint="write ${NAME} or ${NAME:-default}, or $$ for a dollar sign",
    )

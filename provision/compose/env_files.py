"""Read a service's ``env_file``, which `docker stack` and `docker compose` read differently.

The reading of `docker stack` is the default, because a database may already have a password that
includes its quotes. Only the assignments that it refuses are read as by `docker compose`, so a new
line never changes the meaning of the others.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from provision.compose.confidential import GuardedLocation
from provision.compose.dotenv import (
    ASSIGNMENT,
    OPENING_QUOTE,
    assigned_value,
    line_hint,
    parse_dotenv,
)
from provision.compose.reading import Reading
from provision.compose.section import Section
from provision.compose.sources import Source, places_of, read_file
from provision.errors import DataError, Location

_SETTING = "`x-provision: {env_file: compose}`"


@dataclass(frozen=True, slots=True)
class EnvFile:
    """An entry of ``env_file``, with the surroundings of the Compose file that names it.

    Parameters:
        mode: ``compose``, ``literal`` or ``raw``. None is ``literal``, with warnings.
    """

    path: str
    mode: str | None
    is_optional: bool
    at: Location
    source: Source = field(repr=False)
    variables: Mapping[str, str] = field(repr=False)

    @property
    def place(self) -> str:
        return places_of(self.source, self.path)[0]


def env_files_of(
    service: Section, source: Source, variables: Mapping[str, str], mode: str | None
) -> Iterator[EnvFile]:
    """Yield a service's files, without reading them. Raises DataError."""
    given, at = service.raw("env_file"), service.location("env_file")
    for item in given if isinstance(given, list) else service.texts("env_file", single=True):
        entry = Section(
            item if isinstance(item, dict) else {"path": item}, f"{service.name}.env_file", at
        )
        entry.allow_only(("path", "required", "format"))
        if not (path := entry.text("path")):
            raise entry.invalid("path", "the name of a file")
        own_mode, is_optional = entry.choice("format", ("raw",)), entry.flag("required") is False
        yield EnvFile(path, own_mode or mode, is_optional, at, source, variables)


def read_env_files(
    files: Iterable[EnvFile], environment: Mapping[str, str], reading: Reading, warnings: list[str]
) -> dict[str, str]:
    """Return the variables in files, which may refer to ``environment``. Raises DataError."""
    values: dict[str, str] = {}
    for file in files:
        path, mode, at, variables = file.path, file.mode, file.at, file.variables
        try:
            # The plain location keeps the reason intact for the comparison below.
            content = read_file(
                file.source, path, Location(at.file, at.line, at.column), warnings
            ).decode()
        except UnicodeDecodeError:
            raise DataError(f"{path} is not UTF-8", at=at) from None
        except DataError as error:
            if file.is_optional and re.search("No such file|not found", error.message):
                continue
            raise DataError(error.message, at=at, hint=error.hint) from None
        content = reading.with_line_feeds(content)
        if mode == "compose":
            inherited = re.findall(r"(?m)^(\w+)\s*$", content)
            values |= {name: variables[name] for name in inherited if name in variables}
            values |= parse_dotenv(content, path, {**values, **environment, **variables}, warnings)
            continue
        values |= (literal := _literally(content, path, variables, warnings, is_raw=mode == "raw"))
        for text in () if mode else _other_readings(content, literal, variables):
            warning = f"env_file {path} {text}"
            warnings += [] if warning in warnings else [warning]
    return values


def _other_readings(
    content: str, literal: Mapping[str, str], variables: Mapping[str, str]
) -> Iterator[str]:
    """Yield warnings about the values that `docker compose` would read differently, or refuse."""
    parsed: dict[str, str | None] = {}
    content, end = content.lstrip("\ufeff").replace("\r\n", "\n"), 0
    for start in (line.end() for line in re.finditer(r"(?m)^[^\S\n]*", content)):
        if start < end:
            continue
        if line := ASSIGNMENT.match(content, start):
            name, end = line["name"], line.end()
            try:
                value = assigned_value(line, {**literal, **variables}, Location(name), [])
                parsed[name] = literal.get(name) if value is None else value
            except DataError:
                parsed[name] = None
        elif opening := OPENING_QUOTE.match(content, start):
            yield (
                f"keeps the quote that starts the value of {opening[1]} and does not end it; close "
                "it, or add `x-provision: {env_file: literal}` if it belongs to the value"
            )
    if names := [name for name, value in literal.items() if parsed.get(name, value) != value]:
        yield (
            f"keeps the quotes, comments and dollar signs in {', '.join(names)}, which "
            f"`docker compose` would interpret; add {_SETTING} to read it that way, or `literal` "
            "to keep a password in use"
        )


def _literally(
    content: str, name: str, variables: Mapping[str, str], warnings: list[str], *, is_raw: bool
) -> dict[str, str]:
    """Parse ``KEY=value`` lines. A name without ``=`` is looked up in the variables."""
    values: dict[str, str] = {}
    content, end = content.lstrip("\ufeff").replace("\r\n", "\n"), 0
    for number, line in enumerate(re.finditer(r"(?m)^[^\S\n]*(.*)", content), 1):
        if line.start() < end:
            continue
        at = GuardedLocation(Location(name, number, 1))
        assignment = None if is_raw else ASSIGNMENT.match(content, line.start(1))
        if assignment and not all(map(_split, assignment[0].split("\n"))):
            key, end = assignment["name"], assignment.end()
            value = assigned_value(assignment, {**values, **variables}, at, warnings)
        elif pair := _split(line[1]):
            key, value = pair
        else:
            raise DataError(
                f"line {number} of {name} does not define a variable",
                at=at,
                hint=line_hint(content, line.start(1)),
            )
        if key and (value is not None or key in variables):
            values[key] = str(variables[key]) if value is None else value
    return values


def _split(line: str) -> tuple[str, str | None] | None:
    """Return a line's name and value, or None if it is invalid. A comment has an empty name."""
    text = re.sub(r"^export[ \t]+(?=\w)", "", line.strip())
    if not text or text.startswith("#"):
        return "", None
    key, separator, value = text.partition("=")
    return (key, value if separator else None) if re.fullmatch(r"\S+", key) else None

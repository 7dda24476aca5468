"""Read a service's ``env_file``, which `docker stack` and `docker compose` read differently.

A database may already have a password that includes its quotes, so a value with two readings is
refused until the Compose file chooses one, unless it already runs. The assignments that `docker
stack` refuses are read as by `docker compose`, so a new line never changes the meaning of others.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from provision.compose.confidential import GuardedLocation
from provision.compose.dotenv import (
    ASSIGNMENT,
    OPENING_QUOTE,
    assigned_value,
    line_hint,
    parse_dotenv,
)
from provision.compose.objections import Ambiguous, Objection
from provision.compose.reading import Reading
from provision.compose.section import Section
from provision.compose.sources import Source, places_of, read_file
from provision.errors import DataError, Location

_CHOICE = (
    "add `x-provision: {env_file: compose}` at the top level of the Compose file, or `literal` to "
    "keep them as a part of the values"
)


@dataclass(frozen=True, slots=True)
class EnvFile:
    """An entry of ``env_file``, with the surroundings of the Compose file that names it.

    Parameters:
        mode: ``compose``, ``literal`` or ``raw``. None is ``literal``, with objections.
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
    files: Iterable[EnvFile],
    environment: Mapping[str, str],
    overridden: Collection[str],
    reading: Reading,
    warnings: list[str],
) -> tuple[dict[str, str], list[Objection]]:
    """Return the variables in files, and the objections to them. Raises DataError.

    Parameters:
        environment: the variables to which the files may refer.
        overridden: the variables whose values in the files do not reach the container.
    """
    values: dict[str, str] = {}
    ambiguous: list[tuple[EnvFile, dict[str, str]]] = []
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
        if not mode:
            names = _with_other_reading(content, literal, variables)
            ambiguous.append((file, {name: literal[name] for name in names}))

    objections: list[Objection] = []
    for file, literal in ambiguous:
        names = [n for n in literal if n not in overridden and values[n] == literal[n]]
        if not names:
            continue
        refusal = DataError(
            f"env_file {file.path} has quotes, comments or dollar signs in {', '.join(names)}, "
            "which `docker compose` interprets and `docker stack deploy` keeps",
            at=file.at,
            hint=_CHOICE,
        )
        objection = Ambiguous(refusal, names)
        if reading is not Reading.STACK:
            objections.append(objection)
        elif objection.warning not in warnings:  # docker_stack reads as `docker stack deploy`.
            warnings.append(objection.warning)
    return values, objections


def _with_other_reading(
    content: str, literal: Mapping[str, str], variables: Mapping[str, str]
) -> list[str]:
    """Return the variables that `docker compose` would read differently, or refuse."""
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
            parsed[opening[1]] = None
    return [name for name, value in literal.items() if parsed.get(name, value) != value]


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

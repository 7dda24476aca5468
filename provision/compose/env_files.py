"""Read a service's ``env_file``, which `docker stack` and `docker compose` read differently.

The reading of `docker stack` is the default, because a database may already have a password that
includes its quotes.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress

from provision.compose.dotenv import parse_dotenv
from provision.compose.section import Section
from provision.compose.sources import Source, read_file
from provision.errors import DataError, Location

_SETTING = "`x-provision: {env_file: compose}`"


def read_env_files(
    service: Section,
    source: Source,
    variables: Mapping[str, str],
    reading: str | None,
    warnings: list[str],
) -> dict[str, str]:
    """Return the variables in a service's files. Raises DataError.

    Parameters:
        reading: ``compose`` or ``literal``. None is ``literal`` with a warning where that matters.
    """
    values: dict[str, str] = {}
    given, at = service.raw("env_file"), service.location("env_file")
    for item in given if isinstance(given, list) else service.texts("env_file", single=True):
        entry = Section(
            item if isinstance(item, dict) else {"path": item}, f"{service.name}.env_file", at
        )
        entry.allow_only(("path", "required", "format"))
        if not (path := entry.text("path")):
            raise entry.invalid("path", "the name of a file")
        try:
            content = read_file(source, path, at, warnings).decode()
        except UnicodeDecodeError:
            raise DataError(f"{path} is not UTF-8", at=at) from None
        except DataError as error:
            if entry.flag("required") is False and re.search(
                "No such file|not found", error.message
            ):
                continue
            raise
        mode = entry.choice("format", ("raw",)) or reading
        if mode == "compose":
            inherited = re.findall(r"(?m)^(\w+)\s*$", content)
            values |= {name: variables[name] for name in inherited if name in variables}
            values |= parse_dotenv(content, path, {**values, **variables}, warnings)
            continue
        values |= (literal := _literally(content, path, variables))
        with suppress(DataError):
            parsed = {} if mode else parse_dotenv(content, path, variables, [])
            if names := [
                name for name, value in literal.items() if parsed.get(name, value) != value
            ]:
                warning = (
                    f"env_file {path} keeps the quotes, comments and dollar signs in "
                    f"{', '.join(names)}, which `docker compose` would interpret; add "
                    f"{_SETTING} to read it that way, or `literal` to keep a password in use"
                )
                warnings += [] if warning in warnings else [warning]
    return values


def _literally(content: str, name: str, variables: Mapping[str, str]) -> dict[str, str]:
    """Parse ``KEY=value`` lines. A name without ``=`` is looked up in the variables."""
    values: dict[str, str] = {}
    for number, line in enumerate(content.lstrip("\ufeff").split("\n"), 1):
        text = re.sub(r"^export[ \t]+(?=\w)", "", line.strip())
        if not text or text.startswith("#"):
            continue
        key, separator, value = text.partition("=")
        if not key or any(character.isspace() for character in key):
            raise DataError(
                f"'{key}' is not the name of a variable", at=Location(name, number, 1),
                hint="write KEY=value, or # in front of a comment",
            )  # fmt: skip
        if separator or key in variables:
            values[key] = value if separator else str(variables[key])
    return values

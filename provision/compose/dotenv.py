"""Read the variables of a ``.env`` file. Messages never contain a part of a value.

Source: https://docs.docker.com/compose/how-tos/environment-variables/variable-interpolation/
"""

import re
from collections import ChainMap
from collections.abc import Mapping

from provision.compose.interpolation import Gap, Incomplete, Variables
from provision.compose.objections import is_secret_name
from provision.errors import DataError, Location

_BLANK_LINES = re.compile(r"(?:\s+|#[^\n]*)*")
ASSIGNMENT = re.compile(
    r"""(?:export[ \t]+)?(?P<name>[\w.\[\]-]+)[ \t]*
    (?:[=:](?:
        [ \t]*'(?P<single>(?:\\'|[^'])*)'
        | [ \t]*"(?P<double>(?:\\.|[^"\\])*)"
        | (?![ \t]*['"])(?P<bare>[^\n]*)
    ))?
    [ \t]*(?:\#[^\n]*)?(?:\n|\Z)""",
    re.VERBOSE | re.DOTALL,
)
OPENING_QUOTE = re.compile(r"""(?:export[ \t]+)?([\w.\[\]-]+)[ \t]*[=:][ \t]*['"]""")
_ESCAPES = {"n": "\n", "r": "\r", "t": "\t", "\\": "\\", '"': '"', "$": "$$"}
_LITERAL_DOLLAR = re.compile(r"\$\$|\$(?![A-Za-z_{])")
_QUOTE_HINT = "put the value in single quotes to keep its dollar signs"


def parse_dotenv(
    text: str, name: str, environment: Mapping[str, str], warnings: list[str]
) -> dict[str, str]:
    """Return the variables that a file defines.

    Parameters:
        name: the file's name in messages.
        environment: the values for ``${NAME}`` in the file. They override earlier lines.
        warnings: receives a warning per value that refers to an unset variable.

    Raises:
        DataError: a line is not valid.
    """
    text = text.lstrip("\ufeff").replace("\r\n", "\n")
    values: dict[str, str] = {}
    known = ChainMap(dict(environment), values)
    position = 0
    while True:
        blank = _BLANK_LINES.match(text, position)
        position = blank.end() if blank else position
        if position == len(text):
            return values
        at = Location(name, text.count("\n", 0, position) + 1, 1)
        line = ASSIGNMENT.match(text, position)
        if line is None:
            # An error with a location would show the line, which may contain a password.
            raise DataError(
                f"line {at.line} of {name} does not define a variable",
                hint=line_hint(text, position),
            )
        position = line.end()
        if (value := assigned_value(line, known, at, warnings)) is not None:
            values[line["name"]] = value


def line_hint(text: str, position: int) -> str:
    """Return the hint for the invalid line that starts at a position."""
    if opening := OPENING_QUOTE.match(text, position):
        return f"close the quote of {opening[1]} at the end of its value"
    return "write NAME=value, quote a value of several lines, or start a comment with #"


def assigned_value(
    line: re.Match[str], known: Mapping[str, str], at: Location, warnings: list[str]
) -> str | None:
    """Return the value in a match of ASSIGNMENT, or None for a plain name. Raises DataError."""
    if line["single"] is not None:
        return line["single"].replace("\\'", "'")
    if line["double"] is not None:
        value = re.sub(r"\\(.)", lambda pair: _ESCAPES.get(pair[1], pair[0]), line["double"])
    elif line["bare"] is not None:
        value = re.split(r"[ \t]#", line["bare"])[0].strip()
    else:
        return None
    return _expand(line["name"], value, known, at, warnings)


def _expand(
    name: str, value: str, known: Mapping[str, str], at: Location, warnings: list[str]
) -> str:
    subject = f"the value of {name} in line {at.line} of {at.file}"
    variables = Variables(known, [])
    try:
        expanded = variables.text(_LITERAL_DOLLAR.sub("$$", value), at)
    except DataError:
        raise DataError(
            f"{subject} contains an invalid or unset ${{VARIABLE}}", hint=_QUOTE_HINT
        ) from None
    if not variables.gaps:
        return expanded
    # The name of the unset variable may be a part of a password, so no message has it.
    cause = f"{subject} refers to an unset variable"
    warnings.append(f"{cause}; {_QUOTE_HINT}")
    is_secret = is_secret_name(name) or any(gap.is_secret for gap in variables.gaps)
    incomplete = Incomplete(expanded)
    incomplete.gap = Gap(cause, f"set that variable, or {_QUOTE_HINT}", is_secret)
    return incomplete

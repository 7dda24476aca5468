"""Filters for numbers, sizes, dates and times."""

import math
import re
import time
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

from provision.errors import TemplateError

_POWERS = {"Y": 80, "Z": 70, "E": 60, "P": 50, "T": 40, "G": 30, "M": 20, "K": 10}
_SIZE = r"\s*(?P<number>\d*\.?\d+)\s*(?P<unit>[A-Za-z]+)?\s*"


def log(value: float, base: float = math.e) -> float:
    """Return the logarithm, by default the natural one."""
    try:
        return math.log10(value) if base == 10 else math.log(value, base)
    except (TypeError, ValueError) as error:
        raise TemplateError(f"log() can only be used on numbers: {error}") from None


def power(value: float, exponent: float) -> Any:
    """Return a number raised to a power."""
    try:
        return math.pow(value, exponent)
    except (TypeError, ValueError, OverflowError) as error:
        raise TemplateError(f"pow() can only be used on numbers: {error}") from None


def root(value: float, base: float = 2) -> float:
    """Return the square root, or another root."""
    try:
        return math.sqrt(value) if base == 2 else math.pow(value, 1.0 / float(base))
    except (TypeError, ValueError, ZeroDivisionError) as error:
        raise TemplateError(f"root() can only be used on numbers: {error}") from None


def human_readable(size: Any, isbits: bool = False, unit: str | None = None) -> str:
    """Format a number of bytes or bits like ``1.50 GB``, by default in the largest fitting unit."""
    try:
        number = float(size)
    except TypeError, ValueError:
        raise TemplateError(
            f"human_readable() failed on bad input: {size!r} is not a number of bytes"
        ) from None
    base_unit = "bits" if isbits else "Bytes"
    for letter, exponent in _POWERS.items():
        if unit.upper() == letter if unit else abs(number) >= 2**exponent:
            return f"{number / 2**exponent:.2f} {letter}{'b' if isbits else 'B'}"
    return f"{number:.2f} {base_unit}"


def human_to_bytes(size: Any, default_unit: str | None = None, isbits: bool = False) -> int:
    """Convert a size such as ``10M`` or ``1.5 GB`` to a number of bytes or bits."""
    match = re.fullmatch(_SIZE, str(size))
    if not match:
        raise TemplateError(f"'{size}' is not a size", hint="write it like 512, 10M or 1.5GB")
    number, unit = float(match["number"]), match["unit"] or default_unit
    if not unit:
        return round(number)
    letter, rest = unit[0].upper(), unit[1:]
    unit_words = ("bit", "bits") if isbits else ("byte", "bytes")
    if letter == "B" and (not rest or unit.lower() in unit_words):
        return round(number)
    is_unit = not rest or rest == ("b" if isbits else "B") or rest.lower() in unit_words
    if letter not in _POWERS or not is_unit:
        raise TemplateError(
            f"'{unit}' is not a unit of {'bits' if isbits else 'bytes'}",
            hint="use K, M, G, T, P, E, Z, Y, with b for bits or B for bytes",
        )
    return round(number * 2.0 ** _POWERS[letter])


def to_datetime(value: str, format: str = "%Y-%m-%d %H:%M:%S") -> datetime:
    """Parse a date and time. The result has a time zone only if the format contains one."""
    text, directives = str(value), set(re.findall(r"%[-_0^#EO]*(.)", format))
    # Python 3.15 refuses a day without a year, for which earlier releases took 1900.
    if directives & set("de") and not directives & set("YyGcxFD"):
        text, format = f"{text} 1900", f"{format} %Y"
    return datetime.strptime(text, format)  # noqa: DTZ007 - the format may contain a time zone


def strftime(string_format: str, second: Any = None, utc: bool = False) -> str:
    """Format a time.

    Parameters:
        second: seconds since the epoch; the current time if None.
        utc: use UTC instead of the local time zone.
    """
    if second is not None:
        try:
            second = float(second)
        except TypeError, ValueError:
            raise TemplateError(f"{second!r} is not a number of seconds since the epoch") from None
    second = time.time() if second is None else second
    microseconds = f"{min(round(second % 1 * 1_000_000), 999_999):06d}"
    moment = time.gmtime(second) if utc else time.localtime(second)
    offset = time.strftime("%z", moment)
    # The C library has neither %f nor %:z.
    parts = (part.replace("%f", microseconds) for part in string_format.split("%%"))
    pattern = "%%".join(part.replace("%:z", f"{offset[:3]}:{offset[3:]}") for part in parts)
    return time.strftime(pattern, moment)


def now(utc: bool = False, fmt: str | None = None) -> Any:
    """Return the current time without a time zone, as a datetime or formatted text."""
    time = datetime.now(UTC).replace(tzinfo=None) if utc else datetime.now()  # noqa: DTZ005
    if fmt is None:
        return time
    try:
        return time.strftime(fmt)
    except ValueError as error:
        raise TemplateError(f"'{fmt}' is not a time format: {error}") from None


NUMBERS: dict[str, Callable[..., Any]] = {
    "log": log,
    "pow": power,
    "root": root,
    "human_readable": human_readable,
    "human_to_bytes": human_to_bytes,
    "to_datetime": to_datetime,
    "strftime": strftime,
}

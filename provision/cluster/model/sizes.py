"""Read the sizes of machines as people type them, in options and in ``provision.yaml``.

All units are powers of 1024, as in Docker's ``--memory``: 2G, 2GB, 2GiB and 2048m are the same.
"""

import math
import re
from fractions import Fraction

from provision.errors import UsageError

_SIZE = re.compile(r"\+?([0-9]{1,18}(?:\.[0-9]{1,18})?) ?(?:([kmgt])i?b?|(b))?", re.IGNORECASE)
_UNITS = "bkmgt"


def cpu_count(value: object) -> float:
    """Return a number of CPUs. Raises UsageError with an example."""
    try:
        count = float(str(value))
    except ValueError:
        count = math.nan
    if not math.isfinite(count):
        raise UsageError(
            f"'{value}' is not a number of CPUs", hint="write a number such as 2 or 1.5"
        )
    return count


def memory_mib(value: object) -> int:
    """Return an amount of memory in MiB. Raises UsageError with an example."""
    return _convert(value, "m", "2G, 1.5GiB or 2048M; a plain number means MiB")


def disk_gib(value: object) -> int:
    """Return the size of a disk in GiB. Raises UsageError with an example."""
    return _convert(value, "g", "20G, 20GiB or 1T; a plain number means GiB")


def _convert(value: object, unit: str, examples: str) -> int:
    """Return a size in a unit, rounded up. A number without a unit already is in that unit."""
    match = _SIZE.fullmatch(str(value).strip().replace("_", ""))
    if match is None:
        raise UsageError(f"'{value}' is not a size", hint=f"write a size such as {examples}")
    given_unit = (match[2] or match[3] or unit).lower()
    factor = Fraction(1024) ** (_UNITS.index(given_unit) - _UNITS.index(unit))
    return math.ceil(Fraction(match[1]) * factor)

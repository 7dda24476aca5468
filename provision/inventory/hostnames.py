"""Parse ports and ranges, such as ``web[01:20].example.org``, in the host names of inventories.

https://docs.ansible.com/ansible/latest/inventory_guide/intro_inventory.html
"""

import ipaddress
import re
import string

from provision.errors import InventoryError, Location

MAX_RANGE = 100_000
"""The maximum number of hosts in one range. A larger one is probably a typo."""

_RANGE = re.compile(r"\[([^\[\]]*:[^\[\]]*)\]")
_BRACKETED = re.compile(r"\[(?P<host>[^\[\]]+)\](?::(?P<port>[0-9]+))?")
_WITH_PORT = re.compile(r"(?P<host>(?:[^:\[\]]|\[[^\]]*\])+):(?P<port>[0-9]+)")


def expand_entry(entry: str, at: Location | None = None) -> tuple[list[str], int | None]:
    """Return the host names of an inventory entry, and its port or None.

    For example, ``db[01:03]:2222`` gives db01, db02, and db03, and the port 2222. An IPv6 address
    with a port needs brackets: ``[2001:db8::1]:2222``.

    Raises:
        InventoryError: the range or port is invalid.
    """
    name, port = _split_port(entry)
    if port is not None and not 0 < port < 65536:
        raise InventoryError(f"{port} is not a port", at=at, hint="use a port from 1 to 65535")
    return (_expand_ranges(name, at) if _RANGE.search(name) else [name]), port


def _split_port(entry: str) -> tuple[str, int | None]:
    bracketed = _BRACKETED.fullmatch(entry)
    if bracketed and is_ipv6(bracketed["host"]):
        return bracketed["host"], int(bracketed["port"]) if bracketed["port"] else None
    with_port = _WITH_PORT.fullmatch(entry)
    if with_port:
        return with_port["host"], int(with_port["port"][:6])
    return entry, None


def is_ipv6(text: str) -> bool:
    """Return whether text is an IPv6 address, with or without a zone."""
    try:
        ipaddress.IPv6Address(text)
    except ValueError:
        return False
    return True


def _expand_ranges(pattern: str, at: Location | None = None) -> list[str]:
    """Return all names for a pattern with one or more ranges ``[begin:end:step]``."""
    texts = _RANGE.split(pattern)  # Every second text is the content of a range.
    ranges = [_range(text, pattern, at) for text in texts[1::2]]
    count = 1
    for values, _ in ranges:
        count *= len(values)
        if count > MAX_RANGE:
            raise InventoryError(
                f"'{pattern}' has more than {MAX_RANGE} hosts",
                at=at,
                hint="correct the range, or split it into several entries",
            )
    names = [texts[0]]
    for (values, width), tail in zip(ranges, texts[2::2], strict=True):
        endings = [str(value).zfill(width) + tail for value in values]
        names = [name + ending for name in names for ending in endings]
    return names


def _range(text: str, pattern: str, at: Location | None) -> tuple[range | str, int]:
    """Return the numbers or letters of a range without listing them, and their padded width."""

    def error(reason: str) -> InventoryError:
        return InventoryError(
            f"the range [{text}] in '{pattern}' {reason}",
            at=at,
            hint="write a range like [01:20], [1:9:2], or [a:f], which include both ends",
        )

    bounds = text.split(":")
    if len(bounds) not in (2, 3):
        raise error("is not begin:end or begin:end:step")
    begin, end = bounds[0] or "0", bounds[1]
    if not end:
        raise error("has no end")
    step = bounds[2] if len(bounds) == 3 else "1"
    if not _is_number(step) or int(step) == 0:
        raise error("has a step that is not a number above 0")
    if begin in string.ascii_letters and end in string.ascii_letters and len(begin + end) == 2:
        letters = string.ascii_letters
        first, last = letters.index(begin), letters.index(end)
        if first > last:
            raise error("ends before it begins")
        return letters[first : last + 1 : int(step)], 0
    if not (_is_number(begin) and _is_number(end)):
        raise error("must consist of numbers or single letters")
    width = len(begin) if len(begin) > 1 and begin.startswith("0") else 0
    if width and len(begin) != len(end):
        raise error("has zero-padded bounds of different lengths")
    if int(begin) > int(end):
        raise error("ends before it begins")
    if (int(end) - int(begin)) // int(step) >= MAX_RANGE:
        raise error(f"has more than {MAX_RANGE} values")
    return range(int(begin), int(end) + 1, int(step)), width


def _is_number(text: str) -> bool:
    return text.isascii() and text.isdigit() and len(text) <= 18

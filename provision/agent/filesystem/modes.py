"""Parse permission bits in octal or symbolic notation."""

from __future__ import annotations

import re
import stat
from typing import Any

from provision.agent.filesystem.files import umask
from provision.agent.task import ModuleFailed

_OCTAL = re.compile(r"^(0o)?[0-7]+$")
_CLAUSE = r"^([ugoa]*)((?:[-+=][rwxXstugo]*)+)$"
_STEP = r"([-+=])([rwxXstugo]*)"
_SPECIAL = {"u": ("s", stat.S_ISUID), "g": ("s", stat.S_ISGID), "o": ("t", stat.S_ISVTX)}
_SHIFT = {"u": 6, "g": 3, "o": 0}


def parse_mode(mode: Any, current: int = 0, directory: bool = False) -> int:
    """Return the permission bits for a ``mode`` argument.

    Parameters:
        mode: a number, octal text or symbolic text (as in POSIX chmod).
        current: the current bits, which symbolic modes change.
        directory: whether the path is a directory, where X means x.

    Raises:
        ModuleFailed: the mode is invalid.
    """
    if isinstance(mode, bool) or not isinstance(mode, (int, str)):
        raise _not_a_mode(mode)
    if isinstance(mode, int):
        bits = mode
    elif _OCTAL.match(mode.strip()):
        bits = int(mode.strip().replace("0o", ""), 8)
    else:
        return _symbolic(mode.strip(), current, directory)
    if not 0 <= bits <= 0o7777:
        raise _not_a_mode(mode)
    return bits


def _not_a_mode(mode: Any) -> ModuleFailed:
    return ModuleFailed(
        f"mode {mode!r} is neither octal (quote it: '0644') nor symbolic ('u=rw,go=r')"
    )


def _symbolic(text: str, current: int, directory: bool) -> int:
    bits = current
    for clause in text.split(","):
        match = re.match(_CLAUSE, clause)
        if not match:
            raise _not_a_mode(text)
        # Without "u", "g", "o" or "a", chmod leaves bits in the umask alone, and so does Ansible.
        masked = 0 if match.group(1) else umask()
        classes = match.group(1).replace("a", "ugo") or "ugo"
        for operator, permissions in re.findall(_STEP, match.group(2)):
            for scope in classes:
                selected = _bits_for(scope, permissions, bits, directory, masked)
                if operator == "=":
                    bits &= ~(0o7 << _SHIFT[scope] | _SPECIAL[scope][1])
                bits = bits & ~selected if operator == "-" else bits | selected
    return bits


def _bits_for(scope: str, permissions: str, current: int, directory: bool, masked: int) -> int:
    """Return the bits that letters such as ``rX`` or ``u`` select for one of u, g and o."""
    shift = _SHIFT[scope]
    values = {letter: value & ~(masked >> shift) for letter, value in zip("rwx", (4, 2, 1))}
    values["X"] = values["x"] if directory or current & 0o111 else 0
    values.update((letter, current >> other & 0o7) for letter, other in _SHIFT.items())
    special_letter, special_bit = _SPECIAL[scope]
    bits = special_bit if special_letter in permissions else 0
    for letter in permissions:
        bits |= values.get(letter, 0) << shift
    return bits

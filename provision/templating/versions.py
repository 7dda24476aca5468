"""Compare versions: loose by default, strict, semantic (semver.org) or PEP 440."""

import operator
import re
from collections.abc import Callable
from functools import total_ordering
from typing import Any

lazy from packaging.version import InvalidVersion, Version

from provision.errors import TemplateError, did_you_mean

_OPERATORS: dict[str, Callable[[Any, Any], bool]] = {
    **dict.fromkeys(("==", "=", "eq"), operator.eq),
    **dict.fromkeys(("<", "lt"), operator.lt),
    **dict.fromkeys(("<=", "le"), operator.le),
    **dict.fromkeys((">", "gt"), operator.gt),
    **dict.fromkeys((">=", "ge"), operator.ge),
    **dict.fromkeys(("!=", "<>", "ne"), operator.ne),
}
_TYPES = ("loose", "strict", "semver", "semantic", "pep440")
_STRICT = r"(\d+)\.(\d+)(?:\.(\d+))?(?:([ab])(\d+))?"
_SEMVER = r"(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)(?:-([0-9A-Za-z.-]+))?(?:\+[0-9A-Za-z.-]+)?"


def version(
    value: Any,
    version: Any,
    operator: str = "eq",
    strict: bool | None = None,
    version_type: str | None = None,
) -> bool:
    """Compare two versions with an operator.

    Parameters:
        operator: one of == < <= > >= != or eq lt le gt ge ne.
        strict: accept only versions of two or three numbers.
        version_type: loose, strict, semver or pep440.
    """
    if strict is not None and version_type:
        raise TemplateError("'strict' and 'version_type' cannot be combined")
    kind = version_type or ("strict" if strict else "loose")
    if kind not in _TYPES:
        raise TemplateError(
            f"version_type cannot be '{kind}'", hint=did_you_mean(kind, _TYPES) or ", ".join(_TYPES)
        )
    if operator not in _OPERATORS:
        raise TemplateError(
            f"'{operator}' is not a comparison operator", hint="use ==, !=, <, <=, > or >="
        )
    if not value:
        raise TemplateError("the version value cannot be empty")
    if not version:
        raise TemplateError("the version to compare against cannot be empty")
    key = {"loose": _Loose, "strict": _strict, "pep440": _pep440}.get(kind, _semantic)
    return bool(_OPERATORS[operator](key(str(value)), key(str(version))))


@total_ordering
class _Loose:
    """A version as a list of numbers and letters, which are compared one by one."""

    def __init__(self, text: str) -> None:
        parts = re.findall(r"\d+|[a-z]+|[^a-z\d.]+", text.strip(), re.IGNORECASE)
        self.parts = [int(part) if part.isdigit() else part for part in parts]

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Loose) and self.parts == other.parts

    def __hash__(self) -> int:
        return hash(tuple(self.parts))

    def __lt__(self, other: _Loose) -> bool:
        for part, other_part in zip(self.parts, other.parts, strict=False):
            if isinstance(part, int) != isinstance(other_part, int):
                raise TemplateError(
                    f"{part} and {other_part} in these versions cannot be compared",
                    hint="try version_type='pep440' or 'semver'",
                )
            if part != other_part:
                return part < other_part
        return len(self.parts) < len(other.parts)


def _strict(text: str) -> Any:
    match = re.fullmatch(_STRICT, text)
    if not match:
        raise TemplateError(
            f"'{text}' is not a strict version", hint="write it like 1.2 or 1.2.3b1"
        )
    major, minor, patch, kind, number = match.groups()
    return int(major), int(minor), int(patch or 0), (kind or "z", int(number or 0))


def _semantic(text: str) -> Any:
    match = re.fullmatch(_SEMVER, text)
    if not match:
        raise TemplateError(f"'{text}' is not a semantic version", hint="write it like 1.2.3-rc.1")
    *numbers, prerelease = match.groups()
    parts = [
        (0, int(p), "") if p.isdigit() else (1, 0, p) for p in (prerelease or "").split(".") if p
    ]
    return [int(number) for number in numbers], not prerelease, parts


def _pep440(text: str) -> Any:
    try:
        return Version(text)
    except InvalidVersion:
        raise TemplateError(f"'{text}' is not a PEP 440 version") from None

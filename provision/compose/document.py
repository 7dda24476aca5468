"""Read compose files, replace their variables and merge them into one document."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from provision.compose.interpolation import Variables
from provision.compose.long_form import LongForm, Source
from provision.compose.section import Section
from provision.errors import DataError, Location
from provision.located import LocatedDict, LocatedList, parse_compose

PARTS = ("services", "networks", "volumes", "secrets", "configs")
_REPLACED_LISTS = frozenset({"command", "entrypoint", "test"})
# Two entries of these lists are the same if these keys have the same values.
_IDENTITY_KEYS = {
    "ports": ("target", "published", "protocol", "mode"),
    "volumes": ("target",),
    "secrets": ("source",),
    "configs": ("source",),
}
_PORT_DEFAULTS = {"protocol": "tcp", "mode": "ingress"}


@dataclass(frozen=True, slots=True)
class Document:
    """The merged compose files.

    Parameters:
        parts: ``services``, ``networks`` and so on.
        warnings: messages about unset variables and ignored keys.
    """

    parts: Mapping[str, Section]
    warnings: list[str]


def read_document(sources: Sequence[Source], variables: Mapping[str, str]) -> Document:
    """Read compose files and merge them. Later files override earlier ones.

    Parameters:
        variables: the values for ``${NAME}``.

    Raises:
        DataError: a file is not YAML or not a compose file, or a required variable is not set.
    """
    warnings: list[str] = []
    interpolation = Variables(variables, warnings)
    long_form = LongForm(variables)
    merged: dict[str, Any] = {part: {} for part in PARTS}
    at = Location(sources[-1].name) if sources else Location("compose")
    for source in sources:
        start = Location(source.name)
        data = source.content
        if isinstance(data, str):
            data = parse_compose(data, source.name)
        file = Section(interpolation.fill(data, start), source.name, start)
        if not file:
            raise DataError("this compose file is empty", at=start)
        file.allow_only((*PARTS, "version"))
        _check_version(file)
        for part in PARTS:
            merged[part] = merge(part, merged[part], long_form.expand(part, file.raw(part), source))
    return Document({part: Section(merged[part], part, at) for part in PARTS}, warnings)


def _check_version(file: Section) -> None:
    version = file.text("version")
    if version is not None and version.partition(".")[0] != "3":
        raise file.invalid(
            "version", "3 or 3.x, which a swarm needs", "remove it, or write version: '3.8'"
        )


def merge(name: str, earlier: Any, later: Any) -> Any:
    """Merge two values of the key ``name``. Where they conflict, ``later`` wins.

    Source: https://docs.docker.com/reference/compose-file/merge/
    """
    if later is None:
        return earlier
    if isinstance(earlier, dict) and isinstance(later, dict):
        merged = _merge_mappings(earlier, later)
        old_driver, new_driver = earlier.get("driver"), later.get("driver")
        if name == "logging" and old_driver and new_driver and old_driver != new_driver:
            # Options are specific to a logging driver, so docker stack drops the earlier ones.
            merged.pop("options", None)
            if "options" in later:
                merged["options"] = later["options"]
        return merged
    if isinstance(earlier, list) and isinstance(later, list) and name not in _REPLACED_LISTS:
        return _merge_lists(name, earlier, later)
    return later


def _merge_mappings(earlier: dict[Any, Any], later: dict[Any, Any]) -> LocatedDict:
    merged = LocatedDict(earlier)
    merged.at = getattr(later, "at", None) or getattr(earlier, "at", None)
    merged.key_at = {**getattr(earlier, "key_at", {}), **getattr(later, "key_at", {})}
    for key, value in later.items():
        merged[key] = merge(str(key), earlier[key], value) if key in earlier else value
    return merged


def _merge_lists(name: str, earlier: list[Any], later: list[Any]) -> LocatedList:
    keys = _IDENTITY_KEYS.get(name)
    merged = LocatedList(earlier)
    merged.at = getattr(later, "at", None)
    for value in later:
        duplicate_positions = [
            position
            for position, other in enumerate(merged)
            if (keys and _are_same(keys, other, value)) or other == value
        ]
        if duplicate_positions:
            merged[duplicate_positions[0]] = value
        else:
            merged.append(value)
    return merged


def _are_same(keys: tuple[str, ...], entry: Any, other: Any) -> bool:
    if not isinstance(entry, dict) or not isinstance(other, dict):
        return False
    return _identity(keys, entry) == _identity(keys, other)


def _identity(keys: tuple[str, ...], entry: dict[str, Any]) -> list[str]:
    """Return the values of the keys as text, because a port can be written as 80 or "80"."""
    return [str(entry.get(key) or _PORT_DEFAULTS.get(key, "")) for key in keys]

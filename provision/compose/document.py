"""Read compose files, replace their variables and merge them into one document."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from provision.compose.interpolation import Variables
from provision.compose.long_form import ORIGINS, LongForm
from provision.compose.section import Section
from provision.compose.sources import Source
from provision.errors import DataError, Location
from provision.located import LocatedDict, LocatedList, parse_compose

PARTS = ("services", "networks", "volumes", "secrets", "configs")
_REPLACED_LISTS = frozenset({"command", "entrypoint", "test"})
# Two entries of these lists are the same if this key has the same value.
_IDENTITY_KEYS = {"volumes": "target", "secrets": "source", "configs": "source"}


@dataclass(frozen=True, slots=True)
class Document:
    """The merged compose files.

    Parameters:
        parts: ``services``, ``networks`` and so on.
        warnings: messages about unset variables and ignored keys.
        at: the last file.
    """

    parts: Mapping[str, Section]
    warnings: list[str]
    at: Location | None = None


def read_document(
    sources: Sequence[Source], variables: Mapping[str, str], ignored_keys: Sequence[str] = ()
) -> Document:
    """Read compose files and merge them. Later files override earlier ones.

    Parameters:
        variables: the values for ``${NAME}``.
        ignored_keys: more top-level keys to accept.

    Raises:
        DataError: a file is not YAML or not a compose file, or a required variable is not set.
    """
    warnings: list[str] = []
    interpolation = Variables(variables, warnings)
    long_form = LongForm(variables, warnings)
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
        file.allow_only((*PARTS, "version", *ignored_keys))
        _check_version(file)
        for part in PARTS:
            entries = long_form.expand(part, file.raw(part), source)
            if part != "services" and entries:
                _redeclare(merged[part], Section(entries, part, start), warnings)
            merged[part] = merge(part, merged[part], entries)
    parts = {part: Section(merged[part], part, at) for part in PARTS}
    return Document(parts, warnings, at if sources else None)


def _check_version(file: Section) -> None:
    version = file.text("version")
    if version is not None and version.partition(".")[0] != "3":
        raise file.invalid(
            "version", "3 or 3.x, which a swarm needs", "remove it, or write version: '3.8'"
        )


def _redeclare(earlier: dict[str, Any], later: Section, warnings: list[str]) -> None:
    """Remove the earlier secrets and configs that a later file replaces. Warn about kept names."""
    for key, entry in later.sections():
        has_origin = any(entry.raw(origin) not in (None, False) for origin in ORIGINS)
        if has_origin and later.name in ("secrets", "configs"):
            earlier.pop(key, None)
        declared = earlier.get(key) or {}
        warnings += [
            f"{entry.at}: {entry.name} keeps '{setting}' of an earlier file, which docker stack "
            f"deploy would drop; set {setting} in this file too"
            for setting in ("name", "external")
            if declared.get(setting) and setting not in entry
        ]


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
    merged = LocatedList(earlier)
    merged.at = getattr(later, "at", None)
    for value in later:
        if name in ("ports", *_IDENTITY_KEYS):
            identity = _identity(name, value)
            merged[:] = [other for other in merged if _identity(name, other) != identity]
        if value not in merged:
            merged.append(value)
    return merged


def _identity(name: str, entry: dict[str, Any]) -> Any:
    """Return what an entry of the list ``name`` has in common with the one that it replaces."""
    if name == "ports":
        # A port can be written as 80 or "80".
        published, protocol = str(entry.get("published") or 0), entry.get("protocol") or "tcp"
        if published != "0":
            return published, protocol
        return str(entry.get("target")), protocol, entry.get("mode") or "ingress"
    return str(entry.get(_IDENTITY_KEYS[name]))

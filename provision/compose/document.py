"""Read compose files, replace their variables and merge them into one document."""

import posixpath
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

from provision.compose.confidential import Confidential, GuardedLocation
from provision.compose.dotenv import parse_dotenv
from provision.compose.interpolation import IncompleteText, Variables
from provision.compose.long_form import IDENTITY_KEY, ORIGINS, LongForm, incomplete_variable
from provision.compose.mistakes import Mistakes
from provision.compose.objections import IncompleteSetting, Objection, add_objection
from provision.compose.reading import Reading
from provision.compose.section import Section
from provision.compose.sources import Source, places_of
from provision.errors import DataError, Location
from provision.located import LocatedDict, LocatedList, Replacement, parse_compose
from provision.text_files import decode

PARTS = ("services", "networks", "volumes", "secrets", "configs")
_REPLACED_LISTS = frozenset({"command", "entrypoint", "test"})
# Two entries of these lists are the same if this key has the same value.
_IDENTITY_KEYS = {"volumes": "target", "secrets": "source", "configs": "source"}
_PART_KEY = re.compile(rf"""\b({"|".join(PARTS)}|include)["']?\s*:""")

_Keys = tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Document:
    """The merged compose files.

    Parameters:
        parts: ``services``, ``networks`` and so on.
        warnings: messages about unset variables and ignored keys.
        at: the last file.
        confidential: the values and files that others must not see.
        chosen_reading: what a file asks for running services: 1 (earlier) or 2 (today's).
    """

    parts: Mapping[str, Section]
    warnings: list[str]
    at: Location | None = None
    confidential: Confidential = field(default_factory=Confidential, repr=False, compare=False)
    chosen_reading: str | None = None


def read_document(
    sources: Sequence[Source],
    variables: Mapping[str, str],
    ignored_keys: Sequence[str] = (),
    mistakes: Mistakes | None = None,
    reading: Reading = Reading.STACK,
    confidential: Confidential | None = None,
) -> Document:
    """Read compose files and merge them. Later files override earlier ones.

    Parameters:
        variables: the values for ``${NAME}``.
        ignored_keys: more top-level keys to accept.
        mistakes: receives the errors after which reading can continue.
        confidential: that of another reading of the project, to add to.

    Raises:
        DataError: a file is not YAML or not a compose file, or a required variable is not set.
    """
    confidential = confidential or Confidential(sources[0].folder if sources else "")
    reader = _Reader(
        variables, ignored_keys, mistakes or Mistakes(stops=True), [], confidential, reading
    )
    merged = reader.read(sources)
    at = Location(sources[-1].name) if sources else Location("compose")
    for name, service in merged["services"].items() if reading is Reading.COMPOSE else ():
        reader.long_form().finish(name, service, GuardedLocation(at, confidential))
    parts = {part: Section(merged[part], part, GuardedLocation(at, confidential)) for part in PARTS}
    warnings = [confidential.hide(warning, parts=True) for warning in reader.warnings]
    return Document(parts, warnings, at if sources else None, confidential, reader.chosen_reading)


@dataclass
class _Reader:
    """Reads the files of one project. ``chain`` has what includes or extends the current one."""

    variables: Mapping[str, str]
    ignored_keys: Sequence[str]
    mistakes: Mistakes
    warnings: list[str]
    confidential: Confidential
    reading: Reading
    chosen_reading: str | None = None
    env_reading: str | None = None
    chain: tuple[str, ...] = ()

    def read(self, sources: Sequence[Source]) -> dict[str, Any]:
        merged: dict[str, Any] = {part: {} for part in PARTS}
        files = [(source, *self._parse(source)) for source in sources]
        for source, file, replaced in files:
            for entry in file.items("include"):
                merged = merge("", merged, self._include(entry, source, file.location("include")))
            merged = _without(merged, replaced)
            for part in PARTS:
                entries = self._expand(part, file.raw(part), source)
                if part != "services" and entries:
                    _redeclare(merged.get(part, {}), Section(entries, part, file.at), self.warnings)
                for name in entries or () if part == "services" else ():
                    with self.mistakes.collect(name):
                        entries[name] = self._extend(name, entries[name], source, replaced)
                merged[part] = merge(part, merged.get(part, {}), entries)
        return merged

    def _parse(self, source: Source) -> tuple[Section, list[_Keys]]:
        start, data = Location(source.name), source.content
        is_quotable = _is_quotable(str(data))
        replaced: list[_Keys] = []
        try:
            if isinstance(data, str):
                data = parse_compose(data, source.name)
            data = _without_tags(data, (), replaced)
        except DataError as error:
            error.at = GuardedLocation(error.at or start, is_quotable=is_quotable)
            raise
        if not self.chain:
            self.confidential.add_public(source.name)
        if any(
            not re.fullmatch(r"\$\{?\w+\}?", str(text))
            for text in _settings(data, "secrets", "content")
        ):
            self.confidential.files.add(source.name)
        variables = Variables(
            self.variables,
            self.warnings,
            self.mistakes,
            self.confidential,
            is_quotable=is_quotable,
            keeps_dollars=self.reading is not Reading.STACK,
        )
        data = variables.fill(data, start)
        for text in variables.incomplete:
            _object_to_gap(data, text)
        # This includes the files that a profile, a later file or a mistake keeps from being read.
        for entry in (
            *_settings(data, "secrets", "file"),
            *_settings(data, "services", "env_file"),
        ):
            path = entry.get("path") if isinstance(entry, dict) else entry
            self.confidential.files.update(places_of(source, str(path)))
        file = Section(data, source.name, start)
        if not file:
            raise DataError("this compose file is empty", at=start)
        with self.mistakes.collect():
            file.allow_only((*PARTS, "version", "include", *self.ignored_keys))
            if "version" not in self.ignored_keys:
                _check_version(file)
            own = file.section("x-provision")
            self.env_reading = own.choice("env_file", ("compose", "literal")) or self.env_reading
            self.chosen_reading = own.choice("compose", ("1", "2")) or self.chosen_reading
        return file, replaced

    def long_form(self) -> LongForm:
        long_form = LongForm(
            self.variables, self.warnings, self.mistakes, self.confidential, self.reading
        )
        long_form.env_reading = self.env_reading
        return long_form

    def _expand(self, part: str, data: Any, source: Source) -> Any:
        entries = self.long_form().expand(part, data, source)
        for service in (entries or {}).values() if self.chain and part == "services" else ():
            build = service.get("build")
            if isinstance(build, dict) and (context := build.get("context")):
                build["context"] = posixpath.join(source.folder, str(context))
        return entries

    def _extend(self, name: str, service: Any, source: Source, replaced: list[_Keys]) -> Any:
        at = Section(service, name, Location(source.name)).location("extends")
        if (given := service.pop("extends", None)) is None:
            return service
        given = given if isinstance(given, dict) else {"service": given}
        extends = Section(given, f"services.{name}.extends", at)
        extends.allow_only(("service", "file"))
        base, path = extends.text("service") or "", extends.text("file")
        source = _beside(source, path, at) if path else source
        reader = self._enter(f"{base} in {source.name}", at)
        file, inner = reader._parse(source)
        if base not in file.section("services").names():
            raise extends.invalid("service", f"a service of {source.name}")
        entries = reader._expand("services", {base: file.section("services").raw(base)}, source)
        inherited = reader._extend(base, entries[base], source, inner)
        own = [keys[2:] for keys in replaced if keys[:2] == ("services", name)]
        return merge(name, _without(inherited, own), service)

    def _include(self, given: Any, source: Source, at: Location) -> dict[str, Any]:
        """Read another project, with its own folder and its own .env."""
        entry = Section(given if isinstance(given, dict) else {"path": given}, "include", at)
        entry.allow_only(("path", "project_directory", "env_file"))
        sources = [_beside(source, path, at) for path in entry.texts("path", single=True)]
        if not sources:
            raise entry.invalid("path", "a Compose file")
        directory = entry.text("project_directory")
        folder = posixpath.join(source.folder, directory, "") if directory else sources[0].folder
        env_files = [_beside(source, path, at) for path in entry.texts("env_file", single=True)]
        with suppress(DataError):
            env_files = env_files or [_beside(source, f"{folder}.env", at)]
        values: dict[str, str] = {}
        for file in env_files:
            self.confidential.files.add(file.name)
            text = self.reading.with_line_feeds(file.content)
            values |= parse_dotenv(text, file.name, self.variables, self.warnings)
        reader = replace(self._enter(sources[0].name, at), variables={**values, **self.variables})
        merged = reader.read([replace(included, folder=folder) for included in sources])
        for service in merged["services"].values():
            if isinstance(service.get("build"), dict):
                service["build"].setdefault("context", folder)
        return merged

    def _enter(self, name: str, at: Location) -> _Reader:
        if name in self.chain:
            raise DataError(f"{name} refers to itself", at=at, hint="remove this reference")
        return replace(self, chain=(*self.chain, name))


def _object_to_gap(data: Any, text: IncompleteText) -> None:
    """Record an unset variable in the service, secret or config whose text lacks its value."""
    objection: Objection
    match text.keys:
        case ("services", name, "environment", variable):
            objection = incomplete_variable(variable, text.text, text.gap, text.at)
        case ("services", name, "environment"):
            variable, _, value = text.text.partition("=")
            objection = incomplete_variable(variable, value, text.gap, text.at)
        case ("services", name, key, *_) | (("secrets" | "configs") as key, name, "content"):
            message = f"{'.'.join(text.keys)} would be incomplete, because {text.gap.cause}"
            error = DataError(message, at=text.at, hint=text.gap.hint)
            objection = IncompleteSetting(error, key, text.text, text.gap.is_secret)
        case _:
            return
    entries = Section(data[text.keys[0]], text.keys[0], text.at)
    if isinstance(entries.raw(name), dict):
        add_objection(entries.raw(name), objection)


def _beside(source: Source, path: str, at: Location) -> Source:
    path = posixpath.normpath(posixpath.join(source.folder, path))
    folder = posixpath.join(posixpath.dirname(path), "")
    content = source.read(path, at)
    try:
        return Source(decode(content, path), path, folder, source.read, home=source.home)
    except DataError as error:
        error.at = GuardedLocation(error.at or at)
        raise


def _is_quotable(text: str) -> bool:
    """Return whether text looks like a Compose file without the content of a secret."""
    parts = _PART_KEY.findall(text)
    return bool(parts) and not ("secrets" in parts and re.search(r"\bcontent\b", text))


def _settings(data: Any, part: str, key: str) -> list[Any]:
    """Return a key's values in all entries of a part, from a file that may be invalid."""
    entries = data.get(part) if isinstance(data, dict) else None
    values = []
    for entry in entries.values() if isinstance(entries, dict) else ():
        if isinstance(entry, dict) and (value := entry.get(key)):
            values += value if isinstance(value, list) else [value]
    return values


def _without_tags(data: Any, keys: _Keys, replaced: list[_Keys]) -> Any:
    """Return data without ``!reset`` and ``!override``, and add their places to ``replaced``."""
    if isinstance(data, list) and any(isinstance(item, Replacement) for item in data):
        raise DataError(
            f"an entry of {'.'.join(keys)} has a tag",
            at=getattr(data, "at", None),
            hint="put the tag before the whole list",
        )
    if not isinstance(data, dict):
        return data
    plain = _merge_mappings(data, {})
    for key, value in data.items():
        is_tagged = isinstance(value, Replacement)
        replaced += [(*keys, str(key))] * is_tagged
        plain[key] = _without_tags(value.value if is_tagged else value, (*keys, str(key)), replaced)
        if is_tagged and value.value is None:
            del plain[key]
    return plain


def _without(data: Any, places: Sequence[_Keys]) -> Any:
    """Return a copy of nested mappings without the values at some places."""
    for first, *rest in filter(None, places):
        if isinstance(data, dict) and first in data:
            data = _merge_mappings(data, {})
            if rest:
                data[first] = _without(data[first], [tuple(rest)])
            else:
                del data[first]
    return data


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


def _identity(name: str, entry: Any) -> Any:
    """Return what an entry of the list ``name`` has in common with the one that it replaces."""
    if not isinstance(entry, dict):  # the short form in build.secrets
        return entry
    if name == "ports":
        # A port can be written as 80 or "80".
        published, protocol = str(entry.get("published") or 0), entry.get("protocol") or "tcp"
        if published != "0":
            return published, protocol
        return str(entry.get("target")), protocol, entry.get("mode") or "ingress"
    return str(entry.get(IDENTITY_KEY) or entry.get(_IDENTITY_KEYS[name]))

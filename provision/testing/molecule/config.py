"""Find and read molecule.yml, with its base configuration and its variables."""

import difflib
import os
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from provision import text_files
from provision.errors import DataError, Location
from provision.located import plain_yaml
from provision.testing.discovery import SCENARIO_FILE

_VARIABLE = re.compile(r"\$(?:(\$)|([^\W\d]\w*)|\{([^\W\d]\w*)(?:(:?-)([^}]*))?\})")
_KINDS = {dict: "a mapping", list: "a list", str: "text", bool: "true or false"}

_STEPS = (
    "check", "cleanup", "converge", "create", "dependency", "destroy", "idempotence", "lint",
    "prepare", "side_effect", "syntax", "test", "verify",
)  # fmt: skip
_KEYS = {
    "": ("ansible", "dependency", "driver", "platforms", "provisioner", "scenario", "verifier"),
    "ansible": ("cfg", "env", "executor", "playbooks"),
    "scenario": tuple(f"{step}_sequence" for step in _STEPS),
    "verifier": ("additional_files_or_dirs", "directory", "enabled", "env", "name", "options"),
}
"""Settings by section whose misspelling Molecule refuses, and which could turn off a check."""


@dataclass
class Config:
    """The settings of a scenario. It remembers which were read, to name all others."""

    file: Path
    data: dict[str, Any]
    _read: set[str] = field(default_factory=set)

    def get[T](self, key: str, default: T) -> T:
        """Return a setting such as ``verifier.name``, which must have the type of the default."""
        self._read.add(key)
        value: Any = self.data
        words = key.split(".")
        for count, word in enumerate(words):
            value = self.typed(".".join(words[:count]), value, dict[str, Any]()).get(word)
        return self.typed(key, value, default)

    def mapping(self, *keys: str) -> dict[str, Any]:
        """Return the first of these settings that is set. Molecule prefers a setting's old name."""
        return next(filter(None, (self.get(key, dict[str, Any]()) for key in keys)), {})

    def words(self, *keys: str) -> list[str]:
        lists = (self.get(key, list[Any]()) for key in keys)
        return [*map(str, next(filter(None, lists), ()))]

    def typed[T](self, name: str, value: Any, default: T) -> T:
        if value is None:
            return default
        if not isinstance(value, type(default)):
            raise self.error(f"{name} must be {_KINDS[type(default)]}", "correct the setting")
        return value

    def error(self, message: str, hint: str) -> DataError:
        return DataError(message, at=Location(os.path.relpath(self.file)), hint=hint)

    def ignore(self, *keys: str) -> None:
        self._read.update(keys)

    def unread(self, prefix: str = "", data: Mapping[str, Any] | None = None) -> Iterator[str]:
        for name, value in (self.data if data is None else data).items():
            if (key := f"{prefix}{name}") in self._read or value in (None, {}, []):
                continue
            if isinstance(value, dict) and any(read.startswith(f"{key}.") for read in self._read):
                yield from self.unread(f"{key}.", value)
            else:
                yield key


def project_of(scenario: Path) -> Path:
    """Return the folder in which one would run Molecule."""
    project = next((p.parent for p in scenario.parents if p.name == "molecule"), Path.cwd())
    return project.parent if project.name == "extensions" else project


def read(scenario: Path, variables: Mapping[str, str]) -> Config:
    """Return a scenario's settings on top of those for all scenarios. Raises DataError."""
    project = project_of(scenario)
    root = next((p for p in (project, *project.parents) if (p / ".git").exists()), project)
    bases = [folder / ".config/molecule/config.yml" for folder in (project, root, Path.home())]
    bases.insert(2, project / "extensions/molecule/config.yml")
    files = [*[base for base in bases if base.is_file()][:1], scenario / SCENARIO_FILE]
    config = Config(files[-1], merged(*(read_mapping(file, variables) for file in files)))
    for section, known in _KEYS.items():
        given: Any = config.data.get(section) if section else config.data
        for key in map(str, given if isinstance(given, dict) else ()):
            similar = difflib.get_close_matches(key, known, 1, 0.75)
            if similar and similar[0] not in given:
                name = f"{section}.{key}".lstrip(".")
                raise config.error(f"there is no setting {name}", f"did you mean '{similar[0]}'?")
    return config


def read_mapping(file: Path, variables: Mapping[str, str] | None = None) -> dict[str, Any]:
    name = os.path.relpath(file)
    try:
        text = text_files.decode(text_files.read_bytes(file), name)
    except OSError as error:
        raise DataError(f"cannot read {name}: {error.strerror}") from None
    data = plain_yaml(text if variables is None else interpolate(text, variables), name) or {}
    if not isinstance(data, dict):
        raise DataError("this file must be a mapping", at=Location(name), hint="write KEY: VALUE")
    return data


def interpolate(text: str, variables: Mapping[str, str]) -> str:
    """Replace variables as Molecule does: before YAML is parsed, and without nesting."""

    def value_of(match: re.Match[str]) -> str:
        dollar, bare, braced, operator, default = match.groups("")
        value = variables.get(bare or braced)
        if value is None or (operator == ":-" and not value):
            value = variables.get(default[1:], "") if default.startswith("$") else default
        return dollar or value

    return _VARIABLE.sub(value_of, text)


def merged(*mappings: Mapping[str, Any]) -> dict[str, Any]:
    result: dict[str, Any] = {}
    for key, value in (item for mapping in mappings for item in mapping.items()):
        is_nested = isinstance(value, dict) and isinstance(result.get(key), dict)
        result[key] = merged(result[key], value) if is_nested else value
    return result

"""Validate the values of ``provision.yaml``, and read them as the user wrote them.

YAML turns ``1.20`` into 1.2, ``01024`` into 532 and ``no`` into false, so each value is read both
as YAML and as text.
"""

import ipaddress
import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from provision.cluster.inventories.role_settings import role_variables as role_variables
from provision.cluster.model import sizes
from provision.errors import DataError, Location, UsageError, did_you_mean
from provision.located import VaultText, location_of, parse_yaml, yaml_as_written

SCHEMA = Path(__file__).parents[1] / "provision.schema.json"
"""JSON Schema of the file. Editors use it, too."""

_TYPES: Mapping[str, tuple[type, ...]] = {
    "string": (str,),
    "integer": (int,),
    "number": (int, float),
    "boolean": (bool,),
    "array": (list,),
    "object": (dict,),
}
_TYPE_NAMES = {
    "string": "text",
    "boolean": "true or false",
    "array": "a list",
    "object": "a mapping",
}
_SIZES = {"cpus": sizes.cpu_count, "memory": sizes.memory_mib, "disk": sizes.disk_gib}
_ROLES = ("docker", "consul", "swarm", "monitoring")
_TEXT_VALUES = re.compile(r"(docker\.environment|(networks \d+\.)?driver_options)\.")
"""The beginning of the paths whose values are always text."""


def read_settings(text: str, file: str) -> tuple[dict[str, Any] | None, list[str]]:
    """Return the values of the file in built-in types, or None if it is empty, and warnings.

    Raises:
        DataError: the file is not valid.
    """
    document = parse_yaml(text, file, trusted=False)
    if document is None:
        return None, []
    reader = _Reader()
    schema = json.loads(SCHEMA.read_text(encoding="utf-8"))
    values = reader.read(document, yaml_as_written(text, file), schema, Location(file), "")
    names = set()
    for network in document.get("networks", ()):
        if network["name"] in names:
            raise DataError(
                f"there are two networks with the name '{network['name']}'",
                at=location_of(network),
                hint="rename or remove one of them",
            )
        names.add(network["name"])
    return values, reader.warnings


class _Reader:
    """Validates values against a subset of JSON Schema."""

    def __init__(self) -> None:
        self.warnings: list[str] = []

    def read(self, value: Any, written: Any, schema: Any, at: Location, path: str) -> Any:
        """Return a valid value without its location.

        Parameters:
            written: the same value with each scalar as its text.
        """
        at = location_of(value) or at
        if isinstance(value, VaultText | set | tuple):
            raise DataError(
                f"{path} cannot have a YAML tag such as !vault or !!set",
                at=at,
                hint="write a plain value, or pass an encrypted file with `-e @FILE`",
            )
        if path in _SIZES:
            try:
                return _SIZES[path](written)
            except UsageError as error:
                raise DataError(f"{path}: {error.message}", at=at, hint=error.hint) from None
        if path == "release":  # YAML reads a version such as 24.04 as a number.
            is_version = isinstance(value, int | float) and not isinstance(value, bool)
            value, schema = written if is_version else value, {"type": "string"}
        _check_type(value, written, schema, at, path)
        if isinstance(value, dict):
            return self._mapping(value, written, schema, at, path)
        if isinstance(value, list):
            pairs = enumerate(zip(value, written, strict=True), 1)
            item_schema = schema.get("items", {})
            return [self.read(*pair, item_schema, at, f"{path} {number}") for number, pair in pairs]
        if isinstance(value, str):
            _check_text(value, schema, at, path)
            return str(value)
        if schema.get("type") == "integer":
            return _integer(written, schema, at, path)
        if isinstance(value, int | float) and not isinstance(value, bool):
            return self._number(value, written, at, path)
        return value

    def _mapping(self, value: Any, written: Any, schema: Any, at: Location, path: str) -> Any:
        properties = schema.get("properties", {})
        values = {}
        # Keys such as 1 and "1" are one key as text. Their mapping is then read as YAML only.
        texts = written.values() if len(written) == len(value) else value.values()
        for (key, item), text in zip(value.items(), texts, strict=True):
            location = value.key_at.get(key, at)
            name = f"{path}.{key}".lstrip(".")
            if name == "hide_secrets":  # `init` wrote it into each project. It is the default.
                continue
            if properties and key not in properties:
                raise DataError(
                    f"there is no setting '{name}'",
                    at=location,
                    hint=_variable_hint(f"{path}_{key}" if path else str(key))
                    or did_you_mean(str(key), properties)
                    or f"use one of: {', '.join(properties)}",
                )
            plain_key = str(key) if isinstance(key, str) else key
            values[plain_key] = self.read(item, text, properties.get(key, {}), location, name)
        for key in schema.get("required", ()):
            if key not in value:
                raise DataError(f"{path or 'the file'} needs '{key}'", at=at)
        return values

    def _number(self, value: float, written: str, at: Location, path: str) -> float | str:
        """Return a number that has no schema, or its text if text is expected and would differ."""
        if str(value) == written:
            return value
        if _TEXT_VALUES.match(path) or _is_text_variable(path.removeprefix("variables.")):
            return written
        # A file mode is meant as an octal number, and 1_000 or 0x1f cannot be mistaken.
        if re.fullmatch(r"\d+\.\d*0|0\d{4,}|\d+(:\d+)+", str(written)):
            self.warnings.append(
                f"{at}: YAML reads {path} as the number {value}; "
                f'if it is text, write it with quotes: "{written}"'
            )
        return value


def _check_type(value: Any, written: Any, schema: Any, at: Location, path: str) -> None:
    name = path or "the file"
    if "enum" in schema and value not in schema["enum"]:
        choices = ", ".join(schema["enum"])
        raise DataError(f"{name} cannot be {written!r}", at=at, hint=f"use one of: {choices}")
    type_name = schema.get("type")
    if type_name is None:
        return
    is_valid = isinstance(value, _TYPES[type_name])
    if isinstance(value, bool):  # In Python, bool is a subclass of int.
        is_valid = type_name == "boolean"
    if is_valid:
        return
    hint = None
    if type_name == "string" and written and isinstance(written, str):
        key, _, position = path.rpartition(".")[2].partition(" ")
        hint = f'write "{written}" with quotes' if position else f'write {key}: "{written}"'
    if path == "consul" and isinstance(value, bool):
        hint = f"write consul: {{enabled: {str(value).lower()}}}"
    raise DataError(f"{name} must be {_TYPE_NAMES.get(type_name, 'a number')}", at=at, hint=hint)


def _check_text(value: str, schema: Any, at: Location, path: str) -> None:
    if "pattern" in schema and not re.search(schema["pattern"], value):
        raise DataError(
            f"{path} cannot be '{value}'", at=at, hint="use lower-case letters, digits and hyphens"
        )
    if schema.get("format") == "cidr" and not _is_network(value):
        raise DataError(
            f"{path} cannot be '{value}', which is not a network in CIDR notation",
            at=at,
            hint="write it in the form 10.20.0.0/24",
        )


def _is_network(text: str) -> bool:
    try:
        ipaddress.ip_network(text, strict=False)
    except ValueError:
        return not text  # An empty value selects the default.
    return True


def _integer(written: str, schema: Any, at: Location, path: str) -> int:
    """Return a whole number. A leading zero does not make it octal."""
    try:
        number = int(written, 10 if written.lstrip("+-").replace("_", "").isdigit() else 0)
    except ValueError:
        raise DataError(f"{path} must be a number", at=at, hint="write only digits") from None
    if number < schema.get("minimum", number):
        hint = f"set it to at least {schema['minimum']}"
    elif number > schema.get("maximum", number):
        hint = f"set it to at most {schema['maximum']}"
    else:
        return number
    raise DataError(f"{path} cannot be {number}", at=at, hint=hint)


def _is_text_variable(name: str) -> bool:
    role = name.partition("_")[0]
    return (
        role in _ROLES and role_variables(role).get(name, {"type": ""}).get("type", "str") == "str"
    )


def _variable_hint(name: str) -> str | None:
    """Return where a variable of a shipped role belongs in the file, or None for other names."""
    role, _, key = name.partition("_")
    if role not in _ROLES or name not in role_variables(role):
        return None
    keys = json.loads(SCHEMA.read_text(encoding="utf-8"))["properties"]
    if key in keys.get(role, {}).get("properties", ()):
        return f"write `{role}: {{{key}: VALUE}}`"
    return f"write `variables: {{{name}: VALUE}}`"

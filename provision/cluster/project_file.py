"""Read ``provision.yaml``, which declares a cluster and belongs in version control."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from provision.cluster import sizes
from provision.cluster.inventories.names import PASSWORDS
from provision.errors import DataError, Location, UsageError, did_you_mean
from provision.located import dump_data, location_of, parse_yaml, plain_yaml
from provision.machines.store import ClusterStore
from provision.resources import resource

FILE = "provision.yaml"
SCHEMA = Path(__file__).with_name("provision.schema.json")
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
_SHAPE_KEYS = ("nodes", "managers", "cpus", "memory", "disk", "release", "image", "subnet")
_SIZES = {"cpus": sizes.cpu_count, "memory": sizes.memory_mib, "disk": sizes.disk_gib}
_CLUSTER_KEYS = ("restrict_ports", "allow_from")
_SWARM_SHAPE_KEYS = ("autolock", "drain_managers")
_SWITCHES = {"true": True, "yes": True, "false": False, "no": False}
_ROLES = ("docker", "consul", "swarm", "monitoring")


@dataclass(frozen=True, slots=True)
class ProjectFile:
    """The contents of a ``provision.yaml``.

    Parameters:
        name: the cluster's name, or None.
        shape: the values that it has for the fields of ``ClusterRequest``.
        servers: existing servers and inventories.
        driver_options: options of the driver.
        variables: extra variables of the playbooks.
        exists: whether the file exists. If not, the cluster keeps its stored variables.
        folder: where the command looks for copies of the shipped roles first.
    """

    name: str | None = None
    shape: Mapping[str, Any] = field(default_factory=dict)
    servers: tuple[str, ...] = ()
    driver: str | None = None
    driver_options: Mapping[str, str] = field(default_factory=dict)
    variables: Mapping[str, Any] = field(default_factory=dict)
    exists: bool = False
    folder: Path | None = None

    def store_variables(self, store: ClusterStore) -> None:
        """Add the variables to the cluster's inventory, so that later playbooks use them, too."""
        path = variables_file(store)
        if self.variables or (self.exists and path.exists()):
            kept = {name: value for name, value in self.variables.items() if name not in PASSWORDS}
            store.write_file(path, dump_data(kept))


def read_project_file(folder: Path) -> ProjectFile:
    """Return the declaration in a folder. It is empty if the folder has no ``provision.yaml``.

    Templates in the file are not evaluated.

    Raises:
        DataError: the file is not valid.
    """
    try:
        text = (folder / FILE).read_text(encoding="utf-8")
    except FileNotFoundError:
        return ProjectFile()
    except (OSError, UnicodeDecodeError) as error:
        raise DataError(f"cannot read the file: {error}", at=Location(FILE)) from None
    document = parse_yaml(text, FILE, trusted=False)
    if document is None:
        return ProjectFile(exists=True)
    _validate(document, json.loads(SCHEMA.read_text(encoding="utf-8")), Location(FILE), "")
    # Parse it again, because values with source locations cannot be saved in the cluster's state.
    values = plain_yaml(text, FILE)
    shape = {key: values[key] for key in _SHAPE_KEYS if key in values}
    shape |= {key: read(shape[key]) for key, read in _SIZES.items() if key in shape}
    consul, swarm = dict(values.get("consul", {})), dict(values.get("swarm", {}))
    if "consul_enabled" in values.get("variables", {}):
        raise DataError(
            "consul_enabled cannot be set as a variable",
            at=Location(FILE),
            hint="write `consul: {enabled: false}` for a cluster without Consul",
        )
    # As variables, these switches would override the options of the command line.
    own_variables = dict(values.get("variables", {}))
    for section, key, name in (
        (swarm, "autolock", "swarm_autolock"),
        (consul, "secure", "consul_secure"),
    ):
        if (switch := _SWITCHES.get(str(own_variables.get(name)).lower())) is not None:
            section.setdefault(key, switch)
            del own_variables[name]
    if "enabled" in consul:
        shape["has_consul"] = consul.pop("enabled")
    if "secure" in consul:
        shape["insecure_consul"] = not consul.pop("secure")
    shape |= {key: swarm.pop(key) for key in _SWARM_SHAPE_KEYS if key in swarm}
    variables = {
        **own_variables,
        **{f"docker_{key}": value for key, value in values.get("docker", {}).items()},
        **{f"consul_{key}": value for key, value in consul.items()},
        **{f"swarm_{key}": value for key, value in swarm.items()},
    }
    variables |= {f"cluster_{key}": values[key] for key in _CLUSTER_KEYS if key in values}
    if "networks" in values:
        variables["swarm_networks"] = _with_services_network(values["networks"])
    return ProjectFile(
        name=values.get("name"),
        shape=shape,
        servers=tuple(values.get("servers", ())),
        driver=values.get("driver"),
        driver_options={key: str(value) for key, value in values.get("driver_options", {}).items()},
        variables=variables,
        exists=True,
    )


def _with_services_network(networks: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the networks plus the attachable network ``services``, which checks need."""
    by_name = {network["name"]: network for network in networks}
    by_name["services"] = {"name": "services", "attachable": True, **by_name.get("services", {})}
    return list(by_name.values())


def variables_file(store: ClusterStore) -> Path:
    """Return the file in which a cluster keeps the variables of its ``provision.yaml``."""
    return store.directory / "group_vars" / "all" / "project.yml"


def stored_variables(store: ClusterStore) -> dict[str, Any]:
    """Return the variables that ``store_variables`` has added to a cluster's inventory."""
    file = variables_file(store)
    return plain_yaml(file.read_text(encoding="utf-8"), str(file)) if file.exists() else {}


def _validate(value: Any, schema: Any, at: Location | None, path: str) -> None:
    """Validate a value against a schema. Only a subset of JSON Schema is supported."""
    name = path or "the file"
    at = location_of(value) or at
    if path in _SIZES:
        try:
            _SIZES[path](value)
        except UsageError as error:
            raise DataError(f"{name}: {error.message}", at=at, hint=error.hint) from None
        return
    if "enum" in schema and value not in schema["enum"]:
        choices = ", ".join(schema["enum"])
        raise DataError(f"{name} cannot be {value!r}", at=at, hint=f"use one of: {choices}")
    type_name = schema.get("type")
    if type_name is None:
        return
    is_valid = isinstance(value, _TYPES[type_name])
    if isinstance(value, bool):  # In Python, bool is a subclass of int.
        is_valid = type_name == "boolean"
    if not is_valid:
        hint = f'write {path.rpartition(".")[2]}: "{value}"' if type_name == "string" else None
        if path == "consul" and isinstance(value, bool):
            hint = f"write consul: {{enabled: {str(value).lower()}}}"
        raise DataError(
            f"{name} must be {_TYPE_NAMES.get(type_name, 'a number')}", at=at, hint=hint
        )
    if "pattern" in schema and not re.search(schema["pattern"], value):
        raise DataError(
            f"{name} cannot be '{value}'", at=at, hint="use lower-case letters, digits and hyphens"
        )
    if type_name == "array":
        for number, item in enumerate(value, 1):
            _validate(item, schema["items"], at, f"{path} {number}")
    elif type_name == "object" and "properties" in schema:
        _validate_keys(value, schema, at, path)


def _validate_keys(value: Any, schema: Any, at: Location | None, path: str) -> None:
    properties = schema["properties"]
    for key, item in value.items():
        location = value.key_at.get(key, at)
        name = f"{path}.{key}".lstrip(".")
        if key not in properties:
            raise DataError(
                f"there is no setting '{name}'",
                at=location,
                hint=_variable_hint(f"{path}_{key}" if path else str(key))
                or did_you_mean(str(key), properties)
                or f"use one of: {', '.join(properties)}",
            )
        _validate(item, properties[key], location, name)
    for key in schema.get("required", ()):
        if key not in value:
            raise DataError(f"{path or 'the file'} needs '{key}'", at=at)


def _variable_hint(name: str) -> str | None:
    """Return where a variable of a shipped role belongs in the file, or None for other names."""
    role, _, key = name.partition("_")
    if role not in _ROLES or name not in role_variables(role):
        return None
    keys = json.loads(SCHEMA.read_text(encoding="utf-8"))["properties"]
    if key in keys.get(role, {}).get("properties", ()):
        return f"write `{role}: {{{key}: VALUE}}`"
    return f"write `variables: {{{name}: VALUE}}`"


def role_variables(role: str) -> dict[str, Any]:
    """Return the specification of each variable of a shipped role."""
    file = resource("playbooks", "roles", role, "meta", "argument_specs.yml")
    entries = plain_yaml(file.read_text(encoding="utf-8"), str(file))["argument_specs"].values()
    return {name: spec for entry in entries for name, spec in entry["options"].items()}

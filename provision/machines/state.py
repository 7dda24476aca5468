"""The state of a cluster, and its JSON format."""

import dataclasses
import functools
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from types import NoneType, UnionType
from typing import Any, get_args, get_origin, get_type_hints

from provision.errors import UsageError
from provision.machines.driver import Endpoint, MachineSpec
from provision.machines.migrations.shape import to_shape
from provision.machines.migrations.state import MIGRATIONS
from provision.transport.target import check_names

VERSION = max(MIGRATIONS) + 1
"""The format that this version writes. It stands for all files of the cluster's directory."""


@dataclass(frozen=True, slots=True)
class MachineRecord:
    """A machine's specification, and its endpoint when it was created."""

    spec: MachineSpec
    endpoint: Endpoint


@dataclass(frozen=True, slots=True)
class ClusterState:
    """The stored state of a cluster. The machines themselves are authoritative.

    Parameters:
        driver: name of the driver that created the machines.
        subnet: network in CIDR notation; None until the driver has chosen one.
        machines: all machines that were created completely, by name.
        declaration: the declared cluster as plain values; only provision.cluster interprets it.
    """

    cluster: str
    driver: str
    driver_options: Mapping[str, str]
    subnet: str | None
    declaration: Mapping[str, Any]
    machines: Mapping[str, MachineRecord]

    @property
    def shape(self) -> Mapping[str, Any]:
        """Return the declared cluster in numbers, with the keys of ``Shape``."""
        return to_shape(self.declaration)


class StateVersionError(ValueError):
    """The file was written by a later version of provision."""


def check_types(value: Any, kind: Any, name: str) -> None:
    """Check that data from a file has the types that a dataclass declares.

    Parameters:
        kind: a type annotation, such as ``Mapping[str, int] | None``.
        name: name of the value for error messages.

    Raises:
        ValueError: the value, or a value in it, has another type.
    """
    origin, type_arguments = get_origin(kind), get_args(kind)
    if isinstance(kind, type) and dataclasses.is_dataclass(kind):
        is_valid = isinstance(value, kind)
        parts = [(getattr(value, n, None), k, n) for n, k in _annotations(kind).items()]
    elif origin is UnionType:
        if value is None and NoneType in type_arguments:
            return None
        kinds = [member for member in type_arguments if member is not NoneType]
        return check_types(value, kinds[0], name)
    elif origin in (Sequence, tuple):
        is_valid = isinstance(value, list | tuple)
        parts = [(element, type_arguments[0], name) for element in value] if is_valid else []
    elif origin is Mapping:
        is_valid = isinstance(value, Mapping)
        pairs = value.items() if is_valid else ()
        parts = [
            (part, k, name) for pair in pairs for part, k in zip(pair, type_arguments, strict=True)
        ]
    else:
        is_valid = kind is Any or isinstance(value, (int, float) if kind is float else kind)
        is_valid = is_valid and (kind in (Any, bool) or not isinstance(value, bool))
        parts = []
    if not is_valid:
        raise ValueError(f"{name} is not of type {getattr(kind, '__name__', kind)}")
    for part in parts:
        check_types(*part)
    return None


@functools.cache
def _annotations(kind: Any) -> dict[str, Any]:
    return get_type_hints(kind)


def dump(state: ClusterState) -> str:
    """Return the state as indented JSON."""
    document = {"version": VERSION, **dataclasses.asdict(state)}
    return json.dumps(document, indent=2, default=_json_value) + "\n"


def format_of(document: Any) -> int:
    """Return the format of a state's JSON document.

    Raises:
        StateVersionError: the file was written by a later version of provision.
        ValueError: the document has no valid format number.
    """
    if not isinstance(document, dict):
        raise ValueError("not a mapping")  # noqa: TRY004 (bad data, not a wrong call)
    version = document.get("version")
    if type(version) is not int or version < 1:
        raise ValueError("the version is missing")
    if version > VERSION:
        raise StateVersionError(f"format {version}; this version reads formats 1 to {VERSION}")
    return version


def load(text: str) -> ClusterState:
    """Parse the JSON of a state in the current format or an earlier one.

    Raises:
        StateVersionError: the file was written by a later version of provision.
        ValueError: the text is not a valid state. ``json.JSONDecodeError`` contains the position.
    """
    document = json.loads(text)
    version = format_of(document)
    del document["version"]
    try:
        for number in range(version, VERSION):
            MIGRATIONS[number](document)
        machines = {
            str(name): _record(str(name), record)
            for name, record in document.pop("machines", {}).items()
        }
        state = ClusterState(**{"driver_options": {}, "subnet": None} | document, machines=machines)
    except (TypeError, KeyError, AttributeError, UsageError) as error:
        raise ValueError(str(error)) from error
    check_types(state, ClusterState, "the state")
    return state


def load_endpoint(document: Mapping[str, Any]) -> Endpoint:
    """Return an endpoint from the JSON of ``dataclasses.asdict``.

    Raises:
        UsageError, TypeError, ValueError: the document is not a valid endpoint.
    """
    values = dict(document)
    values["key_file"] = Path(values["key_file"]) if values.get("key_file") else None
    for name in ("host_keys", "jump_hosts", "ssh_arguments", "ssh_settings"):
        values[name] = tuple(values.get(name, ()))
    published = dict(values.get("published", {}))
    values["published"] = {
        int(port): int(published_port) for port, published_port in published.items()
    }
    endpoint = Endpoint(**values)
    check_types(endpoint, Endpoint, "the endpoint")
    return endpoint


def _record(name: str, document: Mapping[str, Any]) -> MachineRecord:
    check_names(name)
    return MachineRecord(MachineSpec(**document["spec"]), load_endpoint(document["endpoint"]))


def _json_value(value: object) -> object:
    if isinstance(value, Path):
        return str(value)
    raise TypeError(f"{type(value).__name__} cannot be stored in the state file")

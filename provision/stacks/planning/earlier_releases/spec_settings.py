"""Take a service's Spec apart into single settings, so that each can be compared and replaced.

A setting's key is its path in the Spec. Each variable, mount, secret and config is a setting of its
own, whose key ends with its name or target: ``("TaskTemplate", "ContainerSpec", "Env", "TZ")``.
"""

import copy
import re
from collections.abc import Callable, Iterable, Mapping
from pathlib import PurePosixPath
from typing import Any, cast

from provision.agent.docker.stack_specs import differences
from provision.docker_types import ServiceSpec

Key = tuple[str, ...]
Settings = dict[Key, Any]

CONTAINER = ("TaskTemplate", "ContainerSpec")

_LISTS: dict[str, Callable[[Any], str]] = {
    "Env": lambda entry: entry.partition("=")[0],
    "Mounts": lambda entry: str(PurePosixPath(entry["Target"])),
    "Secrets": lambda entry: entry["File"]["Name"],
    "Configs": lambda entry: str(PurePosixPath("/", entry.get("File", {}).get("Name", ""))),
}
"""The lists in which each entry is a setting, and how to name it."""

_UNDIVIDED = ("Mode", "LogDriver")
"""The mappings that are one setting, because their parts only make sense together."""

_COMPOSE_WORDS = {
    "Args": "command", "Command": "entrypoint", "Configs": "config", "Dir": "working_dir",
    "DNSConfig": "dns", "Env": "variable", "Hosts": "extra_hosts", "Labels": "label",
    "LogDriver": "logging", "Mode": "mode or replicas", "Mounts": "mount", "Secrets": "secret",
}  # fmt: skip


def settings_of(spec: Mapping[str, Any], parent: Key = ()) -> Settings:
    """Return copies of the settings of a Spec, or of its part at the path ``parent``."""
    settings: Settings = {}
    for field, value in spec.items():
        key = (*parent, field)
        if parent == CONTAINER and field in _LISTS:
            for entry in copy.deepcopy(value or ()):
                if field in ("Secrets", "Configs"):  # Only a running service has their IDs.
                    entry.pop(f"{field.removesuffix('s')}ID", None)
                entry_name = _LISTS[field](entry)
                settings[(*key, entry_name)] = entry
        elif isinstance(value, dict) and field not in _UNDIVIDED:
            settings |= settings_of(value, key)
        else:
            settings[key] = copy.deepcopy(value)
    return settings


def spec_of(settings: Settings) -> ServiceSpec:
    """Return the Spec with these settings, except those whose value is None."""
    spec: dict[str, Any] = {}
    for key in sorted(settings):
        value = settings[key]
        if value is None:
            continue
        list_name = list_of(key)
        if list_name:
            _part(spec, CONTAINER).setdefault(list_name, []).append(value)
        else:
            _part(spec, key[:-1])[key[-1]] = value
    return cast(ServiceSpec, spec)


def _part(spec: dict[str, Any], path: Key) -> dict[str, Any]:
    """Return the mapping at a path of a Spec, and create it if it is missing."""
    part = spec
    for field in path:
        part = part.setdefault(field, {})
    return part


def list_of(key: Key) -> str | None:
    """Return the list of which a setting is an entry, such as "Mounts", or None."""
    if key[:2] == CONTAINER and key[2] in _LISTS:
        return key[2]
    return None


def is_mounted_within(key: Key, target: str) -> bool:
    """Return whether a setting is a mount, a secret or a config at a path, or below it."""
    if list_of(key) not in ("Mounts", "Secrets", "Configs"):
        return False
    return PurePosixPath(key[-1]).is_relative_to(target)


def agree(old: Settings, new: Settings, keys: Iterable[Key]) -> bool:
    """Return whether some settings are the same, apart from the Engine's defaults."""
    new_values = {key: new.get(key) for key in keys}
    return not differences(spec_of(old), spec_of(old | new_values))


def describe(keys: Iterable[Key]) -> list[str]:
    """Return the names of settings in the words of a Compose file, without their values."""
    names = []
    for key in keys:
        field = next(part for part in key if part not in (*CONTAINER, "EndpointSpec"))
        name = _COMPOSE_WORDS.get(field) or _snake_case(field)
        if field in _LISTS or field == "Labels":
            name += f" {key[-1]}"
        if name not in names:
            names.append(name)
    return names


def _snake_case(field: str) -> str:
    return re.sub(r"(?<=[a-z])(?=[A-Z])", "_", field).lower()

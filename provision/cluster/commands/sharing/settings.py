"""Carry the settings in a cluster's ``group_vars/all`` to the workspace that takes it over.

An export may be malicious, so only plain data is applied. A file with anything that could make
this machine read a file or run a program waits for the user's review.
"""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import yaml

from provision.cluster.images import registry
from provision.cluster.inventories.names import GENERATED, ROLES, SWITCHES
from provision.cluster.inventories.role_settings import role_variables
from provision.errors import DataError
from provision.located import dump_data, plain_yaml
from provision.machines.store import ClusterStore

FOLDER = "group_vars/all"

_REBUILT = ("access.yml", "consul.yml", "docker_tls.yml", "secrets.yml", "tls.yml", "versions.yml")
"""The files that a workspace writes itself, from its keys or from the nodes' answers."""

_NAME = re.compile(r"[A-Za-z0-9_@][A-Za-z0-9_.@-]*")
_TEMPLATE = re.compile(r"\{[{%#]")
_RESERVED = ("ansible", "provision", "cluster", "access", "proxy", *ROLES)
_OF_CLUSTER = (
    "cluster_allow_from",
    "cluster_no_proxy",
    "cluster_restrict_ports",
    "monitoring",
    "provision_wait_for_servers",
    *SWITCHES,
)
_PROXIES = ("http_proxy", "https_proxy", "no_proxy")
_REGISTRY_FILES = "registry_tls_files"
_PATHS_OF_EXPORTER = ("consul_file", _REGISTRY_FILES)


def exported(store: ClusterStore) -> Iterator[tuple[str, str]]:
    """Yield the paths and texts of the files with settings.

    Raises:
        DataError: a file has a name that no export can have.
    """
    for file in sorted((store.directory / FOLDER).rglob("*")):
        path = file.relative_to(store.directory / FOLDER)
        is_ignored = any(part.startswith(".") or part.endswith("~") for part in path.parts)
        if not file.is_file() or is_ignored or str(path) in _REBUILT:
            continue
        if not all(_NAME.fullmatch(part) for part in path.parts):
            raise DataError(
                f"cannot export {file}, because of its name",
                hint="rename it, using only letters, digits and . _ @ -",
            )
        yield f"{FOLDER}/{path}", file.read_text(encoding="utf-8")


def is_setting(path: str) -> bool:
    """Return whether a path of an export is among those of ``exported``."""
    return path.startswith(f"{FOLDER}/") and path.removeprefix(f"{FOLDER}/") not in _REBUILT


def take_over(store: ClusterStore, files: Mapping[str, str]) -> list[Path]:
    """Store the settings among the files of an export, and return those that need a review."""
    unreviewed = []
    for path in filter(is_setting, files):
        file, text = store.directory / path, files[path]
        present = file.read_text(encoding="utf-8") if file.is_file() else None
        if present == text:
            continue
        variables = _plain_variables(text, path)
        applied = {
            name: value for name, value in (variables or {}).items() if _is_data(name, value)
        }
        if applied != variables:
            unreviewed.append(store.unreviewed / path.removeprefix(f"{FOLDER}/"))
            store.write_file(unreviewed[-1], text)
        if not applied:
            continue
        if file == registry.variables_file(store):
            applied[_REGISTRY_FILES] = str(store.directory / "registry")
        if present not in (None, dump_data(applied)):
            store.write_file(store.directory / "backups" / "before-import" / path, present)
        store.write_file(file, dump_data(applied))
    return unreviewed


def _plain_variables(text: str, path: str) -> dict[Any, Any] | None:
    """Return the portable variables of a file, or None if it has templates or is encrypted."""
    try:
        variables = plain_yaml(text, path) or {}
        has_template = any(
            isinstance(event, yaml.ScalarEvent)
            and event.tag != "!unsafe"
            and _TEMPLATE.search(event.value)
            for event in yaml.parse(text, yaml.SafeLoader)
        )
    except DataError, yaml.YAMLError:
        return None
    if has_template or not isinstance(variables, dict):
        return None
    return {name: value for name, value in variables.items() if name not in _PATHS_OF_EXPORTER}


def _is_data(name: object, value: object) -> bool:
    """Return whether a variable affects only the nodes, or only the user's own playbooks."""
    if not isinstance(name, str) or name in GENERATED:
        return False
    if name == "proxy_environment":
        return isinstance(value, dict) and all(key in _PROXIES for key in value)
    prefix = name.partition("_")[0]
    if name in _OF_CLUSTER or prefix not in _RESERVED:
        return True
    return prefix in ROLES and name in role_variables(prefix)

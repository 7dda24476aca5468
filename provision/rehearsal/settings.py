"""The variables with which a project says what a rehearsal ignores, and what its report shows."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from provision.cluster.cluster import Cluster
from provision.cluster.inventories import source
from provision.cluster.rehearsal import network_exceptions
from provision.errors import UsageError
from provision.inventory.rehearsal import Rehearsal

IGNORED_PATHS, IGNORED_SERVICES = "machine_ignored_paths", "machine_ignored_services"
PUBLIC_PATHS, PUBLIC_VALUES = "machine_public_paths", "machine_public_values"


@dataclass(frozen=True, slots=True)
class Settings:
    """The entries of each variable, by machine."""

    ignored_paths: Mapping[str, Sequence[str]]
    ignored_services: Mapping[str, Sequence[str]]
    public_paths: Mapping[str, Sequence[str]]
    public_values: Mapping[str, Sequence[str]]

    @classmethod
    def read(cls, cluster: Cluster, rehearsal: Rehearsal) -> Settings:
        """Raises UsageError for a value that is no list, and a path that is not absolute."""

        def entries(name: str) -> dict[str, list[str]]:
            return {
                machine: [
                    entry for host, scope in scopes.items() for entry in _entries(name, host, scope)
                ]
                for machine, scopes in variables.items()
            }

        with source.without_excerpts():
            variables = network_exceptions.variables(cluster, rehearsal)
            names = (IGNORED_PATHS, IGNORED_SERVICES, PUBLIC_PATHS, PUBLIC_VALUES)
            return cls(*map(entries, names))


def of_all(entries: Mapping[str, Sequence[str]]) -> set[str]:
    return {entry for own in entries.values() for entry in own}


def _entries(name: str, host: str, scope: Mapping[str, Any]) -> list[str]:
    value = scope.get(name) or []
    parts = value.split(",") if isinstance(value, str) else value
    if not isinstance(parts, list) or not all(
        isinstance(part, str | int | float) for part in parts
    ):
        raise UsageError(f"{name} of {host} is no list of texts", hint=f"write `{name}: [a, b]`")
    entries = list(map(str, parts))
    if name not in (IGNORED_PATHS, PUBLIC_PATHS):
        return entries
    for entry in entries:
        if not entry.startswith(("/", "*")):
            raise UsageError(
                f"{name} of {host} has {entry!r}, which is no absolute path",
                hint="list entries such as /srv/app/releases and '*.bak'",
            )
    return [entry.rstrip("/") for entry in entries]

"""Settings that do harm when a deployment applies them, although the files are valid.

A service may already run with such a setting. An objection therefore decides by what the
deployment changes in that service, so that an unchanged stack keeps its tasks.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from provision.agent.docker.stack_specs import Changes
from provision.errors import DataError

OBJECTIONS_KEY = "x-\0objections"
"""The key of a service, a secret or a config that holds the objections to it."""

_ENVIRONMENT = "TaskTemplate.ContainerSpec.Env"
_SECRET_NAME = re.compile(
    r"(?:(?<!BY)PASS(?:WORD|WD|PHRASE)?|_PWD?|SECRET|TOKEN|SALT|CREDENTIALS?"
    r"|(?<!PUBLIC_)(?<!SITE_)KEY(?:_BASE)?)(?:_HASH)?$",
    re.IGNORECASE,
)
# A part of the path that a key of a service has in its Spec
_SPEC_FIELDS = {
    "command": ".Args", "deploy": "Labels.", "dns": ".DNSConfig", "entrypoint": ".Command",
    "extra_hosts": ".Hosts", "healthcheck": ".Healthcheck", "hostname": ".Hostname",
    "image": ".Image", "labels": ".Labels.", "logging": ".LogDriver", "user": ".User",
    "volumes": ".Mounts", "working_dir": ".Dir",
}  # fmt: skip
_FILE_FIELDS = {"configs": ".Configs", "secrets": ".Secrets"}


@dataclass(frozen=True, slots=True)
class Update:
    """What a deployment does to one service.

    Parameters:
        spec: the wanted Spec.
        changes: its differences to the running one, or None for a new service.
        was_reviewed: the running service was deployed without any objection, so each is an edit.
    """

    spec: Mapping[str, Any] = field(repr=False)
    changes: Changes | None = field(repr=False)
    was_reviewed: bool = False

    @property
    def starts_tasks(self) -> bool:
        if self.changes is None:
            return True
        paths = [path for path in self.changes if ".Placement." not in path]
        return any(path.startswith(("TaskTemplate.", "EndpointSpec.")) for path in paths)

    @property
    def follows_files(self) -> bool:
        """Return whether all settings apply now, also those that the service has run without."""
        return self.was_reviewed or self.starts_tasks

    def wanted_value(self, variable: str) -> str | None:
        return _values(self.spec["TaskTemplate"]["ContainerSpec"].get("Env")).get(variable)

    def running_value(self, variable: str) -> str | None:
        if self.changes is None:
            return None
        if _ENVIRONMENT not in self.changes:
            return self.wanted_value(variable)
        return _values(self.changes[_ENVIRONMENT][0]).get(variable)


def _values(environment: Sequence[str] | None) -> dict[str, str]:
    return dict(entry.partition("=")[::2] for entry in environment or ())


class Objection(Protocol):
    @property
    def error(self) -> DataError:
        """Return the refusal."""

    @property
    def warning(self) -> str:
        """Return what to say if the update is accepted, or ""."""

    def refuses(self, update: Update) -> bool:
        """Return whether an update would do the harm."""


def add_objection(settings: dict[str, Any], objection: Objection) -> None:
    """Record an objection in the settings of a service, a secret or a config."""
    settings[OBJECTIONS_KEY] = [*settings.get(OBJECTIONS_KEY, ()), objection]


def is_secret_name(name: str) -> bool:
    return bool(_SECRET_NAME.search(name))


def _as_warning(error: DataError) -> str:
    place = f"{error.at}: " if error.at else ""
    return place + "; ".join(filter(None, (error.message, error.hint)))


@dataclass(frozen=True, slots=True)
class Unfollowed:
    """A setting that a deployment cannot follow."""

    error: DataError

    @property
    def warning(self) -> str:
        return _as_warning(self.error)

    def refuses(self, update: Update) -> bool:
        return update.follows_files


@dataclass(frozen=True, slots=True)
class Ambiguous:
    """Variables whose values have two readings. The value that already runs settles that."""

    error: DataError
    variables: Sequence[str]

    @property
    def warning(self) -> str:
        return _as_warning(self.error)

    def refuses(self, update: Update) -> bool:
        return any(update.running_value(n) != update.wanted_value(n) for n in self.variables)


@dataclass(frozen=True, slots=True)
class IncompleteVariable:
    """A variable of a container whose value lacks that of an unset variable.

    Parameters:
        value: what is left of the value, or None if the container does not get the variable.
    """

    error: DataError
    name: str
    value: str | None = field(repr=False)
    is_secret: bool
    warning = ""  # Reading the files has named the unset variable.

    def refuses(self, update: Update) -> bool:
        running = update.running_value(self.name)
        is_overridden = update.wanted_value(self.name) != self.value
        if is_overridden or running == self.value:
            return False
        if running is None:
            return self.is_secret
        return bool(running) and (self.is_secret or _is_rest_of(self.value or "", running))


@dataclass(frozen=True, slots=True)
class IncompleteSetting:
    """Another key of a service whose value lacks that of an unset variable."""

    error: DataError
    key: str
    text: str = field(repr=False)
    is_secret: bool
    warning = ""

    def refuses(self, update: Update) -> bool:
        spec_field = (_SPEC_FIELDS | _FILE_FIELDS).get(self.key)
        if spec_field is None:
            return False
        if update.changes is None:
            return self.is_secret
        pairs = [pair for path, pair in update.changes.items() if spec_field in path]
        if "Labels" in spec_field:  # Each label is a setting of its own.
            pairs = [pair for pair in pairs if pair[1] is not None and self.text.endswith(pair[1])]
        if self.key in _FILE_FIELDS:  # A Spec shows only that their content has changed.
            return bool(pairs)
        if self.is_secret:
            return any(after is not None for _, after in pairs)
        return any(before and _is_rest_of(str(after or ""), str(before)) for before, after in pairs)


def _is_rest_of(rest: str, text: str) -> bool:
    """Return whether deleting characters from a text can leave another one."""
    characters = iter(text)
    return all(character in characters for character in rest)

"""Name a stack's networks, volumes, secrets and configs in the swarm.

Names start with the name of the stack. A swarm cannot change secrets and configs. Their names
therefore end with a hash of the content: new content creates a new secret, and the old one is
removed as soon as no service uses it.
"""

import base64
import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from provision.agent.docker.stack_parts import VERSION_LABEL
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.compose.long_form import CONTENT_KEY
from provision.compose.section import Section, without_none
from provision.errors import DataError, Location, did_you_mean

PREDEFINED_NETWORKS = ("host", "bridge", "none", "nat")
_HASH_LENGTH = 10
# The limit for the names of secrets and configs. Source: moby/swarmkit
_MAX_NAME_LENGTH = 64


@dataclass(frozen=True, slots=True)
class Volume:
    """A named volume. The Engine creates it on each node where a task needs it."""

    name: str
    labels: dict[str, str]
    driver: dict[str, Any] | None


@dataclass(slots=True)
class Stored:
    """A secret or config. ``body`` is None if it is external to the stack."""

    name: str
    body: dict[str, Any] | None = field(repr=False)


class Names:
    """The names of everything that a stack's services refer to.

    Parameters:
        stack: the name of the stack.
        parts: the parts of the compose document.

    Raises:
        DataError: the declaration of a secret or config is wrong.
    """

    def __init__(self, stack: str, parts: Mapping[str, Section]) -> None:
        self.stack = stack
        self.used_networks: set[str] = set()
        self._parts = parts
        self.stored_objects = {
            kind: {
                key: self._stored_object(key, section) for key, section in parts[kind].sections()
            }
            for kind in ("secrets", "configs")
        }

    def network(self, key: str, at: Location) -> str:
        """Return the name of a network and mark it as used."""
        if key not in self._parts["networks"].names() and key != "default":
            raise self._undeclared_error("networks", key, at)
        self.used_networks.add(key)
        section = self._parts["networks"].section(key)
        return external_name(section, key) or section.text("name") or f"{self.stack}_{key}"

    def volume(self, key: str, at: Location) -> Volume:
        """Return a declared volume."""
        if key not in self._parts["volumes"].names():
            raise self._undeclared_error("volumes", key, at)
        section = self._parts["volumes"].section(key)
        section.allow_only(("driver", "driver_opts", "external", "labels", "name"))
        name = external_name(section, key)
        if name:
            return Volume(name, {}, None)
        options = section.labels("driver_opts") or None
        driver = without_none(Name=section.text("driver"), Options=options) or None
        labels = {**section.labels("labels"), STACK_LABEL: self.stack}
        return Volume(section.text("name") or f"{self.stack}_{key}", labels, driver)

    def stored(self, kind: str, key: str, at: Location) -> str:
        """Return the name of a secret or config."""
        stored = self.stored_objects[kind].get(key)
        if stored is None:
            raise self._undeclared_error(kind, key, at)
        return stored.name

    def _stored_object(self, key: str, section: Section) -> Stored:
        name = external_name(section, key)
        if name:
            return Stored(name, None)
        data = section.raw(CONTENT_KEY)
        if data is None and "driver" not in section:
            raise DataError(
                f"{section.name} has neither file, content nor environment, and is not external",
                at=section.at,
                hint="add file: PATH, or external: true if it exists already",
            )
        template, driver = section.text("template_driver"), section.text("driver")
        options = section.labels("driver_opts") or None
        body = without_none(
            Labels={**section.labels("labels"), STACK_LABEL: self.stack},
            Data=None if data is None else base64.b64encode(data).decode(),
            Templating={"Name": template} if template else None,
            Driver=without_none(Name=driver, Options=options) if driver else None,
        )
        own_name = section.text("name")
        if data is None:
            return Stored(own_name or f"{self.stack}_{key}", body)
        serialized = json.dumps(body, sort_keys=True).encode()
        digest = hashlib.sha256(serialized).hexdigest()[:_HASH_LENGTH]
        body["Labels"][VERSION_LABEL] = digest
        base = f"{self.stack}_{key}"[: _MAX_NAME_LENGTH - len(digest) - 1]
        return Stored(own_name or f"{base}-{digest}", body)

    def _undeclared_error(self, part: str, key: str, at: Location) -> DataError:
        return DataError(
            f"'{key}' is not declared under {part}",
            at=at,
            hint=did_you_mean(key, self._parts[part].names())
            or f"add {part}: {{{key}: ...}} at the top level of the file",
        )


def external_name(section: Section, key: str) -> str | None:
    """Return the name of an external object, or None if the object belongs to the stack."""
    value = section.raw("external")
    if isinstance(value, dict):
        # Compose files before version 3.5 use this form.
        external = section.section("external")
        external.allow_only(("name",))
        return external.text("name") or key
    if not section.flag("external"):
        return None
    return section.text("name") or key

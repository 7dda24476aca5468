"""Expand a compose file's short forms and read the files that it refers to.

The expanded files can be merged, because they no longer depend on the folders they came from.

Source: https://docs.docker.com/reference/compose-file/services/
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from provision.compose.confidential import Confidential
from provision.compose.env_files import read_env_files
from provision.compose.mistakes import Mistakes
from provision.compose.section import Section, text_of
from provision.compose.sources import Source, bind_source, earlier_bind_source, read_file
from provision.errors import DataError, Location
from provision.located import LocatedDict, LocatedList, location_of

CONTENT_KEY = "\0data"
"""The key that holds the content of a secret or config."""
EARLIER_SOURCE_KEY = "x-\0earlier"
"""The key of a bind mount that holds the result of ``earlier_bind_source``."""
PROJECT_KEY = "x-\0project"
"""The key of a bind mount that says whether its source is a file or folder of the project."""
ORIGINS = ("file", "content", "environment", "external")
"""The keys that say where a secret or config comes from."""
PROPAGATIONS = ("shared", "slave", "private", "rshared", "rslave", "rprivate")
LAST_PORT = 65535
_SECRET_KEYS = (
    "content", "driver", "driver_opts", "environment", "external", "file", "labels", "name",
    "template_driver",
)  # fmt: skip
_PORT = re.compile(
    r"^(?:(?:(?P<address>\[[0-9a-fA-F:.]+\]|[0-9.]+):)?(?P<published>\d+(?:-\d+)?)?:)?"
    r"(?P<target>\d+(?:-\d+)?)(?:/(?P<protocol>tcp|udp|sctp)?)?$",
    re.IGNORECASE,
)
_ALL_ADDRESSES = (None, "0.0.0.0", "[::]", "::")
_IGNORED_VOLUME_OPTIONS = ("z", "Z", "consistent", "cached", "delegated")


class LongForm:
    """Expand the parts of compose files.

    Parameters:
        variables: supplies the values of ``environment`` entries that have only a name.
        warnings: receives warnings about ambiguous paths.
        confidential: receives the values of env files and secrets.
    """

    def __init__(
        self,
        variables: Mapping[str, str],
        warnings: list[str] | None = None,
        mistakes: Mistakes | None = None,
        confidential: Confidential | None = None,
    ) -> None:
        self._confidential = confidential or Confidential()
        self.env_reading: str | None = None
        self._mistakes = mistakes or Mistakes(stops=True)
        self._variables = variables
        self._warnings = [] if warnings is None else warnings

    def expand(self, part: str, data: Any, source: Source) -> Any:
        """Return a part, such as ``services``, in its long form. Raises DataError."""
        if data is None:
            return None
        entries = Section(data, part, Location(source.name))
        expanded = _copy(data)
        for name, section in entries.sections():
            if part == "services":
                expanded[name] = self._valid_settings(
                    name, section, _copy(entries.raw(name)), source
                )
            elif part in ("secrets", "configs"):
                expanded[name] = {CONTENT_KEY: b"invalid"}
                with self._mistakes.collect(f"{part}/{name}"):
                    expanded[name] = self._with_content(section, _copy(entries.raw(name)), source)
                    if part == "secrets" and (content := expanded[name].get(CONTENT_KEY)):
                        self._confidential.add_value(content.decode(errors="replace"))
            elif "labels" in section:
                expanded[name] = _copy(entries.raw(name))
                expanded[name]["labels"] = _located(
                    section.labels("labels"), section.location("labels")
                )
        return expanded

    def _valid_settings(
        self, name: str, section: Section, service: LocatedDict, source: Source
    ) -> LocatedDict:
        """Expand each setting of a service by itself, and leave out those with a mistake."""
        together = ("environment", "env_file")
        for keys in (together, *((key,) for key in section.names() if key not in together)):
            settings = LocatedDict({key: service.pop(key) for key in keys if key in service})
            with self._mistakes.collect(name):
                service.update(self._service(section.only(*keys), settings, source))
        return service

    def _service(self, section: Section, service: LocatedDict, source: Source) -> LocatedDict:
        for key, expand_entry in (
            ("ports", expand_port), ("volumes", _volume), ("secrets", _reference),
            ("configs", _reference),
        ):  # fmt: skip
            if key in section:
                service[key] = _expand_list(section, key, expand_entry)
        for mount in service.get("volumes") or ():
            self._resolve_bind(mount, source, location_of(mount) or section.location("volumes"))
        if "build" in section:
            service["build"] = _long_build(section)
        for key in ("dns", "dns_search", "tmpfs"):
            if isinstance(section.raw(key), str):
                service[key] = [section.raw(key)]
        if "environment" in section or "env_file" in section:
            service["environment"] = self._environment(section, source)
            service.pop("env_file", None)
        for key in ("labels", "sysctls"):
            if key in section:
                service[key] = _located(section.labels(key), section.location(key))
        if "extra_hosts" in section:
            service["extra_hosts"] = _located(
                _extra_hosts(section), section.location("extra_hosts")
            )
        for key in (k for k in ("networks", "depends_on") if isinstance(section.raw(k), list)):
            service[key] = _located(dict.fromkeys(section.texts(key)), section.location(key))
        if "labels" in (deploy := section.section("deploy")):
            service["deploy"] = _copy(section.raw("deploy"))
            service["deploy"]["labels"] = _located(
                deploy.labels("labels"), deploy.location("labels")
            )
        return service

    def _resolve_bind(self, mount: dict[str, Any], source: Source, at: Location) -> None:
        path = mount.get("source")
        if path and isinstance(path, str) and mount.get("type") == "bind":
            mount["source"] = bind_source(source, path, at, self._variables)
            is_inside = f"{mount['source']}/".startswith(source.folder) and source.folder != "/"
            mount[PROJECT_KEY] = is_inside or not path.startswith(("/", "~"))
            mount[EARLIER_SOURCE_KEY] = earlier_bind_source(source, path)

    def _environment(self, section: Section, source: Source) -> LocatedDict:
        values: dict[str, str | None] = dict(
            read_env_files(section, source, self._variables, self.env_reading, self._warnings)
        )
        values.update(written := section.pairs("environment"))
        environment = {
            name: self._variables.get(name) if value is None else value
            for name, value in values.items()
        }
        # A name without a value stays unset in the container if it is unset here.
        defined = {name: value for name, value in environment.items() if value is not None}
        for name, value in defined.items():
            if written.get(name) is None:
                self._confidential.add_value(str(value), name)
        return _located(defined, section.location("environment"))

    def _with_content(self, section: Section, entry: LocatedDict, source: Source) -> LocatedDict:
        """Add the content of a secret or config to its entry."""
        section.allow_only(_SECRET_KEYS)
        origins = [key for key in ORIGINS if section.raw(key)]
        if len(origins) > 1:
            raise DataError(
                f"{section.name} has both {origins[0]} and {origins[1]}",
                at=section.location(origins[1]),
            )
        file, variable = section.text("file"), section.text("environment")
        if file is not None:
            entry[CONTENT_KEY] = read_file(source, file, section.location("file"), self._warnings)
        elif variable is not None:
            if variable not in self._variables:
                raise DataError(
                    f"{section.name}: the variable {variable} is not set",
                    at=section.location("environment"),
                )
            entry[CONTENT_KEY] = str(self._variables[variable]).encode()
        elif "content" in section:
            entry[CONTENT_KEY] = (section.text("content") or "").encode()
        return entry


def _expand_list(
    section: Section, key: str, expand_entry: Callable[[str, Location], list[LocatedDict]]
) -> LocatedList:
    """Return a list in which the short-form entries are expanded to mappings."""
    expanded, mistakes = LocatedList(), Mistakes()
    expanded.at = section.location(key)
    for entry in section.items(key):
        if isinstance(entry, dict):
            expanded.append(entry)
        else:
            with mistakes.collect():
                expanded += expand_entry(text_of(entry), location_of(entry) or expanded.at)
    mistakes.raise_all()
    return expanded


def expand_port(text: str, at: Location) -> list[LocatedDict]:
    """Expand ``[published:]target[/protocol]``; a range becomes one mapping per port."""
    match = _PORT.match(text)
    if not match:
        raise DataError(
            f"'{text}' is not a port", at=at,
            hint='write "80", "8080:80", "8080:80/udp" or a range',
        )  # fmt: skip
    refuse_address(match["address"], f"'{text}'", at)
    targets = _port_range(match["target"], at)
    published = [] if match["published"] == "0" else _port_range(match["published"], at)
    if published and len(targets) == 1:
        targets *= len(published)
    unpublished: list[int | None] = [None] * len(targets)
    if published and len(published) != len(targets):
        raise DataError(f"'{text}': the two ranges differ in length", at=at)
    protocol = (match["protocol"] or "tcp").lower()
    return [
        _mapping(at, target=target, published=port, protocol=protocol, mode="ingress")
        for target, port in zip(targets, published or unpublished, strict=True)
    ]


def refuse_address(address: str | None, port: str, at: Location) -> None:
    """Raise DataError for a port that is meant for only one address."""
    if address not in _ALL_ADDRESSES:
        raise DataError(
            f"{port} has an address, but a swarm publishes ports on all addresses of a node",
            at=at,
            hint="remove this port to keep it private: services reach each other without it, and "
            "`provision deploy exec` runs a client in the service",
        )


def _port_range(text: str | None, at: Location) -> list[int]:
    if not text:
        return []
    first, _, last = text.partition("-")
    low, high = int(first), int(last or first)
    if not 1 <= low <= high <= LAST_PORT:
        raise DataError(f"'{text}' is not a port or a range of ports", at=at)
    return list(range(low, high + 1))


def _volume(text: str, at: Location) -> list[LocatedDict]:
    """Expand ``[source:]target[:options]``; a source that is a path makes it a bind mount."""
    parts = text.split(":")
    if len(parts) > 3 or not all(parts):
        raise DataError(
            f"'{text}' is not a volume", at=at, hint="write source:target or source:target:ro"
        )
    if len(parts) == 1:
        return [_mapping(at, type="volume", target=text)]
    source, target = parts[:2]
    is_path = source.startswith(("/", ".", "~"))
    volume = _mapping(at, type="bind" if is_path else "volume", source=source, target=target)
    for option in parts[2].split(",") if len(parts) == 3 else ():
        if option in ("ro", "rw"):
            volume["read_only"] = option == "ro"
        elif option == "nocopy":
            volume["volume"] = _mapping(at, nocopy=True)
        elif option in PROPAGATIONS:
            volume["bind"] = _mapping(at, propagation=option)
        elif option not in _IGNORED_VOLUME_OPTIONS:
            raise DataError(f"'{text}': '{option}' is not an option of volumes", at=at)
    return [volume]


def _reference(name: str, at: Location) -> list[LocatedDict]:
    """Expand the name of a secret or config."""
    return [_mapping(at, source=name)]


def _extra_hosts(section: Section) -> dict[str, tuple[str, ...]]:
    """Return the addresses of each name. They are tuples, so that a later file replaces them."""
    if isinstance(section.raw("extra_hosts"), dict):
        entries = [f"{name}={ip}" for name, ip in section.pairs("extra_hosts").items() if ip]
    else:
        entries = section.texts("extra_hosts")
    addresses: dict[str, tuple[str, ...]] = {}
    for entry in entries:
        # "=" is the newer form. An IPv6 address contains colons.
        name, _, address = entry.partition("=" if "=" in entry else ":")
        if not address:
            raise section.invalid("extra_hosts", "a list of name:address")
        addresses[name] = (*addresses.get(name, ()), address.strip("[]"))
    return addresses


def _long_build(section: Section) -> Any:
    """Return ``build`` in a form that can be merged. It is validated only if it is built."""
    build = section.raw("build")
    if isinstance(build, str):
        return _mapping(section.location("build"), context=build)
    if isinstance(build, dict):
        build = _copy(build)
        for key in ("args", "labels"):
            if isinstance(build.get(key), list):
                with suppress(DataError):
                    build[key] = section.section("build").pairs(key)
    return build


def _mapping(at: Location, **fields: Any) -> LocatedDict:
    return _located({key: value for key, value in fields.items() if value is not None}, at)


def _located(values: Mapping[str, Any], at: Location) -> LocatedDict:
    located = LocatedDict(values)
    located.at = at
    return located


def _copy(data: Any) -> LocatedDict:
    copy = LocatedDict((str(key), value) for key, value in (data or {}).items())
    copy.at = location_of(data)
    key_at = getattr(data, "key_at", {})
    copy.key_at = {str(key): location for key, location in key_at.items()}
    return copy

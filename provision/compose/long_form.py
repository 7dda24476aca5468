"""Expand a compose file's short forms and read the files that it refers to.

The expanded files can be merged, because they no longer depend on the folders they came from.

Source: https://docs.docker.com/reference/compose-file/services/
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from provision.compose.section import Section, text_of
from provision.compose.sources import Source, bind_source, earlier_bind_source, read_file
from provision.errors import DataError, Location
from provision.located import LocatedDict, LocatedList, location_of

CONTENT_KEY = "\0data"
"""The key that holds the content of a secret or config."""
EARLIER_SOURCE_KEY = "x-\0earlier"
"""The key of a bind mount that holds the result of ``earlier_bind_source``."""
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
_ALL_ADDRESSES = (None, "0.0.0.0", "[::]")
_IGNORED_VOLUME_OPTIONS = ("z", "Z", "consistent", "cached", "delegated")


class LongForm:
    """Expand the parts of compose files.

    Parameters:
        variables: supplies the values of ``environment`` entries that have only a name.
        warnings: receives warnings about ambiguous paths.
    """

    def __init__(self, variables: Mapping[str, str], warnings: list[str] | None = None) -> None:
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
                expanded[name] = self._service(section, _copy(entries.raw(name)), source)
                if "build" in section:
                    expanded[name]["build"] = _long_build(section)
            elif part in ("secrets", "configs"):
                expanded[name] = self._with_content(section, _copy(entries.raw(name)), source)
            elif "labels" in section:
                expanded[name] = _copy(entries.raw(name))
                expanded[name]["labels"] = _located(
                    section.labels("labels"), section.location("labels")
                )
        return expanded

    def _service(self, section: Section, service: LocatedDict, source: Source) -> LocatedDict:
        for key, expand_entry in (
            ("ports", expand_port), ("volumes", _volume), ("secrets", _reference),
            ("configs", _reference),
        ):  # fmt: skip
            if key in section:
                service[key] = _expand_list(section, key, expand_entry)
        for mount in service.get("volumes") or ():
            self._resolve_bind(mount, source, location_of(mount) or section.location("volumes"))
        for key in ("dns", "dns_search"):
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
        if isinstance(section.raw("networks"), list):
            networks = dict.fromkeys(section.texts("networks"))
            service["networks"] = _located(networks, section.location("networks"))
        if "deploy" in section:
            deploy = section.section("deploy")
            if "labels" in deploy:
                service["deploy"] = _copy(section.raw("deploy"))
                service["deploy"]["labels"] = _located(
                    deploy.labels("labels"), deploy.location("labels")
                )
        return service

    def _resolve_bind(self, mount: dict[str, Any], source: Source, at: Location) -> None:
        path = mount.get("source")
        if path and isinstance(path, str) and mount.get("type") == "bind":
            mount["source"] = bind_source(source, path, at, self._variables)
            mount[EARLIER_SOURCE_KEY] = earlier_bind_source(source, path)

    def _environment(self, section: Section, source: Source) -> LocatedDict:
        values: dict[str, str | None] = {}
        for path in section.texts("env_file", single=True):
            at = section.location("env_file")
            content = read_file(source, path, at, self._warnings)
            values.update(_parse_env_file(content, path, at, self._variables))
        values.update(section.pairs("environment"))
        environment = {
            name: self._variables.get(name) if value is None else value
            for name, value in values.items()
        }
        # A name without a value stays unset in the container if it is unset here.
        defined = {name: value for name, value in environment.items() if value is not None}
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
    expanded = LocatedList()
    expanded.at = section.location(key)
    for entry in section.items(key):
        if isinstance(entry, dict):
            expanded.append(entry)
        else:
            expanded += expand_entry(text_of(entry), location_of(entry) or section.location(key))
    return expanded


def expand_port(text: str, at: Location) -> list[LocatedDict]:
    """Expand ``[published:]target[/protocol]``; a range becomes one mapping per port."""
    match = _PORT.match(text)
    if not match:
        raise DataError(
            f"'{text}' is not a port", at=at,
            hint='write "80", "8080:80", "8080:80/udp" or a range',
        )  # fmt: skip
    if match["address"] not in _ALL_ADDRESSES:
        raise DataError(
            f"'{text}' has an address, but a swarm publishes ports on all addresses of a node",
            at=at, hint="remove the address",
        )  # fmt: skip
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


def _parse_env_file(
    data: bytes, name: str, at: Location, variables: Mapping[str, str]
) -> dict[str, str]:
    """Parse ``KEY=value`` lines. A name without ``=`` is looked up in the variables.

    Raises:
        DataError: the file is not UTF-8, or a line does not start with the name of a variable.
    """
    try:
        content = data.decode("utf-8")
    except UnicodeDecodeError:
        raise DataError(f"{name} is not UTF-8", at=at) from None
    values: dict[str, str] = {}
    for number, line in enumerate(content.lstrip("\ufeff").split("\n"), 1):
        text = line.strip()
        if not text or text.startswith("#"):
            continue
        key, separator, value = text.partition("=")
        if not key or any(character.isspace() for character in key):
            raise DataError(
                f"'{key}' is not the name of a variable", at=Location(name, number, 1),
                hint="write KEY=value, or # in front of a comment",
            )  # fmt: skip
        if separator or key in variables:
            values[key] = value if separator else str(variables[key])
    return values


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

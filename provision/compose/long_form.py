"""Expand a compose file's short forms and read the files that it refers to.

The expanded files can be merged, because they no longer depend on the folders they came from.

Source: https://docs.docker.com/reference/compose-file/services/
"""

import ipaddress
import posixpath
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Any

from provision.compose.confidential import Confidential
from provision.compose.env_files import EnvFile, env_files_of, read_env_files
from provision.compose.interpolation import Gap, Incomplete
from provision.compose.mistakes import Mistakes
from provision.compose.objections import (
    OBJECTIONS_KEY,
    IncompleteVariable,
    Objection,
    add_objection,
    is_secret_name,
)
from provision.compose.reading import Reading
from provision.compose.section import Section, text_of, without_none
from provision.compose.sources import Source, bind_source, earlier_bind_source, read_file
from provision.errors import DataError, Location
from provision.located import LocatedDict, LocatedList, location_of

CONTENT_KEY = "\0data"
"""The key that holds the content of a secret or config."""
EARLIER_SOURCE_KEY = "x-\0earlier"
"""The key of a bind mount that holds the result of ``earlier_bind_source``."""
PROJECT_KEY = "x-\0project"
"""The key of a bind mount that says whether its source is a file or folder of the project."""
IDENTITY_KEY = "x-\0identity"
"""The key of a list's entry that has the same value in the entry that it replaces."""
_NULL = object()
"""Stands for a null that replaces an earlier value, until the files are merged."""
ORIGINS = ("file", "content", "environment", "external")
"""The keys that say where a secret or config comes from."""
PROPAGATIONS = ("shared", "slave", "private", "rshared", "rslave", "rprivate")
LAST_PORT = 65535
_SECRET_KEYS = (
    "content", "driver", "driver_opts", "environment", "external", "file", "labels", "name",
    "template_driver",
)  # fmt: skip
_PORT = re.compile(
    r"^(?:(?:(?P<address>\[[0-9a-fA-F:.]+\]|[0-9.]+|::1):)?(?P<published>\d+(?:-\d+)?)?:)?"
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
        warnings: list[str],
        mistakes: Mistakes,
        confidential: Confidential,
        reading: Reading,
    ) -> None:
        self._reading = reading
        self._confidential = confidential
        self.env_reading: str | None = None
        self._mistakes = mistakes
        self._variables = variables
        self._warnings = warnings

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

    def finish(self, name: str, service: dict[str, Any], at: Location) -> None:
        """Complete a merged service of the reading COMPOSE in place."""
        files = service.pop("env_file", None) or {}
        service.update(_with_nulls(service))
        section = Section(service, f"services.{name}", at)
        written, service["environment"] = section.pairs("environment"), None
        with self._mistakes.collect(name):
            service["environment"], objections = self._over_files(written, files.values(), section)
            for objection in objections:
                add_objection(service, objection)
        with self._mistakes.collect(name):
            if section.words("entrypoint") == []:
                # A swarm drops an empty list. With this one, the Engine clears the image's.
                service["entrypoint"] = [""]

    def _valid_settings(
        self, name: str, section: Section, service: LocatedDict, source: Source
    ) -> LocatedDict:
        """Expand each setting of a service by itself, and leave out those with a mistake."""
        together = ("environment", "env_file")
        for keys in (together, *((key,) for key in section.names() if key not in together)):
            settings = LocatedDict({key: service.pop(key) for key in keys if key in service})
            with self._mistakes.collect(name):
                settings = self._service(section.only(*keys), settings, source)
                if self._reading is Reading.COMPOSE:
                    _prepare_merge(section.only(*keys), settings)
                for objection in settings.pop(OBJECTIONS_KEY, ()):
                    add_objection(service, objection)
                service.update(settings)
        return service

    def _service(self, section: Section, service: LocatedDict, source: Source) -> LocatedDict:
        port = partial(expand_port, allows_loopback=self._reading is not Reading.STACK)
        for key, expand_entry in (
            ("ports", port), ("volumes", _volume), ("secrets", _reference),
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
            service.pop("env_file", None)
            service.update(self._environment(section, source))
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

    def _environment(self, section: Section, source: Source) -> dict[str, Any]:
        files = list(env_files_of(section, source, self._variables, self.env_reading))
        written = section.pairs("environment")
        for name in (name for name in written if written[name] is None and name in self._variables):
            written[name] = self._variables[name]
            self._confidential.add_value(str(written[name]), name)
        objections = list(_unpassed_secrets(written, section.location("environment")))
        if self._reading is not Reading.COMPOSE:
            environment, more = self._over_files(written, files, section)
            return {"environment": environment, OBJECTIONS_KEY: objections + more}
        # They are merged apart, because environment beats the env_file of a later file too.
        return {
            "environment": _located(written, section.location("environment")),
            "env_file": {file.place: file for file in files},
            OBJECTIONS_KEY: objections,
        }

    def _over_files(
        self, written: Mapping[str, str | None], files: Iterable[EnvFile], service: Section
    ) -> tuple[LocatedDict, list[Objection]]:
        """Return a container's variables and the objections to them. A plain name stays unset."""
        known = without_none(**written) if self._reading is Reading.COMPOSE else {}
        values, objections = read_env_files(files, known, written, self._reading, self._warnings)
        for name, value in values.items():
            self._confidential.add_value(value, name)
        merged, at = without_none(**{**values, **written}), service.location("environment")
        for name, value in merged.items():
            if isinstance(value, Incomplete):
                objections.append(incomplete_variable(name, value, value.gap, at))
        return _located(merged, at), objections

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


def incomplete_variable(name: str, value: str, gap: Gap, at: Location) -> IncompleteVariable:
    """Return the objection to a variable of a container whose value has a gap."""
    state = "incomplete" if value else "empty"
    error = DataError(f"{name} would be {state}, because {gap.cause}", at=at, hint=gap.hint)
    return IncompleteVariable(error, name, value, gap.is_secret or is_secret_name(name))


def _unpassed_secrets(written: Mapping[str, str | None], at: Location) -> Iterator[Objection]:
    """Object to the loss of a password that ``environment`` only names, and that is not set."""
    for name, value in written.items():
        if value is None and is_secret_name(name):
            error = DataError(
                f"the service would lose its {name}, because that variable is not set",
                at=at,
                hint=f"set {name}, or remove it from environment",
            )
            yield IncompleteVariable(error, name, None, is_secret=True)


def _prepare_merge(section: Section, service: dict[str, Any]) -> None:
    """Give expanded settings the forms that are merged as by `docker compose`."""
    _mark_nulls(service, "command", "entrypoint")
    _mark_nulls(service.get("healthcheck"), "test")
    _mark_nulls(service.get("environment"))
    if isinstance(build := service.get("build"), dict):
        _mark_nulls(build.get("args"))
    for name, addresses in (service.get("extra_hosts") or {}).items():
        service["extra_hosts"][name] = list(addresses)
    for name in section.texts("depends_on") if isinstance(section.raw("depends_on"), list) else ():
        service["depends_on"][name] = {"condition": "service_started", "required": True}
    for key, folder in (("volumes", "/"), ("secrets", "/run/secrets"), ("configs", "/")):
        for entry in service.get(key) or ():
            target = str(entry.get("target") or entry.get("source"))
            entry[IDENTITY_KEY] = posixpath.normpath(posixpath.join(folder, target))


def _mark_nulls(data: Any, *keys: str) -> None:
    """Let the nulls of some keys, or of all, replace earlier values."""
    if isinstance(data, dict):
        data.update({key: _NULL for key in keys or data if key in data and data[key] is None})


def _with_nulls(data: Any) -> Any:
    if not isinstance(data, dict):
        return None if data is _NULL else data
    copy = _copy(data)
    copy.update({key: _with_nulls(value) for key, value in copy.items()})
    return copy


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


def expand_port(text: str, at: Location, *, allows_loopback: bool = False) -> list[LocatedDict]:
    """Expand ``[published:]target[/protocol]``; a range becomes one mapping per port."""
    match = _PORT.match(text)
    if not match:
        raise DataError(
            f"'{text}' is not a port", at=at,
            hint='write "80", "8080:80", "8080:80/udp" or a range',
        )  # fmt: skip
    address = match["address"] if allows_loopback and is_loopback(match["address"]) else None
    if not address:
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
        _mapping(
            at, target=target, published=port, protocol=protocol, mode="ingress", host_ip=address
        )
        for target, port in zip(targets, published or unpublished, strict=True)
    ]


def is_loopback(address: object) -> bool:
    try:
        return ipaddress.ip_address(str(address).strip("[]")).is_loopback
    except ValueError:
        return False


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
        hosts = section.section("extra_hosts")
        entries = [
            f"{name}={ip}" for name in hosts.names() for ip in hosts.texts(name, single=True) if ip
        ]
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

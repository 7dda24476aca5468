"""Translate the options of `provision service update` to parameters of docker_swarm_service.

The values have the syntax of https://docs.docker.com/reference/cli/docker/service/update/
"""

from __future__ import annotations

import csv
import os
import shlex
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from operator import itemgetter
from typing import Any, NamedTuple, TypeVar

import click

from provision.agent.docker.engine_api import Engine
from provision.agent.docker.service_fields import FIELDS, Field
from provision.agent.docker.service_lists import list_fields
from provision.compose.long_form import expand_port
from provision.errors import DataError, Location, UsageError

F = TypeVar("F", bound=Callable[..., Any])

_PORT_KEYS = {
    "target": "target_port",
    "published": "published_port",
    "protocol": "protocol",
    "mode": "mode",
}
_MOUNT_KEYS = {
    "type": "type",
    **dict.fromkeys(("source", "src"), "source"),
    **dict.fromkeys(("target", "dst", "destination"), "target"),
    **dict.fromkeys(("readonly", "ro"), "readonly"),
    "bind-propagation": "propagation",
    "bind-nonrecursive": "non_recursive",
    "volume-nocopy": "no_copy",
    "volume-subpath": "subpath",
    "volume-driver": "driver_config",
    "tmpfs-size": "tmpfs_size",
    "tmpfs-mode": "tmpfs_mode",
}
_FILE_KEYS = {"target": "filename", "uid": "uid", "gid": "gid", "mode": "mode"}


def _count(text: str) -> int:
    if not text.isdecimal():
        raise ValueError(f"'{text}' is not a whole number")
    return int(text)


def _one_of(*choices: str) -> Callable[[str], str]:
    def read(text: str) -> str:
        if text not in choices:
            raise ValueError(f"'{text}' is not one of {', '.join(choices)}")
        return text

    return read


def _fields(text: str) -> list[tuple[str, str]]:
    """Split ``key=value,flag`` into pairs."""
    parts = (part.partition("=") for part in next(csv.reader([text])))
    return [(key.strip().lower(), value) for key, _, value in parts]


def _renamed_fields(text: str, keys: Mapping[str, str], required: str) -> dict[str, Any]:
    entry = {keys[_one_of(*keys)(key)]: value for key, value in _fields(text)}
    if keys[required] not in entry:
        raise ValueError(f"'{text}' has no {required}")
    return entry


def _pair(text: str) -> dict[str, str]:
    name, _, value = text.partition("=")
    return {name: value}


def _variable(text: str) -> list[str]:
    if "=" not in text and text not in os.environ:
        raise ValueError(f"the environment variable {text} is not set; write NAME=VALUE")
    return [text if "=" in text else f"{text}={os.environ[text]}"]


def _ports(text: str) -> list[dict[str, Any]]:
    if "=" in text:
        entry = _renamed_fields(text, _PORT_KEYS, "target")
        return [entry | {key: _count(entry[key]) for key in entry if key.endswith("_port")}]
    ports = expand_port(text, Location("--publish-add"))
    return [{_PORT_KEYS[key]: value for key, value in port.items()} for port in ports]


def _mount(text: str) -> list[dict[str, Any]]:
    entry = {"type": "volume", **_renamed_fields(text, _MOUNT_KEYS, "target")}
    for flag in entry.keys() & {"readonly", "no_copy", "non_recursive"}:
        entry[flag] = entry[flag].lower() not in ("false", "0")
    entry["driver_config"] = {"name": entry.get("driver_config")}
    entry["tmpfs_mode"] = int(entry.get("tmpfs_mode", "0"), 8)
    return [entry]


def _file(kind: str, text: str) -> list[dict[str, Any]]:
    keys = {**dict.fromkeys(("source", "src"), f"{kind}_name"), **_FILE_KEYS}
    entry = _renamed_fields(text, keys, "source") if "=" in text else {f"{kind}_name": text}
    return [entry | {"mode": int(entry.get("mode", "444"), 8)}]


def _network(text: str) -> list[dict[str, Any]]:
    entry: dict[str, Any] = {"aliases": [], "options": {}}
    for key, value in _fields(text) if "=" in text else [("name", text)]:
        if _one_of("name", "alias", "driver-opt")(key) == "name":
            entry["name"] = value
        elif key == "alias":
            entry["aliases"].append(value)
        else:
            entry["options"] |= _pair(value)
    return [entry]


def _preference(text: str) -> list[dict[str, str]]:
    if not text.startswith("spread="):
        raise ValueError(f"'{text}' is not in the form spread=LABEL")
    return [_pair(text)]


def _host(text: str) -> dict[str, str]:
    name, separator, address = text.partition(":")
    if not separator:
        raise ValueError(f"'{text}' is not in the form HOST:ADDRESS")
    return {name: address}


def _port_name(port: Mapping[str, Any]) -> str:
    return f"{port['target_port']}/{port['protocol']}".removesuffix("/tcp")


class _Value(NamedTuple):
    """A parameter that an option replaces.

    Parameters:
        read: converts the option's value to the parameter's. Raises ValueError.
    """

    param: str
    read: Callable[[Any], Any] = lambda value: value


class _Entries(NamedTuple):
    """A list or mapping to which options add entries, and from which they remove entries.

    Parameters:
        read: converts one use of the option to a list or mapping. Raises ValueError.
        name_of: returns the name by which an entry of a list is replaced or removed.
    """

    param: str
    read: Callable[[str], Any] = lambda text: [text]
    name_of: Callable[[Any], str] = str


def _rollout(kind: str, *actions: str) -> dict[str, _Value]:
    readers: dict[str, Callable[[str], Any]] = {
        "parallelism": _count,
        "delay": str,
        "order": _one_of("stop-first", "start-first"),
        "failure_action": _one_of(*actions),
        "monitor": str,
        "max_failure_ratio": float,
    }
    return {f"{kind}_{key}": _Value(f"{kind}_config.{key}", read) for key, read in readers.items()}


_SWITCHES = ("init", "tty", "read_only")
_VALUES = {
    **{name: _Value(name) for name in ("image", "user", "hostname", *_SWITCHES)},
    "args": _Value("args", shlex.split),
    "entrypoint": _Value("command", shlex.split),
    "workdir": _Value("working_dir"),
    "stop_signal": _Value("stop_signal"),
    "stop_grace_period": _Value("stop_grace_period"),
    "replicas_max_per_node": _Value("placement.replicas_max_per_node", _count),
    "limit_cpu": _Value("limits.cpus", float),
    "limit_memory": _Value("limits.memory"),
    "limit_pids": _Value("limits.pids", _count),
    "reserve_cpu": _Value("reservations.cpus", float),
    "reserve_memory": _Value("reservations.memory"),
    "restart_condition": _Value("restart_config.condition", _one_of("none", "on-failure", "any")),
    "restart_delay": _Value("restart_config.delay"),
    "restart_max_attempts": _Value("restart_config.max_attempts", _count),
    "restart_window": _Value("restart_config.window"),
    **_rollout("update", "continue", "pause", "rollback"),
    **_rollout("rollback", "continue", "pause"),
    "health_cmd": _Value("healthcheck.test"),
    **{
        f"health_{key}": _Value(f"healthcheck.{key}")
        for key in ("interval", "timeout", "start_period", "start_interval")
    },
    "health_retries": _Value("healthcheck.retries", _count),
    "no_healthcheck": _Value("healthcheck.test", lambda _: "NONE"),
    "endpoint_mode": _Value("endpoint_mode", _one_of("vip", "dnsrr")),
    "log_driver": _Value("logging.driver"),
}
_COLLECTIONS = {
    "env": _Entries("env", _variable, lambda variable: variable.partition("=")[0]),
    "label": _Entries("labels", _pair),
    "container_label": _Entries("container_labels", _pair),
    "publish": _Entries("publish", _ports, _port_name),
    "mount": _Entries("mounts", _mount, itemgetter("target")),
    "secret": _Entries("secrets", partial(_file, "secret"), itemgetter("name")),
    "config": _Entries("configs", partial(_file, "config"), itemgetter("name")),
    "network": _Entries("networks", _network, itemgetter("id")),
    "constraint": _Entries("placement.constraints"),
    "placement_pref": _Entries("placement.preferences", _preference, "spread={}".format),
    "generic_resource": _Entries("reservations.generic_resources", _pair),
    "group": _Entries("groups"),
    "host": _Entries("hosts", _host, lambda line: line.partition(" ")[2]),
    "dns": _Entries("dns"),
    "dns_option": _Entries("dns_options"),
    "dns_search": _Entries("dns_search"),
    "sysctl": _Entries("sysctls", _pair),
    "ulimit": _Entries("ulimits", lambda text: [text.replace("=", ":", 1)], itemgetter("Name")),
}
_SETTINGS: dict[str, _Value | _Entries] = {
    **_VALUES,
    **{f"{name}_{verb}": _COLLECTIONS[name] for name in _COLLECTIONS for verb in ("add", "rm")},
    "cap_add": _Entries("cap_add"),
    "cap_drop": _Entries("cap_drop"),
    "log_opt": _Entries("logging.options", _pair),
}
"""The options by their names in Python, in the order in which they are applied."""


def setting_options(function: F) -> F:
    """Add an option for each setting. ``apply_settings`` reads them."""
    for name, setting in reversed(_SETTINGS.items()):
        option = _option(name)
        if name in _SWITCHES:
            function = click.option(f"{option}/--no-{option[2:]}", default=None)(function)
        elif name == "no_healthcheck":
            function = click.option(option, is_flag=True, default=None)(function)
        else:
            function = click.option(option, multiple=isinstance(setting, _Entries))(function)
    return function


def apply_settings(options: Mapping[str, Any], spec: dict[str, Any], engine: Engine) -> None:
    """Change a service's Spec in place.

    Raises:
        UsageError: a value is not valid, or an entry to remove does not exist.
        ModuleFailed: the module refuses a value, such as the name of a missing secret.
    """
    fields = {field.param: field for field in (*FIELDS, *list_fields(engine))}
    for name, setting in _SETTINGS.items():
        if name not in options:
            continue
        field = fields[setting.param]
        try:
            if isinstance(setting, _Value):
                form = field.form(field.param, setting.read(options[name]))
            elif name.endswith("_rm"):
                form = _removed(setting, field, field.read(spec), options[name])
            else:
                form = _added(setting, field, field.read(spec), options[name])
        except (ValueError, DataError) as error:
            raise UsageError(f"{_option(name)}: {error}") from None
        field.write(spec, form)


def _added(setting: _Entries, field: Field, current: Any, texts: Sequence[str]) -> Any:
    values = [setting.read(text) for text in texts]
    if isinstance(values[0], dict):
        added = field.form(field.param, {key: value[key] for value in values for key in value})
    else:
        added = field.form(field.param, [entry for value in values for entry in value])
    if isinstance(added, dict):
        return current | added
    names = set(map(setting.name_of, added))
    return [entry for entry in current if setting.name_of(entry) not in names] + added


def _removed(setting: _Entries, field: Field, current: Any, names: Sequence[str]) -> Any:
    if field.param == "networks":
        names = [network["id"] for network in field.form(field.param, list(names))]
    if missing := set(names) - set(map(setting.name_of, current)):
        raise ValueError(f"the service has no {', '.join(sorted(missing))}")
    if isinstance(current, dict):
        return {key: value for key, value in current.items() if key not in names}
    return [entry for entry in current if setting.name_of(entry) not in names]


def _option(name: str) -> str:
    return f"--{name.replace('_', '-')}"

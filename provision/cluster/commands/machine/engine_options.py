"""Convert docker-machine's --engine-* options to variables of the role docker."""

import re
from collections.abc import Sequence
from typing import Any

from provision.errors import UsageError
from provision.located import plain_yaml

# Options of dockerd that have a different name in daemon.json, because they accept several values
# https://docs.docker.com/reference/cli/dockerd/#daemon-configuration-file
_LIST_OPTIONS = {
    "label": "labels",
    "storage-opt": "storage-opts",
    "exec-opt": "exec-opts",
    "authorization-plugin": "authorization-plugins",
    "dns": "dns",
    "dns-opt": "dns-opts",
    "dns-search": "dns-search",
    "insecure-registry": "insecure-registries",
    "registry-mirror": "registry-mirrors",
    "node-generic-resource": "node-generic-resources",
}
_MAP_OPTIONS = {"log-opt": "log-opts"}
_REFUSED_OPTIONS = {
    "host": "the socket unit configures the Engine's addresses",
    "hosts": "the socket unit configures the Engine's addresses",
    "tls": "TLS is always on",
    "tlsverify": "TLS is always on",
    "tlscacert": "provision creates the certificates",
    "tlscert": "provision creates the certificates",
    "tlskey": "provision creates the certificates",
    "live-restore": "Docker does not support it in a swarm",
    "cluster-store": "Docker 23 removed it, and swarm mode needs no store",
    "cluster-advertise": "Docker 23 removed it, and swarm mode needs no store",
}


def engine_variables(
    *,
    opts: Sequence[str] = (),
    labels: Sequence[str] = (),
    insecure_registries: Sequence[str] = (),
    mirrors: Sequence[str] = (),
    environment: Sequence[str] = (),
    storage_driver: str | None = None,
    install_url: str | None = None,
) -> dict[str, Any]:
    """Return the variables for the given options.

    Parameters:
        opts: options of dockerd without dashes, as ``key=value``, or ``key`` for true.
        labels, environment: ``key=value``.
        install_url: Docker's package repository or a mirror of it.

    Raises:
        UsageError: an option is not valid.
    """
    options: dict[str, Any] = {}
    for text in opts:
        _add(options, text)
    if labels:
        options.setdefault("labels", []).extend(_pair(label, "--engine-label") for label in labels)
    if storage_driver:
        options["storage-driver"] = storage_driver
    variables: dict[str, Any] = {"docker_daemon_options": options} if options else {}
    if insecure_registries:
        variables["docker_insecure_registries"] = list(insecure_registries)
    if mirrors:
        variables["docker_registry_mirrors"] = list(mirrors)
    if environment:
        pairs = [_pair(text, "--engine-env").partition("=") for text in environment]
        variables["docker_environment"] = {name: value for name, _, value in pairs}
    if install_url:
        if install_url.rstrip("/").endswith(("get.docker.com", ".sh")):
            raise UsageError(
                f"--engine-install-url {install_url} is a script; provision installs packages",
                hint="use Docker's package repository or a mirror of it, such as "
                "https://download.docker.com/linux",
            )
        variables |= {
            "docker_repository_url": install_url.rstrip("/"),
            "docker_source": "docker-ce",
        }
    return variables


def _add(options: dict[str, Any], text: str) -> None:
    key, equals, value = text.lstrip("-").partition("=")
    if key in _REFUSED_OPTIONS:
        raise UsageError(f"--engine-opt {key} is not possible: {_REFUSED_OPTIONS[key]}")
    if key in _MAP_OPTIONS:
        name, _, entry_value = value.partition("=")
        options.setdefault(_MAP_OPTIONS[key], {})[name] = entry_value
    elif key == "add-runtime":
        name, path = _fields(key, value, r"([^=]+)=(.+)", "NAME=PATH")
        options.setdefault("runtimes", {})[name] = {"path": path}
    elif key == "default-ulimit":
        name, soft, hard = _fields(key, value, r"(\w+)=(-?\d+)(?::(-?\d+))?", "NAME=SOFT[:HARD]")
        limit = {"Name": name, "Soft": int(soft), "Hard": int(hard or soft)}
        options.setdefault("default-ulimits", {})[name] = limit
    elif key == "default-address-pool":
        base, size = _fields(key, value, r"base=([^,]+),size=(\d+)", "base=CIDR,size=BITS")
        options.setdefault("default-address-pools", []).append({"base": base, "size": int(size)})
    elif key in _LIST_OPTIONS:
        options.setdefault(_LIST_OPTIONS[key], []).append(value)
    else:
        options[key] = plain_yaml(value, f"--engine-opt {key}") if equals else True


def _fields(key: str, value: str, pattern: str, usage: str) -> tuple[str, ...]:
    """Split an option's value into the groups of a regular expression."""
    match = re.fullmatch(pattern, value)
    if match is None:
        raise UsageError(
            f"--engine-opt {key}={value} is not valid", hint=f"write --engine-opt {key}={usage}"
        )
    return match.groups("")


def _pair(text: str, option: str) -> str:
    if "=" not in text:
        raise UsageError(f"{option} {text!r} has no value", hint=f"write {option} key=value")
    return text

"""Read the containers, the swarm and Consul, whoever has set them up."""

from __future__ import annotations

import hashlib
import json
import re
import shlex
from typing import Any, Dict, Iterator, List, Mapping, NamedTuple, Tuple

from provision.agent.docker.engine_api import Engine
from provision.agent.record import reading
from provision.agent.record.reading import Section
from provision.agent.record.system import UNREAD
from provision.agent.task import ModuleFailed

Row = Mapping[str, Any]
Sections = Dict[str, Section]

DOCKER_KINDS = ("container", "image", "volume", "network", "swarm")
SWARM_KINDS = ("service", "label", "config", "secret", "network", "volume")
CONSUL_KINDS = ("Consul key", "Consul service")

_OWN_NETWORKS = ("bridge", "docker_gwbridge", "host", "ingress", "none")
_OWN_LABELS = ("com.docker.", "provision")
_ANONYMOUS = re.compile(r"[0-9a-f]{64}")
_NAMES = {
    "Args": "command",
    "Cmd": "command",
    "Command": "entrypoint",
    "Entrypoint": "entrypoint",
    "Mode.Replicated.Replicas": "replicas",
}
"""The settings that Compose files call otherwise."""


class Workloads(NamedTuple):
    """What runs on a machine.

    Parameters:
        shared: by ``swarm`` or ``Consul``, the identity of that cluster and the sections that all
            its members have in common.
    """

    own: Sections
    shared: Dict[str, Tuple[str, Sections]]


def read(consul_token: str) -> Workloads:
    found = Workloads({UNREAD: {}}, {})
    engine = reading.engine()
    try:
        if engine:
            _add_docker(found, engine)
    except ModuleFailed as error:
        found.own[UNREAD].update({kind: {"reason": str(error)} for kind in DOCKER_KINDS})
        found.shared["swarm"] = ("", _unread(SWARM_KINDS, error))
    try:
        if reading.is_running("consul"):
            found.shared["Consul"] = _of_consul(consul_token)
    except ModuleFailed as error:
        found.shared["Consul"] = ("", _unread(CONSUL_KINDS, error))
    return found


def _unread(kinds: Tuple[str, ...], error: Exception) -> Sections:
    return {UNREAD: {kind: {"reason": str(error)} for kind in kinds}}


def standalone_containers(engine: Engine) -> List[Row]:
    """Return the details of the containers that are no tasks of a swarm."""
    rows = engine.get("/containers/json", {"all": True})
    own = [row for row in rows if "com.docker.swarm.task.id" not in (row["Labels"] or {})]
    return list(filter(None, (engine.find("/containers/{}/json".format(r["Id"])) for r in own)))


def _add_docker(found: Workloads, engine: Engine) -> None:
    swarm, networks = engine.get("/info")["Swarm"], engine.get("/networks")
    found.own["container"] = {
        row["Name"].lstrip("/"): _container(engine, row) for row in standalone_containers(engine)
    }
    found.own["network"] = _networks(networks, "local")
    volumes = {
        row["Name"]: {"driver": row["Driver"]}
        for row in engine.get("/volumes")["Volumes"] or ()
        if not _ANONYMOUS.fullmatch(row["Name"])
    }
    if swarm["LocalNodeState"] != "active":
        found.own["volume"] = volumes
        images = engine.get("/images/json")
        found.own["image"] = {
            tag: {"hash": row["Id"]}
            for row in images
            for tag in row["RepoTags"] or ()
            if not tag.startswith("<none>")
        }
        return
    # The scheduler decides by chance which member gets the images and volumes of a task.
    sections = {"volume": volumes}
    if swarm["ControlAvailable"]:
        sections.update(_of_swarm(engine, networks))
    found.own["swarm"] = {"node": {"role": "manager" if swarm["ControlAvailable"] else "worker"}}
    found.shared["swarm"] = (min(row["NodeID"] for row in swarm["RemoteManagers"]), sections)


def _networks(networks: List[Row], scope: str) -> Section:
    return {
        row["Name"]: {"driver": row["Driver"], "internal": str(row["Internal"]).lower()}
        for row in networks
        if row["Scope"] == scope and row["Name"] not in _OWN_NETWORKS
    }


def _of_swarm(engine: Engine, networks: List[Row]) -> Sections:
    names = {row["Id"]: row["Name"] for row in networks}
    sections = {
        "service": {
            row["Spec"]["Name"]: _service(row["Spec"], names) for row in engine.get("/services")
        },
        "label": {
            "{} of {}".format(key, node["Description"].get("Hostname")): {"value": value}
            for node in engine.get("/nodes")
            for key, value in (node["Spec"].get("Labels") or {}).items()
        },
        "network": _networks(networks, "swarm"),
    }
    for kind in ("config", "secret"):
        specs = (row["Spec"] for row in engine.get("/{}s".format(kind)))
        sections[kind] = {
            spec["Name"]: {"hash": _digest(spec.get("Data"))}
            for spec in specs
            if not spec["Name"].startswith("provision")
        }
    return sections


def _service(spec: Row, network_names: Mapping[str, str]) -> Dict[str, str]:
    rest = {key: value for key, value in spec.items() if key not in ("Name", "Networks")}
    template = dict(rest.pop("TaskTemplate"))
    container = dict(template.pop("ContainerSpec", {}))
    endpoint = dict(rest.pop("EndpointSpec", {}))
    settings = {
        "image": container.pop("Image", "").partition("@")[0],
        "ports": ", ".join(sorted(map(_port, endpoint.pop("Ports", ())))),
        "replicas": "global" if "Global" in spec["Mode"] else "",
        "start": str(template.pop("ForceUpdate", 0)),
    }
    settings.update(_labels("label", rest.pop("Labels", None)))
    settings.update(_labels("container label", container.pop("Labels", None)))
    settings.update(_environment(container.pop("Env", None)))
    for network in template.pop("Networks", ()):
        name = network_names.get(network["Target"], network["Target"])
        settings["network " + name] = " ".join(network.get("Aliases", ())) or "attached"
    for mount in container.pop("Mounts", ()):
        source = mount.get("Source") or mount["Type"]
        settings["mount " + mount["Target"]] = source + ":ro" * bool(mount.get("ReadOnly"))
    for kind in ("Config", "Secret"):
        for file in container.pop(kind + "s", ()):
            target = (file.get("File") or {}).get("Name", "")
            settings["{} {}".format(kind.lower(), target)] = file[kind + "Name"]
    for part in (container, template, rest, {"Endpoint": endpoint}):
        settings.update(_flattened(part))
    return settings


def _port(port: Row) -> str:
    text = "{}:{}/{}".format(port.get("PublishedPort", ""), port["TargetPort"], port["Protocol"])
    return text + " on the host" * (port.get("PublishMode") == "host")


def _container(engine: Engine, row: Row) -> Dict[str, str]:
    """Return a container's settings, without those that it has from its image."""
    image = (engine.find("/images/{}/json".format(row["Image"])) or {}).get("Config") or {}
    config = {key: value for key, value in row["Config"].items() if value != image.get(key)}
    host = dict(row["HostConfig"])
    if row["Id"].startswith(config.get("Hostname", "-")):
        del config["Hostname"]
    ports = [
        "{}:{}:{}".format(binding["HostIp"], binding["HostPort"], port).lstrip(":")
        for port, bindings in (host.pop("PortBindings", None) or {}).items()
        for binding in bindings or ()
    ]
    settings = {
        "image": config.pop("Image", ""),
        "ports": ", ".join(sorted(ports)),
        "networks": ", ".join(sorted(row["NetworkSettings"]["Networks"] or ())),
        "state": "running" if row["State"]["Running"] else "stopped",
        "start": row["State"]["StartedAt"],
    }
    inherited = _labels("label", image.get("Labels")) + _environment(image.get("Env"))
    own = _labels("label", config.pop("Labels", None)) + _environment(config.pop("Env", None))
    settings.update(pair for pair in own if pair not in inherited)
    host["Binds"] = sorted(host.get("Binds") or ())
    for part in (config, host):
        settings.update(_flattened(part))
    return settings


def _labels(noun: str, labels: Any) -> List[Tuple[str, str]]:
    pairs = (labels or {}).items()
    return [(noun + " " + key, value) for key, value in pairs if not key.startswith(_OWN_LABELS)]


def _environment(entries: Any) -> List[Tuple[str, str]]:
    parts = (entry.partition("=") for entry in entries or ())
    return [("environment " + name, value or '""') for name, _, value in parts]


def _flattened(settings: Row, prefix: str = "") -> Iterator[Tuple[str, str]]:
    """Yield the settings that have a value, by names such as ``Resources.Limits.MemoryBytes``."""
    for key, value in settings.items():
        name = _NAMES.get(prefix + key, prefix + key)
        if isinstance(value, dict):
            yield from _flattened(value, name + ".")
        elif isinstance(value, list) and all(isinstance(word, str) for word in value):
            yield name, " ".join(map(shlex.quote, value))
        elif value or name == "replicas":
            yield name, value if isinstance(value, str) else json.dumps(value, sort_keys=True)


def _of_consul(token: str) -> Tuple[str, Sections]:
    # With ACLs and no token, only this request fails. The others would list nothing.
    datacenter = reading.consul("/v1/agent/self", token)["Config"]["Datacenter"]
    entries = reading.consul("/v1/kv/?recurse", token) or ()
    services = reading.consul("/v1/catalog/services", token)
    return datacenter, {
        "Consul key": {
            entry["Key"]: {"hash": _digest(entry["Value"])}
            for entry in entries
            if not entry["Key"].startswith("provision/")
        },
        "Consul service": {
            name: {"tags": ", ".join(sorted(tags))} for name, tags in services.items()
        },
    }


def _digest(value: Any) -> str:
    return hashlib.sha256(json.dumps(value).encode()).hexdigest()[:24]

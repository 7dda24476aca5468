"""Comparable forms of a service's mounts, ports, networks, secrets and configs.

They work as in service_fields, but each entry is an object, and some contain IDs instead of names.
"""

from __future__ import annotations

from typing import Any, Dict, List, Mapping, Optional, Tuple

from provision.agent.docker.engine_api import Engine
from provision.agent.docker.networks import in_swarm, is_removed
from provision.agent.docker.service_fields import Field
from provision.agent.docker.swarm import find_named
from provision.agent.quantities import size
from provision.agent.task import ModuleFailed

_CONTAINER_SPEC = ("TaskTemplate", "ContainerSpec")
Forms = List[Dict[str, Any]]


def list_fields(engine: Engine) -> Tuple[Field, ...]:
    """Return the fields whose entries are objects."""
    names = _Names(engine)
    return (
        Field("mounts", (*_CONTAINER_SPEC, "Mounts"), _mounts, [], _encode_mounts, _decode_mounts),
        Field("publish", ("EndpointSpec", "Ports"), _ports, [], _encode_ports, _decode_ports),
        Field(
            "networks",
            ("TaskTemplate", "Networks"),
            names.networks,
            [],
            _encode_networks,
            _decode_networks,
        ),
        _files("secrets", "secret", names),
        _files("configs", "config", names),
    )


class _Names:
    """Resolve the names of networks, secrets and configs to IDs."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine

    def networks(self, param: str, value: List[Any]) -> Forms:
        all_networks = self._engine.get("/networks")
        forms = []
        for entry in value:
            attachment = entry if isinstance(entry, dict) else {"name": entry}
            unknown_keys = set(attachment) - {"name", "aliases", "options"}
            name = attachment.get("name")
            if unknown_keys or not name:
                raise ModuleFailed(
                    f"{param}: {entry!r} must be a network's name, or name with aliases and options"
                )
            matching = [net for net in all_networks if name in (net["Id"], net["Name"])]
            if not matching:
                raise ModuleFailed(f"{param}: there is no network {name}")
            matching = [net for net in matching if not is_removed(net)]
            if not matching:
                raise ModuleFailed(f"{param}: network {name} is being removed from the swarm")
            network = next((net for net in matching if net["Scope"] == "swarm"), None)
            network = network or in_swarm(self._engine, matching[0]["Name"]) or matching[0]
            forms.append(
                {
                    "id": network["Id"],
                    "aliases": sorted(attachment.get("aliases") or []),
                    "options": _texts(attachment.get("options")),
                }
            )
        return sorted(forms, key=lambda form: str(form["id"]))

    def identify(self, kind: str, entry: Mapping[str, Any]) -> str:
        name = entry[kind + "_name"]
        if entry.get(kind + "_id"):
            return str(entry[kind + "_id"])
        stored = find_named(self._engine, kind + "s", name)
        # The Engine also accepts the beginning of an ID.
        if stored is None or name not in (stored["ID"], stored["Spec"]["Name"]):
            raise ModuleFailed(f"{kind}s: there is no {kind} {name} in this swarm")
        return str(stored["ID"])


def _files(param: str, kind: str, names: _Names) -> Field:
    """Return the field for secrets or configs, which are files in the container."""
    title = kind.capitalize()

    def form(_: str, value: List[Mapping[str, Any]]) -> Forms:
        return _by_name(
            {
                "id": names.identify(kind, entry),
                "name": entry[kind + "_name"],
                "filename": entry.get("filename") or entry[kind + "_name"],
                "uid": str(entry.get("uid") or "0"),
                "gid": str(entry.get("gid") or "0"),
                "mode": 0o444 if entry.get("mode") is None else entry["mode"],
            }
            for entry in value
        )

    def encode(forms: Forms) -> List[Any]:
        return [
            {
                title + "ID": reference["id"],
                title + "Name": reference["name"],
                "File": {
                    "Name": reference["filename"],
                    "UID": reference["uid"],
                    "GID": reference["gid"],
                    "Mode": reference["mode"],
                },
            }
            for reference in forms
        ]

    def decode(entries: List[Mapping[str, Any]]) -> Forms:
        return _by_name(
            {
                "id": reference[title + "ID"],
                "name": reference[title + "Name"],
                "filename": (reference.get("File") or {}).get("Name"),
                "uid": (reference.get("File") or {}).get("UID"),
                "gid": (reference.get("File") or {}).get("GID"),
                "mode": (reference.get("File") or {}).get("Mode"),
            }
            for reference in entries
        )

    return Field(param, (*_CONTAINER_SPEC, param.capitalize()), form, [], encode, decode)


def _texts(options: Optional[Mapping[str, Any]]) -> Dict[str, str]:
    # Another spelling of booleans would restart the services that exist.
    return {str(key): str(value) for key, value in (options or {}).items()}


def _by_name(forms: Any) -> Forms:
    return sorted(forms, key=lambda form: (str(form["name"]), str(form["filename"])))


def _ports(param: str, value: List[Mapping[str, Any]]) -> Forms:
    return _by_port(
        {
            "published_port": entry.get("published_port") or 0,
            "target_port": entry["target_port"],
            "protocol": entry.get("protocol") or "tcp",
            "mode": entry.get("mode") or "ingress",
        }
        for entry in value
    )


def _by_port(forms: Any) -> Forms:
    return sorted(
        forms, key=lambda form: (form["published_port"], form["target_port"], form["protocol"])
    )


def _encode_ports(forms: Forms) -> List[Any]:
    return [
        {
            "Protocol": entry["protocol"],
            "TargetPort": entry["target_port"],
            "PublishMode": entry["mode"],
            **({"PublishedPort": entry["published_port"]} if entry["published_port"] else {}),
        }
        for entry in forms
    ]


def _decode_ports(ports: List[Mapping[str, Any]]) -> Forms:
    return _by_port(
        {
            "published_port": entry.get("PublishedPort", 0),
            "target_port": entry["TargetPort"],
            "protocol": entry.get("Protocol", "tcp"),
            "mode": entry.get("PublishMode", "ingress"),
        }
        for entry in ports
    )


def _mounts(param: str, value: List[Mapping[str, Any]]) -> Forms:
    forms = []
    for entry in value:
        driver = entry.get("driver_config") or {}
        if entry["type"] in ("bind", "npipe") and not entry.get("source"):
            raise ModuleFailed(f"{param}: {entry['target']} of type {entry['type']} needs a source")
        forms.append(
            {
                "type": entry["type"],
                "source": entry.get("source") or "",
                "target": entry["target"],
                "readonly": bool(entry.get("readonly")),
                "propagation": entry.get("propagation") or "",
                "non_recursive": bool(entry.get("non_recursive")),
                "create_mountpoint": bool(entry.get("create_mountpoint")),
                "subpath": entry.get("subpath") or "",
                "no_copy": bool(entry.get("no_copy")),
                "labels": _texts(entry.get("labels")),
                "driver": driver.get("name") or "",
                "driver_options": _texts(driver.get("options")),
                "tmpfs_size": size(param, entry["tmpfs_size"]) if entry.get("tmpfs_size") else 0,
                "tmpfs_mode": entry.get("tmpfs_mode") or 0,
            }
        )
    return sorted(forms, key=lambda form: str(form["target"]))


def _encode_mounts(forms: Forms) -> List[Any]:
    mounts = []
    for entry in forms:
        mount: Dict[str, Any] = {
            "Type": entry["type"],
            "Target": entry["target"],
            "ReadOnly": entry["readonly"],
        }
        if entry["source"]:
            mount["Source"] = entry["source"]
        bind = {
            "Propagation": entry["propagation"],
            "NonRecursive": entry["non_recursive"],
            "CreateMountpoint": entry["create_mountpoint"],
        }
        if any(bind.values()):
            mount["BindOptions"] = {key: value for key, value in bind.items() if value}
        volume: Dict[str, Any] = {}
        if entry["no_copy"]:
            volume["NoCopy"] = True
        if entry["subpath"]:
            volume["Subpath"] = entry["subpath"]
        if entry["labels"]:
            volume["Labels"] = entry["labels"]
        if entry["driver"] or entry["driver_options"]:
            volume["DriverConfig"] = {"Name": entry["driver"], "Options": entry["driver_options"]}
        if volume:
            mount["VolumeOptions"] = volume
        tmpfs = {"SizeBytes": entry["tmpfs_size"], "Mode": entry["tmpfs_mode"]}
        if any(tmpfs.values()):
            mount["TmpfsOptions"] = {key: value for key, value in tmpfs.items() if value}
        mounts.append(mount)
    return mounts


def _decode_mounts(mounts: List[Mapping[str, Any]]) -> Forms:
    forms = []
    for entry in mounts:
        bind = entry.get("BindOptions") or {}
        volume = entry.get("VolumeOptions") or {}
        driver = volume.get("DriverConfig") or {}
        tmpfs = entry.get("TmpfsOptions") or {}
        forms.append(
            {
                "type": entry["Type"],
                "source": entry.get("Source", ""),
                "target": entry["Target"],
                "readonly": bool(entry.get("ReadOnly")),
                "propagation": bind.get("Propagation", ""),
                "non_recursive": bool(bind.get("NonRecursive")),
                "create_mountpoint": bool(bind.get("CreateMountpoint")),
                "subpath": volume.get("Subpath", ""),
                "no_copy": bool(volume.get("NoCopy")),
                "labels": volume.get("Labels") or {},
                "driver": driver.get("Name", ""),
                "driver_options": driver.get("Options") or {},
                "tmpfs_size": tmpfs.get("SizeBytes", 0),
                "tmpfs_mode": tmpfs.get("Mode", 0),
            }
        )
    return sorted(forms, key=lambda form: str(form["target"]))


def _encode_networks(forms: Forms) -> List[Any]:
    return [
        {
            "Target": entry["id"],
            **({"Aliases": entry["aliases"]} if entry["aliases"] else {}),
            **({"DriverOpts": entry["options"]} if entry["options"] else {}),
        }
        for entry in forms
    ]


def _decode_networks(networks: List[Mapping[str, Any]]) -> Forms:
    forms = [
        {
            "id": entry["Target"],
            "aliases": sorted(entry.get("Aliases") or []),
            "options": entry.get("DriverOpts") or {},
        }
        for entry in networks
    ]
    return sorted(forms, key=lambda form: str(form["id"]))

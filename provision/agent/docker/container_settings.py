"""The settings of docker_container, in the format of the module and of the Engine."""

from __future__ import annotations

import os
import re
import shlex
from typing import Any, Callable, Dict, List, Mapping, NamedTuple, Tuple

from provision.agent.docker.connection import option_values, text_values
from provision.agent.docker.service_fields import environment, ulimits
from provision.agent.quantities import nanoseconds, size
from provision.agent.task import ModuleFailed

_OPTIONS_BY_MOUNT_TYPE = {
    "bind": (
        "propagation", "create_mountpoint", "non_recursive", "read_only_non_recursive",
        "read_only_force_recursive",
    ),
    "volume": ("no_copy", "labels", "volume_driver", "volume_options", "subpath"),
    "tmpfs": ("tmpfs_size", "tmpfs_mode", "tmpfs_options"),
    "image": ("subpath",),
}  # fmt: skip


def mount(entry: Mapping[str, Any]) -> Dict[str, Any]:
    """Return an entry of ``mounts`` in the Engine's format.

    Raises:
        ModuleFailed: an option belongs to another type of mount, or a source is missing.
    """
    kind, target = entry["type"], entry["target"]
    allowed_options = _OPTIONS_BY_MOUNT_TYPE.get(kind, ())
    for options in _OPTIONS_BY_MOUNT_TYPE.values():
        for option in options:
            if entry[option] is not None and option not in allowed_options:
                raise ModuleFailed(f"mounts: {target} is a {kind}, which has no {option}")
    if kind in ("bind", "image", "npipe", "cluster") and not entry["source"]:
        raise ModuleFailed(f"mounts: {target} is a {kind} and needs a source")
    driver = {"Name": entry["volume_driver"], "Options": option_values(entry["volume_options"])}
    engine_mount = {
        "Type": kind,
        "Source": entry["source"],
        "Target": target,
        "ReadOnly": entry["read_only"],
        "Consistency": entry["consistency"],
        "BindOptions": {
            "Propagation": entry["propagation"],
            "CreateMountpoint": entry["create_mountpoint"],
            "NonRecursive": entry["non_recursive"],
            "ReadOnlyNonRecursive": entry["read_only_non_recursive"],
            "ReadOnlyForceRecursive": entry["read_only_force_recursive"],
        },
        "VolumeOptions": {
            "NoCopy": entry["no_copy"],
            "Labels": text_values(entry["labels"], "mounts.labels"),
            "DriverConfig": driver,
            "Subpath": entry["subpath"] if kind == "volume" else None,
        },
        "ImageOptions": {"Subpath": entry["subpath"] if kind == "image" else None},
        "TmpfsOptions": {
            "SizeBytes": None
            if entry["tmpfs_size"] is None
            else size("mounts.tmpfs_size", entry["tmpfs_size"]),
            "Mode": _octal(entry["tmpfs_mode"]),
            "Options": [
                [str(k)] if v is None else [str(k), str(v)]
                for option in entry["tmpfs_options"] or ()
                for k, v in option.items()
            ],
        },
    }
    return _pruned(engine_mount)


def reported_mount(mount: Mapping[str, Any]) -> Dict[str, Any]:
    """Return an Engine's description of a mount without empty values."""
    options = {k: reported_mount(v) if isinstance(v, Mapping) else v for k, v in mount.items()}
    return {key: value for key, value in _pruned(options).items() if value}


def _pruned(value: Mapping[str, Any]) -> Dict[str, Any]:
    """Return a mount without the options that are not set."""
    pruned = {k: _pruned(v) if isinstance(v, Mapping) else v for k, v in value.items()}
    unset: Tuple[Any, ...] = (None, "", {}, [])
    return {
        k: v for k, v in pruned.items() if v not in unset and (k, v) != ("Consistency", "default")
    }


def _octal(value: Any) -> Any:
    if value is None:
        return None
    try:
        return int(str(value), 8)
    except ValueError:
        raise ModuleFailed(f"mounts.tmpfs_mode: '{value}' is not octal, such as 1777") from None


class Setting(NamedTuple):
    """One setting, which has the same place in /containers/create's body and in an inspection.

    Parameters:
        param: the parameter.
        path: its place in an inspection, starting with Config or HostConfig. In the request body,
            the keys of Config are at the top level.
        encode: converts (the parameter's name, value) to the Engine's format.
        many: the value is a set or dict, and the container may have more entries unless
            comparisons says otherwise.
        live: an Engine can change it in an existing container.
        decode: converts the Engine's value to the format of ``encode``.
    """

    param: str
    path: Tuple[str, ...]
    encode: Callable[[str, Any], Any]
    many: bool = False
    live: bool = False
    decode: Callable[[Any], Any] = lambda value: value


def _unchanged(param: str, value: Any) -> Any:
    return value


def _network_mode(param: str, value: str) -> str:
    # Newer Engines resolve "default" when they create the container.
    return "bridge" if value == "default" else value


def _decode_network_mode(value: str) -> str:
    return _network_mode("", value)


def _words(param: str, value: Any) -> List[str]:
    if isinstance(value, list):
        return [str(item) for item in value]
    try:
        return shlex.split(str(value))
    except ValueError as error:
        raise ModuleFailed(
            f"{param} cannot be split into words: {error}; fix its quotes, or write it as a list"
        ) from None


def _mapping(param: str, value: Mapping[str, Any]) -> Dict[str, str]:
    return text_values(value, param)


def _options(param: str, value: Mapping[str, Any]) -> Dict[str, str]:
    return option_values(value)


def _cpus(param: str, value: float) -> int:
    return round(value * 10**9)


def _hosts(param: str, value: Mapping[str, Any]) -> List[str]:
    return sorted(f"{name}:{address}" for name, address in value.items())


def _capabilities(param: str, value: List[str]) -> List[str]:
    return sorted(_without_cap_prefix(name.upper()) for name in value)


def _decode_capabilities(value: List[str]) -> List[str]:
    return _capabilities("", value)


def _without_cap_prefix(name: str) -> str:
    return name[4:] if name.startswith("CAP_") else name


def _binds(param: str, value: List[str]) -> List[str]:
    """Return the volumes that have a source, each with its mode, as Ansible compares them."""
    binds = []
    for entry in value:
        source, colon, rest = entry.partition(":")
        if colon:
            is_relative = source.startswith((".", "~"))
            source = os.path.abspath(os.path.expanduser(source)) if is_relative else source
            binds.append(f"{source}:{rest}" if ":" in rest else f"{source}:{rest}:rw")
    return sorted(binds)


def port_range(param: str, text: str) -> List[int]:
    """Return the ports of ``80`` or ``80-89``. Raises ModuleFailed."""
    first, _, last = text.partition("-")
    if not int(first) <= int(last or first) <= 65535:
        raise ModuleFailed(f"{param}: '{text}' is not a port or an ascending range up to 65535")
    return list(range(int(first), int(last or first) + 1))


def _tmpfs(param: str, value: List[str]) -> Dict[str, str]:
    return dict([*entry.split(":", 1), ""][:2] for entry in value)


def _swap(param: str, value: str) -> int:
    return -1 if value in ("unlimited", "-1") else size(param, value)


def _rates(param: str, value: List[Mapping[str, Any]]) -> List[Dict[str, Any]]:
    return [
        {"Path": entry["path"], "Rate": size(f"{param}.rate", entry["rate"])} for entry in value
    ]


def _devices(param: str, value: List[str]) -> List[Dict[str, str]]:
    devices = []
    for entry in value:
        parts = entry.split(":")
        container_path, permissions = parts[0], "rwm"
        if len(parts) == 2 and not parts[1].startswith("/"):
            permissions = parts[1]
        elif len(parts) >= 2:
            container_path = parts[1]
            permissions = parts[2] if len(parts) == 3 else permissions
        if len(parts) > 3 or not set(permissions) <= set("rwm"):
            raise ModuleFailed(f"{param}: '{entry}' is not host path[:container path[:rwm]]")
        devices.append(
            {
                "PathOnHost": parts[0],
                "PathInContainer": container_path,
                "CgroupPermissions": permissions,
            }
        )
    return devices


def _requests(param: str, value: List[Mapping[str, Any]]) -> List[Dict[str, Any]]:
    return [
        {
            "Driver": entry["driver"] or "",
            "Count": entry["count"] or 0,
            "DeviceIDs": entry["device_ids"] or [],
            "Capabilities": entry["capabilities"] or [],
            "Options": {str(key): str(text) for key, text in (entry["options"] or {}).items()},
        }
        for entry in value
    ]


def _decode_requests(value: List[Mapping[str, Any]]) -> List[Dict[str, Any]]:
    defaults: Dict[str, Any] = {
        "Driver": "", "Count": 0, "DeviceIDs": [], "Capabilities": [], "Options": {},
    }  # fmt: skip
    return [
        {key: entry.get(key) or default for key, default in defaults.items()} for entry in value
    ]


def _links(param: str, value: List[str]) -> List[str]:
    return sorted(entry if ":" in entry else f"{entry}:{entry}" for entry in value)


def _decode_mounts(mounts: List[Mapping[str, Any]]) -> List[Dict[str, Any]]:
    return [reported_mount(mount) for mount in mounts]


def _decode_links(value: List[str]) -> List[str]:
    # The Engine reports a link as /TARGET:/CONTAINER/ALIAS.
    pairs = [entry.split(":", 1) for entry in value]
    return sorted(f"{target.lstrip('/')}:{alias.rsplit('/', 1)[-1]}" for target, alias in pairs)


def _exposed_ports(param: str, value: List[str]) -> Dict[str, Dict[str, str]]:
    ports: Dict[str, Dict[str, str]] = {}
    for entry in value:
        match = re.match(r"^(\d+(?:-\d+)?)(?:/(tcp|udp|sctp))?$", str(entry).strip())
        if not match:
            raise ModuleFailed(f"{param}: '{entry}' is not port[/protocol]")
        for number in port_range(param, match.group(1)):
            ports[f"{number}/{match.group(2) or 'tcp'}"] = {}
    return ports


def _mounts(param: str, value: List[Mapping[str, Any]]) -> List[Dict[str, Any]]:
    return [mount(entry) for entry in value]


def _health(param: str, value: Mapping[str, Any]) -> Dict[str, Any]:
    test = value["test"]
    healthcheck: Dict[str, Any] = {}
    if test in ("NONE", ["NONE"]) or (test is None and not value["test_cli_compatible"]):
        return {"Test": ["NONE"]}
    if test is not None:
        healthcheck["Test"] = ["CMD-SHELL", test] if isinstance(test, str) else _words(param, test)
    for option, key in (
        ("interval", "Interval"),
        ("timeout", "Timeout"),
        ("start_period", "StartPeriod"),
        ("start_interval", "StartInterval"),
    ):
        if value[option] is not None:
            healthcheck[key] = nanoseconds(f"{param}.{option}", value[option])
    if value["retries"] is not None:
        healthcheck["Retries"] = value["retries"]
    # Zero selects the default, and the Engine omits it from an inspection.
    return {key: part for key, part in healthcheck.items() if part != 0}


def _config(param: str, key: str, encode: Any = _unchanged, **more: Any) -> Setting:
    return Setting(param, ("Config", key), encode, **more)


def _host(param: str, key: str, encode: Any = _unchanged, **more: Any) -> Setting:
    return Setting(param, ("HostConfig", key), encode, **more)


SETTINGS: Tuple[Setting, ...] = (
    _config("command", "Cmd", _words),
    _config("entrypoint", "Entrypoint", _words),
    _config("env", "Env", environment, many=True, decode=sorted),
    _config("labels", "Labels", _mapping, many=True),
    _config("user", "User"),
    _config("working_dir", "WorkingDir"),
    _config("hostname", "Hostname"),
    _config("domainname", "Domainname"),
    _config("mac_address", "MacAddress"),
    _config("tty", "Tty"),
    _config("interactive", "OpenStdin"),
    _config("stop_signal", "StopSignal"),
    _config("stop_timeout", "StopTimeout"),
    _config("exposed_ports", "ExposedPorts", _exposed_ports, many=True),
    _config("healthcheck", "Healthcheck", _health, many=True),
    _host("volumes", "Binds", _binds, many=True, decode=lambda binds: _binds("", binds)),
    _host(
        "mounts",
        "Mounts",
        _mounts,
        many=True,
        decode=_decode_mounts,
    ),
    _host("volumes_from", "VolumesFrom", _words, many=True),
    _host("volume_driver", "VolumeDriver"),
    _host("tmpfs", "Tmpfs", _tmpfs, many=True),
    _host("network_mode", "NetworkMode", _network_mode, decode=_decode_network_mode),
    _host("links", "Links", _links, many=True, decode=_decode_links),
    _host("publish_all_ports", "PublishAllPorts"),
    _host("privileged", "Privileged"),
    _host("capabilities", "CapAdd", _capabilities, many=True, decode=_decode_capabilities),
    _host("cap_drop", "CapDrop", _capabilities, many=True, decode=_decode_capabilities),
    _host("security_opts", "SecurityOpt", _words, many=True),
    _host("groups", "GroupAdd", _words, many=True),
    _host("etc_hosts", "ExtraHosts", _hosts, many=True, decode=sorted),
    _host("dns_servers", "Dns", _words),
    _host("dns_search_domains", "DnsSearch", _words),
    _host("dns_opts", "DnsOptions", _words, many=True),
    _host("pid_mode", "PidMode"),
    _host("ipc_mode", "IpcMode"),
    _host("userns_mode", "UsernsMode"),
    _host("uts", "UTSMode"),
    _host("cgroup_parent", "CgroupParent"),
    _host("cgroupns_mode", "CgroupnsMode"),
    _host("runtime", "Runtime"),
    _host("init", "Init"),
    _host("read_only", "ReadonlyRootfs"),
    _host("auto_remove", "AutoRemove"),
    _host("sysctls", "Sysctls", _options, many=True),
    _host("ulimits", "Ulimits", ulimits, many=True),
    _host("storage_opts", "StorageOpt", _options, many=True),
    _host("shm_size", "ShmSize", size),
    _host("oom_killer", "OomKillDisable"),
    _host("oom_score_adj", "OomScoreAdj"),
    _host("memory_swappiness", "MemorySwappiness"),
    _host("device_read_bps", "BlkioDeviceReadBps", _rates, many=True),
    _host("device_write_bps", "BlkioDeviceWriteBps", _rates, many=True),
    _host("device_read_iops", "BlkioDeviceReadIOps", _rates, many=True),
    _host("device_write_iops", "BlkioDeviceWriteIOps", _rates, many=True),
    _host("devices", "Devices", _devices, many=True),
    _host("device_cgroup_rules", "DeviceCgroupRules", _words, many=True),
    _host("device_requests", "DeviceRequests", _requests, many=True, decode=_decode_requests),
    _host("memory", "Memory", size, live=True),
    _host("memory_reservation", "MemoryReservation", size, live=True),
    _host("memory_swap", "MemorySwap", _swap, live=True),
    _host("kernel_memory", "KernelMemory", size, live=True),
    _host("pids_limit", "PidsLimit", live=True),
    _host("cpus", "NanoCpus", _cpus, live=True),
    _host("cpu_period", "CpuPeriod", live=True),
    _host("cpu_quota", "CpuQuota", live=True),
    _host("cpu_shares", "CpuShares", live=True),
    _host("cpuset_cpus", "CpusetCpus", live=True),
    _host("cpuset_mems", "CpusetMems", live=True),
    _host("blkio_weight", "BlkioWeight", live=True),
    Setting("log_driver", ("HostConfig", "LogConfig", "Type"), _unchanged),
    Setting("log_options", ("HostConfig", "LogConfig", "Config"), _options, many=True),
    Setting("restart_policy", ("HostConfig", "RestartPolicy", "Name"), _unchanged, live=True),
    Setting(
        "restart_retries",
        ("HostConfig", "RestartPolicy", "MaximumRetryCount"),
        _unchanged,
        live=True,
    ),
)

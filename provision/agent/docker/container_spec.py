"""Compare a container with docker_container's arguments, and create requests from them."""

from __future__ import annotations

import re
from typing import Any, Dict, List, Mapping, Optional, Tuple

from provision.agent.docker.connection import (
    get_nested,
    set_nested,
    text_values,
    warn_of_unquoted,
    with_lowercase_booleans,
)
from provision.agent.docker.container_params import PARAMS
from provision.agent.docker.container_settings import SETTINGS, Setting, port_range
from provision.agent.docker.registries import full_name, is_id
from provision.agent.docker.service_fields import environment, with_env_files
from provision.agent.task import ModuleFailed

_PORT = re.compile(
    r"^(?:(?:(?P<ip>\[[0-9a-fA-F:]+\]|[0-9.]+):)?(?P<host>\d+(?:-\d+)?)?:)?"
    r"(?P<inner>\d+(?:-\d+)?)(?:/(?P<protocol>tcp|udp|sctp))?$"
)
STRICT, IGNORE, MORE = "strict", "ignore", "allow_more_present"
_ALIASES = {alias: param.name for param in PARAMS for alias in param.aliases}
# Compared parameters that are not in SETTINGS. The values correspond to Setting.many.
_OTHER_COMPARED_PARAMS = {"published_ports": True, "networks": True, "image": False}
# The Engine replaces an empty value with a default, so the container would differ in every run.
_DEFAULT_IF_EMPTY = ("hostname", "shm_size", "network_mode", "ipc_mode", "runtime", "log_driver")
_FROM_IMAGE = ("command", "user", "working_dir", "stop_signal")

Ports = Dict[str, List[Dict[str, str]]]
Changes = Dict[str, Tuple[Any, Any]]


def resolve_arguments(args: Mapping[str, Any]) -> Dict[str, Any]:
    """Return the arguments with ``env_file`` merged into ``env``. Raises ModuleFailed."""
    if args["state"] == "absent":  # no other setting is checked; env_file may already be gone
        return dict(args, labels=text_values(args["labels"], "labels"))
    files = [args["env_file"]] if args["env_file"] else []
    warn_of_unquoted(args["env"], "env")
    return dict(args, env=with_env_files("env_file", args["env"], files))


def body(args: Mapping[str, Any]) -> Dict[str, Any]:
    """Return the body for /containers/create, without networks."""
    request: Dict[str, Any] = {"Image": args["image"], "HostConfig": {}}
    for setting in SETTINGS:
        if args[setting.param] is None:
            continue
        path = setting.path[1:] if setting.path[0] == "Config" else setting.path
        set_nested(request, path, setting.encode(setting.param, args[setting.param]))
    anonymous = _anonymous_volumes(args)
    if anonymous:
        request["Volumes"] = {entry: {} for entry in anonymous}
    if args["published_ports"] is not None:
        bindings = ports(args["published_ports"], args["default_host_ip"] or "")
        exposed = dict(request.get("ExposedPorts") or {}, **{port: {} for port in bindings})
        request["ExposedPorts"] = exposed
        request["HostConfig"]["PortBindings"] = bindings
    return request


def live_body(args: Mapping[str, Any], changed: Changes) -> Optional[Dict[str, Any]]:
    """Return the body for /containers/NAME/update, or None if it cannot change all settings."""
    live_settings = {setting.param: setting for setting in SETTINGS if setting.live}
    if not changed or not set(changed) <= set(live_settings):
        return None
    request: Dict[str, Any] = {}
    for setting in live_settings.values():
        # A restart policy is one object, so its name and retry count are sent together.
        restart_policy_changed = setting.path[1] == "RestartPolicy" and any(
            live_settings[name].path[1] == "RestartPolicy" for name in changed
        )
        if args[setting.param] is not None and (setting.param in changed or restart_policy_changed):
            set_nested(
                request, setting.path[1:], setting.encode(setting.param, args[setting.param])
            )
    return request


def removed_limits(changed: Changes) -> List[str]:
    """Return the limits that change to zero, which an update takes to mean "unchanged"."""
    return [
        setting.param
        for setting in SETTINGS
        if setting.live
        and setting.path[1] not in ("RestartPolicy", "PidsLimit")
        and setting.param in changed
        and not changed[setting.param][1]
    ]


def with_default_swap(request: Mapping[str, Any], container: Mapping[str, Any]) -> Dict[str, Any]:
    """Return an update that also raises a default swap limit, if the new memory exceeds it."""
    memory, swap = (container["HostConfig"].get(key) or 0 for key in ("Memory", "MemorySwap"))
    if swap == 2 * memory and request.get("Memory", 0) > swap:
        return {"MemorySwap": 2 * request["Memory"], **request}
    return dict(request)


def differences(
    container: Mapping[str, Any], args: Mapping[str, Any], image: Mapping[str, Any]
) -> Changes:
    """Return the settings that differ: parameter -> (current, requested).

    Parameters:
        image: the image whose environment, labels and ports do not count as differences.
    """
    changes: Changes = {}
    for setting in SETTINGS:
        mode = comparison(args, setting.param, setting.many)
        if args[setting.param] is None or mode == IGNORE:
            continue
        requested = setting.encode(setting.param, args[setting.param])
        current = get_nested(container, setting.path)
        current = setting.decode(current) if current else current
        if setting.param in ("log_options", "sysctls", "storage_opts"):
            current, requested = map(with_lowercase_booleans, (current, requested))
        if not requested and setting.param in _FROM_IMAGE and not _has_entrypoint(setting, args):
            requested = (image.get("Config") or {}).get(setting.path[1]) or requested
        if mode == STRICT and setting.many:
            requested = _with_image_defaults(setting.param, requested, image)
            if setting.param == "exposed_ports":
                requested = dict(
                    requested, **{port: {} for port in ports(args["published_ports"] or [])}
                )
        if setting.param == "mounts":
            matches = _has_mounts(current or [], requested, mode == MORE)
        else:
            matches = _satisfies(current, requested, mode == MORE, ordered=not setting.many)
        if not matches and (requested or setting.param not in _DEFAULT_IF_EMPTY):
            changes[setting.param] = (current, requested)
    if args["volumes"] is not None:
        _compare_anonymous_volumes(container, args, changes)
    if args["published_ports"] is not None:
        _compare_ports(container, args, changes)
    return changes


def image_difference(
    container: Mapping[str, Any], args: Mapping[str, Any], image: Mapping[str, Any]
) -> Changes:
    """Return the change of the image or of its name, in the format of `differences`."""
    name, current_name = args["image"], container["Config"]["Image"]
    if comparison(args, "image", False) == IGNORE:
        return {}
    if container["Image"] != image["Id"]:
        return {"image": (container["Image"], image["Id"])}
    if name and not is_id(name) and not is_id(current_name):
        name_differs = full_name(name) != full_name(current_name)
        if name_differs and args["image_name_mismatch"] == "recreate":
            return {"image": (current_name, name)}
    return {}


def check_image_labels(args: Mapping[str, Any], image: Mapping[str, Any]) -> None:
    """Raise ModuleFailed if image_label_mismatch forbids a label of the image."""
    if args["image_label_mismatch"] != "fail":
        return
    image_labels = (image.get("Config") or {}).get("Labels") or {}
    unexpected = sorted(set(image_labels) - set(args["labels"] or {}))
    if unexpected:
        raise ModuleFailed(
            f"image {args['image']} has labels that the parameter labels lacks: "
            + ", ".join(unexpected)
        )


def comparison(args: Mapping[str, Any], param: str, many: bool) -> str:
    """Return how a parameter is compared."""
    modes = {_ALIASES.get(name, name): mode for name, mode in (args["comparisons"] or {}).items()}
    default = MORE if many else STRICT
    if param == "stop_timeout":  # a task may set it only to stop the container
        default = IGNORE
    return str(modes.get(param, modes.get("*", default)))


def check_comparisons(args: Mapping[str, Any]) -> None:
    """Raise ModuleFailed if comparisons is invalid."""
    parameters = dict(
        {setting.param: setting.many for setting in SETTINGS}, **_OTHER_COMPARED_PARAMS
    )
    ordered_lists = ("command", "entrypoint", "dns_servers", "dns_search_domains")
    for name, mode in (args["comparisons"] or {}).items():
        if mode not in (STRICT, IGNORE, MORE):
            raise ModuleFailed(f"comparisons: {name}: '{mode}' is not {STRICT}, {IGNORE} or {MORE}")
        if name == "*":
            if mode == MORE:
                raise ModuleFailed(f"comparisons: '*' can be {STRICT} or {IGNORE} only")
            continue
        if _ALIASES.get(name, name) not in parameters:
            raise ModuleFailed(f"comparisons: '{name}' cannot be compared")
        if mode == MORE and not parameters[_ALIASES.get(name, name)] and name not in ordered_lists:
            raise ModuleFailed(f"comparisons: {name} is not a list or dict, so it cannot be {MORE}")


def _has_entrypoint(setting: Setting, args: Mapping[str, Any]) -> bool:
    """Return whether this is the command, and an entrypoint disables the image's command."""
    return setting.param == "command" and bool(args["entrypoint"])


def _anonymous_volumes(args: Mapping[str, Any]) -> List[str]:
    return [entry for entry in args["volumes"] or () if ":" not in entry]


def _compare_anonymous_volumes(
    container: Mapping[str, Any], args: Mapping[str, Any], changes: Changes
) -> None:
    current, requested = container["Config"].get("Volumes") or {}, _anonymous_volumes(args)
    if comparison(args, "volumes", True) != IGNORE and not set(requested) <= set(current):
        changes.setdefault("volumes", (sorted(current), sorted(requested)))


def _has_mounts(current: List[Any], requested: List[Any], allow_more: bool) -> bool:
    """Return whether the mounts match. ``allow_more`` also allows options that a task omits."""
    return (allow_more or len(current) == len(requested)) and all(
        any(_has_options(old, new) and (allow_more or _has_options(new, old)) for old in current)
        for new in requested
    )


def _has_options(current: Any, requested: Any) -> bool:
    if isinstance(requested, dict):
        return all(_has_options((current or {}).get(key), requested[key]) for key in requested)
    # Releases up to 0.3 wrote the boolean options of a driver as True and False.
    if requested in ("true", "false") and current == requested.title():
        return True
    return bool(current == requested or not (current or requested))


def _compare_ports(container: Mapping[str, Any], args: Mapping[str, Any], changes: Changes) -> None:
    mode = comparison(args, "published_ports", True)
    if mode == IGNORE:
        return
    current_bindings = container["HostConfig"].get("PortBindings") or {}
    requested_bindings = ports(args["published_ports"], args["default_host_ip"] or "")
    current, requested = _sorted_ports(current_bindings), _sorted_ports(requested_bindings)
    has_requested = all(set(v) <= set(current.get(k) or ()) for k, v in requested.items())
    if current != requested and not (mode == MORE and has_requested):
        changes["published_ports"] = (current_bindings, requested_bindings)


def _with_image_defaults(param: str, requested: Any, image: Mapping[str, Any]) -> Any:
    config = image.get("Config") or {}
    if param == "env":
        names = {entry.partition("=")[0] for entry in requested}
        image_env = [e for e in config.get("Env") or () if e.partition("=")[0] not in names]
        return environment(param, [*requested, *image_env])
    if param in ("labels", "exposed_ports"):
        key = "Labels" if param == "labels" else "ExposedPorts"
        return dict(config.get(key) or {}, **requested)
    return requested


def ports(entries: List[str], default_ip: str = "") -> Ports:
    """Convert ``[address:][host port:]port[/protocol]`` to PortBindings. Ports can be ranges.

    Raises:
        ModuleFailed: an entry does not have this format.
    """
    bindings: Ports = {}
    for entry in entries:
        match = _PORT.match(str(entry))
        if not match:
            raise ModuleFailed(
                f"published_ports: '{entry}' is not [address:][host port:]port[/protocol]"
            )
        container_ports = port_range("published_ports", match["inner"])
        host_ports = [str(port) for port in port_range("published_ports", match["host"] or "0")]
        if not match["host"] or (len(container_ports) == 1 and len(host_ports) > 1):
            # The Engine chooses a free port, from the range if there is one.
            host_ports = [match["host"] or ""] * len(container_ports)
        if len(host_ports) != len(container_ports):
            raise ModuleFailed(f"published_ports: the two ranges in '{entry}' differ in length")
        address = (match["ip"] or default_ip).strip("[]")
        for port, host in zip(container_ports, host_ports):
            binding = {"HostIp": address, "HostPort": host}
            bindings.setdefault(f"{port}/{match['protocol'] or 'tcp'}", []).append(binding)
    return bindings


def _sorted_ports(bindings: Mapping[str, Any]) -> Dict[str, Any]:
    # Depending on its version, an Engine reports 0.0.0.0 or no address.
    return {
        port: sorted(
            (
                ("" if binding.get("HostIp") == "0.0.0.0" else binding.get("HostIp", "")),
                binding["HostPort"],
            )
            for binding in port_bindings or ()
        )
        for port, port_bindings in bindings.items()
    }


def _satisfies(current: Any, requested: Any, allow_more: bool, ordered: bool) -> bool:
    if requested in ("", 0, False, [], {}, {"Test": ["NONE"]}) and not current:
        return True
    if isinstance(requested, dict):
        if allow_more:
            return all((current or {}).get(key) == value for key, value in requested.items())
        return bool((current or {}) == requested)
    if isinstance(requested, list) and allow_more:
        return all(item in (current or ()) for item in requested)
    if isinstance(requested, list) and not ordered:
        return all(item in (current or ()) for item in requested) and all(
            item in requested for item in current or ()
        )
    return bool(current == requested)

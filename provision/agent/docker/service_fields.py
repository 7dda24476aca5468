"""The settings of a service: place in the Engine's Spec, default and comparable form.

A setting's *form* is its normalized value, which is compared, shown in diffs and returned. It is
similar to the parameter, but has durations in nanoseconds, sizes in bytes, and sorted sets.
"""

from __future__ import annotations

import re
import shlex
from typing import Any, Callable, Dict, List, Mapping, NamedTuple, Optional, Tuple

from provision.agent.docker.connection import engine_text, get_nested, set_nested
from provision.agent.docker.registries import full_name, is_id
from provision.agent.filesystem import safe_path
from provision.agent.quantities import nanoseconds, size
from provision.agent.task import ModuleFailed

Form = Callable[[str, Any], Any]


class Field(NamedTuple):
    """One setting.

    Parameters:
        param: the parameter's name, or ``group.option`` for an option of a dict.
        path: the setting's place in the Spec.
        form: converts (the parameter's name, its value) to the form.
        default: the form if the Spec does not contain the setting.
        encode: converts the form to the Spec's value.
        decode: converts the Spec's value to the form.
    """

    param: str
    path: Tuple[str, ...]
    form: Form
    default: Any = None
    encode: Callable[[Any], Any] = lambda value: value
    decode: Callable[[Any], Any] = lambda value: value

    def requested(self, args: Mapping[str, Any]) -> Any:
        """Return the form of the requested value, or None if there is none."""
        value = get_nested(args, self.param.split("."))
        return None if value is None else self.form(self.param, value)

    def read(self, spec: Mapping[str, Any]) -> Any:
        """Return the form of a Spec's value."""
        value = get_nested(spec, self.path)
        return self.default if value in (None, [], {}, "") else self.decode(value)

    def write(self, spec: Dict[str, Any], form: Any) -> None:
        """Write a form to a Spec."""
        set_nested(spec, self.path, self.encode(form))


def _unchanged(param: str, value: Any) -> Any:
    return value


def _words(param: str, value: Any) -> List[str]:
    if isinstance(value, list):
        return [engine_text(item) for item in value]
    if not isinstance(value, str):
        raise ModuleFailed(f"{param} must be a string or a list; quote it")
    try:
        return shlex.split(value)
    except ValueError as error:
        raise ModuleFailed(f"{param} cannot be split into words: {error}") from None


def _sorted(param: str, value: Any) -> List[str]:
    return sorted(engine_text(item) for item in value)


def _mapping(param: str, value: Mapping[str, Any]) -> Dict[str, str]:
    return {str(key): engine_text(item) for key, item in value.items()}


def environment(param: str, value: Any) -> List[str]:
    """Return sorted ``KEY=value`` entries from a dict, a list or text. The last duplicate wins."""
    if isinstance(value, dict):
        return sorted(
            f"{key}={'' if item is None else engine_text(item)}" for key, item in value.items()
        )
    if isinstance(value, str):
        parts = value.split(",")
        value = parts if all("=" in part for part in parts) else [value]
    if not isinstance(value, list) or not all(isinstance(entry, str) for entry in value):
        raise ModuleFailed(f"{param} must be a dict, or a list of KEY=value")
    return sorted({entry.partition("=")[0]: entry for entry in value}.values())


def _cpus(param: str, value: Any) -> float:
    return round(float(value), 9)


def _nanocpus(form: float) -> int:
    return round(form * 10**9)


def _from_nanocpus(value: int) -> float:
    return round(value / 10**9, 9)


def _image(param: str, value: Any) -> str:
    return str(value) if is_id(str(value)) else full_name(str(value))


def _health_test(param: str, value: Any) -> List[str]:
    if isinstance(value, str):
        return ["NONE"] if value == "NONE" else ["CMD-SHELL", value]
    return [engine_text(item) for item in value]


def ulimits(param: str, value: List[str]) -> List[Dict[str, Any]]:
    """Return ``name:soft[:hard]`` entries in the Engine's format, sorted by name.

    Raises:
        ModuleFailed: an entry does not have this format.
    """
    limits = []
    for entry in value:
        parts = str(entry).split(":")
        numbers = parts[1:]
        if len(parts) not in (2, 3) or not all(re.match(r"^-?\d+$", number) for number in numbers):
            raise ModuleFailed(f"{param}: '{entry}' is not name:soft or name:soft:hard")
        limits.append({"Name": parts[0], "Soft": int(numbers[0]), "Hard": int(numbers[-1])})
    return sorted(limits, key=lambda limit: str(limit["Name"]))


def _generic_resources(param: str, value: Mapping[str, Any]) -> Dict[str, int]:
    return {str(kind): int(count) for kind, count in value.items()}


def _encode_generic(form: Mapping[str, int]) -> List[Any]:
    return [{"DiscreteResourceSpec": {"Kind": k, "Value": v}} for k, v in sorted(form.items())]


def _decode_generic(entries: List[Mapping[str, Any]]) -> Dict[str, int]:
    discrete_resources = [resource.get("DiscreteResourceSpec") or {} for resource in entries]
    return {
        resource["Kind"]: resource["Value"] for resource in discrete_resources if "Kind" in resource
    }


def _capabilities(param: str, value: Any) -> List[str]:
    names = {engine_text(item).upper() for item in value}
    return sorted(n if n == "ALL" or n.startswith("CAP_") else f"CAP_{n}" for n in names)


def _decode_capabilities(names: List[str]) -> List[str]:
    return _capabilities("", names)


def _hosts(param: str, value: Mapping[str, Any]) -> List[str]:
    return sorted(f"{address} {name}" for name, address in value.items())


def _preferences(param: str, value: List[Mapping[str, Any]]) -> List[str]:
    return [str(preference.get("spread", "")) for preference in value]


def _encode_preferences(forms: List[str]) -> List[Any]:
    return [{"Spread": {"SpreadDescriptor": label}} for label in forms]


def _decode_preferences(preferences: List[Mapping[str, Any]]) -> List[str]:
    return [
        (preference.get("Spread") or {}).get("SpreadDescriptor", "") for preference in preferences
    ]


_TASK = ("TaskTemplate",)
_CONTAINER_SPEC = ("TaskTemplate", "ContainerSpec")


def _container_field(param: str, key: str, form: Form = _unchanged, default: Any = None) -> Field:
    return Field(param, (*_CONTAINER_SPEC, key), form, default)


def _rollout(group: str, key: str, failure: str) -> List[Field]:
    """Return the fields of UpdateConfig or RollbackConfig."""
    return [
        Field(group + ".parallelism", (key, "Parallelism"), _unchanged, 1),
        Field(group + ".delay", (key, "Delay"), nanoseconds, 0),
        Field(group + ".failure_action", (key, "FailureAction"), _unchanged, failure),
        Field(group + ".monitor", (key, "Monitor"), nanoseconds, 5 * 10**9),
        Field(group + ".max_failure_ratio", (key, "MaxFailureRatio"), _unchanged, 0),
        Field(group + ".order", (key, "Order"), _unchanged, "stop-first"),
    ]


def _resources(group: str, key: str) -> List[Field]:
    path = (*_TASK, "Resources", key)
    return [
        Field(group + ".cpus", (*path, "NanoCPUs"), _cpus, 0.0, _nanocpus, _from_nanocpus),
        Field(group + ".memory", (*path, "MemoryBytes"), size, 0),
    ]


_HEALTH = (*_CONTAINER_SPEC, "Healthcheck")
_RESTART = (*_TASK, "RestartPolicy")
_PLACEMENT = (*_TASK, "Placement")
_DNS = (*_CONTAINER_SPEC, "DNSConfig")

FIELDS: Tuple[Field, ...] = (
    _container_field("image", "Image", _image),
    _container_field("command", "Command", _words, []),
    _container_field("args", "Args", _words, []),
    Field("env", (*_CONTAINER_SPEC, "Env"), environment, [], decode=sorted),
    _container_field("container_labels", "Labels", _mapping, {}),
    _container_field("hostname", "Hostname", _unchanged, ""),
    Field("hosts", (*_CONTAINER_SPEC, "Hosts"), _hosts, [], decode=sorted),
    _container_field("user", "User", _unchanged, ""),
    Field("groups", (*_CONTAINER_SPEC, "Groups"), _sorted, [], decode=sorted),
    _container_field("working_dir", "Dir", _unchanged, ""),
    _container_field("tty", "TTY", _unchanged, False),
    _container_field("read_only", "ReadOnly", _unchanged, False),
    _container_field("init", "Init", _unchanged, False),
    _container_field("stop_signal", "StopSignal", _unchanged, ""),
    _container_field("stop_grace_period", "StopGracePeriod", nanoseconds, 10 * 10**9),
    _container_field("sysctls", "Sysctls", _mapping, {}),
    Field(
        "cap_add",
        (*_CONTAINER_SPEC, "CapabilityAdd"),
        _capabilities,
        [],
        decode=_decode_capabilities,
    ),
    Field(
        "cap_drop",
        (*_CONTAINER_SPEC, "CapabilityDrop"),
        _capabilities,
        [],
        decode=_decode_capabilities,
    ),
    _container_field("ulimits", "Ulimits", ulimits, []),
    _container_field("oom_score_adj", "OomScoreAdj", _unchanged, 0),
    Field("dns", (*_DNS, "Nameservers"), _words, []),
    Field("dns_search", (*_DNS, "Search"), _words, []),
    Field("dns_options", (*_DNS, "Options"), _words, []),
    Field("healthcheck.test", (*_HEALTH, "Test"), _health_test, []),
    Field("healthcheck.interval", (*_HEALTH, "Interval"), nanoseconds, 0),
    Field("healthcheck.timeout", (*_HEALTH, "Timeout"), nanoseconds, 0),
    Field("healthcheck.start_period", (*_HEALTH, "StartPeriod"), nanoseconds, 0),
    Field("healthcheck.start_interval", (*_HEALTH, "StartInterval"), nanoseconds, 0),
    Field("healthcheck.retries", (*_HEALTH, "Retries"), _unchanged, 0),
    *_resources("limits", "Limits"),
    Field("limits.pids", (*_TASK, "Resources", "Limits", "Pids"), _unchanged, 0),
    *_resources("reservations", "Reservations"),
    Field(
        "reservations.generic_resources",
        (*_TASK, "Resources", "Reservations", "GenericResources"),
        _generic_resources,
        {},
        _encode_generic,
        _decode_generic,
    ),
    Field("restart_config.condition", (*_RESTART, "Condition"), _unchanged, "any"),
    Field("restart_config.delay", (*_RESTART, "Delay"), nanoseconds, 5 * 10**9),
    Field("restart_config.max_attempts", (*_RESTART, "MaxAttempts"), _unchanged, 0),
    Field("restart_config.window", (*_RESTART, "Window"), nanoseconds, 0),
    Field("placement.constraints", (*_PLACEMENT, "Constraints"), _sorted, [], decode=sorted),
    Field(
        "placement.preferences",
        (*_PLACEMENT, "Preferences"),
        _preferences,
        [],
        _encode_preferences,
        _decode_preferences,
    ),
    Field("placement.replicas_max_per_node", (*_PLACEMENT, "MaxReplicas"), _unchanged, 0),
    Field("logging.driver", (*_TASK, "LogDriver", "Name"), _unchanged, ""),
    Field("logging.options", (*_TASK, "LogDriver", "Options"), _mapping, {}),
    Field("labels", ("Labels",), _mapping, {}),
    Field("endpoint_mode", ("EndpointSpec", "Mode"), _unchanged, "vip"),
    *_rollout("update_config", "UpdateConfig", "pause"),
    *_rollout("rollback_config", "RollbackConfig", "pause"),
)


def without_digest(image: Optional[str]) -> Optional[str]:
    """Return an image's name without the digest that was pinned to it."""
    return image.split("@", 1)[0] if image and "@" in image else image


def with_env_files(param: str, env: Any, files: List[str]) -> Any:
    """Combine ``env`` with variables from files on the node. ``env`` and later files win.

    Parameters:
        param: the name of the files' parameter, for messages.
        env: a dict, a list of KEY=value, or None.

    Raises:
        ModuleFailed: a file cannot be read, or a line is not KEY=value, a comment or empty.
    """
    if not files:
        return env
    variables: Dict[str, str] = {}
    for path in files:
        try:
            with safe_path.pinned(path) as pinned, open(pinned, encoding="utf-8") as file:
                lines = file.read().splitlines()
        except (OSError, ValueError) as error:
            raise ModuleFailed(f"{param}: cannot read {path} on the node: {error}") from None
        for number, line in enumerate(lines, 1):
            text = line.strip()
            if not text or text.startswith("#"):
                continue
            name, equals, value = text.partition("=")
            if not equals or not name.strip():
                raise ModuleFailed(f"{param}: {path}:{number}: '{text}' is not KEY=value")
            variables[name.strip()] = value
    for entry in environment(param, env or {}):
        name, _, value = entry.partition("=")
        variables[name] = value
    return variables

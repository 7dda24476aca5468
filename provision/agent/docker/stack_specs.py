"""Compare a service's Spec with the one that a stack needs."""

from __future__ import annotations

import copy
import json
from typing import Any, Dict, List, Mapping, Tuple

from provision.agent.docker.service_fields import without_digest

STACK_LABEL = "com.docker.stack.namespace"
IMAGE_LABEL = "com.docker.stack.image"

# The Engine's defaults for omitted values. It adds some of them to a service's Spec.
_DEFAULTS = {
    "EndpointSpec.Mode": "vip",
    "TaskTemplate.Runtime": "container",
    "TaskTemplate.ForceUpdate": None,
    "TaskTemplate.ContainerSpec.Isolation": "default",
    "TaskTemplate.ContainerSpec.StopGracePeriod": 10 * 10**9,
    "TaskTemplate.RestartPolicy.Condition": "any",
    "TaskTemplate.RestartPolicy.Delay": 5 * 10**9,
    "TaskTemplate.RestartPolicy.MaxAttempts": 0,
    "TaskTemplate.Placement.Platforms": None,
    "TaskTemplate.Placement.MaxReplicas": 0,
    "UpdateConfig.Parallelism": 1,
    "UpdateConfig.FailureAction": "pause",
    "UpdateConfig.Monitor": 5 * 10**9,
    "UpdateConfig.MaxFailureRatio": 0,
    "UpdateConfig.Order": "stop-first",
    "RollbackConfig.Parallelism": 1,
    "RollbackConfig.FailureAction": "pause",
    "RollbackConfig.Monitor": 5 * 10**9,
    "RollbackConfig.MaxFailureRatio": 0,
    "RollbackConfig.Order": "stop-first",
}
_ORDERED_LISTS = (
    "TaskTemplate.ContainerSpec.Command",
    "TaskTemplate.ContainerSpec.Args",
    "TaskTemplate.ContainerSpec.Healthcheck.Test",
    "TaskTemplate.ContainerSpec.DNSConfig.Nameservers",
    "TaskTemplate.ContainerSpec.DNSConfig.Search",
    "TaskTemplate.Placement.Preferences",
)
"""Lists whose order matters. Other clients may write all other lists in another order."""
_MODE_DEFAULTS = {"Replicated": {"Replicas": 1}, "Global": {}}
Changes = Dict[str, Tuple[Any, Any]]


def differences(current_spec: Mapping[str, Any], requested_spec: Mapping[str, Any]) -> Changes:
    """Return the differences: dotted path -> (current, requested)."""
    current, requested = _flatten(current_spec), _flatten(requested_spec)
    image = "TaskTemplate.ContainerSpec.Image"
    # A client may have added the default tag, or the digest of the requested image.
    if "@" not in str(requested.get(image)):
        current[image] = without_digest(current.get(image))
        if current[image] == f"{requested.get(image)}:latest":
            current[image] = requested[image]
    return {
        path: (current.get(path), requested.get(path))
        for path in sorted(set(current) | set(requested))
        if current.get(path) != requested.get(path)
    }


def spec_for_update(current: Mapping[str, Any], requested: Mapping[str, Any]) -> Dict[str, Any]:
    """Return the Spec to send. Keep ``ForceUpdate``, because changing it restarts all tasks."""
    spec = copy.deepcopy(dict(requested))
    force_update = (current.get("TaskTemplate") or {}).get("ForceUpdate")
    if force_update:
        spec["TaskTemplate"]["ForceUpdate"] = force_update
    return spec


def other_mode(current: Mapping[str, Any], requested: Mapping[str, Any]) -> bool:
    """Return whether the mode differs, which no update can change."""
    return set(current.get("Mode") or {}) != set(requested.get("Mode") or {})


def references(spec: Mapping[str, Any], kind: str) -> List[str]:
    """Return the IDs of the secrets or configs that a Spec uses.

    Parameters:
        kind: ``secrets`` or ``configs``.
    """
    title = kind[:-1].capitalize()
    container_spec = (spec.get("TaskTemplate") or {}).get("ContainerSpec") or {}
    return [str(reference.get(title + "ID")) for reference in container_spec.get(title + "s") or ()]


def _flatten(spec: Mapping[str, Any]) -> Dict[str, Any]:
    values: Dict[str, Any] = {}

    def put(path: str, value: Any) -> None:
        if isinstance(value, Mapping) and value:
            for key, inner in value.items():
                # A label's name may contain dots. That is harmless, because paths are never split.
                put(f"{path}.{key}" if path else str(key), inner)
        elif value not in (None, "", [], {}, False) and path not in _DEFAULTS:
            values[path] = _pruned(value)
            if isinstance(value, list) and path not in _ORDERED_LISTS:
                values[path].sort(key=lambda entry: json.dumps(entry, sort_keys=True))
        elif _DEFAULTS.get(path) is not None and value not in (None, "", _DEFAULTS[path]):
            values[path] = value

    put("", spec)
    for mode, body in (spec.get("Mode") or {}).items():
        mode_settings = {**_MODE_DEFAULTS.get(mode, {}), **(body or {})}
        values[f"Mode.{mode}"] = mode_settings
        for key in mode_settings:
            values.pop(f"Mode.{mode}.{key}", None)
    return values


def _pruned(value: Any) -> Any:
    """Return a list's entries without empty values."""
    if isinstance(value, Mapping):
        pruned = {key: _pruned(inner) for key, inner in value.items()}
        return {k: v for k, v in pruned.items() if v not in (None, "", [], {}, False)}
    if isinstance(value, list):
        return [_pruned(inner) for inner in value]
    return value

"""Keep the services of docker_stack at the homes that provision has recorded for their data."""

from __future__ import annotations

from typing import Any, Dict, List, Mapping, Sequence

from provision.agent.task import ModuleFailed

HOME_LABEL = "provision.home"
"""The start of the label of a node that is a service's home."""

_DATA_LABEL = "provision.data"


def uses_data(spec: Mapping[str, Any]) -> bool:
    """Return whether a service mounts a volume or a path, and has not given up its files."""
    if _data_label(spec) == "disposable":
        return False
    mounts = spec["TaskTemplate"]["ContainerSpec"].get("Mounts") or ()
    return any(mount["Type"] in ("volume", "bind") for mount in mounts)


def keep_homes(
    current: Mapping[str, Any], requested: Dict[str, Any], nodes: Sequence[Mapping[str, Any]]
) -> None:
    """Add the constraints for a service's home, and for those whose data it reads, to its Spec.

    Parameters:
        current: the running Spec, or an empty one. A node's label outlasts a removed service.

    Raises:
        ModuleFailed: more replicas would write to the data at the home.
    """
    name = requested["Name"]
    own = f"node.labels.{HOME_LABEL}.{name}==true"
    kept = [text for text in _constraints(current) if text.startswith(f"node.labels.{HOME_LABEL}.")]
    is_recorded = any(f"{HOME_LABEL}.{name}" in (row["Spec"].get("Labels") or {}) for row in nodes)
    if is_recorded and not current and _replicas(requested) == 1:
        kept.append(own)
    if not kept:
        return
    placement = requested["TaskTemplate"].setdefault("Placement", {})
    placement["Constraints"] = list(dict.fromkeys(_constraints(requested) + kept))
    if own not in kept:
        return
    has_more_writers = _replicas(requested) > max(_replicas(current), 1)
    if has_more_writers and _data_label(requested) != "shared":
        raise ModuleFailed(
            f"the {_replicas(requested)} replicas of service {name} would all write to the data at "
            f"its home; add the label `{_DATA_LABEL}: shared` if they can share it, or "
            "`disposable` to give each node its own"
        )
    for key in ("UpdateConfig", "RollbackConfig"):
        if (requested.get(key) or {}).get("Order") == "start-first":
            requested[key]["Order"] = "stop-first"  # Both tasks would write to the data.


def _constraints(spec: Mapping[str, Any]) -> List[str]:
    placement = (spec.get("TaskTemplate") or {}).get("Placement") or {}
    return list(placement.get("Constraints") or ())


def _replicas(spec: Mapping[str, Any]) -> int:
    replicated = (spec.get("Mode") or {}).get("Replicated")
    return 0 if replicated is None else int(replicated.get("Replicas", 1))


def _data_label(spec: Mapping[str, Any]) -> str:
    labels = dict(spec["TaskTemplate"]["ContainerSpec"].get("Labels") or {})
    labels.update(spec.get("Labels") or {})
    return str(labels.get(_DATA_LABEL, ""))

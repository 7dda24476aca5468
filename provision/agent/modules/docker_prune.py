"""Remove unused objects of a Docker Engine."""

from __future__ import annotations

import re
from typing import Any, Dict, List, Tuple

from provision.agent.docker.connection import (
    COLLECTION,
    CONNECTION,
    engine_filters,
    engine_text,
    with_engine,
)
from provision.agent.docker.engine_api import Engine
from provision.agent.quantities import size
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleFailed, ModuleTask

# Each row has a kind of object, its key in the Engine's answer, whether the answer reports the
# reclaimed disk space, and a note for the documentation.
_KINDS: Tuple[Tuple[str, str, bool, str], ...] = (
    ("containers", "ContainersDeleted", True, ""),
    ("images", "ImagesDeleted", True, ""),
    ("networks", "NetworksDeleted", False, ""),
    (
        "volumes",
        "VolumesDeleted",
        True,
        " Engine 23 and newer keep named volumes, unless volumes_filters contains all: true.",
    ),
)
_FILTERS = {
    "containers": ("label", "label!", "until"),
    "images": ("label", "label!", "until", "dangling"),
    "networks": ("label", "label!", "until"),
    "volumes": ("label", "label!", "all"),
}
# A duration, a Unix time, or a date with an optional time and zone.
_UNTIL = (
    r"[-+]?((\d+\.?\d*|\.\d+)(ns|us|µs|ms|s|m|h))+|\d+(\.\d+)?"
    r"|\d{4}-\d\d-\d\d(T\d\d(:\d\d){0,2}(\.\d+)?)?(Z|[-+]\d\d:\d\d)?"
)
_FORMATS = {
    "until": (_UNTIL, "one duration such as 24h, or one time such as 2025-01-31T12:00:00"),
    "dangling": ("true|false|1|0", "true or false"),
    "all": ("(?i)true|false|t|f|1|0", "true or false"),
}

SPEC = Spec(
    name="docker_prune",
    collection=COLLECTION,
    summary="Remove stopped containers, unused images, networks, volumes and build cache.",
    params=(
        *(
            param
            for kind, _, _, note in _KINDS
            for param in (
                Param(kind, f"Remove unused {kind}.{note}", type="bool", default=False),
                Param(kind + "_filters", "Filters in the format of the Engine's API.", type="dict"),
            )
        ),
        Param("builder_cache", "Remove build cache.", type="bool", default=False),
        Param(
            "builder_cache_all",
            "Remove all unused build cache, not only dangling entries.",
            type="bool",
            default=False,
        ),
        Param("builder_cache_filters", "Filters for the build cache.", type="dict"),
        Param("builder_cache_keep_storage", "How much build cache to keep, such as 2G."),
        *CONNECTION,
    ),
    check_mode=False,
    returns=(
        ("containers", "IDs of removed containers."),
        ("containers_space_reclaimed", "Bytes."),
        ("images", "Removed names and images: {Untagged} and {Deleted}."),
        ("images_space_reclaimed", "Bytes."),
        ("networks", "Names of removed networks."),
        ("volumes", "Names of removed volumes."),
        ("volumes_space_reclaimed", "Bytes."),
        ("builder_cache_space_reclaimed", "Bytes."),
        ("builder_cache_caches_deleted", "IDs of removed caches."),
    ),
    source="https://docs.docker.com/engine/manage-resources/pruning/",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    args = task.args
    result: Dict[str, Any] = {"changed": False}
    # The Engine sees each kind's filters only after it has pruned the kinds before it.
    for kind in (*_FILTERS, "builder_cache"):
        if args[kind]:
            for name, value in (args[kind + "_filters"] or {}).items():
                _check_filter(engine, kind, name, value)
    keep = args["builder_cache_keep_storage"]
    keep_bytes = None if keep is None else size("builder_cache_keep_storage", keep)
    # Pruning has no timeout, because its duration depends on the number of objects.
    without_timeout = engine.waiting()
    for kind, key, space, _ in _KINDS:
        if not args[kind]:
            continue
        answer = without_timeout.post(
            f"/{kind}/prune", query={"filters": engine_filters(args[kind + "_filters"])}
        )
        _record_removed(result, kind, answer.get(key) or [])
        if space:
            result[kind + "_space_reclaimed"] = answer["SpaceReclaimed"]
    if args["builder_cache"]:
        query = {
            "filters": engine_filters(args["builder_cache_filters"]),
            "all": True if args["builder_cache_all"] else None,
            "keep-storage": keep_bytes,
        }
        answer = without_timeout.post("/build/prune", query=query)
        _record_removed(result, "builder_cache_caches_deleted", answer.get("CachesDeleted") or [])
        result["builder_cache_space_reclaimed"] = answer["SpaceReclaimed"]
    return result


run = with_engine(_run)


def _check_filter(engine: Engine, kind: str, name: str, value: Any) -> None:
    """Refuse a filter that the Engine would reject, or that would not protect anything."""
    values = value if isinstance(value, list) else [value]
    if kind in _FILTERS and name not in _FILTERS[kind]:
        problem = f"is unknown; use {', '.join(_FILTERS[kind])}"
    elif name == "all" and engine.version < (1, 42):
        problem = "needs Engine 23; omit it, because this Engine prunes named volumes anyway"
    elif not values or any(item in (None, "") for item in values):
        problem = "is empty; give it a value, or omit it"
    elif any(isinstance(item, (dict, list)) for item in values):
        problem = "is not text or a list of texts; write a label as KEY or KEY=VALUE"
    elif name in _FORMATS and (
        len(set(values)) > 1 or not re.fullmatch(_FORMATS[name][0], engine_text(values[0]))
    ):
        problem = f"must be {_FORMATS[name][1]}"
    else:
        return
    raise ModuleFailed(f"nothing was pruned, because '{name}' in {kind}_filters {problem}")


def _record_removed(result: Dict[str, Any], name: str, removed: List[Any]) -> None:
    result[name] = removed
    result["changed"] = result["changed"] or bool(removed)

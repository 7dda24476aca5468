"""Remove unused objects of a Docker Engine."""

from __future__ import annotations

from typing import Any, Dict, List, Tuple

from provision.agent.docker.connection import COLLECTION, CONNECTION, engine_filters, with_engine
from provision.agent.engine_api import Engine
from provision.agent.quantities import size
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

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
        keep = args["builder_cache_keep_storage"]
        query = {
            "filters": engine_filters(args["builder_cache_filters"]),
            "all": True if args["builder_cache_all"] else None,
            "keep-storage": None if keep is None else size("builder_cache_keep_storage", keep),
        }
        answer = without_timeout.post("/build/prune", query=query)
        _record_removed(result, "builder_cache_caches_deleted", answer.get("CachesDeleted") or [])
        result["builder_cache_space_reclaimed"] = answer["SpaceReclaimed"]
    return result


run = with_engine(_run)


def _record_removed(result: Dict[str, Any], name: str, removed: List[Any]) -> None:
    result[name] = removed
    result["changed"] = result["changed"] or bool(removed)

"""Describe a Docker Engine."""

from __future__ import annotations

from typing import Any, Dict

from provision.agent.docker.connection import (
    COLLECTION,
    CONNECTION,
    engine_filters,
    select_keys,
    with_engine,
)
from provision.agent.docker.engine_api import Engine
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleFailed, ModuleTask

_SUMMARY_KEYS = {
    "containers": ("Id", "Image", "Command", "Created", "Status", "Ports", "Names"),
    "images": ("Id", "RepoTags", "Created", "Size"),
    "networks": ("Id", "Driver", "Name", "Scope"),
    "volumes": ("Driver", "Name"),
}

SPEC = Spec(
    name="docker_host_info",
    collection=COLLECTION,
    summary="Describe a Docker Engine, and optionally list its objects.",
    params=(
        Param("containers", "List running containers.", type="bool", default=False),
        Param("containers_all", "Also list stopped containers.", type="bool", default=False),
        Param("containers_filters", "Filters in the format of the Engine's API.", type="dict"),
        Param("images", "List images.", type="bool", default=False),
        Param("images_filters", "Filters for images.", type="dict"),
        Param("networks", "List networks.", type="bool", default=False),
        Param("networks_filters", "Filters for networks.", type="dict"),
        Param("volumes", "List volumes.", type="bool", default=False),
        Param("volumes_filters", "Filters for volumes.", type="dict"),
        Param("disk_usage", "Return the disk usage.", type="bool", default=False),
        Param("verbose_output", "Return complete objects in lists.", type="bool", default=False),
        *CONNECTION,
    ),
    returns=(
        ("can_talk_to_docker", "Whether the Engine answered. Also returned on failure."),
        ("host_info", "The Engine's description of itself, including Swarm."),
        ("containers", "The containers, if requested."),
        ("images", "The images, if requested."),
        ("networks", "The networks, if requested."),
        ("volumes", "The volumes, if requested."),
        ("disk_usage", "LayersSize in bytes, or everything with verbose_output."),
    ),
    source="https://docs.docker.com/reference/api/engine/ (System)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    args = task.args
    try:
        info = engine.get("/info")
    except ModuleFailed as failure:
        failure.result["can_talk_to_docker"] = False
        raise
    result: Dict[str, Any] = {"changed": False, "can_talk_to_docker": True, "host_info": info}
    for kind, keys in _SUMMARY_KEYS.items():
        if args[kind]:
            objects = _list_objects(engine, kind, args)
            result[kind] = objects if args["verbose_output"] else select_keys(objects, keys)
    if args["disk_usage"]:
        usage = engine.get("/system/df")
        result["disk_usage"] = (
            usage if args["verbose_output"] else select_keys([usage], ("LayersSize",))[0]
        )
    return result


run = with_engine(_run)


def _list_objects(engine: Engine, kind: str, args: Dict[str, Any]) -> Any:
    query = {"filters": engine_filters(args[kind + "_filters"])}
    if kind == "containers":
        return engine.get("/containers/json", dict(query, all=args["containers_all"]))
    if kind == "images":
        return engine.get("/images/json", query)
    if kind == "volumes":
        return engine.get("/volumes", query).get("Volumes") or []
    return engine.get("/networks", query)

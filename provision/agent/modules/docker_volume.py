"""Manage Docker volumes."""

from __future__ import annotations

from typing import Any, Dict, Mapping, Optional, Tuple

from provision.agent.docker.connection import COLLECTION, CONNECTION, text_values, with_engine
from provision.agent.engine_api import Engine, segment
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="docker_volume",
    collection=COLLECTION,
    summary="Create or remove a Docker volume.",
    params=(
        Param("volume_name", "The volume's name.", required=True, aliases=("name",)),
        Param("state", default="present", choices=("present", "absent")),
        Param("driver", "The volume driver.", default="local"),
        Param("driver_options", "Options for the driver.", type="dict"),
        Param("labels", "Labels. Others are not compared.", type="dict"),
        Param(
            "recreate",
            "When to recreate the volume, which deletes its data: never, always, or if its driver, "
            "options or labels differ.",
            default="never",
            choices=("never", "always", "options-changed"),
        ),
        *CONNECTION,
    ),
    diff=True,
    returns=(
        ("volume", "The Engine's description of the volume."),
        ("warnings", "Differences that were not changed."),
    ),
    source="https://docs.docker.com/reference/api/engine/ (Volume)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    path = f"/volumes/{segment(task.args['volume_name'])}"
    volume = engine.find(path)
    if task.args["state"] == "absent":
        if volume and not task.check:
            engine.delete(path)
        return _result(task, {"exists": (True, False)} if volume else {}, None)
    return _present(task, engine, path, volume)


run = with_engine(_run)


def _present(
    task: ModuleTask, engine: Engine, path: str, volume: Optional[Mapping[str, Any]]
) -> Dict[str, Any]:
    changed: Dict[str, Tuple[Any, Any]] = {}
    warnings = []
    recreate = task.args["recreate"]
    if volume is None:
        changed["exists"] = (False, True)
    else:
        differing = _differences(volume, task.args)
        if recreate == "always" or (differing and recreate == "options-changed"):
            changed = dict(differing, recreated=(False, True))
            if not task.check:
                engine.delete(path)
        elif differing:
            warnings.append(
                f"volume {task.args['volume_name']} differs in {', '.join(differing)}, and a "
                "volume can only be changed by recreating it, but recreate=never"
            )
    if changed and not task.check:
        body = {
            "Name": task.args["volume_name"],
            "Driver": task.args["driver"],
            "DriverOpts": text_values(task.args["driver_options"]),
            "Labels": text_values(task.args["labels"]),
        }
        engine.post("/volumes/create", body)
    result = _result(task, changed, engine.find(path))
    if warnings:
        result["warnings"] = warnings
    return result


def _differences(volume: Mapping[str, Any], args: Mapping[str, Any]) -> Dict[str, Tuple[Any, Any]]:
    differences: Dict[str, Tuple[Any, Any]] = {}
    if volume["Driver"] != args["driver"]:
        differences["driver"] = (volume["Driver"], args["driver"])
    for param, key in (("driver_options", "Options"), ("labels", "Labels")):
        requested = text_values(args[param])
        current = {name: (volume.get(key) or {}).get(name) for name in requested}
        if current != requested:
            differences[param] = (current, requested)
    return differences


def _result(
    task: ModuleTask, changed: Mapping[str, Tuple[Any, Any]], volume: Optional[Mapping[str, Any]]
) -> Dict[str, Any]:
    result: Dict[str, Any] = {"changed": bool(changed), "volume": dict(volume or {})}
    if task.diff:
        result["diff"] = {
            "before": {key: current for key, (current, _) in changed.items()},
            "after": {key: requested for key, (_, requested) in changed.items()},
        }
    return result

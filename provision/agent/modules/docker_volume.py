"""Manage Docker volumes."""

from __future__ import annotations

from typing import Any, Dict, Mapping, Optional, Tuple

from provision.agent.docker.connection import (
    COLLECTION,
    CONNECTION,
    diff_of,
    respell,
    text_values,
    unquoted_keys,
    with_engine,
)
from provision.agent.docker.engine_api import Engine, EngineError, segment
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
        Param("labels", "Labels, as text or whole numbers. Others are not compared.", type="dict"),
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
    if not task.args["volume_name"]:
        raise task.fail("volume_name is empty; check the variable that it comes from")
    path = f"/volumes/{segment(task.args['volume_name'])}"
    volume = engine.find(path)
    if task.args["state"] == "absent":
        if volume and not task.check:
            engine.delete(path)
        return _result(task, {"exists": (True, False)} if volume else {}, None)
    for param, field in (("labels", "Labels"), ("driver_options", "Options")):
        if volume and task.args["recreate"] == "options-changed":
            _refuse_guess(task, param, volume.get(field) or {})
        task.args[param] = text_values(task.args[param], param)
    return _present(task, engine, path, volume)


run = with_engine(_run)


def _refuse_guess(task: ModuleTask, param: str, stored: Dict[str, str]) -> None:
    """Refuse to delete a volume for a value that may differ only because YAML has converted it."""
    for key in unquoted_keys(task.args[param]):
        if stored.get(str(key)) != str(task.args[param][key]):
            raise task.fail(
                f"{param}: the volume would be recreated for the value of '{key}', but Docker "
                "stores only text; to keep its data, write the value in quotes exactly as "
                "`docker volume inspect` shows it, or omit it"
            )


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
        respelled = _respell_volume(volume, task.args) if differing else volume
        if recreate != "always" and differing and not _differences(respelled, task.args):
            warnings.append(
                f"volume {volume['Name']} was kept, although an earlier release spelled its "
                f"{' and '.join(differing)} differently"
            )
        elif recreate == "always" or (differing and recreate == "options-changed"):
            changed = dict(differing, recreated=(False, True))
            if not task.check:
                _require_creatable(task, engine, volume)
                engine.delete(path)
        elif differing:
            warnings.append(
                f"volume {task.args['volume_name']} differs in {', '.join(differing)}, and a "
                "volume can only be changed by recreating it, but recreate=never"
            )
    if changed and not task.check:
        _create(task, engine, task.args["volume_name"])
    result = _result(task, changed, engine.find(path))
    if warnings:
        result["warnings"] = warnings
    return result


def _create(task: ModuleTask, engine: Engine, name: str) -> None:
    body = {
        "Name": name,
        "Driver": task.args["driver"],
        "DriverOpts": task.args["driver_options"],
        "Labels": task.args["labels"],
    }
    engine.post("/volumes/create", body)


def _require_creatable(task: ModuleTask, engine: Engine, volume: Mapping[str, Any]) -> None:
    driver = _driver_name(task.args["driver"] or "local")
    refusal = f"volume {volume['Name']} was kept, because its replacement cannot be created"
    if driver != "local":
        # A plugin gets no trial volume: removing it could delete the storage that its options name.
        drivers = [volume["Driver"], *(engine.get("/info")["Plugins"]["Volume"] or ())]
        if driver not in map(_driver_name, drivers):
            raise task.fail(
                f"{refusal}: the Engine has not loaded the driver {driver}; see `docker plugin ls`"
            )
        return
    name = volume["Name"] + ".provision-new"
    path = f"/volumes/{segment(name)}"
    if engine.find(path):  # left by an interrupted run
        engine.delete(path)
    try:
        _create(task, engine, name)
    except EngineError as error:
        raise task.fail(f"{refusal}: {error.reason.replace(name, volume['Name'])}") from None
    engine.delete(path)


def _driver_name(driver: str) -> str:
    """Return a driver without the default tag, which the Engine adds to the name of a plugin."""
    return driver[: -len(":latest")] if driver.endswith(":latest") else driver


def _differences(volume: Mapping[str, Any], args: Mapping[str, Any]) -> Dict[str, Tuple[Any, Any]]:
    differences: Dict[str, Tuple[Any, Any]] = {}
    if args["driver"] and _driver_name(volume["Driver"]) != _driver_name(args["driver"]):
        differences["driver"] = (volume["Driver"], args["driver"])
    for param, key in (("driver_options", "Options"), ("labels", "Labels")):
        requested = args[param]
        current = {name: (volume.get(key) or {}).get(name) for name in requested}
        if current != requested:
            differences[param] = (current, requested)
    return differences


def _respell_volume(volume: Mapping[str, Any], args: Mapping[str, Any]) -> Dict[str, Any]:
    return dict(
        volume,
        Options=respell(volume.get("Options"), args["driver_options"]),
        Labels=respell(volume.get("Labels"), args["labels"]),
    )


def _result(
    task: ModuleTask, changed: Mapping[str, Tuple[Any, Any]], volume: Optional[Mapping[str, Any]]
) -> Dict[str, Any]:
    result: Dict[str, Any] = {"changed": bool(changed), "volume": dict(volume or {})}
    if task.diff:
        result["diff"] = diff_of(changed)
    return result

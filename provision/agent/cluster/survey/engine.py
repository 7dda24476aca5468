"""Read a node's containers and volumes, and on a manager the swarm's nodes and services."""

from __future__ import annotations

import os
import shutil
from typing import Any, Dict, Iterable, List, Mapping, Optional, Tuple

from provision.agent.cluster import sources
from provision.agent.cluster.survey import stored
from provision.agent.cluster.survey import tasks as swarm_tasks
from provision.agent.docker.engine_api import Engine
from provision.agent.task import ModuleFailed

TIMEOUT = 25
"""Seconds to wait for an answer. A manager without a quorum needs 20 s, even for ``/info``."""

_SETTING = "provision.data"


def read() -> Tuple[Dict[str, Any], Dict[str, Any]]:
    """Return this part of the survey, and the Engine's ``/info``."""
    if not is_running():
        answer = stored.read(stored.Disk())
        if not shutil.which("dockerd"):
            answer["state"] = "absent"
        return answer, {}
    engine = Engine(timeout=TIMEOUT)
    try:
        info = engine.get("/info")
        containers = [_container(row) for row in engine.get("/containers/json", {"all": True})]
        for container in containers:
            if not container["service"]:
                details = engine.find("/containers/" + container["id"] + "/json") or {}
                settings = details.get("HostConfig") or {}
                container["restart"] = (settings.get("RestartPolicy") or {}).get("Name") or "no"
                container["temporary"] = bool(settings.get("AutoRemove"))
        volumes = [_volume(row) for row in engine.get("/volumes").get("Volumes") or ()]
    except (ModuleFailed, OSError) as error:
        return {"state": "stopped", "error": str(error)}, {}
    swarm = info.get("Swarm") or {}
    answer = {"state": "running", "swarm": swarm, "containers": containers, "volumes": volumes}
    if swarm.get("ControlAvailable") and not swarm.get("Error"):
        try:
            answer["cluster"] = _swarm(engine)
        except ModuleFailed as error:
            swarm["Error"] = str(error)
    return answer, info


def is_running() -> bool:
    """Return whether dockerd runs. Connecting to its socket would let systemd start it."""
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open("/proc/" + pid + "/comm", "rb") as file:
                if file.read().strip() == b"dockerd":
                    return True
        except OSError:  # The process has ended.
            continue
    return False


def _container(row: Mapping[str, Any]) -> Dict[str, Any]:
    mounts = row.get("Mounts") or ()
    names = [name[1:] for name in row.get("Names") or () if name.count("/") == 1]
    return {
        "id": row["Id"],
        "name": names[0] if names else row["Id"][:12],
        "running": row.get("State") in ("running", "paused", "restarting"),
        "service": (row.get("Labels") or {}).get(stored.SERVICE_LABEL, ""),
        "task": (row.get("Labels") or {}).get("com.docker.swarm.task.id", ""),
        "volumes": [mount["Name"] for mount in mounts if mount.get("Type") == "volume"],
        "binds": [m["Source"] for m in mounts if m.get("Type") == "bind" and m.get("RW")],
    }


def _volume(row: Mapping[str, Any]) -> Dict[str, Any]:
    driver, options = row.get("Driver", "local"), row.get("Options")
    kind = sources.kind_on_node(driver, options)
    is_local = row.get("Scope", "local") == "local" and sources.may_be_on_node(kind)
    # While no container runs, the mount point shows no files of a device or of a bound folder.
    folder = sources.bound_folder(driver, options) or row.get("Mountpoint", "")
    is_empty = is_local and kind == sources.DISK and not stored.Disk().names(folder)
    answer = {"name": row["Name"], "driver": driver, "local": is_local, "empty": is_empty}
    return {**answer, "portable": _is_portable(row.get("Labels"))}


def _is_portable(labels: Optional[Mapping[str, str]]) -> bool:
    """Return whether a volume's labels say that its users can run on any node."""
    return (labels or {}).get(_SETTING) in ("disposable", "shared")


def _may_be_on_node(mount: Mapping[str, Any]) -> bool:
    driver = (mount.get("VolumeOptions") or {}).get("DriverConfig") or {}
    return sources.may_be_on_node(sources.kind_on_node(driver.get("Name"), driver.get("Options")))


def _swarm(engine: Engine) -> Dict[str, Any]:
    tasks: Dict[str, List[Dict[str, Any]]] = {}
    rows, services = engine.get("/tasks"), engine.get("/services")
    for task in rows:
        summary = {"node": task.get("NodeID", ""), "state": task["Status"]["State"]}
        tasks.setdefault(task["ServiceID"], []).append(summary)
    return {
        "nodes": engine.get("/nodes"),
        "tasks": swarm_tasks.summaries(rows, services),
        "services": [_service(row, tasks.get(row["ID"], [])) for row in services],
    }


def _service(row: Mapping[str, Any], tasks: List[Dict[str, Any]]) -> Dict[str, Any]:
    spec = row["Spec"]
    template = spec.get("TaskTemplate") or {}
    container = template.get("ContainerSpec") or {}
    mounts = [m for m in container.get("Mounts") or () if m.get("Source")]
    labels = {**(container.get("Labels") or {}), **(spec.get("Labels") or {})}
    written = [m for m in mounts if not m.get("ReadOnly")]
    kept = [m for m in written if not _is_portable((m.get("VolumeOptions") or {}).get("Labels"))]
    mode, settings = next(iter((spec.get("Mode") or {"Replicated": {}}).items()))
    return {
        "name": spec["Name"],
        "mode": mode,
        "replicas": (settings or {}).get("Replicas", 0),
        "constraints": (template.get("Placement") or {}).get("Constraints") or [],
        "volumes": [
            m["Source"] for m in mounts if m.get("Type") == "volume" and _may_be_on_node(m)
        ],
        "binds": [m["Source"] for m in mounts if m.get("Type") == "bind" and not m.get("ReadOnly")],
        "disposable": labels.get(_SETTING) == "disposable",
        "expendable": sorted({m["Source"] for m in mounts} - {m["Source"] for m in kept}),
        "tasks": tasks,
    }


def data_folders(paths: Iterable[str]) -> List[str]:
    """Return those of the mounted paths that hold data on the node's own disks."""
    folders, types = [], sources.mounts()
    for path in sorted(set(paths)):
        real = os.path.realpath(path)
        kind = sources.kind_of_file_system(types.get(sources.innermost(real, types), ""))
        if not (stored.may_hold_data(real) and sources.may_be_on_node(kind)):
            continue
        if os.path.isfile(real) or (os.path.isdir(real) and os.listdir(real)):
            folders.append(path)
    return folders

"""Read a node's containers and volumes, and on a manager the swarm's nodes and services."""

from __future__ import annotations

import os
import shutil
from typing import Any, Dict, Iterable, List, Mapping, Tuple

from provision.agent.cluster.survey import stored
from provision.agent.cluster.survey import tasks as swarm_tasks
from provision.agent.docker.engine_api import Engine
from provision.agent.task import ModuleFailed

TIMEOUT = 25
"""Seconds to wait for an answer. A manager without a quorum needs 20 s, even for ``/info``."""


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
    is_local = row.get("Scope", "local") == "local" and _is_on_disk(row.get("Options"))
    driver = row.get("Driver", "local")
    is_empty = is_local and driver == "local" and not stored.Disk().names(row["Mountpoint"])
    return {"name": row["Name"], "driver": driver, "local": is_local, "empty": is_empty}


def _is_on_disk(options: Any) -> bool:
    """Return whether a volume with these options keeps its data on the node."""
    return (options or {}).get("type") not in stored.REMOTE_TYPES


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
    mounts = [
        m for m in (template.get("ContainerSpec") or {}).get("Mounts") or () if m.get("Source")
    ]
    mode, settings = next(iter((spec.get("Mode") or {"Replicated": {}}).items()))
    return {
        "name": spec["Name"],
        "mode": mode,
        "replicas": (settings or {}).get("Replicas", 0),
        "constraints": (template.get("Placement") or {}).get("Constraints") or [],
        "volumes": [
            mount["Source"]
            for mount in mounts
            if mount.get("Type") == "volume"
            and _is_on_disk(
                ((mount.get("VolumeOptions") or {}).get("DriverConfig") or {}).get("Options")
            )
        ],
        "binds": [m["Source"] for m in mounts if m.get("Type") == "bind" and not m.get("ReadOnly")],
        "tasks": tasks,
    }


def data_folders(paths: Iterable[str]) -> List[str]:
    """Return those of the mounted paths that hold data on the node's own disks."""
    folders = []
    for path in sorted(set(paths)):
        real = os.path.realpath(path)
        if not stored.may_hold_data(real) or _file_system(real) in stored.REMOTE_TYPES:
            continue
        if os.path.isfile(real) or (os.path.isdir(real) and os.listdir(real)):
            folders.append(path)
    return folders


def _file_system(path: str) -> str:
    with open("/proc/mounts", encoding="utf-8", errors="replace") as file:
        types = {fields[1].rstrip("/") + "/": fields[2] for fields in map(str.split, file)}
    return types.get(max((p for p in types if (path + "/").startswith(p)), key=len, default=""), "")

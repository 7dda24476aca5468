"""Remember on a node what has to run again after its Docker Engine restarts.

Swarm gives each new task new anonymous volumes, and deletes the old ones with the old task. Their
folders are therefore renamed to a safe place before the restart, and into the volumes of the new
task's container before it starts. Nothing is copied, because a mount follows its folder.
"""

from __future__ import annotations

import json
import os
import re
import time
from typing import Any, Dict, List, Mapping, Optional

from provision.agent.cluster.data import move_files, put_in_place
from provision.agent.docker.engine_api import Engine, EngineError, segment
from provision.agent.task import ModuleFailed

RECORD = "/var/lib/provision/docker-restart.json"
"""Exists from before the first change until everything runs again."""

_TASK_NAME = "com.docker.swarm.task.name"
_ANONYMOUS = re.compile(r"[0-9a-f]{64}")


def read() -> Optional[Dict[str, Any]]:
    """Return the record of an unfinished restart, or None."""
    try:
        with open(RECORD, encoding="utf-8") as file:
            return dict(json.load(file))
    except FileNotFoundError:
        return None


def begin(swarm: Mapping[str, Any], staying: List[str]) -> None:
    """Record the running containers, and set aside the anonymous volumes of tasks.

    The entries of an interrupted restart stay in the record.

    Parameters:
        swarm: what the controller needs to finish the restart.
        staying: the IDs of the tasks that come back on this node.
    """
    engine = Engine()
    root = engine.get("/info")["DockerRootDir"]
    record = read() or {"swarm": {"node": "", "tasks": []}, "containers": [], "volumes": []}
    record["swarm"]["node"] = swarm["node"] or record["swarm"]["node"]
    if "failures" in swarm:  # A second attempt must not excuse what the first one has broken.
        record.setdefault("failures", swarm["failures"])
    if swarm.get("moved"):
        record["moved"] = sorted({*record.get("moved", ()), *swarm["moved"]})
    _extend(record["swarm"]["tasks"], swarm["tasks"], "service_id", "number")
    rows = engine.get("/containers/json")
    running = filter(None, (engine.find("/containers/" + row["Id"] + "/json") for row in rows))
    # In this order, a container starts after the one whose network it shares.
    for container in sorted(running, key=lambda container: container["Created"]):
        slot, _, task = _task_name(container).rpartition(".")
        if not task and not container["HostConfig"].get("AutoRemove"):
            entry = {"id": container["Id"], "name": container["Name"][1:]}
            _extend(record["containers"], [entry], "id")
        for mount in _anonymous_volumes(container) if task in staying else ():
            kept = os.path.join(root, "provision-kept", mount["Name"])
            entry = {"slot": slot, "target": mount["Destination"], "at": mount["Source"]}
            _extend(record["volumes"], [dict(entry, kept=kept)], "slot", "target")
    _write(record)
    for volume in record["volumes"]:
        _set_aside(volume)


def start_containers() -> List[str]:
    """Start the recorded containers, and return a line for each one that does not start."""
    engine, failures = Engine(), []
    for container in (read() or {}).get("containers", ()):
        path = "/containers/" + segment(container["id"])
        try:
            state = (engine.find(path + "/json") or {}).get("State")
            if state and not state["Running"]:
                engine.post(path + "/start")
        except EngineError as error:
            failures.append("{}: {}".format(container["name"], error.reason))
    return failures


def hand_over(seconds: float, retired: List[str]) -> List[str]:
    """Give the anonymous volumes to the new tasks, and return the slots that still lack one.

    Parameters:
        retired: the IDs of tasks that Swarm is shutting down.
    """
    record = read() or {"volumes": []}
    engine, deadline = Engine(), time.monotonic() + seconds
    while record["volumes"]:
        rows = engine.get("/containers/json", {"filters": {"status": ["created", "running"]}})
        rows = [row for row in rows if _task_name(row).rpartition(".")[2] not in retired]
        for volume in list(record["volumes"]):
            if _offer(engine, record, volume, rows):
                record["volumes"].remove(volume)
                _write(record)
        if time.monotonic() >= deadline:
            break
        time.sleep(0.01)
    return [volume["slot"] for volume in record["volumes"]]


def end() -> List[Dict[str, str]]:
    """Remove the record, and return the anonymous volumes that no task has taken."""
    record = read()
    if record is None:
        return []
    os.remove(RECORD)
    return [volume for volume in record["volumes"] if os.path.isdir(volume["kept"])]


def _extend(entries: List[Dict[str, Any]], new: List[Dict[str, Any]], *keys: str) -> None:
    """Append the entries that differ from all present ones in some of the keys."""
    present = [[entry[key] for key in keys] for entry in entries]
    entries.extend(entry for entry in new if [entry[key] for key in keys] not in present)


def _offer(
    engine: Engine, record: Mapping[str, Any], volume: Dict[str, str], rows: List[Dict[str, Any]]
) -> bool:
    """Put the data into the newest container of its slot, and return whether that now uses it."""
    if not os.path.isdir(volume["kept"]) and not os.path.isdir(volume["at"]):
        return True  # A task got the data, and was removed since.
    rows = [row for row in rows if _task_name(row).rpartition(".")[0] == volume["slot"]]
    newest = max(rows, key=lambda row: row["Created"], default=None)
    container = newest and engine.find("/containers/" + newest["Id"] + "/json")
    mounts = _anonymous_volumes(container) if container else []
    folder = next((m["Source"] for m in mounts if m["Destination"] == volume["target"]), "")
    if folder != volume["at"]:
        _set_aside(volume)
    if not container or not folder:
        return False
    if os.path.isdir(volume["kept"]):
        volume["at"] = folder
        _write(record)
        # Docker deletes the unused folder with the volume.
        put_in_place(volume["kept"], folder, "{}.unused-{}".format(folder, time.time_ns()))
    if not container["State"]["Running"]:
        return False
    try:
        with open("/proc/{}/mountinfo".format(container["State"]["Pid"]), "rb") as file:
            sources = [line.split()[3] for line in file]
    except OSError:  # The container has ended.
        return False
    ending = "/".join(folder.split("/")[-2:]).encode()
    if any(source.endswith(ending) for source in sources):
        return True
    # The container started too early. Swarm creates its successor well before it starts it.
    _set_aside(volume)
    volume["at"] = volume["kept"]
    _write(record)
    try:
        engine.post("/containers/" + container["Id"] + "/kill")
    except EngineError as error:
        if error.status not in (404, 409):  # It has ended by itself.
            raise
    return False


def _set_aside(volume: Mapping[str, str]) -> None:
    if os.path.isdir(volume["kept"]) or not os.path.isdir(volume["at"]):
        return
    try:
        os.makedirs(os.path.dirname(volume["kept"]), mode=0o700, exist_ok=True)
        move_files(volume["at"], volume["kept"])
    except OSError as error:
        raise ModuleFailed(
            "cannot keep the anonymous volume of {}: {}".format(volume["slot"], error)
        ) from None


def _task_name(container: Mapping[str, Any]) -> str:
    """Return SERVICE.SLOT.TASK for the container of a task, and "" for a plain one."""
    labels = container.get("Config", container).get("Labels") or {}
    return str(labels.get(_TASK_NAME, ""))


def _anonymous_volumes(container: Mapping[str, Any]) -> List[Dict[str, Any]]:
    named = [mount.get("Source") for mount in container["HostConfig"].get("Mounts") or ()]
    return [
        mount
        for mount in container.get("Mounts") or ()
        if mount.get("Driver") == "local"
        and _ANONYMOUS.fullmatch(mount.get("Name", ""))
        and mount["Name"] not in named
        and not os.path.ismount(mount["Source"])
        and not os.path.exists(os.path.join(os.path.dirname(mount["Source"]), "opts.json"))
    ]


def _write(record: Mapping[str, Any]) -> None:
    write_file(RECORD, json.dumps(record))


def write_file(path: str, text: str) -> None:
    """Replace a file without secrets, so that it is whole even after a power cut."""
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path + ".new", "w", encoding="utf-8") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    os.replace(path + ".new", path)

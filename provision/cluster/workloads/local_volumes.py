"""Warn of services that Swarm can move away from their data.

A Compose file that was written for one machine has no placement constraints. On several nodes, its
database starts with an empty volume after an update.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from provision.agent.engine_api import Engine
from provision.cluster.survey.answers import meets
from provision.compose.conflicts import Rows
from provision.compose.stack import Stack
from provision.terminal import clean


def volume_warnings(manager: Engine, stack: Stack, services: Rows) -> Iterator[str]:
    """Yield a warning per single replica with local volumes that several nodes can run.

    Parameters:
        services: the services that the swarm has.

    Raises:
        ModuleFailed: the manager does not answer.
    """
    ids = {row["Spec"]["Name"]: row["ID"] for row in services}
    for spec in stack.services:
        replicated, volumes = spec["Mode"].get("Replicated"), _local_volumes(spec)
        if replicated is None or replicated.get("Replicas", 1) != 1 or not volumes:
            continue
        constraints = (spec["TaskTemplate"].get("Placement") or {}).get("Constraints") or ()
        hosts = {
            row["ID"]: (row.get("Description") or {}).get("Hostname", "")
            for row in manager.get("/nodes")
            if all(meets(row, text) for text in constraints)
        }
        if len(hosts) < 2:
            continue
        # A new service gets no suggestion: a removed stack may have left its volume on any node.
        node = _last_node(manager, ids[spec["Name"]]) if spec["Name"] in ids else ""
        home = hosts.get(node, "NODE")
        yield clean(
            f"service {spec['Name']} can move to another node in any update, without the data in "
            f"{', '.join(volumes)}; add `node.hostname == {home}` to its "
            "deploy.placement.constraints"
        )


def _local_volumes(spec: Mapping[str, Any]) -> list[str]:
    """Return the named volumes that a service writes to, unless a driver may share them."""
    names = []
    for mount in spec["TaskTemplate"]["ContainerSpec"].get("Mounts") or ():
        driver = (mount.get("VolumeOptions") or {}).get("DriverConfig") or {}
        is_local = (driver.get("Name") or "local") == "local" and not driver.get("Options")
        is_named = mount.get("Type") == "volume" and mount.get("Source")
        if is_named and is_local and not mount.get("ReadOnly"):
            names.append(mount["Source"])
    return names


def _last_node(manager: Engine, service: str) -> str:
    """Return the ID of the node that has the service's newest container, or ""."""
    tasks = manager.get("/tasks", {"filters": {"service": [service]}})
    started = [t for t in tasks if (t["Status"].get("ContainerStatus") or {}).get("ContainerID")]
    return str(max(started, key=lambda task: task["CreatedAt"])["NodeID"]) if started else ""

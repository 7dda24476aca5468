"""Read what decides where the swarm's tasks can run."""

from __future__ import annotations

from typing import Any, Dict, List, Mapping

ENDED_STATES = ("complete", "shutdown", "failed", "rejected", "orphaned", "remove")
"""The states of tasks that are no longer running:
https://docs.docker.com/engine/swarm/how-swarm-mode-works/swarm-task-states/"""


def summaries(tasks: List[Any], services: List[Any]) -> List[Dict[str, Any]]:
    """Return the tasks that run on a node or are about to, without their secrets."""
    specs = {service["ID"]: service["Spec"] for service in services}
    return [
        _summary(task, specs[task["ServiceID"]])
        for task in tasks
        if task.get("NodeID")
        and task["ServiceID"] in specs
        and task["DesiredState"] not in ("shutdown", "remove")
        and task["Status"]["State"] not in ENDED_STATES
    ]


def _summary(task: Mapping[str, Any], spec: Mapping[str, Any]) -> Dict[str, Any]:
    template = spec.get("TaskTemplate") or {}
    placement = template.get("Placement") or {}
    reserved = (template.get("Resources") or {}).get("Reservations") or {}
    policy = task["Spec"].get("RestartPolicy") or {}
    return {
        "id": task["ID"],
        "service": spec["Name"],
        "service_id": task["ServiceID"],
        "mode": next(iter(spec.get("Mode") or {"Replicated": {}})),
        "slot": task.get("Slot", 0),
        "node": task["NodeID"],
        "created": task.get("CreatedAt", ""),
        "running": task["Status"]["State"] == "running",
        "constraints": placement.get("Constraints") or [],
        "max_per_node": placement.get("MaxReplicas", 0),
        "host_ports": [
            "{}/{}".format(port["PublishedPort"], port.get("Protocol", "tcp"))
            for port in (spec.get("EndpointSpec") or {}).get("Ports") or ()
            if port.get("PublishMode") == "host" and port.get("PublishedPort")
        ],
        "cpus": reserved.get("NanoCPUs", 0),
        "memory": reserved.get("MemoryBytes", 0),
        "restart": policy.get("Condition") or "any",
        "delay": policy.get("Delay", 0) / 1e9,
        "max_attempts": policy.get("MaxAttempts", 0),
    }

"""Describe a swarm."""

from __future__ import annotations

from typing import Any, Dict

from provision.agent.docker.connection import COLLECTION, CONNECTION, engine_filters, with_engine
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.swarm import Membership, membership
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleFailed, ModuleTask

SPEC = Spec(
    name="docker_swarm_info",
    collection=COLLECTION,
    summary="Describe a swarm: settings, tokens, nodes, services and tasks. Run this on a manager.",
    params=(
        Param("nodes", "List the nodes.", type="bool", default=False),
        Param("nodes_filters", "Filters in the format of the Engine's API.", type="dict"),
        Param("services", "List the services.", type="bool", default=False),
        Param("services_filters", "Filters for services.", type="dict"),
        Param("tasks", "List the tasks.", type="bool", default=False),
        Param("tasks_filters", "Filters for tasks.", type="dict"),
        Param("unlock_key", "Return the unlock key.", type="bool", default=False),
        Param("verbose_output", "Return complete objects in lists.", type="bool", default=False),
        *CONNECTION,
    ),
    returns=(
        ("can_talk_to_docker", "Whether the Engine answered. Also returned on failure."),
        ("docker_swarm_active", "Whether this node is in a swarm. Also returned on failure."),
        ("docker_swarm_manager", "Whether it is a manager. Also returned on failure."),
        ("docker_swarm_unlocked", "Whether it is unlocked. Also returned on failure."),
        ("swarm_facts", "The Engine's description of the swarm, with JoinTokens."),
        ("swarm_unlock_key", "The unlock key, if requested."),
        ("nodes", "The nodes, if requested."),
        ("services", "The services, if requested."),
        ("tasks", "The tasks, if requested."),
        ("cluster_id", "The swarm's ID, also on workers (not in community.docker)."),
        ("node_id", "This node's ID in it (not in community.docker)."),
    ),
    source="https://docs.docker.com/reference/api/engine/ (Swarm)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    flags = {
        "can_talk_to_docker": False,
        "docker_swarm_active": False,
        "docker_swarm_manager": False,
        "docker_swarm_unlocked": False,
    }
    try:
        member = membership(engine)
    except ModuleFailed as failure:
        failure.result.update(flags)
        raise
    flags.update(
        can_talk_to_docker=True,
        docker_swarm_active=member.state in ("active", "pending", "locked"),
        docker_swarm_manager=member.manager and member.active,
        docker_swarm_unlocked=member.active,
    )
    identity = {"cluster_id": member.cluster_id, "node_id": member.node_id or None}
    if not flags["docker_swarm_manager"]:
        raise ModuleFailed(_not_manager_reason(member), changed=False, **flags, **identity)
    return dict(flags, changed=False, **identity, **_facts(task, engine))


run = with_engine(_run)


def _not_manager_reason(member: Membership) -> str:
    if member.inactive:
        return f"node {member.name} is not in a swarm"
    if member.active:
        return f"node {member.name} is a worker of swarm {member.cluster_id}; run this on a manager"
    return member.trouble().message


def _facts(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    args = task.args
    facts: Dict[str, Any] = {"swarm_facts": engine.get("/swarm")}
    if args["unlock_key"]:
        facts["swarm_unlock_key"] = engine.get("/swarm/unlockkey").get("UnlockKey") or None
    for kind, summarize in (
        ("nodes", _node_summary),
        ("services", _service_summary),
        ("tasks", _task_summary),
    ):
        if args[kind]:
            objects = engine.get("/" + kind, {"filters": engine_filters(args[kind + "_filters"])})
            facts[kind] = (
                objects if args["verbose_output"] else [summarize(item) for item in objects]
            )
    return facts


def _node_summary(node: Dict[str, Any]) -> Dict[str, Any]:
    manager = node.get("ManagerStatus") or {}
    role = "Leader" if manager.get("Leader") else manager.get("Reachability", "").capitalize()
    return {
        "ID": node["ID"],
        "Hostname": node["Description"]["Hostname"],
        "Status": node["Status"]["State"],
        "Availability": node["Spec"]["Availability"],
        "ManagerStatus": role or None,
        "EngineVersion": node["Description"]["Engine"]["EngineVersion"],
    }


def _service_summary(service: Dict[str, Any]) -> Dict[str, Any]:
    spec = service["Spec"]
    mode = next(iter(spec["Mode"]), "")
    summary = {
        "ID": service["ID"],
        "Name": spec["Name"],
        "Mode": mode,
        "Image": (spec["TaskTemplate"].get("ContainerSpec") or {}).get("Image"),
    }
    if mode == "Replicated":
        summary["Replicas"] = spec["Mode"]["Replicated"].get("Replicas")
    ports = (service.get("Endpoint") or {}).get("Ports")
    if ports:
        summary["Ports"] = ports
    return summary


def _task_summary(task: Dict[str, Any]) -> Dict[str, Any]:
    status = task.get("Status") or {}
    return {
        "ID": task["ID"],
        "ServiceID": task.get("ServiceID"),
        "Slot": task.get("Slot"),
        "Image": (task["Spec"].get("ContainerSpec") or {}).get("Image"),
        "Node": task.get("NodeID"),
        "DesiredState": task.get("DesiredState"),
        "CurrentState": status.get("State"),
        "Error": status.get("Err"),
    }

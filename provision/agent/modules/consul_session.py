"""Manage sessions in Consul, which hold locks."""

from __future__ import annotations

from typing import Any, Dict, List, Optional
from urllib.parse import quote

from provision.agent.consul.api import COLLECTION, CONNECTION, Consul, connect
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="consul_session",
    collection=COLLECTION,
    summary="Create, find or remove a session in Consul.",
    params=(
        Param(
            "state",
            "present: create a session, unless the same one with this name exists. absent: remove "
            "the session with this id. info, node, list: only read. They report no change, unlike "
            "in community.general.",
            default="present",
            choices=("absent", "info", "list", "node", "present"),
        ),
        Param("id", "The session's ID for absent and info."),
        Param("name", "Its name. For node, the node's name if node is omitted."),
        Param("node", "The session's node. Default: the agent's."),
        Param(
            "behavior",
            "What happens to locked keys when the session ends.",
            default="release",
            choices=("delete", "release"),
        ),
        Param(
            "delay",
            "Seconds for which its keys cannot be locked after the session ends.",
            type="int",
            default=15,
        ),
        Param("ttl", "Seconds until it ends unless renewed, 10 to 86400.", type="int"),
        Param(
            "checks",
            "Checks that end the session if they fail. Default: the node's serfHealth.",
            type="list",
            elements="str",
        ),
        Param("datacenter", "The datacenter. Default: the agent's."),
        *CONNECTION,
    ),
    required_if=(
        ("state", "absent", ("id",)),
        ("state", "info", ("id",)),
        ("state", "node", ("name",)),
    ),
    returns=(
        ("session_id", "The session's ID."),
        ("sessions", "The sessions, for info, node and list."),
        ("name", "Its name."),
        ("node", "The node."),
        ("behavior", "The parameter's value."),
        ("delay", "The parameter's value."),
        ("checks", "The parameter's value."),
    ),
    source="https://developer.hashicorp.com/consul/api-docs/session",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    consul = connect(task.args)
    state = task.args["state"]
    if state == "present":
        return _present(task, consul)
    if state == "absent":
        return _absent(task, consul)
    if state == "node":
        node = task.args["node"] or task.args["name"]
        sessions = _read(task, consul, "/session/node/" + quote(node, safe=""))
        return {"changed": False, "node": node, "sessions": sessions}
    if state == "info":
        sessions = _info(task, consul)
        return {"changed": False, "session_id": task.args["id"], "sessions": sessions}
    return {"changed": False, "sessions": _read(task, consul, "/session/list")}


def _read(task: ModuleTask, consul: Consul, path: str) -> List[Dict[str, Any]]:
    sessions: List[Dict[str, Any]] = consul.get(path, {"dc": task.args["datacenter"]}).data or []
    return sessions


def _info(task: ModuleTask, consul: Consul) -> List[Dict[str, Any]]:
    return _read(task, consul, "/session/info/" + quote(task.args["id"], safe=""))


def _absent(task: ModuleTask, consul: Consul) -> Dict[str, Any]:
    session_id = task.args["id"]
    sessions = _info(task, consul)
    if sessions and not task.check:
        path = "/session/destroy/" + quote(session_id, safe="")
        consul.put(path, None, {"dc": task.args["datacenter"]})
    return {"changed": bool(sessions), "session_id": session_id}


def _present(task: ModuleTask, consul: Consul) -> Dict[str, Any]:
    args = task.args
    existing = _matching_session(task, consul)
    session_id = existing["ID"] if existing else None
    if existing is None and not task.check:
        body: Dict[str, Any] = {
            "Name": args["name"],
            "Node": args["node"],
            "Behavior": args["behavior"],
            "LockDelay": f"{args['delay']}s",
            "TTL": f"{args['ttl']}s" if args["ttl"] else None,
            "Checks": args["checks"],
        }
        set_fields = {key: value for key, value in body.items() if value is not None}
        created = consul.put("/session/create", set_fields, {"dc": args["datacenter"]}).data
        session_id = created["ID"]
    return {
        "changed": existing is None,
        "session_id": session_id,
        **{key: args[key] for key in ("name", "behavior", "delay", "checks", "node")},
    }


def _matching_session(task: ModuleTask, consul: Consul) -> Optional[Dict[str, Any]]:
    """Return an existing session that matches the parameters."""
    args = task.args
    if not args["name"]:
        return None
    node = args["node"] or consul.get("/agent/self").data["Config"]["NodeName"]
    for session in _read(task, consul, "/session/node/" + quote(node, safe="")):
        matches = (
            session.get("Name") == args["name"]
            and session.get("Behavior") == args["behavior"]
            and session.get("LockDelay") == args["delay"] * 10**9
            and session.get("TTL", "") == (f"{args['ttl']}s" if args["ttl"] else "")
        )
        checks = session.get("NodeChecks") or session.get("Checks") or []
        if matches and (args["checks"] is None or sorted(checks) == sorted(args["checks"])):
            return session
    return None

"""Set a swarm node's labels, availability and role."""

from __future__ import annotations

import copy
import time
from typing import Any, Dict, Mapping, Optional

from provision.agent.docker.connection import COLLECTION, CONNECTION, timeout_of, with_engine
from provision.agent.docker.engine_api import Engine, EngineError, segment
from provision.agent.docker.swarm import find_node, membership, require_manager, update_object
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleFailed, ModuleTask

SPEC = Spec(
    name="docker_node",
    collection=COLLECTION,
    summary="Set a swarm node's labels, availability and role. Run this on a manager.",
    params=(
        Param("hostname", "The node's host name or ID in the swarm.", required=True),
        Param("labels", "Labels to set.", type="dict"),
        Param(
            "labels_state",
            "merge keeps other labels. replace removes them, and all labels if labels is omitted.",
            default="merge",
            choices=("merge", "replace"),
        ),
        Param(
            "labels_to_remove",
            "Labels to remove with merge, unless labels contains them.",
            type="list",
            elements="str",
        ),
        Param(
            "availability",
            "active, pause (no new tasks) or drain (no tasks).",
            choices=("active", "pause", "drain"),
        ),
        Param(
            "role",
            "The role. The module waits up to timeout for a new role to take effect.",
            choices=("manager", "worker"),
        ),
        Param(
            "cluster_id",
            "Not in community.docker. The ID of the expected swarm. On a manager of another swarm, "
            "the task fails and changes nothing.",
        ),
        *CONNECTION,
    ),
    diff=True,
    returns=(("node", "The Engine's description of the node after the change."),),
    source="https://docs.docker.com/reference/api/engine/ (Node)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    member, cluster_id = require_manager(engine), task.args["cluster_id"]
    if cluster_id and member.cluster_id != cluster_id:
        raise task.fail(f"this manager is in swarm {member.cluster_id}, not in {cluster_id}")
    name = task.args["hostname"]
    node = find_node(engine, name)
    if node is None:
        host_names = sorted(
            other_node["Description"]["Hostname"] for other_node in engine.get("/nodes")
        )
        raise task.fail(f"no node of this swarm is called {name}; it has: {', '.join(host_names)}")
    path = f"/nodes/{segment(node['ID'])}"
    before, after = _settings(node["Spec"]), _settings(changed_spec(node["Spec"], task.args))
    changed = before != after
    if changed and not task.check:
        deadline = time.monotonic() + timeout_of(task)
        _update(engine, path, task.args, deadline)
        if before["role"] != after["role"]:
            node = _wait_for_role(engine, path, after["role"], deadline) or node
        else:
            node = engine.get(path)
    result: Dict[str, Any] = {"changed": changed, "node": node}
    if task.diff:
        result["diff"] = {"before": before, "after": after}
    return result


run = with_engine(_run)


def _update(engine: Engine, path: str, args: Mapping[str, Any], deadline: float) -> None:
    while True:
        try:
            update_object(engine, path, lambda current: changed_spec(current["Spec"], args))
            return
        except EngineError as error:
            # A node that was just promoted is not a Raft member yet and cannot be demoted.
            if "raft memberlist" not in error.reason or time.monotonic() >= deadline:
                raise
            time.sleep(0.3)


def _wait_for_role(
    engine: Engine, path: str, role: str, deadline: float
) -> Optional[Dict[str, Any]]:
    """Return the node in its new role, or None if this Engine itself is no longer a manager."""
    while True:
        try:
            node: Dict[str, Any] = engine.get(path)
        except EngineError as error:
            member = membership(engine)
            if member.active and not member.manager:
                return None
            # Demoting the leader starts a leader election, during which no manager can answer.
            is_transient = error.status == 503 or "leader" in error.reason
            if not is_transient or time.monotonic() >= deadline:
                raise
            time.sleep(0.3)
            continue
        status = node.get("ManagerStatus")
        reachable = (status or {}).get("Reachability") == "reachable"
        if reachable if role == "manager" else not status:
            return node
        if time.monotonic() >= deadline:
            raise ModuleFailed(
                f"node {node['ID']} should be a {role} but is not one yet "
                f"(node {node['Status'].get('State')}, manager status {status}); "
                "is it up, and can it reach the managers' port 2377?"
            )
        time.sleep(0.3)


def changed_spec(spec: Mapping[str, Any], args: Mapping[str, Any]) -> Dict[str, Any]:
    """Return the node's Spec with the requested changes."""
    new_spec = copy.deepcopy(dict(spec))
    requested = {str(key): _text(value) for key, value in (args["labels"] or {}).items()}
    if args["labels_state"] == "replace":
        new_spec["Labels"] = requested
    else:
        removed = set(args["labels_to_remove"] or ()) - set(requested)
        labels = {
            key: text for key, text in (new_spec.get("Labels") or {}).items() if key not in removed
        }
        new_spec["Labels"] = dict(labels, **requested)
    if args["availability"]:
        new_spec["Availability"] = args["availability"]
    if args["role"]:
        new_spec["Role"] = args["role"]
    return new_spec


def _settings(spec: Mapping[str, Any]) -> Dict[str, Any]:
    return {
        "labels": spec.get("Labels") or {},
        "availability": spec.get("Availability"),
        "role": spec.get("Role"),
    }


def _text(value: Any) -> str:
    return "" if value is None else str(value)

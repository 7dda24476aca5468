"""Create, join, leave and configure a swarm."""

from __future__ import annotations

import time
from typing import Any, Dict, List, Tuple

from provision.agent.docker.connection import COLLECTION, CONNECTION, timeout_of, with_engine
from provision.agent.docker.engine_api import Engine, EngineError, EngineSilent, segment
from provision.agent.docker.swarm import (
    Membership,
    find_node,
    membership,
    require_manager,
    update_object,
    wait_active,
)
from provision.agent.docker.swarm_spec import (
    differences,
    fixed_at_init,
    other_address,
    other_swarm,
    with_settings,
)
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleFailed, ModuleTask

INIT_ONLY = "Only used when a swarm is created. Later, another value only causes a warning."

SPEC = Spec(
    name="docker_swarm",
    collection=COLLECTION,
    summary="Create, join, leave or configure a Docker Swarm.",
    params=(
        Param(
            "state",
            "present: this node manages a swarm with these settings. join: it is in a swarm. "
            "absent: it is not in a swarm. remove: remove node_id from the swarm's list.",
            default="present",
            choices=("present", "join", "absent", "remove"),
        ),
        Param(
            "cluster_id",
            "Not in community.docker. The ID of the expected swarm. On a node of another swarm, "
            "the task fails and changes nothing.",
        ),
        Param(
            "advertise_addr",
            "The address or interface, with or without a port, where other nodes reach this node. "
            "Only used to create or join a swarm.",
        ),
        Param(
            "listen_addr",
            "The address or interface, and port, to listen on. Only used to create or join a "
            "swarm.",
            default="0.0.0.0:2377",
        ),
        Param("data_path_addr", "The address or interface for traffic of overlay networks."),
        Param("data_path_port", "The UDP port of this traffic. " + INIT_ONLY, type="int"),
        Param(
            "default_addr_pool",
            "Subnets in CIDR notation that contain the subnets of overlay networks. " + INIT_ONLY,
            type="list",
            elements="str",
        ),
        Param("subnet_size", "The prefix length of overlay networks. " + INIT_ONLY, type="int"),
        Param("remote_addrs", "Managers to join, as host:port.", type="list", elements="str"),
        Param("join_token", "The join token for a worker or manager.", secret=True),
        Param(
            "even_if_up",
            "Not in community.docker. remove: remove the node even if it is not down.",
            type="bool",
            default=False,
        ),
        Param(
            "force",
            "present: create a new swarm even if the node is in one (force-new-cluster). absent: "
            "leave even if the node is a manager. remove: remove a node that has never connected.",
            type="bool",
            default=False,
        ),
        Param("node_id", "ID or host name of the node to remove."),
        Param("name", "The swarm's name."),
        Param("labels", "All labels of the swarm.", type="dict"),
        Param("task_history_retention_limit", "How many old tasks to keep per slot.", type="int"),
        Param("snapshot_interval", "Raft log entries between snapshots.", type="int"),
        Param("keep_old_snapshots", "How many older snapshots to keep.", type="int"),
        Param("log_entries_for_slow_followers", "Log entries kept after a snapshot.", type="int"),
        Param("heartbeat_tick", "Ticks (seconds) between Raft heartbeats.", type="int"),
        Param("election_tick", "Ticks (seconds) without a leader before an election.", type="int"),
        Param("dispatcher_heartbeat_period", "Nanoseconds between agents' heartbeats.", type="int"),
        Param("node_cert_expiry", "Nanoseconds that node certificates are valid.", type="int"),
        Param("signing_ca_cert", "A CA certificate in PEM, for a new swarm or a CA rotation."),
        Param("signing_ca_key", "The CA's key in PEM.", secret=True),
        Param(
            "ca_force_rotate", "Increase it to rotate the CA. Invalidates join tokens.", type="int"
        ),
        Param("autolock_managers", "Require a key after a manager's restart.", type="bool"),
        Param("rotate_worker_token", "Create a new worker token.", type="bool", default=False),
        Param("rotate_manager_token", "Create a new manager token.", type="bool", default=False),
        Param(
            "rotate_unlock_key",
            "Not in community.docker. Create a new key for locked managers.",
            type="bool",
            default=False,
        ),
        *CONNECTION,
    ),
    diff=True,
    required_if=(
        ("state", "join", ("remote_addrs", "join_token")),
        ("state", "remove", ("node_id",)),
    ),
    returns=(
        ("swarm_facts", "With state=present: JoinTokens {Manager, Worker}, UnlockKey and ID."),
        ("actions", "Sentences that describe the changes."),
        ("cluster_id", "The swarm's ID, if this node is in one (not in community.docker)."),
        ("node_id", "This node's ID in it (not in community.docker)."),
    ),
    source="https://docs.docker.com/reference/api/engine/ (Swarm)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    state = task.args["state"]
    member = membership(engine)
    if not member.inactive:
        _require_same_swarm(member, task.args["cluster_id"])
    if state == "remove":
        return _remove(task, engine)
    if state == "present":
        return _present(task, engine, member)
    if state == "join":
        return _join(task, engine, member)
    return _absent(task, engine, member)


run = with_engine(_run)


def _present(task: ModuleTask, engine: Engine, member: Membership) -> Dict[str, Any]:
    if task.args["force"] or member.inactive:
        return _init(task, engine, member)
    if not member.active:
        raise member.trouble()
    if not member.manager:
        raise ModuleFailed(
            f"node {member.name} is a worker of swarm {member.cluster_id or '(unknown)'}; change a "
            "swarm's settings on a manager"
        )
    return _update(task, engine)


def _init(task: ModuleTask, engine: Engine, member: Membership) -> Dict[str, Any]:
    args = task.args
    body = {
        "ListenAddr": args["listen_addr"],
        "AdvertiseAddr": args["advertise_addr"],
        "DataPathAddr": args["data_path_addr"],
        "DataPathPort": args["data_path_port"],
        "DefaultAddrPool": args["default_addr_pool"],
        # With a pool but no size, Docker creates a swarm that never allocates a network.
        "SubnetSize": args["subnet_size"] or (24 if args["default_addr_pool"] else None),
        "ForceNewCluster": True if args["force"] else None,
        "AutoLockManagers": args["autolock_managers"],
        "Spec": with_settings({}, args),
    }
    if not task.check:
        engine.post("/swarm/init", {key: value for key, value in body.items() if value is not None})
        member = wait_active(engine, timeout_of(task))
    message = "New Swarm cluster forced" if args["force"] else "New Swarm cluster created"
    action = message if task.check else f"{message}: {member.cluster_id}"
    after = {key: requested for key, (_, requested) in differences({}, args).items()}
    return _result(task, member, [action], ({}, dict(after, state="present")), engine)


def _update(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    args = task.args
    swarm = engine.get("/swarm")
    changed_settings = differences(swarm["Spec"], args)
    rotate = {
        query: True
        for query, param in (
            ("rotateWorkerToken", "rotate_worker_token"),
            ("rotateManagerToken", "rotate_manager_token"),
            ("rotateManagerUnlockKey", "rotate_unlock_key"),
        )
        if args[param]
    }
    actions = []
    if changed_settings:
        actions.append("Swarm cluster updated: " + ", ".join(sorted(changed_settings)))
    actions += [f"Secret rotated: {name}" for name in sorted(rotate)]
    if actions and not task.check:
        update_object(
            engine, "/swarm", lambda current: with_settings(current["Spec"], args), rotate
        )
    before = {key: current for key, (current, _) in changed_settings.items()}
    after = {key: requested for key, (_, requested) in changed_settings.items()}
    for query in rotate:
        before[query], after[query] = "(secret)", "(another secret)"
    member = membership(engine)
    result = _result(task, member, actions, (before, after), engine)
    warnings = fixed_at_init(swarm, args) + other_address(member, args["advertise_addr"])
    if warnings:
        result["warnings"] = warnings
    return result


def _join(task: ModuleTask, engine: Engine, member: Membership) -> Dict[str, Any]:
    args = task.args
    if not member.inactive:
        if member.active:
            result = _result(task, member, ["This node is already part of a swarm."], ({}, {}))
            warnings = other_swarm(member, args) + other_address(member, args["advertise_addr"])
            if warnings:
                result["warnings"] = warnings
            return result
        if member.state != "pending":
            raise member.trouble()
        if task.check:
            return _result(task, member, ["A join is pending."], ({}, {}))
        # An earlier join is still in progress, and the Engine continues it by itself.
        member = wait_active(engine, timeout_of(task))
        _require_same_swarm(member, args["cluster_id"])
        return _result(task, member, ["A pending join completed."], ({}, {"state": "join"}))
    body = {
        "ListenAddr": args["listen_addr"],
        "AdvertiseAddr": args["advertise_addr"],
        "DataPathAddr": args["data_path_addr"],
        "RemoteAddrs": args["remote_addrs"],
        "JoinToken": args["join_token"],
    }
    if not task.check:
        deadline = time.monotonic() + timeout_of(task)
        try:
            engine.post("/swarm/join", {k: v for k, v in body.items() if v is not None})
        except (EngineError, EngineSilent) as error:
            # After "Timeout was reached before node joined", the join continues in the background.
            if membership(engine).state != "pending":
                reason = getattr(error, "reason", error.message)
                raise ModuleFailed(
                    f"cannot join a swarm at {', '.join(args['remote_addrs'])}: {reason}"
                ) from None
        member = wait_active(engine, max(1.0, deadline - time.monotonic()))
        _require_same_swarm(member, args["cluster_id"])
    return _result(task, member, ["New node is added to swarm cluster"], ({}, {"state": "join"}))


def _require_same_swarm(member: Membership, expected_id: Any) -> None:
    if not expected_id or member.cluster_id == expected_id:
        return
    if member.cluster_id is None:
        if member.active:
            raise ModuleFailed(
                f"node {member.name} is in a swarm, but its certificate does not show which one; "
                f"expected {expected_id}. Nothing was changed"
            )
        return
    raise ModuleFailed(
        f"node {member.name} is in swarm {member.cluster_id}, not in {expected_id}; "
        "it was not changed. To move it, use state=absent, which stops its tasks, then join",
        cluster_id=member.cluster_id,
    )


def _absent(task: ModuleTask, engine: Engine, member: Membership) -> Dict[str, Any]:
    if member.inactive:
        return _result(task, member, ["This node is not in a swarm."], ({}, {}))
    swarm_id = member.cluster_id or "(unknown)"
    if member.manager and not task.args["force"]:
        raise ModuleFailed(
            f"node {member.name} is a manager of swarm {swarm_id}: demote it first (docker_node "
            "role=worker, run on another manager), or use even_if_up=true, which erases its state"
        )
    if not task.check:
        engine.post("/swarm/leave", query={"force": task.args["force"]})
        deadline = time.monotonic() + timeout_of(task)
        while not membership(engine).inactive:
            if time.monotonic() > deadline:
                raise membership(engine).trouble()
            time.sleep(0.2)
    result = _result(
        task, member, [f"Node has left the swarm cluster {swarm_id}"], ({"state": "join"}, {})
    )
    result["cluster_id"] = None
    result["node_id"] = None
    return result


def _remove(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    member = require_manager(engine)
    node_id = task.args["node_id"]
    node = find_node(engine, node_id)
    if node is None:
        return _result(task, member, [f"Node {node_id} is not in this swarm."], ({}, {}))
    has_connected = bool((node.get("Description") or {}).get("Hostname"))
    force = task.args["even_if_up"] or (task.args["force"] and not has_connected)
    if not force and node["Status"]["State"] != "down":
        raise ModuleFailed(
            f"node {node_id} ({node['ID']}) is {node['Status']['State']}, not down; let it leave "
            "first (state=absent on it), or use force=true"
        )
    if not task.check:
        engine.delete(f"/nodes/{segment(node['ID'])}", {"force": force})
    action = f"Node {node['ID']} is removed from swarm cluster"
    return _result(task, member, [action], ({"node": node["ID"]}, {"node": None}))


def _result(
    task: ModuleTask,
    member: Membership,
    actions: List[str],
    diff: Tuple[Dict[str, Any], Dict[str, Any]],
    manager: Any = None,
) -> Dict[str, Any]:
    result: Dict[str, Any] = {
        "changed": diff[0] != diff[1],
        "actions": actions,
        "cluster_id": member.cluster_id,
        "node_id": member.node_id or None,
        "swarm_facts": _facts(manager) if manager and member.manager else {},
    }
    if task.diff:
        result["diff"] = {"before": diff[0], "after": diff[1]}
    return result


def _facts(engine: Engine) -> Dict[str, Any]:
    swarm = engine.get("/swarm")
    key = engine.get("/swarm/unlockkey").get("UnlockKey", "")
    return {"ID": swarm["ID"], "JoinTokens": swarm["JoinTokens"], "UnlockKey": key}

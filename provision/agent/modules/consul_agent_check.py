"""Register checks with a Consul agent."""

from __future__ import annotations

from typing import Any, Dict

from provision.agent.consul.agent import (
    CHECK_PARAMS,
    EXCLUSIVE_CHECK_TYPES,
    check_definition,
    check_differs,
    deregister_check,
    find_check,
    register_check,
    registration_result,
)
from provision.agent.consul.api import COLLECTION, CONNECTION, connect
from provision.agent.consul.objects import RETURNS_OPERATION
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="consul_agent_check",
    collection=COLLECTION,
    summary="Register a check with a Consul agent, or remove one.",
    params=(
        Param("name", "The check's name. Required to register it."),
        Param("id", "Its ID on this agent. Default: the name."),
        Param("state", default="present", choices=("present", "absent")),
        Param("service_id", "The service to check. Default for a new check: the node."),
        Param(
            "args",
            "A command that checks it. Needs interval, and an agent that allows scripts.",
            type="list",
            elements="str",
        ),
        *CHECK_PARAMS,
        *CONNECTION,
    ),
    diff=True,
    required_one_of=(("name", "id"),),
    required_if=(("state", "present", ("name",)),),
    mutually_exclusive=(("args", *EXCLUSIVE_CHECK_TYPES),),
    returns=(
        ("check", "Consul's description of the check. In check mode, its new definition."),
        RETURNS_OPERATION,
    ),
    source="https://developer.hashicorp.com/consul/api-docs/agent/check",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    consul = connect(args)
    identity = args["id"] or args["name"]
    current = find_check(consul, identity)
    if args["state"] == "absent":
        if current is not None and not task.check:
            deregister_check(consul, identity)
        return registration_result(task, "check", "remove" if current else None, current, None)
    requested = dict(check_definition(args, args["args"]), ID=identity, Name=args["name"])
    if args["service_id"]:
        requested["ServiceID"] = args["service_id"]
    # A registration replaces the previous one, so repeat the settings that the task omits.
    for param, key in (("notes", "Notes"), ("service_id", "ServiceID")):
        if args[param] is None and current and current.get(key):
            requested[key] = current[key]
    if not check_differs(consul, consul.host, requested):
        return registration_result(task, "check", None, current, current)
    operation = "update" if current else "create"
    if task.check:
        return registration_result(task, "check", operation, current, requested)
    register_check(consul, requested)
    return registration_result(task, "check", operation, current, find_check(consul, identity))

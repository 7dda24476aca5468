"""Register services with a Consul agent."""

from __future__ import annotations

import re
from typing import Any, Dict, Mapping

from provision.agent.consul.agent import (
    deregister_service,
    find_service,
    register_service,
    registration_result,
)
from provision.agent.consul.api import COLLECTION, CONNECTION, connect
from provision.agent.consul.objects import RETURNS_OPERATION
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="consul_agent_service",
    collection=COLLECTION,
    summary="Register a service with a Consul agent, or remove one. Its checks stay.",
    params=(
        Param("name", "The service's name. Required to register it."),
        Param("id", "Its ID on this agent. Default: the name."),
        Param("state", default="present", choices=("present", "absent")),
        Param("service_port", "The service's port.", type="int"),
        Param("address", "The service's address. Default: the agent's."),
        Param("tags", "All its tags.", type="list", elements="str"),
        Param(
            "meta",
            "All its metadata. Characters that Consul does not allow in keys become '_'.",
            type="dict",
        ),
        Param(
            "enable_tag_override",
            "Allow others to change its tags in the catalog.",
            type="bool",
            default=False,
        ),
        Param(
            "weights",
            "Its weight in DNS answers.",
            type="dict",
            default={"passing": 1, "warning": 1},
            options=(
                Param("passing", "While it is healthy.", type="int", default=1),
                Param("warning", "While a check warns.", type="int", default=1),
            ),
        ),
        *CONNECTION,
    ),
    diff=True,
    required_one_of=(("name", "id"),),
    required_if=(("state", "present", ("name",)),),
    returns=(
        ("service", "Consul's description of the service. In check mode, its new definition."),
        RETURNS_OPERATION,
    ),
    source="https://developer.hashicorp.com/consul/api-docs/agent/service",
)
# Maps a key in a registration to its name in Consul's description.
_DESCRIBED_KEYS = {"Name": "Service"}
_KEPT_KEYS = ("Tags", "Meta", "Port", "Address")


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    consul = connect(args)
    identity = args["id"] or args["name"]
    current = find_service(consul, identity)
    if args["state"] == "absent":
        if current is not None and not task.check:
            deregister_service(consul, identity)
        return registration_result(task, "service", "remove" if current else None, current, None)
    requested = _requested_definition(args, identity)
    if current is not None and not _differs(current, requested):
        return registration_result(task, "service", None, current, current)
    # A registration replaces the previous one, so repeat the settings that the task omits.
    kept_settings = {key: current[key] for key in _KEPT_KEYS if current.get(key)} if current else {}
    definition = dict(kept_settings, **requested)
    operation = "update" if current else "create"
    if task.check:
        return registration_result(task, "service", operation, current, definition)
    register_service(consul, definition)
    return registration_result(task, "service", operation, current, find_service(consul, identity))


def _requested_definition(args: Mapping[str, Any], identity: str) -> Dict[str, Any]:
    meta = args["meta"]
    definition = {
        "ID": identity,
        "Name": args["name"],
        "Port": args["service_port"],
        "Address": args["address"],
        "Tags": args["tags"],
        "Meta": None
        if meta is None
        else {re.sub(r"[^A-Za-z0-9_-]", "_", str(key)): str(text) for key, text in meta.items()},
        "EnableTagOverride": args["enable_tag_override"],
        "Weights": {"Passing": args["weights"]["passing"], "Warning": args["weights"]["warning"]},
    }
    return {key: value for key, value in definition.items() if value is not None}


def _differs(current: Mapping[str, Any], requested: Mapping[str, Any]) -> bool:
    for key, value in requested.items():
        current_value = current.get(_DESCRIBED_KEYS.get(key, key))
        if key == "Tags":
            is_same = sorted(current_value or ()) == sorted(value)
        else:
            is_same = current_value == value
        if not is_same and (current_value or value):
            return True
    return False

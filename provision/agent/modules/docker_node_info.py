"""Describe swarm nodes."""

from __future__ import annotations

from typing import Any, Dict, List

from provision.agent.docker.connection import COLLECTION, CONNECTION, with_engine
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.swarm import find_node, require_manager
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="docker_node_info",
    collection=COLLECTION,
    summary="Describe swarm nodes. Run this on a manager.",
    params=(
        Param(
            "name",
            "Host names or IDs. Default: all nodes. Unknown ones are omitted.",
            type="list",
            elements="str",
        ),
        Param("self", "Only describe the node that runs the task.", type="bool", default=False),
        *CONNECTION,
    ),
    returns=(("nodes", "The Engine's descriptions of the nodes."),),
    source="https://docs.docker.com/reference/api/engine/ (Node)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    member = require_manager(engine)
    names = [member.node_id] if task.args["self"] else task.args["name"]
    nodes: List[Dict[str, Any]]
    if names:
        named = [find_node(engine, name) for name in names]
        nodes = [node for node in named if node is not None]
    else:
        nodes = engine.get("/nodes")
    return {"changed": False, "nodes": nodes}


run = with_engine(_run)

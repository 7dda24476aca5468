"""List the stacks of a swarm."""

from __future__ import annotations

from collections import Counter
from typing import Any, Dict

from provision.agent.docker.connection import COLLECTION, CONNECTION, with_engine
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.agent.docker.swarm import require_manager
from provision.agent.spec import Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="docker_stack_info",
    collection=COLLECTION,
    summary="List the stacks of a swarm. Run this on a manager.",
    params=CONNECTION,
    refused=(
        ("docker_cli", "the Engine's API is used, not the docker program"),
        ("cli_context", "the Engine's API is used, not the docker program; see docker_host"),
    ),
    returns=(("results", "One dict per stack: Name, Services (their number), Orchestrator."),),
    source="https://docs.docker.com/reference/cli/docker/stack/ls/",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    require_manager(engine)
    services = engine.get("/services", {"filters": {"label": [STACK_LABEL]}})
    service_counts = Counter(service["Spec"]["Labels"][STACK_LABEL] for service in services)
    results = [
        {"Name": name, "Namespace": "", "Orchestrator": "Swarm", "Services": str(number)}
        for name, number in sorted(service_counts.items())
    ]
    return {"changed": False, "results": results}


run = with_engine(_run)

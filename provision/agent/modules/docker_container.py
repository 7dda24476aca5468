"""Manage containers."""

from __future__ import annotations

from typing import Any, Dict

from provision.agent.docker.connection import COLLECTION, with_engine
from provision.agent.docker.container import Container
from provision.agent.docker.container_params import PARAMS
from provision.agent.docker.engine_api import Engine
from provision.agent.spec import Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="docker_container",
    collection=COLLECTION,
    summary="Create, change, start, stop or remove a container.",
    params=PARAMS,
    diff=True,
    returns=(
        (
            "container",
            "The Engine's description of the container. Includes Output with detach=false.",
        ),
        ("status", "The exit status, with detach=false."),
        ("actions", "Sentences that describe the changes."),
    ),
    source="https://docs.docker.com/reference/api/engine/ (Container)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    return Container(task, engine).converge()


run = with_engine(_run)

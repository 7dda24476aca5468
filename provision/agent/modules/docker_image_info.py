"""Describe images."""

from __future__ import annotations

from typing import Any, Dict

from provision.agent.docker.connection import COLLECTION, CONNECTION, with_engine
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import find_image
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="docker_image_info",
    collection=COLLECTION,
    summary="Describe images.",
    params=(
        Param(
            "name",
            "Names or IDs. Default: all images. Unknown ones are omitted.",
            type="list",
            elements="str",
        ),
        *CONNECTION,
    ),
    returns=(("images", "The Engine's descriptions of the images."),),
    source="https://docs.docker.com/reference/api/engine/ (Image)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    names = task.args["name"]
    if names is None:
        names = [image["Id"] for image in engine.get("/images/json")]
    images = [find_image(engine, name) for name in names]
    return {"changed": False, "images": [image for image in images if image is not None]}


run = with_engine(_run)

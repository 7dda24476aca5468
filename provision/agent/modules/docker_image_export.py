"""Write images to an archive on the node."""

from __future__ import annotations

from typing import Any, Dict, List

from provision.agent.docker.archive import contains_exactly, save
from provision.agent.docker.connection import COLLECTION, CONNECTION, with_engine
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import content_of, find_image
from provision.agent.docker.registries import full_name, is_id
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="docker_image_export",
    collection=COLLECTION,
    summary="Write images to an archive on the node, like `docker save`.",
    params=(
        Param(
            "names",
            "The images' names or IDs.",
            type="list",
            elements="str",
            required=True,
            aliases=("name",),
        ),
        Param("tag", "The tag for names without one.", default="latest"),
        Param("path", "The archive, on the node.", type="path", required=True),
        Param(
            "force",
            "Write it even if it already contains these images.",
            type="bool",
            default=False,
        ),
        *CONNECTION,
    ),
    returns=(
        ("images", "The Engine's descriptions of the images."),
        ("actions", "Sentences that describe the changes."),
    ),
    source="https://docs.docker.com/reference/api/engine/ (Image)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    args = task.args
    if not args["names"]:
        raise task.fail(f"names is empty, so {args['path']} was not written; name an image")
    contents: Dict[str, str] = {}
    images: List[Dict[str, Any]] = []
    for name in args["names"]:
        image = find_image(engine, name, args["tag"])
        reference = name if is_id(name) else full_name(name, args["tag"])
        if image is None:
            raise task.fail(f"there is no image {reference} on this Engine")
        images.append(image)
        contents[reference] = content_of(image)
    changed = args["force"] or not contains_exactly(args["path"], contents)
    if changed and not task.check:
        save(engine, list(contents), args["path"])
    actions = [f"Wrote {', '.join(contents)} to {args['path']}"] if changed else []
    return {"changed": changed, "actions": actions, "images": images}


run = with_engine(_run)

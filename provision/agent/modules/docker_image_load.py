"""Load images from an archive on the node."""

from __future__ import annotations

from typing import Any, Dict

from provision.agent.docker.archive import images_in
from provision.agent.docker.connection import COLLECTION, CONNECTION, with_engine
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import find_image, find_same, load
from provision.agent.filesystem import safe_path
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="docker_image_load",
    collection=COLLECTION,
    summary="Load images from an archive that `docker save` has written.",
    params=(
        Param("path", "The archive, on the node.", type="path", required=True),
        *CONNECTION,
    ),
    returns=(
        ("image_names", "The names of the archive's images, or IDs of images without a name."),
        ("images", "The Engine's descriptions of the images."),
    ),
    source="https://docs.docker.com/reference/api/engine/ (Image)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    path = task.args["path"]
    archived = images_in(path) or []
    names = [name for image in archived for name in image.names]
    # The archive describes its images, so images that already exist are not sent again.
    existing = [
        find_same(engine, name, image.content) for image in archived for name in image.names
    ]
    if archived and all(existing):
        return {"changed": False, "image_names": names, "images": existing}
    if task.check:
        return {"changed": True, "image_names": names, "images": []}
    with safe_path.pinned(path) as pinned, open(pinned, "rb") as file:
        names = load(engine, file) or names
    images = [find_image(engine, name) for name in names]
    return {
        "changed": True,
        "image_names": names,
        "images": [image for image in images if image is not None],
    }


run = with_engine(_run)

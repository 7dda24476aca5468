"""Add names to an image."""

from __future__ import annotations

from typing import Any, Dict, List

from provision.agent.docker.connection import COLLECTION, CONNECTION, with_engine
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import find_image, identity_of, tag
from provision.agent.docker.registries import full_name, is_id, split_name
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="docker_image_tag",
    collection=COLLECTION,
    summary="Add names to an image.",
    params=(
        Param("name", "The image's name or ID.", required=True),
        Param("tag", "The tag, unless the name contains one.", default="latest"),
        Param(
            "repository",
            "The new names. A name without a tag uses the tag parameter.",
            type="list",
            elements="str",
            required=True,
        ),
        Param(
            "existing_images",
            "What to do if another image has such a name. overwrite moves the name.",
            default="overwrite",
            choices=("keep", "overwrite"),
        ),
        *CONNECTION,
    ),
    diff=True,
    returns=(
        ("image", "The Engine's description of the image."),
        ("tagged_images", "The new names."),
        ("actions", "Sentences that describe the changes."),
    ),
    source="https://docs.docker.com/reference/api/engine/ (Image)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    args = task.args
    image = find_image(engine, args["name"], args["tag"])
    if image is None:
        raise task.fail(f"there is no image {full_name(args['name'], args['tag'])} on this Engine")
    actions: List[str] = []
    new_names: List[str] = []
    before, after = [], []
    for entry in args["repository"]:
        if is_id(entry) or "@" in entry:
            raise task.fail(f"repository: {entry} is not a valid name; write repository:tag")
    # The Engine rejects an invalid name here, before any name is moved.
    targets = [full_name(entry, args["tag"]) for entry in args["repository"]]
    holders = {target: find_image(engine, target) for target in targets}
    for target, existing in holders.items():
        before.append({"name": target, **identity_of(existing)})
        keep = existing is not None and args["existing_images"] == "keep"
        if keep or (existing is not None and existing["Id"] == image["Id"]):
            after.append(before[-1])
            continue
        after.append({"name": target, "id": image["Id"]})
        actions.append(f"Tagged image {image['Id']} as {target}")
        new_names.append(target)
        if not task.check:
            tag(engine, image["Id"], *split_name(target))
    result: Dict[str, Any] = {
        "changed": bool(actions),
        "actions": actions,
        "tagged_images": new_names,
        "image": image,
    }
    if task.diff:
        result["diff"] = {"before": {"images": before}, "after": {"images": after}}
    return result


run = with_engine(_run)

"""Pull an image from a registry."""

from __future__ import annotations

from typing import Any, Dict, Optional

from provision.agent.docker.connection import COLLECTION, CONNECTION, with_engine
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import find_image, identity_of, pull
from provision.agent.docker.registries import full_name, is_id
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="docker_image_pull",
    collection=COLLECTION,
    summary="Pull an image from a registry.",
    params=(
        Param("name", "The image's name.", required=True),
        Param("tag", "The tag, unless the name contains a tag or digest.", default="latest"),
        Param("platform", "The platform, such as linux/amd64."),
        Param(
            "pull",
            "When to pull: always, or only if the image does not exist for this platform.",
            default="always",
            choices=("always", "not_present"),
        ),
        *CONNECTION,
    ),
    diff=True,
    returns=(
        ("image", "The Engine's description of the image."),
        ("actions", "Sentences that describe the changes."),
    ),
    source="https://docs.docker.com/reference/api/engine/ (Image)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    args = task.args
    if is_id(args["name"]):
        raise task.fail(f"{args['name']} is an image's ID, but only names can be pulled")
    before = find_image(engine, args["name"], args["tag"])
    after = before
    actions = []
    if (
        args["pull"] == "always"
        or before is None
        or not _matches_platform(before, args["platform"])
    ):
        actions.append(f"Pulled image {full_name(args['name'], args['tag'])}")
        if not task.check:
            pull(engine, args["name"], args["tag"], args["platform"])
            after = find_image(engine, args["name"], args["tag"])
    changed = bool(actions) if task.check else identity_of(before) != identity_of(after)
    result: Dict[str, Any] = {"changed": changed, "actions": actions, "image": after or {}}
    if task.diff:
        new = {"id": "unknown"} if task.check and actions else identity_of(after)
        result["diff"] = {"before": identity_of(before), "after": new}
    return result


run = with_engine(_run)


def _matches_platform(image: Dict[str, Any], platform: Optional[str]) -> bool:
    if not platform:
        return True
    system, _, rest = platform.partition("/")
    architecture, _, variant = rest.partition("/")
    return (
        image.get("Os") == system
        and (not architecture or image.get("Architecture") == architecture)
        and (not variant or image.get("Variant") == variant)
    )

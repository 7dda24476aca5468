"""Build, pull, load, tag, push, archive and remove images."""

from __future__ import annotations

from typing import Any, Dict, List, Optional

from provision.agent.docker.archive import contains_exactly, save
from provision.agent.docker.connection import COLLECTION, CONNECTION, with_engine
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import content_of, find_image, load, pull, push, tag
from provision.agent.docker.registries import full_name, is_id, split_name
from provision.agent.filesystem import safe_path
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

_BUILD = (
    Param("path", "The folder with the files.", type="path", required=True),
    Param("dockerfile", "The Dockerfile's path inside it.", default="Dockerfile"),
    Param("args", "Values of the Dockerfile's ARG instructions.", type="dict"),
    Param("cache_from", "Images whose layers can be reused.", type="list", elements="str"),
    Param("labels", "Labels of the image.", type="dict"),
    Param("network", "The network of RUN instructions."),
    Param("nocache", "Run all instructions again.", type="bool", default=False),
    Param("platform", "The platform, such as linux/amd64."),
    Param("pull", "Pull newer versions of base images.", type="bool", default=False),
    Param("rm", "Remove intermediate containers.", type="bool", default=True),
    Param("target", "The stage of the Dockerfile to build."),
)

SPEC = Spec(
    name="docker_image",
    collection=COLLECTION,
    summary="Build, pull, load, tag, push, archive or remove an image.",
    params=(
        Param("name", "The image's name or ID.", required=True),
        Param("tag", "The tag, unless the name contains one.", default="latest"),
        Param("state", default="present", choices=("present", "absent")),
        Param(
            "source",
            "Where to get it: build (a folder on the node), pull (a registry), load (an archive on "
            "the node) or local (it already exists). Required for present.",
            choices=("build", "load", "pull", "local"),
        ),
        Param("load_path", "The archive to load.", type="path"),
        Param(
            "force_source", "Build, pull or load it even if it exists.", type="bool", default=False
        ),
        Param("force_absent", "Remove it even if it has other names.", type="bool", default=False),
        Param("force_tag", "Move the tag if another image has it.", type="bool", default=False),
        Param("repository", "An additional name, with or without a tag."),
        Param("build", "Options for build.", type="dict", options=_BUILD),
        Param(
            "pull",
            "Options for pull.",
            type="dict",
            options=(Param("platform", "The platform, such as linux/amd64."),),
        ),
        Param(
            "push",
            "Push the image, under the name in repository if that is set.",
            type="bool",
            default=False,
        ),
        Param("archive_path", "Write it to this archive, like `docker save`.", type="path"),
        *CONNECTION,
    ),
    required_if=(
        ("state", "present", ("source",)),
        ("source", "build", ("build",)),
        ("source", "load", ("load_path",)),
    ),
    returns=(
        ("image", "The Engine's description of the image."),
        ("actions", "Sentences that describe the changes."),
    ),
    source="https://docs.docker.com/reference/api/engine/ (Image)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    args = task.args
    if "@" not in args["name"] and not is_id(args["name"]):
        # A tag in the name is also the default tag of repository.
        args["tag"] = split_name(args["name"], args["tag"])[1]
    image = find_image(engine, args["name"], args["tag"])
    if args["state"] == "absent":
        return _absent(task, engine, image)
    actions: List[str] = []
    before = image and image["Id"]
    if image is None or (args["force_source"] and args["source"] != "local"):
        _fetch(task, engine, actions)
        if not task.check:
            image = find_image(engine, args["name"], args["tag"])
            if image is None:
                raise task.fail(f"{args['load_path']} does not contain the image {_name(task)}")
    changed = (task.check and bool(actions)) or (image and image["Id"]) != before
    if args["repository"] and _tag(task, engine, image, actions):
        changed = True
    if args["archive_path"] and _archive(task, engine, image, actions):
        changed = True
    if args["push"] and _push(task, engine, actions):
        changed = True
    return {"changed": bool(changed), "actions": actions, "image": image or {}}


run = with_engine(_run)


def _name(task: ModuleTask) -> str:
    name: str = task.args["name"]
    return name if is_id(name) else full_name(name, task.args["tag"])


def _fetch(task: ModuleTask, engine: Engine, actions: List[str]) -> None:
    args = task.args
    name = _name(task)
    if args["source"] == "local":
        raise task.fail(f"there is no image {name} on this Engine, and source is local")
    if args["source"] == "build":
        actions.append(f"Built image {name} from {args['build']['path']}")
        if not task.check:
            # Only tasks that build an image need this import.
            from provision.agent.docker.build import build

            build(engine, name, args["build"])
    elif args["source"] == "load":
        actions.append(f"Loaded image {name} from {args['load_path']}")
        if not task.check:
            try:
                with safe_path.pinned(args["load_path"]) as pinned, open(pinned, "rb") as file:
                    load(engine, file)
            except OSError as error:
                raise task.fail(f"cannot read {args['load_path']}: {error.strerror}") from None
    else:
        actions.append(f"Pulled image {name}")
        if not task.check:
            pull(engine, args["name"], args["tag"], (args["pull"] or {}).get("platform"))


def _tag(
    task: ModuleTask, engine: Engine, image: Optional[Dict[str, Any]], actions: List[str]
) -> bool:
    repository, name = split_name(task.args["repository"], task.args["tag"])
    target = f"{repository}:{name}"
    holder = find_image(engine, target)
    if image and holder and holder["Id"] == image["Id"]:
        return False
    if holder and not task.args["force_tag"]:
        raise task.fail(
            f"{target} is the name of another image, {holder['Id']}; set force_tag=true to move it"
        )
    actions.append(f"Tagged image {_name(task)} to {target}")
    if image and not task.check:
        tag(engine, image["Id"], repository, name)
    return True


def _archive(
    task: ModuleTask, engine: Engine, image: Optional[Dict[str, Any]], actions: List[str]
) -> bool:
    path, name = task.args["archive_path"], _name(task)
    if image and contains_exactly(path, {name: content_of(image)}):
        return False
    actions.append(f"Archived image {name} to {path}")
    if not task.check:
        save(engine, [name], path)
    return True


def _push(task: ModuleTask, engine: Engine, actions: List[str]) -> bool:
    name = full_name(task.args["repository"] or task.args["name"], task.args["tag"])
    actions.append(f"Pushed image {name}")
    return task.check or push(engine, name)


def _absent(task: ModuleTask, engine: Engine, image: Optional[Dict[str, Any]]) -> Dict[str, Any]:
    if image is None:
        return {"changed": False, "actions": [], "image": {}}
    if not task.check:
        engine.delete(f"/images/{_name(task)}", {"force": task.args["force_absent"]})
    return {"changed": True, "actions": [f"Removed image {_name(task)}"], "image": {}}

"""Look for images on the nodes and in their registries."""

import posixpath
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Any

from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import content_of, find_image, read_progress
from provision.agent.docker.registries import split_name
from provision.agent.task import ModuleFailed
from provision.cluster.images.availability import Fault, Resolved, ask_registry
from provision.cluster.images.source import registry_digest
from provision.docker_types import Row
from provision.stacks.nodes import Nodes
from provision.stacks.snapshot import (
    Image,
)
from provision.stacks.specs import repository


def read_image(row: dict[str, Any], digest: str = "") -> Image:
    config = row.get("Config") or {}
    volumes = sorted(posixpath.normpath(f"/{v.lstrip('/')}") for v in config.get("Volumes") or ())
    return Image(row["Id"], content_of(row), digest, volumes, config.get("Cmd") or ())


def digest_in(row: Row, name: str) -> str:
    own = [text for text in row.get("RepoDigests") or () if repository(text) == repository(name)]
    return min(own, default="").partition("@")[2]


def read_images(engine: Engine, names: Iterable[str]) -> dict[str, Image]:
    """Return those of the images that an Engine has."""
    return {
        name: read_image(row, registry_digest(engine, name) if row.get("RepoDigests") else "")
        for name in names
        if (row := find_image(engine, name))
    }


def images_on_nodes(nodes: Nodes, names: Collection[str]) -> dict[str, dict[str, Image]]:
    found = nodes.ask_engines(lambda engine: read_images(engine, names)) if names else {}
    return {name: {n: own[name] for n, own in found.items() if name in own} for name in names}


def resolve(nodes: Nodes, image: str) -> Resolved:
    """Ask an image's registry for its digest, through a manager."""
    try:
        login = nodes.login(image)
    except ModuleFailed as failure:
        return Resolved("", failure.message, fault=Fault.NO_ANSWER)
    return ask_registry(nodes.manager, image, login)


def engine_with(nodes: Nodes, image: str) -> Engine | None:
    if build := nodes.builds.get(image):
        return build.engine
    return next((engine for engine in nodes.engines.values() if find_image(engine, image)), None)


def find_or_pull(nodes: Nodes, image: str, node: str = "") -> Image | None:
    """Return an image of any node. If none has it, the named node pulls it."""
    engine = engine_with(nodes, image)
    if engine is None and (engine := nodes.engines.get(node)):
        nodes.progress(f"pulling {image} on {node}")
        query = {"fromImage": split_name(image.partition("@")[0])[0], "tag": split_name(image)[1]}
        with suppress(ModuleFailed):  # The task reports it, and may have a login of its own.
            read_progress(
                engine.waiting().request("POST", "/images/create", query, None, nodes.login(image))
            )
    row = find_image(engine, image) if engine else None
    return read_image(row) if row else None

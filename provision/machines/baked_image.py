"""Manage baked images: node images with installed software, created by committing a node.

Docker labels identify these images.
"""

import base64
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

lazy from docker.errors import ImageNotFound, NotFound
lazy from docker.models.images import Image

from provision.errors import ProvisionError, UsageError, did_you_mean
from provision.machines.docker.boot import execute
from provision.machines.docker.engine import Engine, docker_errors
from provision.machines.docker.labels import CLUSTER, IDENTITY, INDEX, MACHINE, WORKSPACE
from provision.machines.docker.node_image import LABEL, REPOSITORY
from provision.resources import resource

BAKED_REPOSITORY = "provision-baked"
BASE = "provision.baked.base"
_CONTENTS = "provision.baked.contents"
KEPT_IMAGES = 6
"""Number of unused baked images to keep. Each takes about 0.35 GB."""

# Settings of the temporary node's cluster, which the image must not contain.
_CLEARED_LABELS = (CLUSTER, IDENTITY, WORKSPACE, MACHINE, INDEX)
_CLEARED_VARIABLES = ("PROVISION_AUTHORIZED_KEY", "PROVISION_NAMESERVERS")


@dataclass(frozen=True, slots=True)
class NodeImage:
    """An image from which nodes can start.

    Parameters:
        size: the size in bytes.
        base: the node image from which a baked image was created; "" for a plain node image.
        tagged: time when the image was tagged, or was last used by `up`.
        machines: names of the containers that use the image.
    """

    name: str
    id: str
    size: int
    created: str
    base: str = ""
    tagged: str = ""
    machines: Sequence[str] = ()


def node_images(engine: Engine) -> list[NodeImage]:
    """Return all node images of an Engine, including baked ones, newest first."""
    images = []
    with docker_errors("list the node images"):
        for summary in engine.client.api.images(filters={"label": LABEL}):
            with suppress(ImageNotFound):  # another process has just removed it
                images.append(engine.client.images.get(summary["Id"]))
        containers = engine.client.api.containers(all=True)
    containers_by_image: dict[str, list[str]] = {}
    for container in containers:
        for name in (container["Names"] or ())[:1]:  # a container loses its name during removal
            containers_by_image.setdefault(container["ImageID"], []).append(name.lstrip("/"))
    node_images = [
        _node_image(image, containers_by_image.get(str(image.id), [])) for image in images
    ]
    return sorted(node_images, key=lambda image: image.created, reverse=True)


def use(engine: Engine, name: str) -> bool:
    """Return whether the Engine has an image, and mark the image as used now."""
    repository, _, tag = name.partition(":")
    with docker_errors(f"look for image {name}"), suppress(ImageNotFound):
        # The Engine stores the time of the last tag, which `remove_unused` reads.
        return bool(engine.client.api.tag(name, repository, tag))
    return False


def contents(engine: Engine, name: str) -> str | None:
    """Return the description that `commit` has stored in an image; None if it does not exist."""
    with docker_errors(f"look for image {name}"), suppress(ImageNotFound):
        label = engine.client.images.get(name).labels.get(_CONTENTS, "")
        return base64.b64decode(label).decode(errors="replace")
    return None


def contents_of_node(engine: Engine, container: str, image: str) -> str:
    """Return the description of a baked image if a container was created from it, or else ""."""
    with docker_errors(f"look for {container}", container), suppress(NotFound):
        settings = engine.client.api.inspect_container(container)["Config"]
        if settings["Image"] == image:
            return base64.b64decode(settings["Labels"].get(_CONTENTS, "")).decode(errors="replace")
    return ""


def commit(engine: Engine, container: str, name: str, base: str, description: str = "") -> str:
    """Remove a node's identity and state, save it as an image, and return the image's ID.

    The node cannot be used afterwards.

    Parameters:
        description: any text about the contents of the image.

    Raises:
        MachineError: the node cannot be cleaned, or the Engine fails to commit it.
    """
    execute(engine, container, ["sh", "-c", _cleanup_script()])
    with docker_errors(f"commit {container}", container), engine.for_images() as client:
        node = client.containers.get(container)
        # Kill instead of stop, because a shutdown would write logs again.
        node.kill()
        node.wait()
        changes = [f'LABEL {BASE}="{base}"']
        changes += [f'LABEL {_CONTENTS}="{base64.b64encode(description.encode()).decode()}"']
        changes += [f'LABEL {key}=""' for key in _CLEARED_LABELS]
        changes += [f'ENV {key}=""' for key in _CLEARED_VARIABLES]
        repository, _, tag = name.partition(":")
        return str(node.commit(repository=repository, tag=tag, changes=changes).id)


def remove(engine: Engine, names: Sequence[str]) -> int:
    """Remove images, and return their total size in bytes.

    Raises:
        UsageError: an image does not exist, is not a node image, or is used by a machine.
    """
    images = {image.name: image for image in node_images(engine)}
    for name in names:
        if name not in images:
            raise UsageError(
                f"the node image {name} does not exist",
                hint=did_you_mean(name, images)
                or "run `provision image ls` to see all node images",
            )
        if machines := images[name].machines:
            raise UsageError(
                f"the image {name} is used by machines: {', '.join(machines)}",
                hint="keep the image as long as you need these machines",
            )
    for name in names:
        with docker_errors(f"remove image {name}"):
            engine.client.images.remove(name)
    return sum(images[name].size for name in names)


def remove_unused(engine: Engine) -> None:
    """Remove unused baked images, except the most recently used ones."""
    unused = [image for image in node_images(engine) if image.base and not image.machines]
    untagged = [image for image in unused if image.name.startswith("sha256:")]
    tagged = [image for image in unused if image.name.startswith(f"{BAKED_REPOSITORY}:")]
    tagged.sort(key=lambda image: image.tagged, reverse=True)
    for image in [*untagged, *tagged[KEPT_IMAGES:]]:
        with suppress(ProvisionError):  # another process may be using or removing it
            remove(engine, [image.name])


def _cleanup_script() -> str:
    return resource("images", "node", "forget-identity.sh").read_text(encoding="utf-8")


def _node_image(image: Image, machines: Sequence[str]) -> NodeImage:
    attrs: dict[str, Any] = image.attrs
    labels = image.labels
    own_repositories = (f"{REPOSITORY}:", f"{BAKED_REPOSITORY}:")
    names = sorted(image.tags, key=lambda tag: not tag.startswith(own_repositories))
    return NodeImage(
        name=names[0] if names else str(image.short_id),
        id=str(image.id),
        size=int(attrs["Size"]),
        created=str(attrs["Created"]),
        base=labels.get(BASE, ""),
        tagged=str(attrs.get("Metadata", {}).get("LastTagTime", "")),
        machines=sorted(machines),
    )

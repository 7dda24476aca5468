"""Find images to push: in an archive, on this machine's Engine, or on a manager of the cluster."""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from provision.agent.docker.archive import images_in
from provision.agent.docker.connection import CONNECTION, connect
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import content_of, find_image, find_same
from provision.agent.docker.registries import full_name, is_id, split_name
from provision.agent.spec import Spec
from provision.agent.task import ModuleFailed, ModuleTask
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors, engine_of
from provision.cluster.images.availability import Fault, ask_registry
from provision.cluster.images.names import plain_name, version_name
from provision.cluster.images.oci import CHUNK, relay
from provision.errors import TaskFailed, Unreachable, UsageError
from provision.machines.docker.engine import EngineAddress

_CONNECTION = Spec(name="image push", collection="", summary="", params=CONNECTION)


@dataclass(frozen=True, slots=True)
class ImageSource:
    """Images in an archive or on an Engine.

    Parameters:
        images: maps names or IDs to the digest from ``content_of``. Empty if the archive does not
            list its images.
        size: the approximate size in bytes.
        location: a description of the archive or Engine, for messages.
    """

    images: dict[str, str]
    size: int
    location: str
    path: Path | None = None
    engine: Engine | None = None

    @contextmanager
    def chunks(self) -> Iterator[Iterator[bytes]]:
        """Return the chunks of the archive. Raises TaskFailed if the Engine refuses."""
        if self.path is not None:
            with self.path.open("rb") as file:
                yield iter(lambda: file.read(CHUNK), b"")
            return
        assert self.engine is not None
        names = urlencode([("names", name) for name in self.images])
        with engine_errors():
            # The Engine may prepare a large archive for minutes before it sends anything.
            connection, response = self.engine.waiting().open("GET", f"/images/get?{names}")

        def read(size: int) -> bytes:
            try:
                return response.read(size)
            except (OSError, HTTPException) as error:
                raise TaskFailed(f"{self.location} stopped sending the image: {error}") from None

        def checked() -> Iterator[bytes]:
            # The containerd store does not download a layer that it has in another compression,
            # and later exports the image without it. Other Engines may load that without an error.
            if not (yield from relay(read, len(set(self.images.values())))):
                raise TaskFailed(
                    f"{self.location} cannot send {', '.join(self.images)}, because its image "
                    "store lacks the files of some layers",
                    hint="run `provision image push --force` with a complete copy of the image, "
                    "or let the nodes pull it from a registry",
                )

        try:
            yield checked()
        finally:
            connection.close()

    def is_in_registry(self) -> bool:
        """Return whether the images can also be pulled from a registry."""
        assert self.engine is not None
        for name in self.images:
            if "@" in name:  # Only a pull gives an image this name.
                continue
            try:
                digest = registry_digest(self.engine, name)
            except ModuleFailed:
                return False
            if not digest:
                return False
            answer = ask_registry(self.engine, name)
            if not answer.fault and answer.digest != digest:  # The tag has moved, or is not ours.
                answer = ask_registry(self.engine, f"{_repository(name)}@{digest}")
            # A limit ends by itself, while a copy would count as a pushed build from then on.
            if answer.fault not in (None, Fault.RATE_LIMIT):
                return False
        return True


def registry_digest(engine: Engine, name: str) -> str:
    """Return the digest under which the name's registry served an image, without asking it.

    The result is "" if the Engine lacks the image, or if the image is local: it has no digest in
    the name's repository, or it has its version tag. Builds of a deployment have that tag, and
    ``push`` adds it wherever an image would otherwise count as pulled.

    The containerd image store gives a digest to every name. There, an image also counts as pulled
    if it came from `docker load`, `docker build`, `docker tag`, a module, a backup or provision
    0.5.0, or has lost its version tag. Only the registry can tell that it lacks such a digest.

    Raises:
        ModuleFailed: the Engine does not answer.
    """
    image = None if is_id(name) else find_image(engine, name)
    if image is None:
        return ""
    if "@" in name:
        return split_name(name)[1]
    digests = [
        split_name(reference)[1]
        for reference in image.get("RepoDigests") or ()
        if _repository(reference) == _repository(name)
    ]
    content = content_of(image)
    if not digests or find_same(engine, version_name(plain_name(name, content), content), content):
        return ""
    # A classic store lists every digest under which it has pulled these bytes.
    return min(digests)


def _repository(name: str) -> str:
    """Return an image's repository in the short form in which an Engine lists it."""
    return re.sub(r"^((index\.)?docker\.io/)?(library/(?=[^/]+$))?", "", split_name(name)[0])


def image_sources(cluster: Cluster, texts: Sequence[str]) -> list[ImageSource]:
    """Find images by name or ID, or in archives.

    This searches the Engine of this machine first, then the managers of the cluster.

    Parameters:
        texts: names, IDs, or paths of archives.

    Raises:
        UsageError: an argument is neither a file nor an image.
    """
    files = [text for text in texts if Path(text).is_file()]
    sources = [archive_source(Path(file)) for file in files]
    names = [text for text in texts if text not in files]
    if not names:
        return sources
    engine, local_images, problem = local_engine(), {}, ""
    for name in names:
        try:
            image = find_image(engine, name)
        except ModuleFailed as failure:
            image, problem = None, failure.message
        if image is not None:
            local_images[name] = image
        elif source := source_on_managers(cluster, name):
            sources.append(source)
        else:
            raise UsageError(
                f"there is neither a file nor an image '{name}' on the Docker Engine at "
                f"{engine.host} or on a manager of cluster '{cluster.name}'",
                hint=problem or _hint(engine),
            )
    if local_images:
        sources.append(_engine_source(engine, local_images, f"the Docker Engine at {engine.host}"))
    return sources


def source_on_managers(cluster: Cluster, name: str) -> ImageSource | None:
    """Find an image on the cluster's managers. Return None if no reachable manager has it.

    This ignores workers, because a compromised worker could send its own programs to other nodes.
    Managers are trusted, because they can already start any container on any node.
    """
    for node in cluster.nodes:
        if node.swarm != "manager":
            continue
        with suppress(Unreachable, TaskFailed), engine_errors(node.name):
            engine = engine_of(cluster, node.name)
            if image := find_image(engine, name):
                return _engine_source(engine, {name: image}, node.name)
    return None


def local_engine() -> Engine:
    """Return the Engine that the ``docker`` command uses on this machine."""
    address = EngineAddress.current(nodes=True)
    settings: dict[str, Any] = {"docker_host": address.url}
    if address.certificates:
        folder = Path(address.certificates)
        files = {"ca_path": "ca.pem", "client_cert": "cert.pem", "client_key": "key.pem"}
        settings |= {name: str(folder / file) for name, file in files.items()}
        settings["validate_certs"] = True
    with engine_errors():
        return connect(ModuleTask(_CONNECTION.validate(settings)))


def archive_source(path: Path) -> ImageSource:
    """Return the images in an archive. Raises TaskFailed if it is not an archive."""
    with engine_errors():
        archived_images = images_in(str(path)) or []
    images = {name: image.content for image in archived_images for name in image.names}
    return ImageSource(images, path.stat().st_size, str(path), path=path)


def _engine_source(engine: Engine, images: Mapping[str, Any], location: str) -> ImageSource:
    """Return a source for images on an Engine. ``images`` maps names or IDs to API objects."""
    contents = {
        name if is_id(name) else full_name(name): content_of(image)
        for name, image in images.items()
    }
    size = sum(int(image.get("Size") or 0) for image in images.values())
    return ImageSource(contents, size, location, engine=engine)


def _hint(engine: Engine) -> str:
    tags = [tag for image in engine.get("/images/json") for tag in image.get("RepoTags") or ()]
    tags = [tag for tag in tags if tag != "<none>:<none>"]  # how old Engines list untagged images
    if not tags:
        return "build or pull the image first, because this machine has no images"
    return f"use an image of this machine, such as: {', '.join(sorted(tags)[:12])}"

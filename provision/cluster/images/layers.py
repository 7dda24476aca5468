"""Send an image to nodes without the layers that they already have.

Docker's classic image stores do not open the file of a layer that they have, so an archive may
omit it. The containerd image store also loads such an archive, but can only send the image on if it
has the very same files, which the Engine's API does not show. `ctr` on the node lists them.
"""

import json
import posixpath
import shlex
import tarfile
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import find_image
from provision.agent.docker.registries import is_id
from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ssh
from provision.cluster.connections.engines import engine_errors
from provision.cluster.images import oci
from provision.cluster.images.push import Pushed, has_images, push
from provision.cluster.images.source import ImageSource
from provision.cluster.steps.caller import diverting
from provision.errors import MachineError, TaskFailed

_MAX_COMPARED_IMAGES = 30
"""The number of a node's newest images that are searched for layers."""


def push_missing_layers(
    cluster: Cluster,
    source: ImageSource,
    engines: Mapping[str, Engine],
    progress: Callable[[str], None],
) -> list[Pushed]:
    """Load one image of an Engine on the nodes that lack it, and return their results.

    Parameters:
        engines: the nodes' Engines.

    Raises:
        TaskFailed: the image could not be read, or an Engine has stopped answering.
    """
    assert source.engine is not None
    (name,) = source.images
    with engine_errors():
        layers = _layers(source.engine, name)
    counts: dict[str, int] = {}
    stored: dict[str, set[str] | None] = {}
    for node, engine in engines.items():
        with engine_errors(node):
            if not has_images(engine, source):
                counts[node] = 0 if is_id(name) or "@" in name else _count_present(engine, layers)
                if counts[node]:
                    stored[node] = _stored_blobs(cluster, node, engine)

    def send(archive: ImageSource, nodes: Sequence[str], count: int) -> list[Pushed]:
        def show(node: str, line: str) -> None:
            progress(f"{node or name}: {line}")

        progress(f"sending {name} to {', '.join(nodes)}: {count} of {len(layers)} layers")
        with diverting(show):
            return push(cluster, archive, nodes, force=True)

    results: dict[str, Pushed] = {}
    with tempfile.TemporaryDirectory() as folder:
        part = Path(folder, "part.tar")
        for nodes, count, omitted in _write_parts(source, part, counts, stored) if stored else ():
            archive = replace(source, path=part, size=part.stat().st_size)
            for result in send(archive, nodes, len(layers) - count):
                # The omitted layers may have been pruned in the meantime.
                node = result.node
                if not result.error and (
                    not omitted or omitted <= (_stored_blobs(cluster, node, engines[node]) or set())
                ):
                    results[node] = result
    others = [node for node in counts if node not in results]
    return [*results.values(), *(send(source, others, len(layers)) if others else ())]


def _write_parts(
    source: ImageSource,
    part: Path,
    counts: Mapping[str, int],
    stored: Mapping[str, set[str] | None],
) -> Iterator[tuple[list[str], int, frozenset[str]]]:
    """Write one archive after another to ``part``, each for the nodes that lack the same layers.

    Yields:
        The nodes, the number of omitted layers, and their digests for the containerd store.
    """
    (name,) = source.images
    whole = part.with_name("whole.tar")
    groups: dict[tuple[int, frozenset[str] | None], list[str]] = {}
    try:
        with source.chunks() as chunks, whole.open("wb") as file:
            file.writelines(chunks)
        blobs = oci.blobs_in(whole) if any(stored.values()) else []
        for node, digests in stored.items():
            if digests is None:
                groups.setdefault((counts[node], None), []).append(node)
            elif digests:
                present = [blob.digest for blob in blobs[1:] if blob.digest in digests]
                groups.setdefault((len(present), frozenset(present)), []).append(node)
        for (count, omitted), nodes in groups.items():
            if omitted is None:
                omit_layers(whole, part, count)
            else:
                oci.write_layout(whole, part, name, blobs, omitted)
            yield nodes, count, omitted or frozenset()
    except (OSError, tarfile.TarError) as error:
        raise TaskFailed(
            f"cannot write image {name} to {part.parent}: {error}",
            hint="set TMPDIR to a folder with room for two copies of the image",
        ) from None


def _stored_blobs(cluster: Cluster, node: str, engine: Engine) -> set[str] | None:
    """Return the digests that a containerd store is known to have, or None for a classic store."""
    with engine_errors(node):
        info = engine.get("/info")
    if "io.containerd.snapshotter" not in str(info.get("DriverStatus")):
        return None
    containerd = info.get("Containerd") or {}  # since API 1.46
    namespace = (containerd.get("Namespaces") or {}).get("Containers") or "moby"
    address = containerd.get("Address") or "/run/containerd/containerd.sock"
    command = shlex.join(["ctr", "-a", address, "-n", namespace, "content", "ls", "--quiet"])
    try:
        return set(node_ssh.stream(cluster, node, command, root=True).decode().split())
    except MachineError:
        return set()


def omit_layers(whole: Path, part: Path, count: int) -> None:
    """Copy the archive of one image, without the files of its lowest ``count`` layers."""
    with tarfile.open(whole) as archive, tarfile.open(part, "w") as output:
        manifest = archive.extractfile("manifest.json")
        assert manifest is not None
        files = json.load(manifest)[0]["Layers"]
        # The file of a repeated layer is a link to its first occurrence.
        link_targets = {
            posixpath.normpath(posixpath.join(posixpath.dirname(member.name), member.linkname))
            for member in archive
            if member.issym() and member.name in files[count:]
        }
        omitted = set(files[:count]) - set(files[count:]) - link_targets
        for member in archive:
            if member.name not in omitted:
                output.addfile(member, archive.extractfile(member) if member.isfile() else None)


def _layers(engine: Engine, name: str) -> list[str]:
    return list(((find_image(engine, name) or {}).get("RootFS") or {}).get("Layers") or ())


def _count_present(engine: Engine, layers: Sequence[str]) -> int:
    """Return how many of the lowest layers an Engine can take from its other images."""
    count = 0
    images = sorted(engine.get("/images/json"), key=lambda image: -image["Created"])
    for image in images[:_MAX_COMPARED_IMAGES]:
        present = _layers(engine, image["Id"])
        while count < len(layers) and present[: count + 1] == list(layers[: count + 1]):
            count += 1
    return count

"""Send an image to nodes without the layers that they already have.

Docker's classic image stores do not open the file of a layer that they have, so an archive may
omit it. The containerd image store needs every file, and gets the whole image.
"""

from __future__ import annotations

import json
import posixpath
import tarfile
import tempfile
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from provision.agent.docker.images import find_image
from provision.agent.engine_api import Engine
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors
from provision.cluster.images.push import Pushed, has_images, push
from provision.cluster.images.source import ImageSource
from provision.errors import TaskFailed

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
    nodes_by_count: dict[int, list[str]] = {}
    for node, engine in engines.items():
        with engine_errors(node):
            if not has_images(engine, source):
                nodes_by_count.setdefault(_count_present(engine, layers), []).append(node)

    def send(archive: ImageSource, nodes: Sequence[str], count: int) -> list[Pushed]:
        progress(f"sending {name} to {', '.join(nodes)}: {count} of {len(layers)} layers")
        return push(cluster, archive, nodes, lambda node, line: progress(f"{node or name}: {line}"))

    results: list[Pushed] = []
    whole_image_nodes = nodes_by_count.pop(0, [])
    if nodes_by_count:
        with tempfile.TemporaryDirectory() as folder:
            whole, part = Path(folder, "whole.tar"), Path(folder, "part.tar")
            for count, nodes in nodes_by_count.items():
                try:
                    if not whole.exists():
                        with source.chunks() as chunks, whole.open("wb") as file:
                            file.writelines(chunks)
                    omit_layers(whole, part, count)
                except (OSError, tarfile.TarError) as error:
                    raise TaskFailed(
                        f"cannot write image {name} to {folder}: {error}",
                        hint="set TMPDIR to a folder with room for two copies of the image",
                    ) from None
                archive = replace(source, path=part, size=part.stat().st_size)
                attempts = send(archive, nodes, len(layers) - count)
                results += [result for result in attempts if not result.error]
                # The layers may have been pruned in the meantime.
                whole_image_nodes += [result.node for result in attempts if result.error]
    if whole_image_nodes:
        results += send(source, whole_image_nodes, len(layers))
    return results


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
    if "io.containerd.snapshotter" in str(engine.get("/info").get("DriverStatus")):
        return 0
    count = 0
    images = sorted(engine.get("/images/json"), key=lambda image: -image["Created"])
    for image in images[:_MAX_COMPARED_IMAGES]:
        present = _layers(engine, image["Id"])
        while count < len(layers) and present[: count + 1] == list(layers[: count + 1]):
            count += 1
    return count

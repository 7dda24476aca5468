"""Read and write image archives (``docker save``).

Source: https://github.com/moby/moby/blob/master/image/spec/v1.2.md
"""

from __future__ import annotations

import json
import os
import tarfile
from typing import Any, Dict, List, Mapping, NamedTuple, Optional
from urllib.parse import urlencode

from provision.agent import temporary_files
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import content_of
from provision.agent.docker.registries import is_id
from provision.agent.docker.streams import download
from provision.agent.filesystem import safe_path
from provision.agent.task import ModuleFailed


class ArchivedImage(NamedTuple):
    """An image in an archive.

    Parameters:
        id: the digest of its configuration. This is its ID on Engines without the containerd
            image store.
        content: its digest from ``content_of``.
    """

    id: str
    content: str
    tags: List[str]

    @property
    def names(self) -> List[str]:
        """Return the image's tags, or its ID if it has none."""
        return self.tags or [self.id]


def images_in(path: str) -> Optional[List[ArchivedImage]]:
    """Return the images in an archive, or None if it does not list them in manifest.json.

    Raises:
        ModuleFailed: there is no such file, or it is not a tar archive.
    """
    if not os.path.isfile(path):
        raise ModuleFailed(f"there is no image archive {path} on the node")
    try:
        with tarfile.open(path, "r:*") as archive:
            return [
                _archived_image(entry, _read_json(archive, entry["Config"]))
                for entry in _read_json(archive, "manifest.json") or ()
            ]
    except KeyError:
        return None
    except (tarfile.TarError, OSError, EOFError, ValueError) as error:
        raise ModuleFailed(f"{path} is not an image archive (docker save): {error}") from None


def _read_json(archive: tarfile.TarFile, name: str) -> Any:
    member = archive.extractfile(name)
    return json.loads(member.read().decode("utf-8")) if member else None


def _archived_image(entry: Dict[str, Any], config: Dict[str, Any]) -> ArchivedImage:
    # docker save writes <digest>.json, and newer Engines write blobs/sha256/<digest>.
    digest = os.path.basename(entry["Config"]).partition(".")[0]
    return ArchivedImage("sha256:" + digest, content_of(config), list(entry.get("RepoTags") or []))


def contains_exactly(path: str, images: Mapping[str, str]) -> bool:
    """Return whether an archive exists and contains exactly these images.

    Parameters:
        images: maps each image's name or ID to its digest from ``content_of``.
    """
    try:
        archived = images_in(path)
    except ModuleFailed:
        return False
    requested: Dict[str, List[str]] = {}
    for name, content in images.items():
        requested.setdefault(content, []).extend([] if is_id(name) else [name])
    return archived is not None and {image.content: sorted(image.tags) for image in archived} == {
        content: sorted(tags) for content, tags in requested.items()
    }


def save(engine: Engine, names: List[str], path: str) -> None:
    """Write images to an archive. If this fails, the old archive remains.

    Raises:
        ModuleFailed: the Engine refused, or the archive cannot be written.
    """
    query = urlencode([("names", name) for name in names])
    try:
        with safe_path.pinned_name(path) as pinned_path, temporary_files.temporary(
            os.path.dirname(pinned_path), ".tmp"
        ) as (handle, temporary):
            with os.fdopen(handle, "wb") as file:
                download(engine, f"/images/get?{query}", file)
            os.replace(temporary, pinned_path)
    except OSError as error:
        raise ModuleFailed(f"cannot write {path} on the node: {error.strerror}") from None

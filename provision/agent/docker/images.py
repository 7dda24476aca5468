"""Find, load, pull, push and tag images on an Engine."""

from __future__ import annotations

import hashlib
import json
import re
from typing import Any, BinaryIO, Dict, List, Optional

from provision.agent.docker.engine_api import Engine
from provision.agent.docker.registries import (
    accepted_login_header,
    full_name,
    is_id,
    login_headers,
    split_name,
)
from provision.agent.task import ModuleFailed

_LOADED_IMAGE_LINE = re.compile(r"^Loaded image(?: ID)?: (.+)$")
_UNPACK_ERROR_LINE = re.compile(r"^Error unpacking image (\S+): (.*)$")

# The settings of an image that affect containers. Engines add other keys, depending on their API.
_SETTINGS = (
    "Cmd",
    "Entrypoint",
    "Env",
    "ExposedPorts",
    "Healthcheck",
    "Labels",
    "OnBuild",
    "Shell",
    "StopSignal",
    "User",
    "Volumes",
    "WorkingDir",
)


def find_image(engine: Engine, name: str, tag: str = "latest") -> Optional[Dict[str, Any]]:
    """Return the Engine's description of the image with this name or ID, or None."""
    reference = name if is_id(name) else full_name(name, tag)
    # The name is part of the path, with its slashes.
    image: Optional[Dict[str, Any]] = engine.find(f"/images/{reference}/json")
    return image


def identity_of(image: Optional[Dict[str, Any]]) -> Dict[str, Any]:
    """Return how a diff shows an image that may be missing."""
    return {"exists": False} if image is None else {"id": image["Id"]}


def content_of(image: Dict[str, Any]) -> str:
    """Return a digest of an image's platform, layers and settings.

    Unlike an image's ID, this digest is the same on every Engine. The containerd image store uses
    the manifest's digest as the ID, and the older stores use the configuration's digest.

    Parameters:
        image: the Engine's description of the image, or its configuration from an archive.
    """
    layers = image.get("RootFS") or image.get("rootfs") or {}
    settings = image.get("Config") or image.get("config") or {}
    content = [
        image.get("Os") or image.get("os"),
        image.get("Architecture") or image.get("architecture"),
        layers.get("Layers") or layers.get("diff_ids"),
        {key: settings[key] for key in _SETTINGS if settings.get(key)},
    ]
    return hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()


def find_same(engine: Engine, name: str, content: str) -> Optional[Dict[str, Any]]:
    """Return the Engine's image of this name or ID if its content is the same, or None.

    An image without a name may have another ID on this Engine, and is then found by its content.
    """
    image = find_image(engine, name)
    if image is None and is_id(name):
        dangling_images = engine.get("/images/json", {"filters": {"dangling": ["true"]}})
        images = (find_image(engine, candidate["Id"]) for candidate in dangling_images)
        return next(
            (candidate for candidate in images if candidate and content_of(candidate) == content),
            None,
        )
    return image if image and content_of(image) == content else None


def load(engine: Engine, file: BinaryIO) -> List[str]:
    """Load an archive, and return the names of the loaded images, or IDs of images without a name.

    Raises:
        ModuleFailed: the Engine refused it, or could not unpack an image.
    """
    answer = engine.post("/images/load", file, {"quiet": True})
    lines = [line.strip() for line in read_progress(answer)]
    # The containerd image store reports this error as ordinary output, after "Loaded image".
    failures = [
        _discard(engine, *match.groups()) for match in map(_UNPACK_ERROR_LINE.match, lines) if match
    ]
    if failures:
        raise ModuleFailed("Docker Engine: " + "; ".join(failures), stdout="\n".join(lines))
    return [match.group(1) for match in map(_LOADED_IMAGE_LINE.match, lines) if match]


def _discard(engine: Engine, name: str, reason: str) -> str:
    """Remove an image that was not unpacked, and return the error's text.

    The Engine describes such an image like a complete one, so the next load would be skipped.
    """
    text = f"cannot unpack image {name}: {reason}"
    if "no space left" in reason:
        text += " (free some space in /var/lib/containerd)"
    try:
        engine.delete(f"/images/{name}", {"noprune": True})
    except ModuleFailed as failure:
        text += f"; run `docker image rm {name}` before the next attempt ({failure.message})"
    return text


def pull(engine: Engine, name: str, tag: str = "latest", platform: Optional[str] = None) -> None:
    """Pull an image. Raises ModuleFailed with the registry's or Engine's reason."""
    repository, tag = split_name(name, tag)
    query = {"fromImage": repository, "tag": tag, "platform": platform}
    separator = "@" if ":" in tag else ":"
    login = accepted_login_header(engine, f"{repository}{separator}{tag}")
    read_progress(engine.request("POST", "/images/create", query, headers=login))


def push(engine: Engine, name: str, tag: str = "latest") -> bool:
    """Push an image. Return whether any layer was uploaded. Raises ModuleFailed."""
    repository, tag = split_name(name, tag)
    first, *others = login_headers(name)
    try:
        return _push(engine, repository, tag, first)
    except ModuleFailed:
        if not others:
            raise
    return _push(engine, repository, tag, others[0])  # The first login may only read.


def _push(engine: Engine, repository: str, tag: str, login: Dict[str, str]) -> bool:
    # The Engine requires this header, even without credentials.
    headers = {"X-Registry-Auth": "e30=", **login}
    answer = engine.request("POST", f"/images/{repository}/push", {"tag": tag}, headers=headers)
    return "Pushed" in read_progress(answer)


def tag(engine: Engine, image: str, repository: str, name: str) -> None:
    """Tag an image, given by name or ID, as ``repository:name``."""
    engine.post(f"/images/{image}/tag", query={"repo": repository, "tag": name})


def read_progress(answer: Any) -> List[str]:
    """Return the text of a progress stream. Raises ModuleFailed if it contains an error."""
    lines: List[str] = []
    for entry in answer if isinstance(answer, list) else [answer]:
        if not isinstance(entry, dict):
            continue
        # API 1.48 deprecates `error`.
        error = (entry.get("errorDetail") or {}).get("message") or entry.get("error")
        if error:
            raise ModuleFailed(f"Docker Engine: {error}", stdout="\n".join(lines))
        lines += str(entry.get("stream") or entry.get("status") or "").splitlines()
    return lines

"""Validate the names of images, which a swarm refuses only when it creates their service.

Source: https://docs.docker.com/reference/cli/docker/image/tag/
"""

import re

from provision.compose.section import Section
from provision.errors import DataError

MAX_TAG_LENGTH = 128
_MAX_PATH_LENGTH = 255
_LABEL = r"[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?"
_REGISTRY = re.compile(rf"(?:{_LABEL}(?:\.{_LABEL})*|\[[a-fA-F0-9:]+\])(?::[0-9]+)?")
_COMPONENT = re.compile(r"[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*")
_TAG = re.compile(rf"\w[\w.-]{{0,{MAX_TAG_LENGTH - 1}}}", re.ASCII)
_DIGEST = re.compile(r"sha256:[0-9a-f]{64}|sha384:[0-9a-f]{96}|sha512:[0-9a-f]{128}")


def check_image_names(services: Section) -> None:
    """Raise DataError for the first service whose image has an invalid name."""
    for _, service in services.sections():
        image = service.text("image")
        if image and (problem := _problem(image)):
            raise DataError(
                f"{service.name}.image is '{image}', which is not a valid image name: {problem}",
                at=service.location("image"),
                hint="write [REGISTRY/]NAME[:TAG], and set the variables in it or give them a "
                "default, as in ${TAG:-latest}",
            )


def _problem(image: str) -> str | None:
    name, has_digest, digest = image.partition("@")
    if has_digest and not _DIGEST.fullmatch(digest):
        return "its digest is not sha256: and 64 hexadecimal digits"
    *path, last = name.split("/")
    last, has_tag, tag = last.partition(":")
    if has_tag and not tag:
        return "its tag is empty"
    if has_tag and not _TAG.fullmatch(tag):
        return (
            f"a tag has up to {MAX_TAG_LENGTH} letters, digits, '_', '.' and '-', and does not "
            "start with '.' or '-'"
        )
    if path and _REGISTRY.fullmatch(path[0]):
        del path[0]
    path.append(last)
    if not all(path):
        return "a part of it is empty"
    if not all(map(_COMPONENT.fullmatch, path)):
        return "a name has lowercase letters and digits, with '.', '_' or '-' between them"
    if len("/".join(path)) > _MAX_PATH_LENGTH:
        return f"it is longer than {_MAX_PATH_LENGTH} characters"
    return None

"""Name each build of an image with a tag of its own, such as ``web:1-3f2a9c1b7d4e``."""

import hashlib
import re
from collections.abc import Iterable

from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import tag
from provision.agent.docker.registries import full_name, split_name
from provision.compose.image_names import MAX_TAG_LENGTH

PLAIN_LABEL = "provision.plain-image"
"""On a service whose image got its build's tag only to outlast crashes. Listings omit that tag."""

_DIGITS = 12


def version_name(image: str, content: str) -> str:
    """Return the name of one build of an image.

    Parameters:
        content: the digest from ``content_of``. Unlike the image's ID, it is equal on all Engines.
    """
    repository, image_tag = split_name(image)
    return f"{repository}:{image_tag[: MAX_TAG_LENGTH - _DIGITS - 1]}-{content[:_DIGITS]}"


def is_version_of(name: str, image: str) -> bool:
    """Return whether ``version_name`` gives this name to a build of the image."""
    pattern = rf"{re.escape(version_name(image, ''))}[0-9a-f]{{{_DIGITS}}}"
    return re.fullmatch(pattern, name) is not None


def push_mark(image: str) -> str:
    """Return the second name of a pushed build for which services are waiting."""
    name = full_name(image).removeprefix("docker.io/").removeprefix("library/")
    return f"provision-pushed:{hashlib.sha256(name.encode()).hexdigest()[:_DIGITS]}"


def add_name(engine: Engine, image: str, name: str) -> None:
    """Give an image another name. Raises ModuleFailed."""
    tag(engine, image, *split_name(name))


def plain_name(name: str, content: str) -> str:
    """Return a name without the suffix that ``version_name`` adds for this content."""
    return name.removesuffix(f"-{content[:_DIGITS]}")


def names_to_save(images: Iterable[str]) -> set[str]:
    """Return the services' images that a registry may lack, also under their names in files."""
    names = {image for image in images if "@" not in image}  # Only registries give digests.
    return names | {re.sub(rf"-[0-9a-f]{{{_DIGITS}}}$", "", name) for name in names}

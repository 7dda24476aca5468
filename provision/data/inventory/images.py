"""Account for the images that services run, and for those that a rollback needs."""

from collections.abc import Collection, Iterator

from provision.access.homes import setting
from provision.cluster.images.names import names_to_save
from provision.data.contents import Item, Result
from provision.data.snapshot import DataSnapshot
from provision.docker_types import image_of
from provision.verify.checks.swarm import LABEL


def references(snapshot: DataSnapshot) -> dict[str, list[str]]:
    """Return the images of services and releases by name, each with the services that run it."""
    services_by_image: dict[str, list[str]] = {image_of(spec): [] for spec in snapshot.earlier}
    for service, spec in sorted(snapshot.specs.items()):
        image = image_of(spec)
        is_probe = bool(setting(spec, LABEL))  # A check has created it for a moment.
        if image and not is_probe:
            services_by_image.setdefault(image, []).append(service)
    # The next deployment asks for an image by the name that its Compose file has.
    images = names_to_save(services_by_image) | services_by_image.keys()
    return {image: services_by_image.get(image, []) for image in sorted(images)}


def account_images(snapshot: DataSnapshot) -> Iterator[Item]:
    """Yield a row of the backup's table for each image, and each node from which it is saved."""
    released_images = {image_of(spec) for spec in snapshot.earlier}
    for image, services in references(snapshot).items():
        users = dict.fromkeys(services, False)  # No service writes to an image.
        holders = snapshot.images.get(image, {})
        is_released = image in released_images
        if snapshot.registries.get(image) == "public":
            yield Item("image", image, "", users, Result.SKIPPED, "a public registry has it")
        elif holders:
            reason = _why_saved(is_in_use=bool(services), is_released=is_released)
            for node in _nodes_to_save_from(snapshot, holders):
                yield Item("image", image, node, users, Result.SAVED, reason)
        elif services:
            yield Item("image", image, "", users, Result.UNPROTECTED, "no node that answers has it")
        elif is_released:
            yield Item("image", image, "", users, Result.SKIPPED, "no node that answers has it")


def _why_saved(*, is_in_use: bool, is_released: bool) -> str:
    """Return the reason that the table gives for saving an image. One in use needs none."""
    if is_in_use:
        return ""
    return "for rollbacks" if is_released else "for deployments"


def _nodes_to_save_from(snapshot: DataSnapshot, holders: Collection[str]) -> list[str]:
    """Return the first manager that has an image, or else all workers that have it."""
    for node in holders:
        if node in snapshot.managers:
            return [node]
    # Workers are not trusted, so each gets only its own image back.
    return list(holders)

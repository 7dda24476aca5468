"""Account for the images that services run, and for those that a rollback needs."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from provision.access.homes import setting
from provision.cluster.images.names import names_to_save
from provision.data.contents import Item, Result
from provision.data.snapshot import Snapshot
from provision.stacks.specs import image_of
from provision.verify.checks.swarm import LABEL


def references(snapshot: Snapshot) -> dict[str, list[str]]:
    """Return the images by name, each with the services that run it now."""
    users = defaultdict[str, list[str]](list, {image_of(spec): [] for spec in snapshot.earlier})
    for name, spec in sorted(snapshot.specs.items()):
        if image_of(spec) and not setting(spec, LABEL):
            users[image_of(spec)].append(name)
    return {name: users[name] for name in sorted(names_to_save(users) | users.keys())}


def account_images(snapshot: Snapshot) -> Iterator[Item]:
    """Yield a row for each image, and for each node from which it is saved."""
    released = set(map(image_of, snapshot.earlier))
    for name, services in references(snapshot).items():
        users, holders = dict.fromkeys(services, False), snapshot.images.get(name, {})
        if snapshot.registries.get(name) == "public":
            yield Item("image", name, "", users, Result.SKIPPED, "a public registry has it")
        elif holders:
            # Workers are not trusted, so each gets only its own image back.
            nodes = [node for node in holders if node in snapshot.managers][:1] or holders
            reason = "" if users else "for rollbacks" if name in released else "for deployments"
            yield from (Item("image", name, node, users, Result.SAVED, reason) for node in nodes)
        elif users or name in released:
            result = Result.UNPROTECTED if users else Result.SKIPPED
            yield Item("image", name, "", users, result, "no node that answers has it")

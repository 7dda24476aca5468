"""Decide which backups expire. docs/reference/backup-rules.md has the rules under "Retention".

1. ``expired_backups`` returns the backups that no ``--keep`` option keeps.
2. Such a backup stays if it is the last one with data that still exists, or may exist.
   ``still_needed`` returns that data, and ``last_holders`` the backups that have it. The same
   holds for data in use whose files are all gone: an empty copy does not replace them.
3. ``orphaned_parts`` returns the archives that belong to none of the remaining backups.

``steps/expiry.py`` reads the repository for these functions, and deletes what they select. It does
not run after a backup in which anything is missing.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from provision.access.homes import setting
from provision.data.contents import DUMP, Entry, Item, Part, tagged
from provision.data.inventory.images import references
from provision.data.inventory.mounts import NO_FILES
from provision.data.snapshot import DataSnapshot
from provision.docker_types import Row
from provision.stacks.specs import is_within


class Key(NamedTuple):
    """Something that a backup can have: a volume or path of a node, a dump, or an image.

    Parameters:
        node: "" for a dump or an image, because it does not matter which node it came from.
    """

    node: str
    name: str


def expired_backups(
    backups: Mapping[str, Entry], outside_policy: Collection[str], new_backup_id: str
) -> set[str]:
    """Return the IDs of the backups that no ``--keep`` option keeps.

    Parameters:
        backups: this cluster's backups by their full IDs, the oldest first.
        outside_policy: the complete backups that restic would forget under these options. It is
            not asked about incomplete ones, which must not take the place of a complete one.
        new_backup_id: the short ID of the backup that was just taken.
    """
    expired = {backup_id for backup_id in backups if backup_id in outside_policy}
    for backup_id, backup in backups.items():
        if backup.is_complete and backup_id not in expired:
            break  # Incomplete backups stay if an older complete one does.
        expired.add(backup_id)
    # After a clock was wrong, restic may not take the new backup for the latest.
    return {backup_id for backup_id in expired if backups[backup_id].id != new_backup_id}


def keys_of(parts: Iterable[Part]) -> set[Key]:
    """Return the volumes, paths, dumps and images that these parts of a backup contain."""
    keys = set[Key]()
    for part in parts:
        keys.update(Key(part.node, source) for source in part.paths)
        if part.kind == "dump":
            keys.add(Key("", part.name))
        else:
            keys.update(Key("", image) for image in part.images)
    return keys


def without_files(items: Iterable[Item]) -> set[Key]:
    """Return the volumes and paths that a backup has saved while they were empty."""
    return {Key(item.node, item.name) for item in items if item.reason == NO_FILES}


def still_needed(
    snapshot: DataSnapshot, earlier: Collection[Key], saved: Collection[Key]
) -> set[Key]:
    """Return the data of expired backups that still exists, or may, and that the new one lacks.

    Parameters:
        earlier: what the expired backups contain.
        saved: what the new backup contains.
    """
    existing = {key for key in _dumps_and_images_in_use(snapshot) if key in earlier}
    # Look on every node, because the data may have moved since it was saved.
    sources = {name for node, name in earlier if node}
    for node in snapshot.nodes:
        for source in sources:
            if _may_have_files(snapshot, node, source):
                existing.add(Key(node, source))
    return {key for key in existing if not _is_saved(snapshot, key, saved)}


def _dumps_and_images_in_use(snapshot: DataSnapshot) -> set[Key]:
    """Return the dumps that services declare, and their images that no public registry has."""
    keys = set[Key]()
    for service, spec in snapshot.specs.items():
        if setting(spec, DUMP):
            keys.add(Key("", f"{service}.dump"))
    for image in references(snapshot):
        if snapshot.registries.get(image) != "public":
            keys.add(Key("", image))
    return keys


def _may_have_files(snapshot: DataSnapshot, node: str, source: str) -> bool:
    """Return whether a volume or path has files on a node, or whether that is unknown."""
    if node in snapshot.silent:
        return True
    copy = snapshot.copy(node, source)
    if not copy.is_local:  # It is unreadable, or on a file system that is not examined.
        return True
    if copy.missing_disk:
        return True
    return not copy.is_empty


def _is_saved(snapshot: DataSnapshot, key: Key, saved: Collection[Key]) -> bool:
    """Return whether the new backup has this data, itself or inside a folder of the same node."""
    saved_from_node = [name for node, name in saved if node == key.node]
    return any(_includes(snapshot, key.node, outer, key.name) for outer in saved_from_node)


def _includes(snapshot: DataSnapshot, node: str, outer: str, inner: str) -> bool:
    """Return whether saving the source ``outer`` also saves the files of ``inner``."""
    if outer == inner:
        return True
    # Compare real paths, because a link inside a folder may lead elsewhere.
    inner_path = snapshot.copy(node, inner).path
    outer_path = snapshot.copy(node, outer).path
    if not inner_path or not outer_path:
        return False
    return is_within(inner_path, outer_path)


def last_holders(backups: Mapping[str, Collection[Key]], keys: Iterable[Key]) -> dict[str, str]:
    """Return the ID of the newest backup with each key, mapped to a description of that data.

    Parameters:
        backups: the contents of each backup by its ID, the oldest first.
    """
    holders = {}
    for node, name in sorted(keys):
        backup_ids = _backups_with(backups, Key(node, name))
        if backup_ids:
            newest = backup_ids[-1]
            holders[newest] = f"{name} on {node}" if node else name
    return holders


def _backups_with(backups: Mapping[str, Collection[Key]], key: Key) -> list[str]:
    """Return the backups that have this data from its node, or else from any node."""
    from_its_node = [backup_id for backup_id, keys in backups.items() if key in keys]
    if from_its_node:
        return from_its_node
    # The data may have moved to its present node after the last backup that has it.
    from_any_node = []
    for backup_id, keys in backups.items():
        if any(name == key.name for _, name in keys):
            from_any_node.append(backup_id)
    return from_any_node


def orphaned_parts(
    rows: Sequence[Row], backup_ids: Collection[str], expired: Collection[str]
) -> list[str]:
    """Return the IDs of the parts of expired backups, and of interrupted ones, which have no index.

    Parameters:
        rows: all of this cluster's snapshots in restic. A backup is one index and its parts, which
            all have the same tag ``run``.
        backup_ids: the IDs of the rows that are indexes.
    """
    indexes = [row for row in rows if row["id"] in backup_ids]
    parts = [row for row in rows if row["id"] not in backup_ids]
    remaining_runs = [tagged(index, "run") for index in indexes if index["id"] not in expired]
    return [part["id"] for part in parts if tagged(part, "run") not in remaining_runs]

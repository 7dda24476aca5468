"""The step that deletes old backups. ``inventory/retention.py`` decides which ones."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.steps.step import Step
from provision.data import contents, observe
from provision.data.contents import Backup, Entry
from provision.data.inventory import retention
from provision.data.inventory.retention import Key
from provision.data.restic import Repository
from provision.data.snapshot import DataSnapshot
from provision.data.steps.saving import BackupRun
from provision.errors import DataError
from provision.notices import Notice
from provision.terminal import clean


@dataclass(frozen=True)
class Expire(Step[BackupRun]):
    """Delete this cluster's expired backups, and the parts that no remaining backup needs.

    Parameters:
        keep: maps restic's periods, such as ``daily``, to numbers.
        emptied: the data that the new backup saves without any files.
    """

    keep: Mapping[str, int]
    snapshot: DataSnapshot = field(repr=False)
    emptied: Collection[Key] = ()

    def describe(self) -> str:
        rules = " ".join(f"--keep-{period}={count}" for period, count in self.keep.items())
        return f"delete old backups: {rules}"

    def effects(self) -> list[Effect]:
        return [Effect(Verb.DELETE, Kind.PART, "backups that no --keep option keeps")]

    def run(self, backup: BackupRun) -> None:
        if backup.failures:  # An old backup may be the last one with the missing data.
            return
        repository = backup.repository
        progress = backup.operation.progress
        rows = repository.snapshots(backup.cluster_tag)
        entries = {row["id"]: Entry.of(row) for row in rows if contents.BACKUP in row["tags"]}

        outside_policy = repository.expired(
            [contents.COMPLETE, backup.cluster_tag], self._policy(entries.values())
        )
        expired = retention.expired_backups(entries, outside_policy, backup.identity)
        for backup_id, reason in self._reasons_to_keep(backup, entries, expired).items():
            if backup_id in expired:
                expired.remove(backup_id)
                progress(clean(Notice.note(f"kept {entries[backup_id]}, because {reason}")))
        parts = retention.orphaned_parts(rows, entries.keys(), expired)

        # Delete the indexes first, so that an interruption leaves no backup without its parts.
        if expired:
            repository.run("forget", *sorted(expired))
        if parts:
            repository.run("forget", *parts)
        for backup_id, entry in entries.items():
            if backup_id in expired:
                progress(f"deleted {entry}")
        repository.run("prune")

    def _policy(self, entries: Collection[Entry]) -> dict[str, int]:
        """Return ``keep`` with more places. restic gives the first to backups from the future."""
        from_future = sum(entry.is_complete and entry.is_in_future for entry in entries)
        policy = dict(self.keep)
        for period, count in self.keep.items():
            if count > 0:
                policy[period] = count + from_future
        return policy

    def _reasons_to_keep(
        self, backup: BackupRun, entries: Mapping[str, Entry], expired: Collection[str]
    ) -> dict[str, str]:
        """Return the IDs of the backups that stay even if they have expired, each with a reason."""
        indexes = _Indexes(backup.repository, entries)
        saved = retention.keys_of(backup.parts).difference(self.emptied)
        only_in_earlier = set[Key]()
        for backup_id in expired:
            only_in_earlier |= indexes.keys_of(backup_id) - saved

        # Ask the nodes whether they still have these volumes and paths.
        sources = {key.name for key in only_in_earlier if key.node}
        snapshot = observe.with_copies(backup.operation, self.snapshot, sources)
        needed = retention.still_needed(snapshot, only_in_earlier, saved)
        needed |= only_in_earlier.intersection(self.emptied)

        holders = {}
        if needed:  # Only then is it worth fetching the indexes of all other backups.
            keys_by_backup = {backup_id: indexes.keys_of(backup_id) for backup_id in entries}
            holders = retention.last_holders(keys_by_backup, needed)

        reasons = dict.fromkeys(indexes.unreadable, "this version cannot read it")
        for backup_id, data in holders.items():
            reasons[backup_id] = f"it is the last with {data}"
        return reasons


class _Indexes:
    """Reads what backups contain, and fetches each index at most once.

    Attributes:
        unreadable: the IDs of the backups that turned out to be damaged or of a later format.
    """

    def __init__(self, repository: Repository, entries: Mapping[str, Entry]) -> None:
        self._repository = repository
        self._entries = entries
        self._keys: dict[str, set[Key]] = {}
        self.unreadable: list[str] = []

    def keys_of(self, backup_id: str) -> set[Key]:
        """Return what a backup contains, or nothing if it is unreadable."""
        if backup_id not in self._keys:
            try:
                backup = Backup.read(self._repository, self._entries[backup_id])
                self._keys[backup_id] = retention.keys_of(backup.parts())
                self._keys[backup_id] -= retention.without_files(backup.items())
            except DataError:
                self.unreadable.append(backup_id)
                self._keys[backup_id] = set()
        return self._keys[backup_id]

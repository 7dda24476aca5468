"""The step that deletes old backups."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from functools import cache
from itertools import takewhile

from provision.cluster.act.steps import Action
from provision.cluster.survey.changes import Effect
from provision.data import contents, observe
from provision.data.contents import Backup, Entry, tagged
from provision.data.inventory.retention import Key, keys_of, last_holders, unprotected
from provision.data.snapshot import Snapshot
from provision.data.steps.saving import BackupRun
from provision.errors import DataError
from provision.terminal import clean


@dataclass(frozen=True)
class Expire(Action[BackupRun]):
    """Let restic choose among this cluster's backups, then delete the parts that none names.

    Parameters:
        keep: maps restic's periods, such as ``daily``, to numbers.
    """

    keep: Mapping[str, int]
    snapshot: Snapshot = field(repr=False)

    def describe(self) -> str:
        rules = " ".join(f"--keep-{period}={count}" for period, count in self.keep.items())
        return f"delete old backups: {rules}"

    def effects(self) -> list[Effect]:
        return [Effect("delete", "backups", "that no --keep option keeps")]

    def run(self, backup: BackupRun) -> None:
        if backup.failures:  # An old backup may be the last one with the missing data.
            return
        repository, progress = backup.repository, backup.operation.progress
        rows = repository.snapshots(backup.cluster_tag)
        entries = {row["id"]: Entry.of(row) for row in rows if contents.BACKUP in row["tags"]}
        expired = set(repository.expired([contents.COMPLETE, backup.cluster_tag], self.keep))
        # Incomplete backups take no place of a complete one, and expire with the one before them.
        expired |= {*takewhile(lambda i: i in expired or not entries[i].is_complete, entries)}
        # After a clock was wrong, the new backup may not be the latest.
        expired = {i for i in expired & entries.keys() if entries[i].id != backup.identity}
        for identity, reason in self._needed(backup, entries, expired).items():
            if identity in expired:
                expired.remove(identity)
                progress(clean(f"note: kept {entries[identity]}, because {reason}"))
        runs = [tagged(row, "run") for row in rows if row["id"] in entries.keys() - expired]
        parts = [r["id"] for r in rows if r["id"] not in entries and tagged(r, "run") not in runs]
        for identities in filter(None, (sorted(expired), parts)):  # No index may outlast a part.
            repository.run("forget", *identities)
        for identity in (identity for identity in entries if identity in expired):
            progress(f"deleted {entries[identity]}")
        repository.run("prune")

    def _needed(
        self, backup: BackupRun, entries: Mapping[str, Entry], expired: Collection[str]
    ) -> dict[str, str]:
        @cache
        def keys(identity: str) -> set[Key]:
            try:
                return keys_of(Backup.read(backup.repository, entries[identity]).parts())
            except DataError:
                reasons[identity] = "this version cannot read it"
                return set()

        reasons, saved = dict[str, str](), keys_of(backup.parts)
        earlier = {key for identity in expired for key in keys(identity) - saved}
        sources = {source for node, source in earlier if node}
        snapshot = observe.with_copies(backup.operation, self.snapshot, sources)
        needed = unprotected(snapshot, earlier, saved)
        holders = last_holders({identity: keys(identity) for identity in entries if needed}, needed)
        return reasons | {i: f"it is the last with {source}" for i, source in holders.items()}

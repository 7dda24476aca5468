"""Remember a cluster's last complete backup."""

from __future__ import annotations

import json
from contextlib import suppress
from dataclasses import asdict, dataclass
from datetime import UTC, datetime

from provision.machines.store import ClusterStore
from provision.terminal import quantity

_LAST_BACKUP = "last-backup.json"


@dataclass(frozen=True, slots=True)
class LastBackup:
    """The time (ISO 8601) and the place of the last backup that this workspace has taken."""

    time: str
    repository: str

    @classmethod
    def read(cls, store: ClusterStore) -> LastBackup | None:
        with suppress(OSError, ValueError, TypeError, KeyError):
            fields = json.loads((store.directory / _LAST_BACKUP).read_bytes())
            return cls(datetime.fromisoformat(fields["time"]).isoformat(), fields["repository"])
        return None

    @staticmethod
    def forget(store: ClusterStore) -> None:
        (store.directory / _LAST_BACKUP).unlink(missing_ok=True)

    def write(self, store: ClusterStore) -> None:
        store.write_file(store.directory / _LAST_BACKUP, json.dumps(asdict(self)))

    def __str__(self) -> str:
        minutes = max(
            0, int((datetime.now(UTC) - datetime.fromisoformat(self.time)).total_seconds() // 60)
        )
        length, unit = (
            (1440, "day") if minutes >= 2880 else (60, "hour") if minutes >= 120 else (1, "minute")
        )
        return f"{quantity(minutes // length, unit)} ago, in {self.repository}"

"""The format of a cluster's backup, which docs/reference/formats.md describes.

Each archive of data or images is a restic snapshot of its own. ``cluster.zip`` is stored last and
names them, so an interrupted backup does not count.
"""

from __future__ import annotations

import io
import json
import zipfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import IO, Any

from provision.data.restic import Repository
from provision.errors import DataError, UsageError
from provision.machines.store import ClusterStore

FORMAT = 1
INDEX, MANIFEST, SWARM, CONSUL = "cluster.zip", "backup.json", "swarm.tar.gz", "consul.snap"
STATE = "state/"
"""The folder in the index with the files of the cluster's directory."""

BACKUP, PART, COMPLETE = "provision", "provision-part", "complete"
"""The tags of indexes, of parts, and of the indexes of backups that lack nothing."""


@dataclass(frozen=True, slots=True)
class Part:
    """A file in a snapshot of its own.

    Parameters:
        kind: ``data``, ``dump`` or ``images``.
        paths: the path in the archive for each volume and folder.
        labels: the labels of each volume.
        services: the volumes and folders of each service.
    """

    kind: str
    name: str
    node: str
    snapshot: str = ""
    paths: Mapping[str, str] = field(default_factory=dict)
    labels: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    services: Mapping[str, Sequence[str]] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Entry:
    """A backup as the repository lists it."""

    id: str
    time: str
    cluster: str
    cluster_id: str
    services: Sequence[str]
    is_complete: bool

    def __str__(self) -> str:
        return f"backup {self.id} of cluster {self.cluster}, taken {self.time}"


def tagged(row: Mapping[str, Any], key: str) -> list[str]:
    """Return the values of a snapshot's tags KEY=VALUE."""
    return [tag.partition("=")[2] for tag in row.get("tags") or () if tag.startswith(f"{key}=")]


def entries(repository: Repository) -> list[Entry]:
    """Return the backups, the oldest first."""
    return [
        Entry(
            row["id"][:8],
            datetime.fromisoformat(row["time"]).astimezone(UTC).isoformat(timespec="seconds"),
            row["hostname"],
            "".join(tagged(row, "cluster")),
            tagged(row, "service"),
            COMPLETE in row["tags"],
        )
        for row in repository.snapshots(BACKUP)
    ]


@dataclass(frozen=True, slots=True)
class Backup:
    """A backup whose index has been read."""

    repository: Repository
    entry: Entry
    index: zipfile.ZipFile
    manifest: Mapping[str, Any]

    @classmethod
    def open(
        cls,
        repository: Repository,
        store: ClusterStore,
        named: str | None,
        service: str | None = None,
    ) -> Backup:
        """Open the named backup, or the cluster's latest one that has a service's data."""
        listed = entries(repository)
        hint = f"run `provision cluster backups -r {repository}`, and name one with --backup"
        matches = [
            entry
            for entry in listed
            if (entry.id == named[:8] if named else entry.cluster == store.name)
            and (service is None or service in entry.services)
        ]
        if not matches:
            saved = sorted({name for entry in listed for name in entry.services})
            if service and saved and service not in saved:
                hint = f"use one of: {', '.join(saved)}"
            subject = named or f"of cluster '{store.name}'"
            raise UsageError(
                f"{repository} has no backup {subject}"
                + (f" with data of service {service}" if service else ""),
                hint=hint,
            )
        matches = [e for e in matches if e.cluster_id == store.read_identity()] or matches
        if not (named or service or matches[-1].is_complete):
            raise UsageError(
                f"the latest {matches[-1]}, is incomplete",
                hint=hint,
            )
        content = io.BytesIO()
        repository.fetch(matches[-1].id, INDEX, content)
        try:
            index = zipfile.ZipFile(content)
            manifest = json.loads(index.read(MANIFEST))
        except (zipfile.BadZipFile, KeyError, ValueError) as error:
            raise DataError(
                f"{matches[-1]} is damaged: {error}", hint="choose another one with --backup"
            ) from error
        if manifest["format"] > FORMAT:
            raise DataError(
                f"{matches[-1]} was written by a later version: format {manifest['format']}",
                hint="upgrade provision",
            )
        return cls(repository, matches[-1], index, manifest)

    def parts(self, kind: str) -> list[Part]:
        return [Part(**fields) for fields in self.manifest["parts"] if fields["kind"] == kind]

    def fetch(self, part: Part, target: IO[bytes]) -> None:
        self.repository.fetch(part.snapshot, part.name, target)

"""The format of a cluster's backup, which docs/reference/formats.md describes.

Each archive of data or images is a restic snapshot of its own. ``cluster.zip`` is stored last and
names them, so an interrupted backup does not count.
"""

import io
import json
import zipfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from typing import IO, Any

from provision.data.restic import Repository
from provision.errors import DataError, UsageError
from provision.machines.store import ClusterStore
from provision.notices import Notice

FORMAT = 2
INDEX, MANIFEST, SWARM, CONSUL = "cluster.zip", "backup.json", "swarm.tar.gz", "consul.snap"
STATE = "state/"
"""The folder in the index with the files of the cluster's directory."""

DUMP = "provision.dump"
"""The label of a service with a command whose output is stored too."""

BACKUP, PART, COMPLETE = "provision", "provision-part", "complete"
"""The tags of indexes, of parts, and of the indexes of backups in which nothing is missing."""

NOT_SAVED = "not-saved"
"""The key of an index's tag with the number of its items whose result is "not saved"."""

_CLOCK_TOLERANCE = timedelta(minutes=10)


class Result(StrEnum):
    """``UNPROTECTED`` may be a user's data, unlike ``SKIPPED``, but no backup can or need copy it.

    A ``MISSING`` item should have been copied, so an earlier backup may have it.
    """

    SAVED = "saved"
    DISPOSABLE = "disposable"
    SKIPPED = "skipped"
    OUTDATED = "outdated"
    UNPROTECTED = "not saved"
    MISSING = "missing"


@dataclass(frozen=True, slots=True)
class Item:
    """A row of a backup's table. ``users`` maps services and containers to whether they write."""

    kind: str
    name: str
    node: str
    users: Mapping[str, bool]
    result: Result
    reason: str = ""

    @property
    def is_read_only(self) -> bool:
        return bool(self.users) and not any(self.users.values())

    @property
    def is_gap(self) -> bool:
        """Return whether its backup is incomplete without it.

        Backups of 0.8.0 and earlier may have such an item although they are tagged as complete.
        """
        if self.result != Result.UNPROTECTED:
            return self.result == Result.MISSING
        return any(self.users.values()) or self.kind in ("node", "dump")

    def __str__(self) -> str:
        users = f" of {', '.join(self.users)}" if self.users else ""
        return f"{self.kind} {self.name}{users}{self.node and f' on {self.node}'}"


def left_out(items: Iterable[Item]) -> list[str]:
    """Return a line for each item whose result is "not saved"."""
    return [f"{item}: {item.reason}" for item in items if item.result == Result.UNPROTECTED]


def kind_of(source: str) -> str:
    return "folder" if source.startswith("/") else "volume"


@dataclass(frozen=True, slots=True)
class Part:
    """A file in a snapshot of its own.

    Parameters:
        kind: ``data``, ``dump`` or ``images``.
        paths: the path in the archive for each volume and folder.
        labels: the labels of each volume.
        services: the volumes and folders of each service.
        homes: those of the services that had their home on the node.
        read_only: those to which no service wrote.
        images: the digest from ``content_of`` for each image.
    """

    kind: str
    name: str
    node: str
    snapshot: str = ""
    paths: Mapping[str, str] = field(default_factory=dict)
    labels: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    services: Mapping[str, Sequence[str]] = field(default_factory=dict)
    homes: Mapping[str, Sequence[str]] = field(default_factory=dict)
    read_only: Sequence[str] = ()
    images: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Entry:
    """A backup as the repository lists it.

    Parameters:
        time: when its first copy began, so it has all earlier writes. For 0.5.0, when it ended.
        is_complete: nothing is missing. It may still have left out something that nothing writes.
        not_saved: the number of such items, or None for a backup of 0.6.0 or earlier.
    """

    id: str
    time: str
    cluster: str
    cluster_id: str
    services: Sequence[str]
    is_complete: bool
    not_saved: int | None = None

    @classmethod
    def of(cls, row: Mapping[str, Any]) -> Entry:
        time = next(iter(tagged(row, "started")), row["time"])
        return cls(
            row["id"][:8],
            datetime.fromisoformat(time).astimezone(UTC).isoformat(timespec="seconds"),
            row["hostname"],
            "".join(tagged(row, "cluster")),
            tagged(row, "service"),
            COMPLETE in row["tags"],
            next(map(int, filter(str.isdecimal, tagged(row, NOT_SAVED))), None),
        )

    @property
    def is_in_future(self) -> bool:
        """Return whether its date shows that a clock is wrong: this machine's, or its author's."""
        return datetime.fromisoformat(self.time) > datetime.now(UTC) + _CLOCK_TOLERANCE

    def __str__(self) -> str:
        return f"backup {self.id} of cluster {self.cluster}, taken {self.time}"


def tagged(row: Mapping[str, Any], key: str) -> list[str]:
    """Return the values of a snapshot's tags KEY=VALUE."""
    return [tag.partition("=")[2] for tag in row.get("tags") or () if tag.startswith(f"{key}=")]


def entries(repository: Repository) -> list[Entry]:
    """Return the backups, the oldest first."""
    return list(map(Entry.of, repository.snapshots(BACKUP)))


def candidates(repository: Repository, store: ClusterStore, named: str | None) -> list[Entry]:
    """Return the named backup, or the cluster's: its own before a namesake's, the latest first.

    Raises:
        UsageError: there is none.
    """
    matches = [
        entry
        for entry in reversed(entries(repository))
        if (entry.id == named[:8] if named else entry.cluster == store.name)
    ]
    if not matches:
        subject = named or f"of cluster '{store.name}'"
        raise UsageError(f"{repository} has no backup {subject}", hint=_choice(repository))
    identity = store.read_identity()
    matches.sort(key=lambda entry: entry.cluster_id != identity)
    if not named and matches[0].is_in_future:
        _warn_of_future(repository, matches)
    return matches


def _warn_of_future(repository: Repository, latest_first: Sequence[Entry]) -> None:
    """Name the rival of a backup from the future. Up to 0.7.0, backups recorded no order."""
    if rival := next((entry for entry in latest_first if not entry.is_in_future), None):
        repository.progress(
            Notice.warning(
                f"{latest_first[0]}, is dated in the future; unless this machine's clock is "
                f"behind, `--backup {rival.id}` may be newer"
            )
        )


def _choice(repository: Repository) -> str:
    return f"run `provision cluster backups -r {repository}`, and name one with --backup"


def _from_format_1(part: dict[str, Any]) -> dict[str, Any]:
    """Return a part of today. Format 1 saved only homes, and listed no folder inside another."""
    inner = {
        source: path + source.removeprefix(outer)
        for outer, path in part["paths"].items()
        for data in part["services"].values()
        for source in data
        if source.startswith(f"{outer}/")
    }
    return {**part, "paths": {**part["paths"], **inner}, "homes": part["services"]}


def _items(part: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
    for name in part["paths"] or [part["name"]]:
        kind = kind_of(name) if part["paths"] else part["kind"].removesuffix("s")
        users = {service: True for service, data in part["services"].items() if name in data}
        yield asdict(Item(kind, name, part["node"], users, Result.SAVED))


@dataclass(frozen=True, slots=True)
class Backup:
    """A backup whose index has been read."""

    repository: Repository
    entry: Entry
    index: zipfile.ZipFile
    manifest: Mapping[str, Any]

    @classmethod
    def open(cls, repository: Repository, store: ClusterStore, named: str | None) -> Backup:
        """Open the named backup, or the cluster's latest one."""
        backup = cls.read(repository, candidates(repository, store, named)[0])
        if not (named or backup.entry.is_complete or backup.manifest.get("can_rebuild")):
            raise UsageError(f"the latest {backup.entry}, is incomplete", hint=_choice(repository))
        return backup

    @classmethod
    def read(cls, repository: Repository, entry: Entry) -> Backup:
        """Read a backup's index. Raises DataError if it is damaged or of a later format."""
        content = io.BytesIO()
        repository.fetch(entry.id, INDEX, content)
        try:
            index = zipfile.ZipFile(content)
            manifest = json.loads(index.read(MANIFEST))
        except (zipfile.BadZipFile, KeyError, ValueError) as error:
            raise DataError(
                f"{entry} is damaged: {error}", hint="choose another one with --backup"
            ) from error
        if manifest["format"] > FORMAT:
            raise DataError(
                f"{entry} was written by a later version: format {manifest['format']}",
                hint="upgrade provision",
            )
        if manifest["format"] == 1:
            manifest["parts"] = list(map(_from_format_1, manifest["parts"]))
            manifest["items"] = [item for part in manifest["parts"] for item in _items(part)]
        return cls(repository, entry, index, manifest)

    def items(self) -> list[Item]:
        return [Item(**fields) for fields in self.manifest["items"]]

    def not_saved(self) -> list[str]:
        """Return a line for each thing that the backup has not tried to copy."""
        if self.manifest["format"] == 1:  # It has no record of its warnings.
            return ["any data of global services and of several replicas: 0.5.0 did not save it"]
        return left_out(self.items())

    def gaps(self) -> list[str]:
        """Return a line for each thing that a backup needs to be complete, and this one lacks."""
        unsaved = left_out(item for item in self.items() if item.is_gap)
        return list(dict.fromkeys([*self.manifest["missing"], *unsaved]))

    def parts(self, kind: str = "") -> list[Part]:
        return [Part(**fields) for fields in self.manifest["parts"] if kind in ("", fields["kind"])]

    def fetch(self, part: Part, target: IO[bytes]) -> None:
        self.repository.fetch(part.snapshot, part.name, target)

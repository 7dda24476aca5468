"""The copy of a node's volumes and folders that stays on this machine while the node is replaced.

The folder ``replacing/NODE`` in the cluster's directory has archives and ``record.json``. From the
destruction of the old machine until the data is on the new one, this is its only copy.
"""

import dataclasses
import json
import shutil
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from provision import whole_file
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.errors import DataError
from provision.machines.store import ClusterStore

FORMAT = 2
"""A record without a number has format 1, with an archive per volume and no ``sources``."""

_RECORD = "record.json"


@dataclass(frozen=True, slots=True)
class Source:
    """A volume or folder: its real path, the bytes that it adds, and the tokens of its homes."""

    path: str
    size: int
    tokens: Sequence[str] = ()


@dataclass(slots=True)
class SavedVolumes:
    """The progress of a node's replacement.

    Parameters:
        mark: the path of a file that only the old machine has.
        parts: the parts, ``consul`` and ``swarm``, that the new machine has to join.
        stopped: the IDs of the containers that were stopped for the copy.
        volumes: the arguments with which the Engine creates each volume. It stays empty until the
            whole copy is verified.
        archives: the SHA-256 of each file in the folder.
        has_new_machine: whether the old machine is known to be destroyed.
        sources: the volumes and folders whose files are copied.
        has_room: whether they fit on the new machine. Later, an interrupted copy uses that room.
    """

    folder: Path
    mark: str
    parts: list[str]
    stopped: list[str] = field(default_factory=list)
    volumes: list[dict[str, Any]] = field(default_factory=list)
    archives: dict[str, str] = field(default_factory=dict)
    has_new_machine: bool = False
    sources: dict[str, Source] = field(default_factory=dict)
    has_room: bool = False

    @property
    def node(self) -> str:
        return self.folder.name

    @property
    def is_pending(self) -> bool:
        """Return whether there is a complete copy that is not on the new machine yet."""
        return bool(self.volumes or self.archives)

    @property
    def names(self) -> list[str]:
        """Return the volumes and folders whose files are in the copy."""
        return list(self.sources) if self.archives else []

    def write(self, keep: Collection[str] = ()) -> None:
        """Save the record, and delete the files that neither it nor ``keep`` lists."""
        fields = {"format": FORMAT, **dataclasses.asdict(self)}
        del fields["folder"]
        self.folder.parent.mkdir(mode=0o700, exist_ok=True)
        self.folder.mkdir(mode=0o700, exist_ok=True)
        whole_file.write(self.folder / _RECORD, json.dumps(fields, indent=2), durable=True)
        for file in self.folder.iterdir():
            if file.name not in (_RECORD, *self.archives, *keep):
                file.unlink()

    def remove(self) -> None:
        (self.folder / _RECORD).unlink(missing_ok=True)
        shutil.rmtree(self.folder, ignore_errors=True)


def archive_name(volume: str) -> str:
    """Return the name of a volume's archive in format 1."""
    return f"volume-{volume}.tar"


def folder_of(store: ClusterStore, node: str) -> Path:
    return store.directory / "replacing" / node


def read(store: ClusterStore, node: str) -> SavedVolumes | None:
    """Return the unfinished replacement of a node, if there is one.

    Raises:
        DataError: its record is damaged, or has a later format.
    """
    folder = folder_of(store, node)
    try:
        fields = dict(json.loads((folder / _RECORD).read_bytes()))
        if (number := fields.pop("format", 1)) > FORMAT:
            raise DataError(
                f"{folder / _RECORD} was written by a later version: format {number}; this "
                f"version reads format {FORMAT}",
                hint=f"upgrade provision to finish the replacement of {node}",
            )
        sources = {name: Source(**row) for name, row in dict(fields.pop("sources", {})).items()}
        saved = SavedVolumes(folder, **fields, sources=sources)
        for name in (volume["Name"] for volume in saved.volumes):
            if (file := folder / archive_name(name)).name in saved.archives:
                sources[name] = Source("", file.stat().st_size if file.exists() else 0)
        return saved
    except FileNotFoundError:
        return None
    except (OSError, ValueError, TypeError, KeyError) as error:
        raise DataError(
            f"{folder / _RECORD} cannot be read: {error}",
            hint=f"move {folder} to a safe place, because its tar files may be the only copy of "
            f"the volumes of {node}",
        ) from error


def read_all(store: ClusterStore) -> list[SavedVolumes]:
    """Return all unfinished replacements."""
    folders = sorted((store.directory / "replacing").glob("*"))
    return [saved for folder in folders if (saved := read(store, folder.name))]


def of_removal(store: ClusterStore, nodes: Collection[str] | None = None) -> list[Effect]:
    """Return the saved volumes that are lost with some nodes, or with the whole cluster."""
    return [
        Effect(
            Verb.DELETE,
            Kind.FOLDER if name.startswith("/") else Kind.VOLUME,
            name,
            saved.node,
            f"`provision node replace {saved.node}` has saved it in {saved.folder}, and restores "
            "it if you run that again",
            loses_data=True,
        )
        for saved in read_all(store)
        if nodes is None or saved.node in nodes
        for name in saved.names
    ]


def discard(store: ClusterStore, node: str) -> None:
    """Delete the copy of a node that was removed from the cluster."""
    shutil.rmtree(folder_of(store, node), ignore_errors=True)

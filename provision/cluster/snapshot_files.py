"""The folders of a cluster's snapshots.

CLUSTER/snapshots/
    NAME/snapshot.json      the record, in the format that ``FORMAT`` numbers
    NAME/cluster/           a copy of the cluster's directory, with its keys and secrets
    NAME/disks/             belongs to the driver
    .unfinished-ID/         a snapshot that is being saved or removed
    .restoring              the name of the snapshot whose restore has not finished
"""

import json
import re
import secrets
import shutil
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from provision import __version__, whole_file
from provision.errors import DataError, Location, UsageError, did_you_mean
from provision.machines import state
from provision.machines.driver import SavedDisks
from provision.machines.places import VAGRANT_FOLDER
from provision.machines.store import ClusterState, ClusterStore

FORMAT = 1

_FOLDER = "snapshots"
_RECORD = "snapshot.json"
_UNFINISHED = ".unfinished-"
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")
_NOT_SAVED = (
    _FOLDER,
    "backups",
    "id",
    "links",
    "lock",
    "projects",
    "taken-over",
    "tunnels",
    VAGRANT_FOLDER,
)
"""These files describe the workspace or belong to the driver, so a restore leaves them alone."""


@dataclass(frozen=True, slots=True)
class SavedCluster:
    """A snapshot.

    Parameters:
        created: the time in ISO 8601.
        version: the release of provision that has saved it.
    """

    name: str
    folder: Path
    identity: str
    created: str
    version: str
    machines: tuple[str, ...]

    @property
    def directory(self) -> Path:
        """Return the copy of the cluster's directory."""
        return self.folder / "cluster"

    @property
    def disks(self) -> SavedDisks:
        return SavedDisks(self.identity, self.folder / "disks")


def check_name(name: str) -> None:
    """Raise UsageError if a snapshot cannot have this name."""
    if not _NAME.fullmatch(name):
        raise UsageError(
            f"{name!r} is not a valid name for a snapshot",
            hint="use at most 64 letters, digits, dots, hyphens and underscores",
        )


def names(store: ClusterStore) -> list[str]:
    folders = (store.directory / _FOLDER).glob("[!.]*")
    return sorted(folder.name for folder in folders)


def read(store: ClusterStore, name: str) -> SavedCluster:
    """Return a snapshot. Raises ProvisionError if it is missing, damaged or of a later format."""
    check_name(name)
    existing = names(store)
    if name not in existing:
        raise UsageError(
            f"cluster '{store.name}' has no snapshot '{name}'",
            hint=did_you_mean(name, existing) or "run `provision snapshot ls` to see the others",
        )
    folder = store.directory / _FOLDER / name
    try:
        record = json.loads((folder / _RECORD).read_bytes())
        if record["format"] > FORMAT:
            raise _later_format(name, folder / _RECORD)
        identity, created, version = (str(record[key]) for key in ("id", "created", "version"))
        return SavedCluster(name, folder, identity, created, version, tuple(record["machines"]))
    except (OSError, ValueError, LookupError, TypeError) as error:
        raise damaged(name, folder / _RECORD, error) from None


def read_state(store: ClusterStore, saved: SavedCluster) -> ClusterState:
    """Return the saved state. Raises DataError unless ``restore_directory`` has all it needs."""
    folder = saved.directory
    state_file = folder / store.state_file.name
    try:
        for path in filter(Path.is_file, folder.rglob("*")):
            path.read_bytes()
        (folder / store.private_key.name).stat()
        return state.load(state_file.read_text(encoding="utf-8"))
    except state.StateVersionError:
        raise _later_format(saved.name, state_file) from None
    except (OSError, ValueError) as error:
        raise damaged(saved.name, folder, error) from None


def damaged(name: str, path: Path, reason: object) -> DataError:
    return DataError(
        f"the snapshot '{name}' is damaged: {reason}",
        at=Location(str(path)),
        hint=f"run `provision snapshot rm {name}`",
    )


def _later_format(name: str, path: Path) -> DataError:
    message = f"a later version has written the snapshot '{name}'"
    return DataError(message, at=Location(str(path)), hint="upgrade provision")


def begin(store: ClusterStore, name: str, machines: tuple[str, ...]) -> SavedCluster:
    """Create an unfinished snapshot with a copy of the cluster's directory."""
    identity, now = secrets.token_hex(6), datetime.now(UTC).isoformat(timespec="seconds")
    folder = store.directory / _FOLDER / f"{_UNFINISHED}{identity}"
    saved = SavedCluster(name, folder, identity, now, __version__, machines)
    saved.disks.folder.mkdir(parents=True, mode=0o700)
    saved.directory.mkdir(mode=0o700)
    _copy(store.directory, saved.directory, _NOT_SAVED)
    record = {"format": FORMAT, "id": identity, "created": now, "version": __version__}
    whole_file.write(folder / _RECORD, json.dumps({**record, "machines": machines}), durable=True)
    return saved


def finish(store: ClusterStore, saved: SavedCluster) -> SavedCluster:
    """Give a complete snapshot its name, in place of an earlier one."""
    if saved.name in names(store):
        retire(store, saved.name)
    return replace(saved, folder=saved.folder.rename(saved.folder.with_name(saved.name)))


def retire(store: ClusterStore, name: str) -> None:
    """Turn a snapshot into an unfinished one, so that an interrupted removal leaves no half."""
    folder = store.directory / _FOLDER / name
    try:
        identity = str(json.loads((folder / _RECORD).read_bytes())["id"])
    except OSError, ValueError, LookupError, TypeError:
        identity = secrets.token_hex(6)
    folder.rename(folder.with_name(f"{_UNFINISHED}{identity}"))


def unfinished(store: ClusterStore) -> list[SavedDisks]:
    """Return the disks of snapshots that are being saved or removed."""
    folders = sorted((store.directory / _FOLDER).glob(f"{_UNFINISHED}*"))
    return [SavedDisks(f.name.removeprefix(_UNFINISHED), f / "disks") for f in folders]


def restore_directory(store: ClusterStore, saved: SavedCluster, keep: Sequence[str]) -> None:
    """Replace the cluster's files. It always has a state, so that a restore can be repeated.

    Parameters:
        keep: paths in the cluster's directory that stay as they are.
    """
    kept = [*_NOT_SAVED, *keep]
    _empty(store.directory, [store.state_file, *(store.directory / name for name in kept)])
    _copy(saved.directory, store.directory, kept)


def restoring_marker(store: ClusterStore) -> Path:
    return store.directory / _FOLDER / ".restoring"


def refuse_half_restored(store: ClusterStore) -> None:
    """Raise UsageError if a command could put empty machines in place of those of a snapshot."""
    marker = restoring_marker(store)
    if marker.exists():
        name = marker.read_text(encoding="utf-8", errors="replace")
        raise UsageError(
            f"nothing was changed, because the restore of the snapshot '{name}' is not finished",
            hint=f"run `provision snapshot restore {name}` again",
        )


def refuse_loss(store: ClusterStore) -> None:
    """Raise UsageError if snapshots exist, for a command that would remove their folder unasked."""
    if existing := " ".join(names(store)):
        raise UsageError(
            f"nothing was changed, because the cluster would lose its snapshot {existing}",
            hint=f"run `provision snapshot rm {existing}` first, or `provision down`",
        )


def _empty(folder: Path, kept: Sequence[Path]) -> None:
    for path in folder.iterdir():
        if path in kept:
            continue
        if any(path in kept_path.parents for kept_path in kept):
            _empty(path, kept)
        elif path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink()


def _copy(source: Path, target: Path, omitted: Sequence[str]) -> None:
    omitted_paths = {source / name for name in omitted}

    def omitted_in(folder: str, names: list[str]) -> list[str]:
        return [name for name in names if Path(folder, name) in omitted_paths]

    for path in source.iterdir():
        if path in omitted_paths:
            continue
        copy = target / path.name
        if path.is_dir():
            shutil.copytree(path, copy, symlinks=True, ignore=omitted_in, dirs_exist_ok=True)
        elif path.is_file():
            whole_file.write(copy, path.read_bytes(), durable=True)

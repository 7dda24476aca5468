"""`provision swarm backup`: save the swarm's state to a file.

The file is a tar.gz that can also be restored without provision. It contains ``backup.json`` and
Docker's directory ``swarm``.

https://docs.docker.com/engine/swarm/admin_guide/#back-up-the-swarm
"""

import dataclasses
import gzip
import io
import json
import tarfile
import tempfile
import zlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import count, islice
from pathlib import Path
from typing import IO, Any

from provision.access.swarm import Member, members
from provision.access.view import NoAnswer, Node
from provision.cluster.cluster import Cluster
from provision.cluster.placement.updates import update
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.swarm.state import (
    CERTIFICATE,
    DIRECTORY,
    ENCRYPTED_KEY_MARKER,
    KEY_FILE,
    MANAGER_ROLE,
    copy_from,
    parse_identity,
    read_identity,
    read_membership,
)
from provision.errors import MachineError, UsageError
from provision.inventory.vault import Vault, is_encrypted
from provision.whole_file import replacing


@dataclass(frozen=True, slots=True)
class SaveState(Step[Operation]):
    """Save a manager's state, by default in the cluster's directory, and return its metadata."""

    node: str
    file: Path | None = None
    vault: Vault | None = None

    disturbs = False  # Nothing stops, and the cluster's lock would become part of the backup.

    def describe(self) -> str:
        return f"copy the swarm's state from {self.node} to {self.file or 'the state folder'}"

    def run(self, operation: Operation, /) -> About:
        file = self.file or new_file(operation.cluster)
        about = save(operation, file, node=operation.cluster.node(self.node), vault=self.vault)
        if not self.file:
            operation.progress(f"{self.node}: saved the swarm's state in {file}")
        return about


@dataclass(frozen=True, slots=True)
class Source:
    """The manager to copy from, and whether the file for the backup exists already."""

    manager: str
    has_file: bool


def observe(operation: Operation, file: Path, name: str | None) -> Source:
    """Choose the manager, and raise the errors of ``save`` that are known in advance."""
    require_replaceable(file)
    try:
        tempfile.TemporaryFile(dir=next(filter(Path.exists, file.absolute().parents))).close()
    except OSError as error:
        raise UsageError(f"cannot write {file}: {error.strerror}") from error
    node = operation.cluster.node(name) if name else _choose_manager(operation, _members(operation))
    host = _collect_metadata(operation, node, ()).host
    if read_membership(operation, node).is_locked:
        raise UsageError(
            "the swarm cannot be saved while autolock is on, because Docker cannot restore such a "
            "backup",
            hint="run `provision swarm autolock off` first, and turn it on again afterward",
        )
    return Source(host, file.is_file())


def save(
    operation: Operation, file: Path, *, node: Node | None = None, vault: Vault | None = None
) -> About:
    """Save the state of a manager. Its containers keep running.

    Parameters:
        file: the backup. An existing file is replaced after the new backup has been checked. Only
            the owner can read it.
        node: the manager. The default is one that is not the leader.
        vault: encrypts the backup in a format that ``ansible-vault`` can decrypt.

    Raises:
        UsageError: the file cannot be written, or the node is not a manager.
        MachineError: the copy failed or is incomplete.
    """
    with replacing(file) as temporary:
        with temporary.open("w+b") as archive:
            with tempfile.TemporaryFile(dir=file.parent) as state:
                about = copy_live(operation, state, node)
                state.seek(0)
                pack(state, about, archive)
            if vault is not None:
                archive.seek(0)
                encrypted = vault.encrypt(archive.read()).encode()
                archive.seek(0)
                archive.truncate()
                archive.write(encrypted)
        return describe(read_backup(temporary, vault))


def copy_live(operation: Operation, state: IO[bytes], node: Node | None = None) -> About:
    """Copy a manager's state for ``pack``, without a restart of its Engine."""
    swarm_members = _members(operation)
    manager = node or _choose_manager(operation, swarm_members)
    about = _collect_metadata(operation, manager, swarm_members)
    if swarm_members:
        # A restore drops the entries that the log does not show as committed, and Raft writes that
        # fact to the disk only with the next entry. This update is one, and changes nothing.
        with suppress(NoAnswer):  # The state of a swarm that accepts no writes is saved as it is.
            update(operation.view.engine(manager, "write to the swarm"), "nodes", about.node, dict)
    copy_from(operation, manager, state)
    return about


def new_file(cluster: Cluster, subject: str = "swarm", suffix: str = "tar.gz") -> Path:
    """Return an unused path in the cluster's directory, for a backup before a risky change."""
    stem = cluster.store.directory / "backups" / f"{subject}-{datetime.now(UTC):%Y%m%dT%H%M%SZ}"
    files = (Path(f"{stem}-{n}.{suffix}" if n > 1 else f"{stem}.{suffix}") for n in count(1))
    return next(file for file in files if not file.exists())


def _members(operation: Operation) -> list[Member]:
    """Return the swarm's nodes, or an empty list if there is no quorum."""
    for manager in operation.view.managers:
        with suppress(NoAnswer):
            return members(operation.view, manager)
    return []


def _choose_manager(operation: Operation, swarm_members: Sequence[Member]) -> Node:
    """Return a manager, preferably one that is not the leader."""
    reachable = {m.name: m for m in swarm_members if m.reachability == "reachable"}
    candidates = [node for node in operation.view.nodes if node.name in reachable]
    if not candidates:
        raise MachineError(
            "no manager of the swarm answers",
            hint="run `provision status` to see why, or `provision recover swarm` if the quorum is "
            "permanently lost",
        )
    return min(candidates, key=lambda node: reachable[node.name].leader)


def _collect_metadata(operation: Operation, node: Node, swarm_members: Sequence[Member]) -> About:
    info = operation.view.engine(node, "ask its Docker Engine").get("/info")
    identity = read_identity(operation, node, info["DockerRootDir"])
    if identity is None or identity.role != MANAGER_ROLE:
        raise UsageError(
            f"{node.name} is not a manager of a swarm",
            hint="choose a manager, because only managers have the swarm's state",
        )
    return About(
        cluster=operation.cluster.name,
        swarm=identity.swarm,
        node=identity.node,
        host=node.name,
        address=str((info.get("Swarm") or {}).get("NodeAddr") or node.address),
        engine=str(info.get("ServerVersion")),
        taken=datetime.now(UTC).isoformat(timespec="seconds"),
        nodes=sorted(member.name for member in swarm_members),
        running=True,
    )


_GZIP_MAGIC = b"\x1f\x8b"
_HEADER_SIZE = 64

FORMAT = 1
"""The format of backups. A backup without a number has format 1."""

_METADATA_FILE = "backup.json"
_CERTIFICATE = f"{DIRECTORY}/{CERTIFICATE}"
_KEY = f"{DIRECTORY}/{KEY_FILE}"
_REQUIRED_FILES = (_CERTIFICATE, _KEY, "swarm/certificates/swarm-root-ca.crt")
_RAFT_LOG_FOLDER = "swarm/raft/wal-v3-encrypted/"


@dataclass(frozen=True, slots=True)
class About:
    """The metadata of a backup.

    Parameters:
        cluster: the name of the cluster.
        swarm, node: the IDs of the swarm and the manager.
        host: the host name of the manager.
        address: the address of the manager.
        engine: the version of its Docker Engine.
        taken: the time of the backup in UTC, as ISO 8601.
        locked: whether the state can only be used with the unlock key.
        running: whether the Engine ran during the backup.
        nodes: the host names of all nodes of the swarm.
        expires: the expiration date of the manager's certificate, as ISO 8601.
    """

    cluster: str
    swarm: str
    node: str
    host: str
    address: str
    engine: str
    taken: str
    nodes: Sequence[str] = ()
    running: bool = False
    locked: bool = False
    expires: str = ""

    @property
    def has_expired(self) -> bool:
        return datetime.fromisoformat(self.expires) < datetime.now(UTC)

    def lines(self) -> list[str]:
        """Return a description for the user."""
        return [
            f"swarm        {self.swarm}",
            f"manager      {self.host} at {self.address} ({self.node}), Docker {self.engine}",
            f"taken        {self.taken}",
            f"nodes        {', '.join(self.nodes) or 'unknown'}",
            f"certificate  valid until {self.expires}",
            f"unlock key   {'required, because autolock is on' if self.locked else 'none'}",
        ]


def pack(state: IO[bytes], about: About, target: IO[bytes]) -> None:
    """Write a backup.

    Parameters:
        state: a tar.gz with the swarm directory of a node.

    Raises:
        MachineError: the archive is damaged.
    """
    try:
        with (
            _open_verified(state) as source,
            tarfile.open(fileobj=target, mode="w:gz", compresslevel=6) as archive,
        ):
            fields = {"format": FORMAT, **dataclasses.asdict(about)}
            description = json.dumps(fields, indent=2).encode()
            entry = tarfile.TarInfo(_METADATA_FILE)
            entry.size, entry.mode = len(description), 0o600
            archive.addfile(entry, io.BytesIO(description))
            for member in source:
                _require_state_path(member)
                content = source.extractfile(member) if member.isreg() else None
                if member.issparse():  # tarfile can only read such entries.
                    member.type = tarfile.REGTYPE
                archive.addfile(member, content)
    except (tarfile.TarError, OSError, EOFError, zlib.error) as error:
        raise MachineError(f"the archive from the node is damaged: {error}") from error


def require_replaceable(file: Path) -> None:
    """Raise UsageError if a backup would replace a file of another kind, such as its password."""
    start = b""
    if file.is_file():
        with suppress(OSError), file.open("rb") as stream:  # Writing reports other problems.
            start = stream.read(_HEADER_SIZE)
    is_backup = is_encrypted(start) or start.startswith(_GZIP_MAGIC)
    if start and not is_backup:
        raise UsageError(
            f"nothing was saved, because {file} exists and is no backup",
            hint="choose another name, or delete that file",
        )


def read_backup(file: Path, vault: Vault | None = None) -> bytes:
    """Return the archive in a backup file, and decrypt it if necessary.

    Raises:
        UsageError: the file cannot be read.
        DataError: no password decrypts the file.
    """
    try:
        content = file.read_bytes()
    except OSError as error:
        raise UsageError(f"cannot read {file}: {error.strerror}") from error
    if not is_encrypted(content):
        return content
    return (vault or Vault({})).decrypt_bytes(content)


def describe(archive: bytes) -> About:
    """Verify a whole backup, and return its metadata.

    Raises:
        UsageError: the file is a Consul snapshot.
        MachineError: the backup is damaged or incomplete, or it is another kind of file.
    """
    if _is_consul_snapshot(archive):
        raise UsageError(
            "this is a Consul snapshot, not a backup of the swarm",
            hint="run `provision consul restore FILE` to restore Consul, or use a file that "
            "`provision swarm backup` has created",
        )
    names, contents = _read_archive(archive)
    if _METADATA_FILE not in contents:
        raise MachineError(
            "`provision swarm backup` did not create this file",
            hint="follow https://docs.docker.com/engine/swarm/admin_guide/#restore-from-a-backup "
            "to restore a backup that was created manually",
        )
    missing = [name for name in _REQUIRED_FILES if name not in contents]
    if not any(name.startswith(_RAFT_LOG_FOLDER) and name.endswith(".wal") for name in names):
        missing.append(f"{_RAFT_LOG_FOLDER}*.wal")
    if missing:
        raise MachineError(f"the backup is incomplete: it lacks {', '.join(missing)}")
    about = _parse_metadata(contents[_METADATA_FILE])
    identity = parse_identity(contents[_CERTIFICATE])
    if (identity.swarm, identity.node, identity.role) != (about.swarm, about.node, MANAGER_ROLE):
        raise MachineError(
            f"the backup describes manager {about.node} of swarm {about.swarm}, but contains "
            f"the certificate of {identity.role} {identity.node} of {identity.swarm}"
        )
    return dataclasses.replace(
        about,
        locked=ENCRYPTED_KEY_MARKER.encode() in contents[_KEY],
        nodes=tuple(about.nodes),
        expires=identity.expires.isoformat(timespec="seconds"),
    )


def _is_consul_snapshot(archive: bytes) -> bool:
    """Return whether an archive begins with the files that `consul snapshot save` writes."""
    with (
        suppress(tarfile.TarError, OSError, EOFError, zlib.error),
        tarfile.open(fileobj=io.BytesIO(archive), mode="r|gz") as tar,
    ):
        return [member.name for member in islice(tar, 2)] == ["meta.json", "state.bin"]
    return False


def _parse_metadata(text: bytes) -> About:
    names = {field.name for field in dataclasses.fields(About)}
    try:
        fields: dict[str, Any] = json.loads(text)
        if fields.get("format", 1) > FORMAT:
            raise MachineError(
                f"the backup was written by a later version: format {fields['format']}; this "
                f"version reads format {FORMAT}",
                hint="upgrade provision",
            )
        return About(**{key: value for key, value in fields.items() if key in names})
    except (ValueError, TypeError, AttributeError) as error:
        raise MachineError(
            f"the file {_METADATA_FILE} in the backup is not valid: {error}"
        ) from error


@contextmanager
def _open_verified(file: IO[bytes]) -> Iterator[tarfile.TarFile]:
    """Open a tar.gz for sequential reading, and verify its checksum at the end."""
    with gzip.GzipFile(fileobj=file, mode="rb") as stream:
        with tarfile.open(fileobj=stream, mode="r|") as tar:
            yield tar
        while stream.read(1 << 20):  # The checksum is at the end.
            pass


def _require_state_path(member: tarfile.TarInfo) -> None:
    """Refuse paths outside the swarm's directory, which a compromised manager could add."""
    parts = member.name.rstrip("/").split("/")
    if parts[0] != DIRECTORY or ".." in parts or not (member.isreg() or member.isdir()):
        raise MachineError(
            f"the archive contains '{member.name}', which does not belong to the swarm's state",
            hint="use a file that `provision swarm backup` has created; if this is one, check the "
            "manager that it is from, because that may be compromised",
        )


def _read_archive(archive: bytes) -> tuple[list[str], dict[str, bytes]]:
    """Read a whole archive. Return the names of all files, and the contents of required ones."""
    names: list[str] = []
    contents: dict[str, bytes] = {}
    try:
        with _open_verified(io.BytesIO(archive)) as tar:
            for member in tar:
                names.append(member.name)
                if member.name != _METADATA_FILE:
                    _require_state_path(member)
                is_required = member.name in (_METADATA_FILE, *_REQUIRED_FILES)
                if is_required and member.size and (file := tar.extractfile(member)):
                    contents[member.name] = file.read()
                if member.name == _METADATA_FILE:
                    # A later format may have other files, which must not count as damage.
                    _parse_metadata(contents.get(_METADATA_FILE, b""))
    except (tarfile.TarError, OSError, EOFError, zlib.error) as error:
        raise MachineError(f"the backup is damaged: {error}") from error
    return names, contents

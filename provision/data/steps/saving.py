"""The steps of a backup. If a node fails in one, the others still run."""

import json
import os
import secrets
import stat
import tempfile
import zipfile
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import IO, Any

from provision.access.view import NoAnswer
from provision.cluster.connections import node_ssh
from provision.cluster.consul import backup as consul_backup
from provision.cluster.images.export import export
from provision.cluster.nodes.data import archives, last_backup
from provision.cluster.steps.operation import SwarmOperation
from provision.cluster.steps.step import Step
from provision.cluster.swarm import backup as swarm_backup
from provision.data import contents
from provision.data.contents import Item, Part, Result
from provision.data.dumps import BrokenPipeline, Dump
from provision.data.restic import EmptyInput, Repository, RepositoryError, tags_to_follow
from provision.data.snapshot import Image
from provision.errors import MachineError
from provision.notices import Notice
from provision.terminal import clean

_FILES = ("state.json", "id_ed25519", "id_ed25519.pub")
_FOLDERS = (
    "group_vars",
    "host_vars",
    "tls",
    "consul",
    "grants",
    "registry",
    "software",
    "examples",
)


@dataclass
class BackupRun:
    """One backup, and what its steps have achieved.

    Attributes:
        missing: the data and images that it lacks, each with the reason.
        other_gaps: the same for dumps and for a swarm's state that Docker cannot restore. No
            earlier backup would give a better rebuild for lack of these.
        identity: its ID, once its index is stored.
        dump_timeout: seconds after which a dump is ended, or None.
        earlier: restic's rows of this cluster's earlier backups, the oldest first.
    """

    operation: SwarmOperation
    repository: Repository
    token: str = field(default_factory=lambda: secrets.token_hex(8))
    parts: list[Part] = field(default_factory=list)
    missing: list[str] = field(default_factory=list)
    other_gaps: list[str] = field(default_factory=list)
    identity: str = ""
    started: datetime | None = None
    dump_timeout: float | None = None
    earlier: Sequence[Mapping[str, Any]] = ()

    @property
    def cluster_tag(self) -> str:
        return f"cluster={self.operation.cluster.store.read_identity()}"

    @property
    def failures(self) -> list[str]:
        return [*self.missing, *self.other_gaps]

    def store(self, name: str, tags: Sequence[str], source: Any) -> str:
        self.started = self.started or datetime.now(UTC)
        tags = [*tags, self.cluster_tag, f"run={self.token}", f"started={self.started.isoformat()}"]
        return self.repository.store(name, self.operation.cluster.name, tags, source)

    def add(self, part: Part, write: Callable[[IO[bytes]], object]) -> MachineError | None:
        """Store a part, and return the error if its node has failed."""
        try:
            snapshot = self.store(part.name, [contents.PART], write)
        except EmptyInput:
            return MachineError("it printed nothing")
        except RepositoryError:
            raise
        except MachineError as error:
            return error if error.message else MachineError("it failed without a message")
        self.parts.append(replace(part, snapshot=snapshot))
        return None

    def announce(self, step: Step[BackupRun]) -> None:
        self.operation.progress(clean(step.describe().replace("save", "saving", 1)))


@dataclass(frozen=True)
class CreateRepository(Step[BackupRun]):
    place: str

    def describe(self) -> str:
        return f"create the repository {self.place}"

    def run(self, backup: BackupRun) -> None:
        backup.repository.run("init")
        backup.operation.progress(Notice.note(f"created the repository {self.place}"))


@dataclass(frozen=True)
class SaveData(Step[BackupRun]):
    """Save sources of one node as they are at one moment, under the names in ``part``.

    Parameters:
        may_be_busy: only warn if the host keeps writing to them, as to logs that a service reads.
    """

    part: Part
    sources: Sequence[str]
    may_be_busy: bool

    def describe(self) -> str:
        return f"save {self._subject()}"

    def _subject(self) -> str:
        paths = ", ".join(self.part.paths)
        users = ", ".join(self.part.services)
        if users:
            return f"{paths} of {users} on {self.part.node}"
        return f"{paths} on {self.part.node}"

    def run(self, backup: BackupRun) -> None:
        backup.announce(self)
        operation, node = backup.operation, self.part.node
        pack = partial(
            archives.pack, operation.cluster, node, self.sources, progress=operation.progress
        )
        if error := backup.add(self.part, pack):
            line = f"{self._subject()}: {error.message}"
            is_busy = isinstance(error, node_ssh.ProgramFailed) and error.code == os.EX_TEMPFAIL
            if self.may_be_busy and is_busy:
                operation.progress(clean(Notice.warning(f"not saved: {line}")))
            else:
                backup.missing.append(line)


@dataclass(frozen=True)
class SaveDump(Step[BackupRun]):
    service: str
    node: str
    command: str = field(repr=False)

    def describe(self) -> str:
        return f"save the dump of {self.service}"

    def run(self, backup: BackupRun) -> None:
        backup.announce(self)
        cluster, progress = backup.operation.cluster, backup.operation.progress
        part = Part("dump", f"{self.service}.dump", self.node)
        dump = Dump(self.service, self.node, self.command, backup.dump_timeout)
        error = backup.add(part, partial(dump.write, cluster, progress))
        if isinstance(error, BrokenPipeline):  # `sort | head` is correct, but not with pipefail.
            line = Notice.warning(
                f"a pipeline in the dump of {self.service} stops reading early, so the "
                "dump runs again, and only the last command of each pipeline is checked"
            )
            progress(clean(line))
            dump = replace(dump, pipefail=False)
            error = backup.add(part, partial(dump.write, cluster, progress))
        if error:
            backup.other_gaps.append(f"the dump of {self.service}: {error.message}")


@dataclass(frozen=True)
class SaveImages(Step[BackupRun]):
    """Save images with all their layers. If the node cannot, try each one on every node.

    Parameters:
        required: those that a service runs, and that no registry offers.
    """

    node: str
    images: Mapping[str, Mapping[str, Image]]
    required: Collection[str]

    def describe(self) -> str:
        names = ", ".join(dict.fromkeys(name.partition("@")[0] for name in self.images))
        return f"save the images {names} from {self.node}"

    def run(self, backup: BackupRun) -> None:
        backup.announce(self)
        error = self._save(backup, self.node, list(self.images))
        if not error:
            return
        for name in self.images:
            error = self._save_from_any_node(backup, name)
            if not error:
                continue
            line = f"image {name}: {error.message}"
            if name in self.required:
                backup.missing.append(line)
            else:
                backup.operation.progress(clean(Notice.warning(f"not saved: {line}")))

    def _save_from_any_node(self, backup: BackupRun, name: str) -> MachineError | None:
        """Try each node that has an image, and return the last error if all of them fail."""
        error = None
        for node in dict.fromkeys([self.node, *self.images[name]]):
            error = self._save(backup, node, [name])
            if not error:
                break
        return error

    def _save(self, backup: BackupRun, node: str, names: Sequence[str]) -> MachineError | None:
        own = {name: self.images[name][node] for name in names}
        content_by_name = {name: image.content for name, image in own.items()}
        part = Part("images", f"images-{node}.tar", node, images=content_by_name)
        # An archive cannot give an image its registry's digest, so a rebuild finds it by content.
        wanted = {}
        for name, image in own.items():
            has_digest = "@" in name
            reference = image.id if has_digest else name
            wanted[reference] = image.content
        cluster, progress = backup.operation.cluster, backup.operation.progress
        return backup.add(part, partial(export, cluster, node, wanted, progress=progress))


@dataclass(frozen=True)
class SaveIndex(Step[BackupRun]):
    """Store the file that makes the parts a backup.

    Parameters:
        folders: by node, unsaved folders that have to exist before their services start.
    """

    manifest: Mapping[str, Any] = field(repr=False)
    folders: Mapping[str, Sequence[str]]
    items: Sequence[Item]

    def describe(self) -> str:
        return "save the swarm, Consul if there is one, and the cluster's state and secrets"

    def run(self, backup: BackupRun) -> None:
        operation, cluster = backup.operation, backup.operation.cluster
        root = cluster.store.directory
        for item in self.items:
            if item.is_gap:
                lines = backup.other_gaps if item.kind in ("dump", "swarm") else backup.missing
                lines.append(f"{item}: {item.reason}")
        operation.progress("saving the swarm" + (" and Consul" if cluster.has_consul else ""))
        with tempfile.TemporaryFile(dir=root) as file:
            with zipfile.ZipFile(file, "w", strict_timestamps=False) as index:
                with index.open(contents.SWARM, "w") as state:
                    about = swarm_backup.copy_live(operation, state)
                if cluster.has_consul:
                    _save_consul(backup, index)
                for path in _state_files(root):
                    index.write(path, f"{contents.STATE}{path.relative_to(root)}")
                outcomes = [_outcome(item, backup) for item in self.items]
                owners = {
                    node: _owners(operation, node, paths) for node, paths in self.folders.items()
                }
                manifest = {
                    "format": contents.FORMAT,
                    "directory": str(root),
                    "swarm": asdict(about),
                    "parts": list(map(asdict, backup.parts)),
                    "items": list(map(asdict, outcomes)),
                    "missing": backup.failures,
                    "can_rebuild": not backup.missing,
                    "folders": owners,
                    **self.manifest,
                }
                index.writestr(contents.MANIFEST, json.dumps(manifest, indent=2))
            file.seek(0)
            not_saved = contents.left_out(outcomes)
            tags = _index_tags(backup, len(not_saved))
            backup.identity = backup.store(contents.INDEX, tags, file)[:8]
        last_backup.record(
            operation, str(backup.repository), is_complete=not backup.failures, not_saved=not_saved
        )


def _state_files(root: Path) -> list[Path]:
    """Return the files with the state and the secrets in a cluster's directory."""
    paths = [root / name for name in _FILES]
    for folder in _FOLDERS:
        paths += sorted((root / folder).rglob("*"))
    return [path for path in paths if path.is_file()]


def _index_tags(backup: BackupRun, not_saved: int) -> list[str]:
    services = {name for part in backup.parts for name in part.services}
    tags = [contents.BACKUP]
    tags += [f"service={name}" for name in sorted(services)]
    if not backup.failures:
        tags.append(contents.COMPLETE)
    tags.append(f"{contents.NOT_SAVED}={not_saved}")
    tags += tags_to_follow(backup.earlier)
    return tags


def _outcome(item: Item, backup: BackupRun) -> Item:
    """Return a row of the plan as it has turned out."""
    was_to_be_saved = item.result is Result.SAVED
    if not was_to_be_saved:
        return item
    if any(_holds(part, item) for part in backup.parts):
        return item
    result = Result.MISSING if backup.failures else Result.UNPROTECTED
    return replace(item, result=result, reason="its copy failed")


def _holds(part: Part, item: Item) -> bool:
    """Return whether a stored part has the dump, the image or the files of a row of the plan."""
    if item.kind == "dump":
        return part.name == f"{item.name}.dump"
    if item.name in part.images:
        return True
    return part.node == item.node and item.name in part.paths


def _owners(operation: SwarmOperation, node: str, paths: Sequence[str]) -> dict[str, Any]:
    """Return the user and the group of each folder, or None if everybody can write to it."""
    owners = {}
    for path in paths:
        command = ["stat", "-c", "%u %g %a", f"{path}/."]
        with suppress(NoAnswer, ValueError):  # It is a file, or has vanished.
            answer = operation.view.run(operation.cluster.node(node), *command)
            user, group, mode = answer.stdout.split()
            everybody_writes = int(mode, 8) & stat.S_IWOTH
            owners[path] = None if everybody_writes else [int(user), int(group)]
    return owners


def _save_consul(backup: BackupRun, index: zipfile.ZipFile) -> None:
    cluster = backup.operation.cluster
    file = cluster.store.directory / "backups" / "consul-for-restic.snap"
    view = backup.operation.view
    answering = (node for node in view.servers if not view.check_connection(node))
    server = next(answering, None)
    try:
        consul_backup.save(cluster, file, server)
        index.write(file, contents.CONSUL)
    except MachineError as error:
        backup.missing.append(f"Consul's data: {error.message}")
    finally:
        file.unlink(missing_ok=True)

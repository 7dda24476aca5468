"""Keep the machines of a revision as a snapshot, so that the next call need not build them.

CACHE/since/                    a workspace that no other command lists
    clusters/since-KEY/         the cluster, which has machines only while a command uses it
    KEY/                        the revision's files and its record
    KEY.lock
"""

import shutil
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from provision.cluster import snapshot_files
from provision.cluster.cluster import Cluster
from provision.cluster.commands import snapshot
from provision.cluster.commands.down import down
from provision.cluster.connections.each_machine import on_each_machine, raise_failures
from provision.cluster.steps.caller import consenting
from provision.errors import ProvisionError
from provision.machines.filelock import file_lock
from provision.machines.places import cache_directory
from provision.machines.store import ClusterStore
from provision.notices import Notice
from provision.printing import inform
from provision.rehearsal.changes import comparison, record
from provision.rehearsal.changes.file_changes import Sides
from provision.rehearsal.changes.record import MachineRecord, Record
from provision.transport.pool import SessionPool

MOST_ENTRIES = 3
LIFETIME = 7 * 86400

_SNAPSHOT = "revision"
_SHORTEST_BUILD = 6.0
"""Seconds. A restore takes as long as creating the machines, so a short playbook gains nothing."""
_TEMPORARY_FILES = (
    *("find", "/tmp", "-mindepth", "1", "-maxdepth", "1", "!", "-name", ".*"),  # nosec B108
    *("!", "-name", "systemd-private-*", "!", "-name", "provision*"),
)


@dataclass(frozen=True, slots=True)
class Entry:
    """The place of one revision's machines. Only ``entry`` may create one."""

    store: ClusterStore
    folder: Path

    @property
    def record_file(self) -> Path:
        return self.folder / "record.json"

    @property
    def _unsuitable(self) -> Path:
        return self.folder / "differs-after-a-boot"

    @property
    def has_snapshot(self) -> bool:
        return _SNAPSHOT in snapshot_files.names(self.store) and self.record_file.exists()

    def restore(self, replacements: Sequence[tuple[str, str]]) -> Record | None:
        """Bring the machines back, and return their record. None means that they must be built."""
        restored = None
        if self.has_snapshot:
            try:
                restored = self._restored(replacements)
            except (ProvisionError, ValueError) as error:  # Docker may have lost it, or its subnet.
                inform(Notice.note(f"the cached machines cannot be restored: {error}"))
        if restored is None:
            _remove_cluster(self.store)
        return restored

    def _restored(self, replacements: Sequence[tuple[str, str]]) -> Record | None:
        with consenting(yes=True):
            snapshot.restore(self.store.root, self.store.name, _SNAPSHOT)
        saved = Record.read(self.record_file)
        booted = record.take(Cluster.open(self.store.root, self.store.name), replacements)
        if differences := _changed_by_boot(saved, booted):
            self._unsuitable.touch()
            listed = "; ".join(differences[:3])
            inform(
                Notice.note(f"these machines are not cached, because a boot changes them: {listed}")
            )
            return None
        machines = {name: now.with_history(saved.machines[name]) for name, now in booted.items()}
        return Record(machines, saved.secrets)

    def save(self, build_seconds: float) -> None:
        """Save the new machines, if a restore would be faster and give the same."""
        cluster = Cluster.open(self.store.root, self.store.name)
        is_slow_to_restore = bool(cluster.nodes) or not cluster.capabilities.uses_node_images
        if is_slow_to_restore or build_seconds < _SHORTEST_BUILD or self._unsuitable.exists():
            return
        with SessionPool() as sessions:
            view = cluster.as_machines().view(sessions)
            answers, _ = view.ask_each(view.nodes, lambda node: view.run(node, *_TEMPORARY_FILES))
        if not any(answer.stdout for answer in answers.values()):  # A boot empties /tmp.
            snapshot.save(self.store.root, self.store.name, _SNAPSHOT)

    def release(self) -> None:
        """Remove the machines, and everything else unless there is a snapshot."""
        if not self.has_snapshot:
            _remove_cluster(self.store)
            is_unsuitable = self._unsuitable.exists()
            shutil.rmtree(self.folder, ignore_errors=True)
            if is_unsuitable:
                self.folder.mkdir()
                self._unsuitable.touch()
            return
        with Cluster.open_for_change(self.store.root, self.store.name) as cluster:
            driver, spec = cluster.driver, cluster.spec
            names = [machine.name for machine in driver.machines(spec)]
            failures = on_each_machine(names, lambda name: driver.destroy(spec, name))
            raise_failures(failures, "could not be removed")
            driver.cleanup(spec)


@contextmanager
def entry(key: str) -> Iterator[Entry | None]:
    """Reserve the entry for a key until the block ends. Yield None if another command has it."""
    root = cache_directory() / "since"
    root.mkdir(mode=0o700, exist_ok=True)
    _prune(root, key[:16])
    with _locked(root, key[:16]) as reserved:
        try:
            if reserved:
                reserved.folder.mkdir(exist_ok=True)
            yield reserved
        finally:
            if reserved:
                reserved.release()


def clear() -> None:
    """Remove all entries that no command uses."""
    _prune(cache_directory() / "since", "", lifetime=-1)


@contextmanager
def _locked(root: Path, key: str) -> Iterator[Entry | None]:
    def refuse(holder: str) -> None:
        raise BlockingIOError

    with ExitStack() as stack:
        try:
            stack.enter_context(file_lock(root / f"{key}.lock", refuse))
            reserved = Entry(ClusterStore(root, f"since-{key}"), root / key)
        except BlockingIOError:
            reserved = None
        yield reserved


def _prune(root: Path, wanted: str, lifetime: float = LIFETIME) -> None:
    """Remove old entries, and the machines of commands that were killed."""
    built = {lock.stem: _built_at(root / lock.stem) for lock in root.glob("*.lock")}
    others = sorted(built.keys() - {wanted}, key=lambda key: -built[key])
    for key, moment in built.items():
        is_old = time.time() - moment > lifetime or key in others[MOST_ENTRIES - 1 :]
        with _locked(root, key) as unused, suppress(ProvisionError):
            if unused and is_old:
                _remove_cluster(unused.store)
                shutil.rmtree(unused.folder, ignore_errors=True)
                (root / f"{key}.lock").unlink()
            elif unused and key != wanted:
                unused.release()


def _built_at(folder: Path) -> float:
    with suppress(OSError):
        return min((path.stat().st_mtime for path in folder.iterdir()), default=0.0)
    return 0.0


def _remove_cluster(store: ClusterStore) -> None:
    if store.directory.exists():
        down(store.root, store.name)


def _changed_by_boot(saved: Record, booted: Mapping[str, MachineRecord]) -> list[str]:
    """Return the units, ports, rules, settings and mounts that are not as they were."""
    return [
        saved.secrets.masked(f"{change.sign} {change.text} on {name}")
        for name, machine in booted.items()
        for change in comparison.section_changes(
            Sides(saved.machines[name], machine, is_same_machine=False, secrets=saved.secrets)
        )
    ]

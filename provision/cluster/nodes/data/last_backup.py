"""Remember a cluster's backups, and tell its monitoring about the last complete one."""

import json
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from typing import Any

from provision.access.view import ClusterView, Finding, Node
from provision.agent.cluster.disks import write_record
from provision.cluster.steps.operation import Operation
from provision.errors import ProvisionError
from provision.machines.store import ClusterStore
from provision.notices import Notice
from provision.terminal import quantity

_LAST_BACKUP = "last-backup.json"
_REPOSITORIES = "backup-repositories.json"
_ON_NODES = "/var/lib/provision/last-backup"
_NAMED = 3
_ANONYMOUS_VOLUME = re.compile(r"\b([0-9a-f]{12})[0-9a-f]{52}\b")


@dataclass(frozen=True, slots=True)
class LastBackup:
    """The time (ISO 8601) and the place of the last backup that this workspace has taken.

    Parameters:
        not_saved: what it has left out with a warning.
    """

    time: str
    repository: str
    not_saved: Sequence[str] = ()

    @classmethod
    def read(cls, store: ClusterStore) -> LastBackup | None:
        with suppress(OSError, ValueError, TypeError, KeyError):
            fields = json.loads((store.directory / _LAST_BACKUP).read_bytes())
            time = datetime.fromisoformat(fields["time"]).isoformat()
            return cls(time, fields["repository"], tuple(map(str, fields.get("not_saved", ()))))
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
        text = f"{quantity(minutes // length, unit)} ago, in {self.repository}"
        return text + without(self.not_saved)


def without(not_saved: Sequence[str]) -> str:
    """Return the end of a line about a backup, which names the first things that it left out."""
    names = [line.partition(": ")[0] for line in not_saved[:_NAMED]]
    if len(not_saved) > _NAMED:
        names.append(f"and {len(not_saved) - _NAMED} more")
    text = _ANONYMOUS_VOLUME.sub(r"\1", "; ".join(names))
    return f"; not saved: {text}" if text else ""


def used_repositories(store: ClusterStore) -> set[str]:
    """Return the repositories that this workspace has backed up the cluster to."""
    repositories = {last.repository} if (last := LastBackup.read(store)) else set()
    with suppress(OSError, ValueError, TypeError):
        repositories.update(map(str, json.loads((store.directory / _REPOSITORIES).read_bytes())))
    return repositories


def record(
    operation: Operation, repository: str, *, is_complete: bool, not_saved: Sequence[str] = ()
) -> None:
    """Remember a backup that has just ended. Failures are only warnings.

    Parameters:
        repository: its place, without credentials.
    """
    store, now = operation.cluster.store, datetime.now(UTC)
    try:
        repositories = sorted({*used_repositories(store), repository})
        store.write_file(store.directory / _REPOSITORIES, json.dumps(repositories))
        if is_complete:
            LastBackup(now.isoformat(timespec="seconds"), repository, not_saved).write(store)
    except (OSError, ProvisionError) as error:
        operation.progress(
            Notice.warning(f"cannot record the backup in {store.directory}: {error}")
        )
    # If no backup has been complete yet, the alert counts from the first attempt.
    _send_time(operation, (0 if is_complete else _known_time(operation)) or int(now.timestamp()))


def publish(operation: Operation) -> None:
    """Give the time of the last backup, if there is one, to nodes that do not have it yet."""
    if seconds := _known_time(operation):
        _send_time(operation, seconds)


def _known_time(operation: Operation) -> int:
    """Return the latest time on a node or in this workspace, which may not take the backups."""
    store = operation.cluster.store
    last = LastBackup.read(store)
    times = [int(datetime.fromisoformat(last.time).timestamp()) if last else 0]
    view = operation.view
    for output in _on_nodes(view, lambda node: view.run(node, "cat", _ON_NODES).stdout):
        identity, _, seconds = output.strip().partition(" ")
        if identity == store.read_identity() and seconds.isdecimal():
            times.append(int(seconds))
    return max(times)


def _send_time(operation: Operation, seconds: int) -> None:
    """Write the time with the cluster's ID, because a server can join another cluster later."""
    view = operation.view
    line = f"{operation.cluster.store.read_identity()} {seconds}\n"
    if not _on_nodes(view, lambda n: view.call(n, write_record, _ON_NODES, line, action="write")):
        operation.progress(Notice.warning(f"cannot write {_ON_NODES} for monitoring on any node"))


def _on_nodes(view: ClusterView, call: Callable[[Node], Any]) -> list[Any]:
    """Return the results of the nodes on which a call succeeds."""
    results = []

    def attempt(node: Node) -> list[Finding]:
        with suppress(ProvisionError):
            results.append(call(node))
        return []

    view.for_each(view.nodes, attempt)
    return results

"""The journal: what an interrupted command has left to do, if the nodes cannot show it.

Each entry is a file in the cluster's directory, with the same name and format in all releases.
What another machine has to see is on the nodes, and ``executor.unfinished`` lists both.
"""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from provision.errors import DataError, Location
from provision.machines.store import ClusterStore, rename_hint


@dataclass(frozen=True, slots=True)
class Entry:
    """A kind of work, and the file in the cluster's directory that records its progress.

    Parameters:
        arguments: those of the command that finishes it.
        is_text: whether the file has plain text instead of JSON.
    """

    file: str
    subject: str
    arguments: str
    is_text: bool = False

    def path(self, store: ClusterStore) -> Path:
        return store.directory / self.file

    def exists(self, store: ClusterStore) -> bool:
        return self.path(store).exists()

    def read(self, store: ClusterStore) -> Any:
        """Return the contents, or "" or {} if there is no such work. Raises DataError."""
        try:
            text = self.path(store).read_text(encoding="utf-8")
            return text if self.is_text else json.loads(text)
        except FileNotFoundError:
            return "" if self.is_text else {}
        except ValueError as error:
            raise DataError(
                f"the journal of {self.subject} is damaged: {error}",
                at=Location(str(self.path(store))),
                hint=f"correct the file, or {rename_hint(self.path(store))}, then `provision "
                "status` to see what is left to do",
            ) from None

    def write(self, store: ClusterStore, contents: Any = "") -> None:
        store.write_file(self.path(store), contents if self.is_text else json.dumps(contents))

    def clear(self, store: ClusterStore) -> None:
        self.path(store).unlink(missing_ok=True)


REBUILD = Entry("rebuilding", "the rebuild from a backup", "cluster restore")
"""The backup that is being restored, and the completed steps."""
REBUILT = Entry("rebuilt.json", "the start of rebuilt services", "cluster restore")
"""The backup, the swarm and the nodes' names, while a rebuild lacks only healthy services."""
RECOVERY = Entry("recovering.json", "the recovery of the swarm", "recover swarm")
"""The manager that is kept, the backup of its state, and optionally the tasks that ran on it."""
REMOUNT = Entry("remounting.json", "a move or restore of data", "bootstrap swarm")
"""The replicas and constraints of stopped services without a home, and containers to restart."""
RECLAIM = Entry("reclaiming", "reclaiming the cluster", "cluster reclaim", is_text=True)
RESTORE = Entry("restoring", "the restore of the swarm", "swarm restore FILE", is_text=True)
FIRST_BOOTSTRAP = Entry("first-bootstrap", "the first bootstrap", "bootstrap", is_text=True)
CONSUL_JOIN = Entry("joining-consul", "joining nodes to Consul", "bootstrap", is_text=True)
CONSUL_CA = Entry(
    "consul/next-ca.pem", "the rotation of Consul's CA", "consul rotate certs --authority", True
)
LABELS = Entry("returning-labels.json", "the return of nodes to the swarm", "bootstrap swarm")
"""The labels of nodes that have yet to join again."""
MOVE = Entry("moving.json", "a move or restore of data", "bootstrap swarm")
"""The new homes, once the data is complete."""
PINS = Entry("pinned", "the return of services to their data", "start", is_text=True)

REPORTED = (RECLAIM, RESTORE, FIRST_BOOTSTRAP, CONSUL_JOIN, CONSUL_CA, LABELS, MOVE, PINS)
"""The entries that are unfinished work whenever they exist."""

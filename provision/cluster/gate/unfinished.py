"""List the work that interrupted commands have left, for the gate and for `status`."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from provision.access.swarm import answering_manager, members
from provision.access.view import ClusterView, NoAnswer
from provision.cluster.credentials.grants import Grants
from provision.cluster.operation import Operation
from provision.cluster.swarm import outage, recover, restart, returning
from provision.cluster.swarm.comeback import interrupted
from provision.cluster.swarm.upgrade import UPGRADE_LABEL
from provision.errors import UsageError
from provision.machines.store import ClusterStore
from provision.terminal import clean


@dataclass(frozen=True, slots=True)
class Work:
    """Something that a command has begun.

    Parameters:
        arguments: those of the command that finishes it.
        finish: finishes it, if that needs no decision and no input.
    """

    subject: str
    arguments: str
    finish: Callable[[Operation], None] | None = None

    @property
    def command(self) -> str:
        return f"provision {self.arguments}"

    def __str__(self) -> str:
        return clean(f"{self.subject} is not finished; run `{self.command}`")


REBUILDING = "rebuilding"
"""The file in the cluster's directory with the ID of a backup, and the restored parts."""

REBUILD = Work("the rebuild from a backup", "cluster restore")

RECOVERY = Work("the recovery of the swarm", "recover swarm")

_MARKERS = {
    "reclaiming": Work("reclaiming the cluster", "cluster reclaim"),
    "restoring": Work("the restore of the swarm", "swarm restore FILE"),
    "first-bootstrap": Work("the first bootstrap", "bootstrap"),
    "joining-consul": Work("joining nodes to Consul", "bootstrap"),
    "consul/next-ca.pem": Work("the rotation of Consul's CA", "consul rotate certs --authority"),
    returning.LABELS: Work("the return of nodes to the swarm", "bootstrap swarm"),
    returning.MOVING: Work("a move or restore of data", "bootstrap swarm", returning.label_homes),
    "pinned": Work("the return of pinned services to their data", "start", outage.end),
}
"""Maps files in the cluster's directory to the work during which they exist."""


def read(store: ClusterStore, view: ClusterView | None) -> Iterator[Work]:
    """Yield the unfinished work that this workspace and the nodes that answer have recorded."""
    if (store.directory / REBUILDING).exists():  # It finishes everything else.
        yield REBUILD
        return
    if view is not None:
        if recover.unfinished(store, view):
            yield RECOVERY
        for node in interrupted(view):
            resume = partial(restart.resume, names=[node.name])
            yield Work(f"the restart of Docker on {node.name}", "bootstrap swarm", resume)
        with suppress(NoAnswer):
            for entry in members(view, answering_manager(view)):
                if UPGRADE_LABEL in entry.labels:
                    yield Work(f"the upgrade of {entry.name}", "swarm upgrade")
    for record in sorted(store.directory.glob("replacing/*/record.json")):
        yield Work(f"the replacement of {record.parent.name}", f"node replace {record.parent.name}")
    for grant in Grants(store).all():
        if grant.revoked:
            yield Work(f"revoking the access of {grant.name}", f"cluster revoke {grant.name}")
    yield from (work for name, work in _MARKERS.items() if (store.directory / name).exists())


def refuse_half_rebuilt(store: ClusterStore) -> None:
    """Raise UsageError if a command could form an empty swarm in place of the one in a backup."""
    marker = store.directory / REBUILDING
    if marker.exists() and "swarm" not in json.loads(marker.read_bytes())["completed"]:
        raise UsageError(
            f"nothing was changed, because {REBUILD.subject} is not finished",
            hint=f"run `{REBUILD.command}` again; to give it up, remove {marker}",
        )


def settle(operation: Operation, *, check: bool) -> None:
    """Finish what can be finished, and name the rest."""
    for work in read(operation.cluster.store, operation.view):
        if work.finish and not check:
            work.finish(operation)
        else:
            operation.progress(f"warning: {work}")

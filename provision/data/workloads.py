"""The part of a rebuild that concerns services: their data, their images and their start."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Mapping
from dataclasses import asdict
from functools import partial
from typing import IO

from provision.access.homes import Homes
from provision.access.view import Node
from provision.cluster.connections import node_ssh
from provision.cluster.data import archives
from provision.cluster.model.declaration import Declaration
from provision.cluster.operation import SwarmOperation
from provision.cluster.survey.changes import Effect
from provision.cluster.swarm import restore as swarm_restore
from provision.cluster.swarm import returning
from provision.cluster.swarm.homes import marked
from provision.cluster.swarm.placement import DRAIN_TIMEOUT
from provision.data.contents import Backup
from provision.data.moving import data_effect, switch, wait_until_running
from provision.data.restoring import unpack


class Workloads:
    """The services of a backup. ``names`` maps its nodes to their successors."""

    def __init__(self, backup: Backup, old: Declaration, names: Mapping[str, str]) -> None:
        self._backup, self._old, self._names = backup, old, names

    def effects(self, existing: Collection[str]) -> Iterator[Effect]:
        for part in self._backup.parts("data"):
            if (node := self._names[part.node]) in existing:
                for source in part.paths:
                    yield data_effect("keep", source, node, "renamed, if it has files")

    def restore(self, operation: SwarmOperation) -> None:
        backup, homes = self._backup, []
        for part in backup.parts("data"):
            node = self._names[part.node]
            unpack(operation, backup, part, node, part.paths)
            switch(operation, node, list(part.paths))
            for service, data in part.services.items():
                homes.append(asdict(marked(operation.view, service, node, {s: {} for s in data})))
        for part in backup.parts("images"):
            # A worker's images stay on its successor, because workers are not trusted.
            is_trusted = self._old.node(part.node).is_manager
            for node in operation.cluster.endpoints if is_trusted else [self._names[part.node]]:
                operation.progress(f"{node}: loading images")
                archives.pipe(partial(backup.fetch, part), partial(self._load, operation, node))
        # The swarm gets both as soon as it runs.
        operation.cluster.store.write_file(
            operation.cluster.store.directory / returning.MOVING, json.dumps(homes)
        )
        labels = backup.manifest["labels"]
        returning.save_labels(
            operation, {new: labels.get(old, {}) for old, new in self._names.items()}
        )

    def _load(self, operation: SwarmOperation, node: str, archive: IO[bytes]) -> None:
        node_ssh.stream(operation.cluster, node, "docker load --quiet", root=True, stdin=archive)

    def restore_swarm(
        self, operation: SwarmOperation, archive: bytes, manager: Node | None
    ) -> None:
        swarm_restore.restore(
            operation, archive, swarm_restore.prepare(operation, archive, manager)
        )

    def start(self, operation: SwarmOperation, timeout: float = DRAIN_TIMEOUT) -> None:
        for home in Homes.read(operation.view).in_use():
            wait_until_running(operation, home.service, timeout)

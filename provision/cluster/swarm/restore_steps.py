"""The steps that only a restore of the swarm has. It shares the others with ``recover``."""

import hashlib
import time
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from provision import hostport
from provision.access.homes import Homes
from provision.access.swarm import members, swarm_of
from provision.access.swarm_reader import SwarmReader
from provision.access.view import Node
from provision.agent.cluster import raft_member
from provision.cluster import journal
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.placement import hold, pins, rejoin
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.swarm import overlay_repair
from provision.cluster.swarm.backup import About
from provision.cluster.swarm.credentials import swarm_settings
from provision.cluster.swarm.recovery_steps import forget, remove_members
from provision.cluster.swarm.state import DIRECTORY, copy_to, data_root
from provision.docker_types import replicas
from provision.errors import MachineError
from provision.verify.checks import swarm


def digest(content: bytes) -> str:
    """Return how the journal identifies a backup."""
    return hashlib.sha256(content).hexdigest()


@dataclass(frozen=True, slots=True)
class CopyState(Step[Operation]):
    node: Node
    content: bytes = field(repr=False)

    def describe(self) -> str:
        return f"stop Docker on {self.node.name}, and copy the swarm's state to it"

    def run(self, operation: Operation, /) -> None:
        forget(operation)
        journal.RESTORE.write(operation.cluster.store, digest(self.content))
        copy_to(operation, self.node, self.content)
        operation.progress(f"{self.node.name}: copied the swarm's state")


@dataclass(frozen=True, slots=True)
class ReturnLabels(Step[Operation]):
    """Keep the labels for their nodes. The manager has the entry of the one that was backed up."""

    manager: Node
    about: About

    def describe(self) -> str:
        return "save the labels of the backup's nodes"

    def run(self, operation: Operation, /) -> None:
        manager, about = self.manager, self.about
        if manager.name != about.host:
            entry = next(e for e in members(operation.view, manager) if e.id == about.node)
            labels = rejoin.user_labels(entry.labels)
            rejoin.save_labels(operation, {about.host: labels})
            hold.change(operation, manager, entry.id, labels_to_remove=list(labels))
        rejoin.label_homes(operation)
        rejoin.remember_labels(operation)


@dataclass(frozen=True, slots=True)
class UpdateMembers(Step[Operation]):
    """Make the swarm's entries agree with the nodes that are in it, whose IDs are ``present``."""

    manager: Node
    present: Collection[str]

    def describe(self) -> str:
        return f"remove absent nodes from the swarm, and give it the address of {self.manager.name}"

    def effects(self) -> Sequence[Effect]:
        return [Effect(Verb.DELETE, Kind.PART, "the swarm's entries of absent nodes")]

    def run(self, operation: Operation, /) -> None:
        remove_members(operation, self.manager, lambda entry: entry.id not in self.present)
        change_address(operation, self.manager)
        # The backup may have been taken during a restart. Without these labels, the playbook gives
        # each node its declared availability.
        labels = [swarm.RESTART_LABEL, swarm.HOLD_LABEL]
        for entry in members(operation.view, self.manager):
            if entry.labels.keys() & set(labels):
                hold.change(operation, self.manager, entry.id, labels_to_remove=labels)


@dataclass(frozen=True, slots=True)
class StartServices(Step[Operation]):
    swarm: str

    def describe(self) -> str:
        return "give the nodes their labels, and start the services"

    def run(self, operation: Operation, /) -> None:
        operation.progress(f"all {len(operation.view.nodes)} nodes are in swarm {self.swarm}")
        overlay_repair.repair_networks(operation)
        rejoin.restore_labels(operation)
        homes = Homes.read(operation.view)
        rejoin.reschedule(homes.engine, [n for n, spec in homes.specs.items() if replicas(spec)])


@dataclass(frozen=True, slots=True)
class EndRestore(Step[Operation]):
    def describe(self) -> str:
        return "wait until the services run with their data"

    def run(self, operation: Operation, /) -> None:
        pins.release(operation)
        journal.RESTORE.clear(operation.cluster.store)


PORT = 2377

_DEFAULT_SNAPSHOT_INTERVAL = 10_000
"""Docker's default number of raft log entries between two snapshots."""

_DEFAULT_RETAINED_ENTRIES = 500
"""Docker's default number of entries before a snapshot that are kept for slow followers."""


def saved_address(operation: Operation, node: Node) -> str:
    """Return the ``host:port`` that the swarm has saved for a manager. Raises NoAnswer."""
    node_id = str(swarm_of(operation.view, node).get("NodeID"))
    reader = SwarmReader(operation.view.engine(node, "read its entry in the swarm"))
    return reader.node(node_id).manager_address


def change_address(operation: Operation, node: Node) -> None:
    """Update the saved address of the swarm's only manager to match the inventory.

    Raft saves the address of each member when it joins, and sends it to new nodes. After a restore
    on another machine, new nodes would connect to the old address. Docker has no setting to change
    it. This function therefore uses the gRPC method with which managers report a new address:
    https://github.com/moby/swarmkit/blob/master/api/raft.proto (RaftMembership/Join)

    Raises:
        MachineError: the address did not change.
    """
    new_address, old_address = hostport.join(node.address, PORT), saved_address(operation, node)
    if old_address == new_address:
        return
    old_host = hostport.split(old_address)[0]
    certificates = f"{data_root(operation, node)}/{DIRECTORY}/certificates"
    output = operation.view.call(
        node, raft_member.join, certificates, new_address, action="change its address in the swarm"
    )
    if saved_address(operation, node) != new_address:
        raise MachineError(
            f"the swarm still uses the old address {old_address}: {' '.join(output.split())}",
            host=node.name,
            hint=f"restore to a node with the address {old_host}",
        )
    _write_snapshot(operation, node)
    operation.progress(
        f"{node.name}: changed its address in the swarm from {old_host} to {node.address}"
    )


def _write_snapshot(operation: Operation, node: Node) -> None:
    """Make raft write a snapshot, so that no log entry with the old address remains.

    A new manager that receives such entries sends its answers to the old address until it has read
    all of them. If the new manager has this address itself, it never catches up, and a swarm with
    two managers loses its quorum. This happens with Docker 20.10 and 26.1.
    """
    previous = swarm_settings(operation.view, node)["Spec"].get("Raft") or {}

    def configure(interval: int, retained: int) -> None:
        args = {"snapshot_interval": interval, "log_entries_for_slow_followers": retained}
        operation.module(node, "docker_swarm", {"state": "present", **args})

    configure(1, 1)
    try:
        for _ in range(2):  # raft checks the interval after it has applied an entry.
            if findings := swarm.write.settle(operation.view, 30):
                raise MachineError("; ".join(map(str, findings)), host=node.name)
            time.sleep(1)
    finally:
        configure(
            int(previous.get("SnapshotInterval") or _DEFAULT_SNAPSHOT_INTERVAL),
            int(previous.get("LogEntriesForSlowFollowers") or _DEFAULT_RETAINED_ENTRIES),
        )

"""`provision swarm restore`: create a swarm from a backup, on nodes that are not in a swarm.

https://docs.docker.com/engine/swarm/admin_guide/#restore-from-a-backup
"""

from __future__ import annotations

import hashlib
import shlex
import struct
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from provision import hostport
from provision.access.homes import Homes, replicas
from provision.access.swarm import members, swarm_of
from provision.access.view import NoAnswer, Node
from provision.agent.engine_api import segment
from provision.cluster import journal
from provision.cluster.operation import SwarmOperation
from provision.cluster.survey.look import look
from provision.cluster.survey.model import Survey
from provision.cluster.swarm import aftercare, backup, hold, pins, returning
from provision.cluster.swarm.backup import About
from provision.cluster.swarm.data_homes import pin_to_data
from provision.cluster.swarm.recover import force_new_cluster, forget, has_leader, remove_members
from provision.cluster.swarm.state import DIRECTORY, copy_to, data_root, read_identity
from provision.errors import MachineError, UsageError
from provision.terminal import clean
from provision.verify.checks import swarm


@dataclass(frozen=True, slots=True)
class Restoration:
    """A planned restore.

    Parameters:
        about: the metadata of the backup.
        node: the first manager. The other nodes join it.
        engine: the version of its Docker Engine.
        is_copied: whether an interrupted run has already copied the state to the node.
        survey: the volumes that the nodes have.
    """

    about: About
    node: Node
    engine: str
    is_copied: bool
    survey: Survey = field(default_factory=Survey)

    def lines(self) -> list[str]:
        """Return the summary that is shown before the confirmation prompt."""
        description = [*self.about.lines(), f"restored on  {self.node.name}, Docker {self.engine}"]
        if self.engine != self.about.engine:
            description.append(f"note         the backup is from Docker {self.about.engine}")
        volumes = [
            f"{name}: {', '.join(volume.name for volume in node.volumes)}"
            for name, node in self.survey.nodes.items()
            if node.volumes
        ] or ["none on these nodes, so services start with empty ones, or wait if they have a home"]
        return [*description, *(clean(f"volumes      {line}") for line in volumes)]


def prepare(operation: SwarmOperation, content: bytes, node: Node | None = None) -> Restoration:
    """Check whether a backup can be restored to this cluster, without changing anything.

    Parameters:
        node: the first manager. By default, this is the manager with the address in the backup, or
            the first one in the inventory.

    Raises:
        UsageError: a node is in a swarm, or the backup is locked.
        MachineError: the backup is damaged, or a node does not answer.
    """
    about = backup.describe(content)
    if about.locked:
        raise UsageError(
            "the backup is from a swarm with autolock, and Docker cannot restore a locked state "
            "(https://github.com/moby/moby/issues/36852)",
            hint="use a backup that was taken with autolock off",
        )
    managers = operation.view.managers
    if node is None:
        node = next((m for m in managers if m.address == about.address), managers[0])
    if node.swarm != "manager":
        names = ", ".join(manager.name for manager in managers)
        raise UsageError(
            f"{node.name} is a worker in this cluster's inventory", hint=f"use one of: {names}"
        )
    is_copied = _is_copied(operation, content, about, node)
    _refuse_members(operation, about, node, is_copied=is_copied)
    version = str(
        operation.view.engine(node, "ask its Docker Engine").get("/info")["ServerVersion"]
    )
    survey = look(operation.cluster, operation.sessions, parts=["engine"])
    return Restoration(about, node, version, is_copied, survey)


def restore(
    operation: SwarmOperation,
    content: bytes,
    plan: Restoration,
    *,
    on_leader: Callable[[], bool] = bool,
    on_members: Callable[[], object] = bool,
) -> None:
    """Restore the swarm, and let all nodes of the cluster join it.

    Tasks with local data wait for the nodes that have it. Call this again to resume after an
    interruption.

    Parameters:
        on_leader: called as soon as the manager leads. Returns whether it has pinned the services.
        on_members: called when all nodes have joined.

    Raises:
        MachineError: the first manager does not become the leader, or a node does not join.
    """
    node, about = plan.node, plan.about
    forget(operation)
    if not plan.is_copied:
        journal.RESTORE.write(operation.cluster.store, _digest(content))
        copy_to(operation, node, content)
        operation.progress(f"{node.name}: copied the swarm's state")
    if not has_leader(operation, node):
        force_new_cluster(operation, node, drain=True)
    swarm = swarm_of(operation.view, node)
    ids = (str((swarm.get("Cluster") or {}).get("ID")), str(swarm.get("NodeID")))
    if ids != (about.swarm, about.node):
        raise MachineError(
            f"the node is {ids[1]} of swarm {ids[0]} instead of {about.node} of {about.swarm}",
            host=node.name,
        )
    operation.progress(f"{node.name}: leads swarm {about.swarm}")
    is_pinned = on_leader()
    _return_labels(operation, node, about)
    # The time of the backup is rounded down.
    moment = datetime.fromisoformat(about.taken).astimezone() + timedelta(seconds=1)
    if not is_pinned:
        pin_to_data(operation, node, plan.survey, moment)
    present_ids = {about.node, *_present_nodes(operation, about.swarm)}
    if names := remove_members(operation, node, lambda member: member.id not in present_ids):
        operation.progress(f"removed from the swarm: {', '.join(names)}")
    change_address(operation, node)
    _forget_restart(operation, node)
    operation.play("swarm")
    operation.settle()
    operation.progress(f"all {len(operation.view.nodes)} nodes are in swarm {about.swarm}")
    aftercare.mend_networks(operation)
    returning.welcome(operation)
    homes = Homes.read(operation.view)
    returning.reschedule(homes.engine, [n for n, spec in homes.specs.items() if replicas(spec)])
    on_members()
    pins.release(operation)
    journal.RESTORE.clear(operation.cluster.store)


def _return_labels(operation: SwarmOperation, manager: Node, about: About) -> None:
    """Keep the labels for their nodes. The manager has the entry of the one that was backed up."""
    if manager.name != about.host:
        entry = next(entry for entry in members(operation.view, manager) if entry.id == about.node)
        labels = returning.own_labels(entry.labels)
        returning.save_labels(operation, {about.host: labels})
        hold.change(operation, manager, entry.id, labels_to_remove=list(labels))
    returning.label_homes(operation)
    returning.remember_labels(operation)


def _forget_restart(operation: SwarmOperation, manager: Node) -> None:
    """Remove the labels of the restart during which the backup was taken.

    The playbook then gives each node its declared availability.
    """
    labels = [swarm.RESTART_LABEL, swarm.HOLD_LABEL]
    for entry in members(operation.view, manager):
        if entry.labels.keys() & set(labels):
            hold.change(operation, manager, entry.id, labels_to_remove=labels)


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def _is_copied(operation: SwarmOperation, content: bytes, about: About, node: Node) -> bool:
    """Return whether an interrupted restore has already copied this backup to a node."""
    if journal.RESTORE.read(operation.cluster.store).strip() != _digest(content):
        return False
    identity = read_identity(operation, node)
    return identity is not None and (identity.swarm, identity.node) == (about.swarm, about.node)


def _refuse_members(
    operation: SwarmOperation, about: About, manager: Node, *, is_copied: bool
) -> None:
    """Refuse nodes that are in a swarm, except workers of the swarm in the backup."""
    refused_nodes: list[str] = []
    for node in operation.view.nodes:
        try:
            state = str(swarm_of(operation.view, node).get("LocalNodeState") or "inactive")
        except NoAnswer as error:
            raise MachineError(
                f"{node.name} does not answer: {error.finding.reason}",
                hint="run `provision status` to see why",
            ) from error
        if state == "inactive" or (is_copied and node.name == manager.name):
            continue
        identity = read_identity(operation, node)
        if identity is None:
            refused_nodes.append(f"{node.name} ({state})")
            continue
        is_member = identity.swarm == about.swarm and node.name != manager.name
        if not (is_member and (is_copied or identity.role == "swarm-worker")):
            role = identity.role.removeprefix("swarm-")
            refused_nodes.append(f"{node.name} ({state}, a {role} of swarm {identity.swarm})")
    if refused_nodes:
        raise UsageError(
            f"these nodes are in a swarm: {', '.join(refused_nodes)}. Nothing was changed",
            hint="run `provision recover swarm` if managers of the swarm remain, because that "
            "loses fewer changes; otherwise run `provision --cluster NAME up` to restore to a new "
            "cluster, which leaves this swarm as it is",
        )


def _present_nodes(operation: SwarmOperation, swarm: str) -> set[str]:
    """Return the IDs of the cluster's nodes that are in the given swarm."""
    identities = set()
    for node in operation.view.nodes:
        with suppress(NoAnswer):
            identity = read_identity(operation, node)
            is_active = swarm_of(operation.view, node).get("LocalNodeState") != "inactive"
            if identity is not None and is_active and identity.swarm == swarm:
                identities.add(identity.node)
    return identities


PORT = 2377

_DEFAULT_SNAPSHOT_INTERVAL = 10_000
"""Docker's default number of raft log entries between two snapshots."""

_DEFAULT_RETAINED_ENTRIES = 500
"""Docker's default number of entries before a snapshot that are kept for slow followers."""

# swarmkit adds headers to the PEM of the key. TLS libraries cannot read them, so sed removes them.
# If the swarm's CA was ever rotated, a forced new cluster rotates it again. OpenSSL takes the
# cross-signed certificate of the new CA for a root, so curl has to trust the node's chain. The
# files change during the rotation, so the request is repeated. With a renewed certificate, the
# manager no longer negotiates HTTP/2.
_JOIN_SCRIPT = """
d=$(mktemp -d -p /run); trap 'rm -rf $d' EXIT; umask 077
printf '%b' "$3" > $d/body
join() {
    sed '/^[A-Za-z-]*: /d; /^$/d' "$1/swarm-node.key" > $d/key
    cat "$1/swarm-root-ca.crt" "$1/swarm-node.crt" > $d/trusted
    curl -sS --noproxy '*' --http2-prior-knowledge --max-time 60 --cacert $d/trusted \
        --cert "$1/swarm-node.crt" --key $d/key --resolve "swarm-manager:2377:$2" \
        -H 'content-type: application/grpc' -H 'te: trailers' \
        --data-binary @$d/body -D $d/headers -o /dev/null \
        https://swarm-manager:2377/docker.swarmkit.v1.RaftMembership/Join
}
for pause in 1 2 4 stop; do
    join "$@" && break
    [ $pause != stop ] || exit 1
    sleep $pause
done
grep -i '^grpc-' $d/headers
"""


def saved_address(operation: SwarmOperation, node: Node) -> str:
    """Return the ``host:port`` that the swarm has saved for a manager. Raises NoAnswer."""
    own_id = segment(str(swarm_of(operation.view, node).get("NodeID")))
    row = operation.view.engine(node, "read its entry in the swarm").get(f"/nodes/{own_id}")
    return str((row.get("ManagerStatus") or {}).get("Addr") or "")


def change_address(operation: SwarmOperation, node: Node) -> None:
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
    arguments = [certificates, hostport.bracket(node.address), octal(join_request(new_address))]
    output = operation.run(node, f"set -- {shlex.join(arguments)}; {_JOIN_SCRIPT}")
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


def join_request(address: str) -> bytes:
    """Return the gRPC message: a flag for no compression, the length, and field 1 as text."""
    message = b"\x0a" + bytes([len(address)]) + address.encode()
    return b"\0" + struct.pack(">I", len(message)) + message


def octal(data: bytes) -> str:
    """Return bytes in the notation of ``printf %b``."""
    return "".join(f"\\0{byte:03o}" for byte in data)


def _write_snapshot(operation: SwarmOperation, node: Node) -> None:
    """Make raft write a snapshot, so that no log entry with the old address remains.

    A new manager that receives such entries sends its answers to the old address until it has read
    all of them. If the new manager has this address itself, it never catches up, and a swarm with
    two managers loses its quorum. This happens with Docker 20.10 and 26.1.
    """
    previous_settings = _raft_settings(operation, node)
    _set_raft_settings(
        operation, node, {"snapshot_interval": 1, "log_entries_for_slow_followers": 1}
    )
    try:
        for _ in range(2):  # raft checks the interval after it has applied an entry.
            if findings := swarm.write.settle(operation.view, 30):
                raise MachineError("; ".join(map(str, findings)), host=node.name)
            time.sleep(1)
    finally:
        _set_raft_settings(operation, node, previous_settings)


def _raft_settings(operation: SwarmOperation, node: Node) -> dict[str, int]:
    spec = operation.view.engine(node, "read the swarm's settings").get("/swarm")["Spec"]
    raft = spec.get("Raft") or {}
    return {
        "snapshot_interval": int(raft.get("SnapshotInterval") or _DEFAULT_SNAPSHOT_INTERVAL),
        "log_entries_for_slow_followers": int(
            raft.get("LogEntriesForSlowFollowers") or _DEFAULT_RETAINED_ENTRIES
        ),
    }


def _set_raft_settings(operation: SwarmOperation, node: Node, settings: Mapping[str, int]) -> None:
    operation.module(node, "docker_swarm", {"state": "present", **settings})

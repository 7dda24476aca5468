"""Recover Consul from the remaining servers, after the permanent loss of its quorum.

https://developer.hashicorp.com/consul/docs/manage/disaster-recovery
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass

from provision import hostport
from provision.access.view import UNREACHABLE, Node
from provision.cluster.consul.reconcile import reconcile, summary
from provision.cluster.operation import SETTLE_TIMEOUT, ConsulOperation, data_directory
from provision.errors import MachineError, UsageError
from provision.verify.checks import consul_api
from provision.waiting import attempts

# A server that starts with an empty data directory creates an ID and an empty log at once. Only a
# member's log or snapshots list its ID, whether the log is in raft.db or in raft/wal/.
_READ_ID_SCRIPT = (
    'id=$(cat node-id); test -n "$id"; grep -rqaF --exclude="peers.*" -e "$id" raft; echo "$id"'
)


@dataclass(frozen=True, slots=True)
class Loss:
    """The effect of a recovery.

    Parameters:
        survivors: the servers that still have their data, each with its raft ID.
        lost: the servers whose data is discarded, each with the reason.
    """

    survivors: Sequence[tuple[Node, str]]
    lost: Sequence[tuple[Node, str]]

    def lines(self) -> list[str]:
        """Return the summary that is shown before the confirmation prompt."""
        survivor_names = ", ".join(node.name for node, _ in self.survivors)
        lines = [f"kept: the data of {survivor_names}"]
        lines += [f"discarded: {node.name} ({reason})" for node, reason in self.lost]
        if self.lost:
            lines.append(f"lost: an unknown number of writes that had not reached {survivor_names}")
            lines.append(
                "a discarded server must not return with its old data, because it would form a "
                "second cluster. Remove its machine, or move its data directory aside first"
            )
        return lines


def assess(operation: ConsulOperation) -> Loss:
    """Find the servers that still have their data.

    Raises:
        UsageError: there is a leader, or no server has its data.
    """
    survivors: list[tuple[Node, str]] = []
    lost: list[tuple[Node, str]] = []
    view = operation.view
    for server in view.servers:
        leader = consul_api.request(view, server, "/v1/status/leader").body.strip()
        if leader not in ("", '""') and _accepts_writes(operation, server):
            raise UsageError(
                f"Consul has a quorum, because {server.name} follows the leader {leader}",
                hint="run `provision bootstrap consul` to repair the other servers",
            )
        directory = data_directory(operation.cluster, server)
        result = view.run(server, "sh", "-ec", f"cd {directory}; {_READ_ID_SCRIPT}")
        if result.rc == 0:
            survivors.append((server, result.stdout.strip()))
        else:
            reason = "cannot be reached" if result.rc == UNREACHABLE else "has no data"
            lost.append((server, reason))
    if not survivors:
        raise UsageError(
            "no Consul server has its data",
            hint="run `provision up`, `provision bootstrap`, then `provision consul restore FILE`",
        )
    return Loss(survivors, lost)


def recover(operation: ConsulOperation, loss: Loss) -> None:
    """Form a cluster from the remaining servers.

    Raises:
        MachineError: the servers do not elect a leader.
    """
    peers = json.dumps(
        [
            {"id": raft_id, "address": hostport.join(node.address, 8300), "non_voter": False}
            for node, raft_id in loss.survivors
        ]
    )
    for node, _ in loss.survivors:
        operation.run(node, "systemctl stop consul")
    for node, _ in loss.survivors:
        path = f"{data_directory(operation.cluster, node)}/raft/peers.json"
        operation.run(node, f"install -o consul -g consul -m 0600 /dev/stdin {path}", stdin=peers)
    for node, _ in loss.survivors:
        operation.run(node, "systemctl start --no-block consul")
    if not any(
        all(_accepts_writes(operation, node) for node, _ in loss.survivors)
        for _ in attempts(SETTLE_TIMEOUT)
    ):
        raise MachineError(
            f"the servers have no leader after {SETTLE_TIMEOUT:g} s",
            hint="run `journalctl -u consul` on the servers to see why",
        )
    operation.progress(f"{', '.join(node.name for node, _ in loss.survivors)}: elected a leader")
    try:
        for line in summary(reconcile(operation.view, loss.survivors[0][0])):
            operation.progress(f"repaired: {line}")
    except MachineError as error:  # The quorum is back, so this command would refuse a second run.
        operation.progress(f"warning: {error.message}; {error.hint}")


def _accepts_writes(operation: ConsulOperation, server: Node) -> bool:
    """Return whether a write succeeds. A server may report a leader that does not exist anymore."""
    key = "/v1/kv/provision/probe/quorum"
    response = consul_api.request(operation.view, server, key, method="PUT", body="1")
    if response.body.strip() != "true":
        return False
    consul_api.request(operation.view, server, key, method="DELETE")
    return True

"""Save, inspect and restore snapshots of Consul's state.

https://developer.hashicorp.com/consul/api-docs/snapshot
"""

from __future__ import annotations

import shlex
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import IO

from provision import hostport
from provision.access.view import Node
from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ssh
from provision.cluster.consul.access import FIND_PROGRAM, find
from provision.cluster.consul.reconcile import reconcile, record_issuer, summary
from provision.cluster.consul.snapshot import origin_of
from provision.cluster.operation import SETTLE_TIMEOUT, ConsulOperation
from provision.errors import MachineError, UsageError
from provision.verify.checks import consul, consul_api
from provision.waiting import attempts
from provision.whole_file import replacing

_URL = f"{consul_api.API}/v1/snapshot"

# The first line of the standard input is curl's configuration with the token. The rest is the
# snapshot. The response is the result if its status is 200, and an error message otherwise. (curl
# has no --fail-with-body in Debian 11.)
_REQUEST = '--noproxy "*" -w "%{http_code}" -o "$d/response" ' + _URL
_CHECK_STATUS = '[ "$code" = 200 ] || { cat "$d/response" >&2; exit 1; }'
_FOLDER = 'd=$(mktemp -d); trap "rm -rf $d" EXIT; '
# A follower on a busy machine may fail to forward the leader's snapshot (status 500, "connection
# reset by peer", with Consul 1.8.7). The next attempt succeeds.
_RETRY_OPTIONS = "--retry 3 --retry-delay 1"
_SAVE_SCRIPT = (
    f"{_FOLDER}code=$(curl -sS {_RETRY_OPTIONS} --config - {_REQUEST}); "
    f'{_CHECK_STATUS}; cat "$d/response"'
)
_ATTEMPTS = 3
"""The number of attempts to get a complete snapshot. After a restart of servers, Consul 1.8.7 may
send an incomplete one with status 200."""

_INSPECT_SCRIPT = 'f=$(mktemp); trap "rm -f $f" EXIT; cat >$f; consul snapshot inspect $f'
_RESTORE_SCRIPT = (
    f'IFS= read -r token; {_FOLDER}cat >"$d/snapshot"; '
    'code=$(printf "%s\\n" "$token" | curl -sS --config - -X PUT --data-binary @"$d/snapshot" '
    f"{_REQUEST}); {_CHECK_STATUS}"
)


def save(cluster: Cluster, file: Path) -> str:
    """Save a snapshot, and return the output of `consul snapshot inspect`.

    Parameters:
        file: the snapshot. An existing file is replaced after the new snapshot has been checked.
            Only the owner can read it.

    Raises:
        UsageError: the file cannot be written.
        MachineError: Consul returns no snapshot or a damaged one.
    """
    server = find(cluster, None)
    with replacing(file) as temporary:
        for _ in range(_ATTEMPTS - 1):
            with suppress(MachineError):
                return _save_once(cluster, server, temporary)
        return _save_once(cluster, server, temporary)


def new_file(cluster: Cluster) -> Path:
    """Return an unused path in the cluster's directory, for a snapshot before a risky change."""
    folder, name = cluster.store.directory / "backups", f"consul-{datetime.now(UTC):%Y%m%dT%H%M%SZ}"
    file, number = folder / f"{name}.snap", 1
    while file.exists():
        number += 1
        file = folder / f"{name}-{number}.snap"
    return file


def _save_once(cluster: Cluster, server: Node, file: Path) -> str:
    """Save one snapshot, and return the output of `consul snapshot inspect`."""
    with file.open("wb") as snapshot:
        _run(cluster, server, _SAVE_SCRIPT, _curl_header(cluster), stdout=snapshot)
    return inspect(cluster, file)


def inspect(cluster: Cluster, file: Path) -> str:
    """Return the output of `consul snapshot inspect` for a file.

    Raises:
        UsageError: the file cannot be read.
        MachineError: the file is not a complete snapshot.
    """
    try:
        content = file.read_bytes()
    except OSError as error:
        raise UsageError(f"cannot read {file}: {error.strerror}") from error
    return _run(cluster, find(cluster, None), _INSPECT_SCRIPT, content).decode()


def describe(operation: ConsulOperation, file: Path) -> list[str]:
    """Return the output of ``inspect``, followed by the date and the origin of a snapshot.

    Raises:
        UsageError: the file cannot be read.
        MachineError: the file is not a complete snapshot, or Consul has no leader.
    """
    cluster, origin = operation.cluster, origin_of(file)
    lines = inspect(cluster, file).strip().splitlines()
    operation.require([consul.leader])
    path, action = "/v1/operator/raft/configuration", "list Consul's raft peers"
    peers = consul_api.json(operation.view, find(cluster, None), path, action=action)["Servers"]
    return [*lines, *origin.lines(cluster.name, [peer["ID"] for peer in peers])]


def restore(operation: ConsulOperation, file: Path) -> None:
    """Save Consul's state in the cluster's directory, then replace it with that of a snapshot.

    If the snapshot is from another cluster, this cluster's tokens are added to it, and this
    cluster's agents replace those in its catalog.

    Raises:
        UsageError: the file cannot be read.
        MachineError: the file is not a complete snapshot, Consul refuses it, or Consul is not
            healthy afterwards.
    """
    cluster = operation.cluster
    inspect(cluster, file)
    operation.require([consul.leader, consul.autopilot])
    server = find(cluster, None)
    previous = new_file(cluster)
    try:
        save(cluster, previous)
    except MachineError as error:
        raise MachineError(
            f"cannot save Consul's current state, so nothing was restored: {error.message}",
            host=server.name,
            hint="run `provision status` to see why, then run the same command again",
        ) from error
    undo = shlex.join(["provision", "--cluster", cluster.name, "consul", "restore", str(previous)])
    operation.progress(f"saved the current state; to go back, run `{undo}`")
    record_issuer(operation.view, server)
    _run(cluster, server, _RESTORE_SCRIPT, _curl_header(cluster) + file.read_bytes())
    operation.progress("restored the snapshot; updating tokens and agents")
    if cluster.consul is not None:
        if not _knows_token(operation, server):
            _create_management_token(operation, server)
        operation.play("consul_tokens")
    for line in summary(reconcile(operation.view, server)):
        operation.progress(f"repaired: {line}")
    operation.play("consul")
    operation.settle()


def _knows_token(operation: ConsulOperation, server: Node) -> bool:
    """Return whether Consul accepts this cluster's management token."""
    return consul_api.request(operation.view, server, "/v1/acl/token/self").status == 200


def _create_management_token(operation: ConsulOperation, server: Node) -> None:
    """Restart the leader, because Consul creates the configured token after an election."""
    view = operation.view
    if findings := consul.leader.settle(view, SETTLE_TIMEOUT):
        raise MachineError(
            "; ".join(map(str, findings)),
            hint="run `journalctl -u consul` on the servers to see why",
        )
    address = consul_api.json(view, server, "/v1/status/leader", action="ask for the Consul leader")
    for candidate in view.servers:
        if hostport.join(candidate.address, 8300) == address:
            operation.run(candidate, "systemctl restart consul")
    if not any(_knows_token(operation, server) for _ in attempts(SETTLE_TIMEOUT)):
        raise MachineError(
            "Consul does not accept the cluster's management token after the restore",
            hint="run `journalctl -u consul` on the servers to see why",
        )


def _curl_header(cluster: Cluster) -> bytes:
    token = cluster.consul.management if cluster.consul else ""
    return (f'header = "X-Consul-Token: {token}"\n' if token else "\n").encode()


def _run(
    cluster: Cluster, node: Node, script: str, stdin: bytes, *, stdout: IO[bytes] | None = None
) -> bytes:
    """Run a script on a node with OpenSSH, which supports input of any size."""
    remote = shlex.join(["sh", "-ec", FIND_PROGRAM + script])
    return node_ssh.stream(cluster, node.name, remote, stdin=stdin, stdout=stdout)

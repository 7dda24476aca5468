"""Upgrade Consul, one node after another: followers, the leader, then clients."""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from datetime import UTC, datetime

from provision.cluster.consul import backup
from provision.cluster.operation import SETTLE_TIMEOUT, ConsulOperation
from provision.errors import MachineError, UsageError
from provision.verify.checks import consul, consul_api
from provision.verify.checks.base import ClusterView, NoAnswer, Node


def upgrade(operation: ConsulOperation, variables: Mapping[str, object]) -> dict[str, str]:
    """Install and restart Consul on one node after another, and return the version of each node.

    A snapshot is saved in the cluster's directory first. Nodes that run the requested version are
    skipped, so an interrupted upgrade can be resumed.

    Parameters:
        variables: variables of the role consul, such as consul_source and consul_version.

    Raises:
        UsageError: the requested version is older than a running one.
        MachineError: Consul is not healthy before the upgrade or after a node was upgraded.
    """
    requested = str(variables.get("consul_version") or "")
    operation.require(consul.checks(operation.cluster.consul))
    old_versions = versions(operation.view)
    _refuse_older(requested, old_versions)
    nodes = [
        n
        for n in _upgrade_order(operation.view)
        if not requested or old_versions[n.name] != requested
    ]
    if not nodes:
        operation.progress(f"all nodes already run {requested}")
        return old_versions
    time_of_backup = datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ")
    file = operation.cluster.store.directory / "backups" / f"consul-{time_of_backup}.snap"
    backup.save(operation.cluster, file)
    operation.progress(f"saved a snapshot in {file}")
    for node in nodes:
        operation.play("consul_upgrade", variables, limit=[node.name])
        _wait_until_caught_up(operation.view, node)
        version = _version(operation.view, node)
        operation.progress(f"{node.name}: {old_versions[node.name]} -> {version}")
        if requested and version != requested:
            raise MachineError(
                f"Consul {version} runs instead of {requested}",
                host=node.name,
                hint="remove other consul programs from the PATH of the node",
            )
    operation.settle()
    return versions(operation.view)


def versions(view: ClusterView) -> dict[str, str]:
    """Return the version of Consul on each node. Raises NoAnswer."""
    return {node.name: _version(view, node) for node in view.nodes}


def _version(view: ClusterView, node: Node) -> str:
    agent = consul_api.json(view, node, "/v1/agent/self", action="ask for Consul's version")
    return str(agent["Config"]["Version"])


def _upgrade_order(view: ClusterView) -> list[Node]:
    address = consul_api.json(
        view, view.servers[0], "/v1/status/leader", action="ask for the Consul leader"
    )
    leader = [server for server in view.servers if f"{server.address}:8300" == address]
    followers = [server for server in view.servers if server not in leader]
    return [*followers, *leader, *(node for node in view.nodes if node.consul == "client")]


def _wait_until_caught_up(view: ClusterView, node: Node) -> None:
    """Wait until an agent accepts its cluster's tokens.

    A server must also be a healthy voter and have all log entries written so far.
    """
    source = next((server for server in view.servers if server != node), node)
    target_index = max(_indexes(view, source).values(), default=0)
    deadline = time.monotonic() + SETTLE_TIMEOUT
    while (
        (error := _version_error(view, node))
        or consul.autopilot.findings(view)
        or (node.consul == "server" and _indexes(view, source).get(node.name, 0) < target_index)
    ):
        if time.monotonic() > deadline:
            raise MachineError(
                error
                or f"Consul has not caught up with the other servers after {SETTLE_TIMEOUT:g} s",
                host=node.name,
                hint=f"run `provision ssh {node.name} journalctl -u consul` to see why; the "
                "remaining nodes still run the old version",
            )
        time.sleep(0.5)


def _version_error(view: ClusterView, node: Node) -> str:
    """Return the reason why an agent does not report its version, or "" if it does.

    After a restart, an agent answers with status 403 until it can check the token.
    """
    try:
        _version(view, node)
    except NoAnswer as error:
        return f"Consul does not report its version: {error.finding.reason}"
    return ""


def _indexes(view: ClusterView, source: Node) -> dict[str, int]:
    """Return the last log index of each server, according to autopilot on one of them."""
    path, action = "/v1/operator/autopilot/health", "read the servers' health"
    text = consul_api.text(view, source, path, action=action, any_status=True)
    matches = re.findall(r'"Name":\s*"([^"]+)".*?"LastIndex":\s*(\d+)', text, re.DOTALL)
    return {name: int(index) for name, index in matches}


def _refuse_older(requested: str, running: Mapping[str, str]) -> None:
    newest = max(running.values(), key=_version_tuple)
    if requested and _version_tuple(requested) < _version_tuple(newest):
        raise UsageError(
            f"Consul {requested} may not be able to read the data of the running version {newest}",
            hint="run `provision consul restore` in a new cluster to return to an earlier state",
        )


def _version_tuple(version: str) -> tuple[int, ...]:
    return tuple(int(part) for part in re.findall(r"\d+", version)[:3])

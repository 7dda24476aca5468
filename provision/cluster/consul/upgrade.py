"""Upgrade Consul, one node after another: followers, the leader, then clients."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping

from provision import hostport
from provision.access.view import ClusterView, NoAnswer, Node
from provision.cluster.consul import backup
from provision.cluster.model.upgrade_path import numbers, require_supported, require_valid
from provision.cluster.operation import SETTLE_TIMEOUT, ConsulOperation
from provision.cluster.survey import versions as record
from provision.cluster.survey.software import Software, is_consul_unused
from provision.errors import MachineError, UsageError
from provision.verify.checks import consul, consul_api
from provision.verify.checks.versions import consul_version
from provision.waiting import attempts

_STAGED_PROGRAM = "/usr/local/lib/consul-file/consul"
"""The program in the role's consul_staging_directory."""


def upgrade(operation: ConsulOperation, variables: Mapping[str, object]) -> dict[str, str]:
    """Install and restart Consul on one node after another, and return the version of each node.

    A snapshot is saved in the cluster's directory first. Nodes that run the requested version or a
    newer one are skipped, so an interrupted upgrade can be resumed, and nodes that lag behind can
    catch up step by step. Later nodes get the new version, too.

    Parameters:
        variables: variables of the role consul, such as consul_source and consul_version.

    Raises:
        UsageError: the new version would be a downgrade, or needs upgrades in between, or Consul
            was never formed.
        MachineError: Consul is not healthy before the upgrade or after a node was upgraded.
    """
    requested = str(variables.get("consul_version") or "")
    file = str(variables.get("consul_file") or "")
    if requested:
        require_valid(requested)
    try:
        operation.require(consul.checks(operation.cluster.consul))
    except MachineError:
        if not is_consul_unused(operation.view):
            raise
        options = " ".join(f"-e {shlex.quote(f'{k}={v}')}" for k, v in variables.items())
        options = re.sub(r"//[^/ ]*@", "//USER:PASSWORD@", options)
        raise UsageError(
            "Consul has not been formed yet, so it needs no upgrade",
            hint=f"run `provision up {options}` to install the new version directly",
        ) from None
    old_versions = versions(operation.view)
    # The empty version overrides a declared one, which the file does not have to match.
    variables = {**variables, "consul_version": requested}
    new_version = requested or (_version_of_file(operation, variables) if file else "")
    if new_version:
        older = [v for v in old_versions.values() if numbers(v) < numbers(new_version)]
        require_supported(older or old_versions.values(), new_version)
    record.renew(operation.cluster, operation.sessions)
    nodes = [
        n
        for n in _upgrade_order(operation.view)
        if not new_version
        or numbers(old_versions[n.name]) < numbers(new_version)
        or (not requested and numbers(old_versions[n.name]) == numbers(new_version))
    ]
    if not nodes:
        operation.progress(f"all nodes already run {requested}")
        return old_versions
    snapshot = backup.new_file(operation.cluster)
    backup.save(operation.cluster, snapshot)
    operation.progress(f"saved a snapshot in {snapshot}")
    for node in nodes:
        # The role would ignore a version that is older than the cluster's newest.
        remembered = record.read(operation.cluster.store).get(record.CONSUL, {})
        own = {"source": "release", **remembered, "version": old_versions[node.name]}
        operation.play("consul_upgrade", {**variables, record.CONSUL: own}, limit=[node.name])
        if node == nodes[0]:  # The source has proven to work.
            url = str(variables.get("consul_release_url") or "")
            record.note_upgrade(operation.cluster, new_version, url=url, file=file)
        record.renew(operation.cluster, operation.sessions)
        _wait_until_caught_up(operation.view, node)
        version = consul_version(operation.view, node)
        operation.progress(f"{node.name}: {old_versions[node.name]} -> {version}")
        if new_version and numbers(version) != numbers(new_version):
            raise MachineError(
                f"Consul {version} runs instead of {new_version}",
                host=node.name,
                hint="remove other consul programs from the PATH of the node",
            )
    operation.settle()
    return versions(operation.view)


def versions(view: ClusterView) -> dict[str, str]:
    """Return the version of Consul on each node. Raises NoAnswer."""
    return {node.name: consul_version(view, node) for node in view.nodes}


def _version_of_file(operation: ConsulOperation, variables: Mapping[str, object]) -> str:
    """Return the version of ``consul_file``, which is copied to a node but not installed."""
    node = operation.view.servers[0]
    operation.play("consul_file", variables, limit=[node.name])
    output = operation.run(node, f"{_STAGED_PROGRAM} version")
    return Software.parse(f"consul={output}").consul.version


def _upgrade_order(view: ClusterView) -> list[Node]:
    address = consul_api.json(
        view, view.servers[0], "/v1/status/leader", action="ask for the Consul leader"
    )
    leader = [server for server in view.servers if hostport.join(server.address, 8300) == address]
    followers = [server for server in view.servers if server not in leader]
    return [*followers, *leader, *(node for node in view.nodes if node.consul == "client")]


def _wait_until_caught_up(view: ClusterView, node: Node) -> None:
    """Wait until an agent accepts its cluster's tokens.

    A server must also be a healthy voter and have all log entries written so far.
    """
    source = next((server for server in view.servers if server != node), node)
    target_index = max(_indexes(view, source).values(), default=0)
    error = ""
    for _ in attempts(SETTLE_TIMEOUT):
        if not (
            (error := _version_error(view, node))
            or consul.autopilot.findings(view)
            or (node.consul == "server" and _indexes(view, source).get(node.name, 0) < target_index)
        ):
            return
    raise MachineError(
        error or f"Consul has not caught up with the other servers after {SETTLE_TIMEOUT:g} s",
        host=node.name,
        hint=f"run `provision ssh {node.name} journalctl -u consul` to see why; the remaining "
        "nodes still run the old version",
    )


def _version_error(view: ClusterView, node: Node) -> str:
    """Return the reason why an agent does not report its version, or "" if it does.

    After a restart, an agent answers with status 403 until it can check the token.
    """
    try:
        consul_version(view, node)
    except NoAnswer as error:
        return f"Consul does not report its version: {error.finding.reason}"
    return ""


def _indexes(view: ClusterView, source: Node) -> dict[str, int]:
    """Return the last log index of each server, according to autopilot on one of them."""
    path, action = "/v1/operator/autopilot/health", "read the servers' health"
    text = consul_api.text(view, source, path, action=action, any_status=True)
    matches = re.findall(r'"Name":\s*"([^"]+)".*?"LastIndex":\s*(\d+)', text, re.DOTALL)
    return {name: int(index) for name, index in matches}

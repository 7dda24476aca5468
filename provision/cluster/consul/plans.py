"""Plan `recover consul` and `consul upgrade`. Nothing here reaches a node."""

from __future__ import annotations

from collections.abc import Mapping

from provision.cluster.consul.backup import SaveSnapshot
from provision.cluster.consul.reconcile import Reconcile
from provision.cluster.consul.recover import Remains, ReplacePeers
from provision.cluster.consul.upgrade import Installation, RecordVersions, UpgradeAgent
from provision.cluster.model.upgrade_path import numbers, require_supported
from provision.cluster.steps.common import AwaitHealthy
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.errors import UsageError


def recovery(remains: Remains) -> list[Step[Operation]]:
    """Form a cluster from the servers that have their data. Raises UsageError."""
    if remains.quorum:
        raise UsageError(
            f"Consul has a quorum, because {remains.quorum}",
            hint="run `provision bootstrap consul` to repair the other servers",
        )
    if not remains.survivors:
        raise UsageError(
            "no Consul server has its data",
            hint="run `provision up`, `provision bootstrap`, then `provision consul restore FILE`",
        )
    names = ", ".join(node.name for node in remains.survivors)
    lines = [f"kept: the data of {names}"]
    if remains.lost:
        lines += [
            *(f"discarded: {name} ({reason})" for name, reason in remains.lost.items()),
            f"lost: an unknown number of writes that had not reached {names}",
            (
                "a discarded server must not return with its old data, because it would form a "
                "second cluster. Remove its machine, or move its data directory aside first"
            ),
        ]
    # Once the quorum is back, this command would refuse a second run.
    repair = Reconcile(next(iter(remains.survivors)), remains.nodes, only_warns=True)
    return [ReplacePeers(remains.survivors, notes=lines), repair]


def upgrade(installed: Installation, variables: Mapping[str, object]) -> list[Step[Operation]]:
    """Save a snapshot, and upgrade the followers, the leader, then the clients.

    Nodes that run the requested version or a newer one are skipped, so an interrupted upgrade can
    be resumed, and nodes that lag behind can catch up step by step.

    Parameters:
        variables: variables of the role consul, with consul_version or consul_file.

    Raises:
        UsageError: the new version would be a downgrade, or needs upgrades in between, or the
            file has another version than the requested one.
    """
    requested, old = str(variables.get("consul_version") or ""), installed.versions
    new = requested or installed.file_version
    nodes = [node for node in old if numbers(old[node]) < numbers(new)]
    require_supported([old[node] for node in nodes or old], new)
    if not requested:  # The file may be another build of the same version.
        nodes = [node for node in old if numbers(old[node]) <= numbers(new)]
    if not nodes:
        return [RecordVersions(f"all nodes already run {requested}")]
    if installed.file_version and numbers(installed.file_version) != numbers(new):
        raise UsageError(
            f"{variables['consul_file']} contains Consul {installed.file_version} instead of {new}",
            hint="use the file of that version",
        )
    nodes.sort(key=lambda node: (node.consul == "client", node == installed.leader))
    # The empty version overrides a declared one, which the file does not have to match.
    variables = {**variables, "consul_version": requested}
    return [
        RecordVersions(),
        SaveSnapshot("upgraded"),
        *(UpgradeAgent(node, old[node], new, variables, node == nodes[0]) for node in nodes),
        AwaitHealthy("consul"),
        RecordVersions(),
    ]

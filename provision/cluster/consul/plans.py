"""Plan the commands for Consul. Nothing here reaches a node."""

from collections.abc import Mapping

from provision.cluster.consul import rotate
from provision.cluster.consul.backup import (
    AddManagementToken,
    Restorable,
    RestoreSnapshot,
    SaveSnapshot,
)
from provision.cluster.consul.reconcile import Reconcile, restarts
from provision.cluster.consul.recover import Remains, ReplacePeers
from provision.cluster.consul.upgrade import Installation, RecordVersions, UpgradeAgent
from provision.cluster.model.upgrade_path import numbers, require_supported
from provision.cluster.steps.common import AwaitHealthy, RunPlaybook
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


def restore(snapshot: Restorable) -> list[Step[Operation]]:
    """Save Consul's state in the cluster's directory, then replace it with that of a snapshot.

    If the snapshot is from another cluster, this cluster's tokens are added to it, and this
    cluster's agents replace those in its catalog.
    """
    server = snapshot.server
    tokens = RunPlaybook("consul_tokens", "add this cluster's other tokens")
    outdated = restarts(snapshot.nodes, "if its settings or tokens differ")
    return [
        SaveSnapshot("restored"),
        RestoreSnapshot(server, snapshot.file, snapshot.content, notes=snapshot.summary),
        *([AddManagementToken(server), tokens] if snapshot.has_acls else []),
        Reconcile(server, snapshot.nodes),
        RunPlaybook("consul", "configure the agents", expected=outdated),
        AwaitHealthy("consul"),
    ]


def rotation(
    snapshot: rotate.Rotatable, secret: str, *, authority: bool = False
) -> list[Step[Operation]]:
    """Replace ``gossip``, ``tokens`` or ``certs``, and with ``authority`` also their issuer.

    Raises:
        UsageError: Consul has no TLS and ACLs in this cluster.
    """
    effects = restarts(snapshot.nodes, "one at a time, if its settings change")
    apply = RunPlaybook("consul", "configure the agents", expected=effects)
    healthy = AwaitHealthy("consul")
    if secret == "gossip":
        return [rotate.AddGossipKey(), apply, rotate.RemoveOldGossipKeys(), healthy]
    if not snapshot.is_secured:
        feature, secrets = ("ACLs", "tokens") if secret == "tokens" else ("TLS", "certificates")
        raise UsageError(f"this cluster's Consul has no {feature}, so there are no {secrets}")
    issue = rotate.IssueCertificates()
    repair: list[Step[Operation]] = [issue, apply, healthy] if snapshot.has_bad_certificates else []
    if not authority:
        renew = rotate.IssueCertificates(renew=True)
        change = rotate.CreateTokens() if secret == "tokens" else renew
        return [*repair, change, apply, healthy]
    trust, sign, distrust, end = map(rotate.ChangeAuthority, rotate.Phase)
    return [*repair, trust, apply, sign, issue, apply, distrust, apply, end, healthy]

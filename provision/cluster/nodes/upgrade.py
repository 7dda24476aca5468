"""Observe the nodes for `provision node upgrade`."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from provision.access.view import CLUSTER
from provision.agent.cluster import upgrades
from provision.cluster.model.quorum import Quorum
from provision.cluster.nodes.upgrade_plan import System
from provision.cluster.nodes.upgrade_steps import reboot_reason
from provision.cluster.steps.operation import Operation
from provision.cluster.swarm import rolling
from provision.cluster.swarm import upgrade as swarm_upgrade
from provision.cluster.swarm.after_restart import awaited_services
from provision.cluster.swarm.upgrade import call_apt, parse_changes
from provision.threads import ThreadPool
from provision.verify.checks import consul, services


@dataclass(frozen=True, slots=True)
class UpgradeSnapshot:
    """What ``upgrade_plan.plan`` decides from; it explains the fields."""

    cluster: rolling.RollingSnapshot
    systems: Mapping[str, System]
    failing: Collection[str]


def observe(
    operation: Operation, names: Sequence[str], *, asks_apt: bool = True
) -> UpgradeSnapshot:
    """Look at the cluster and some of its nodes. With ``asks_apt``, update their package lists.

    Raises:
        MachineError, NoAnswer: the cluster is unhealthy, or apt fails.
    """

    def system(name: str) -> System:
        node = operation.cluster.node(name)
        output = call_apt(operation, node, upgrades.simulate_system) if asks_apt else ""
        updates = None if output is None else parse_changes(output)
        has_lists = asks_apt and updates is not None
        outdated = call_apt(operation, node, upgrades.upgradable) if has_lists else ""
        planned = {change.name.partition(":")[0] for change in updates or ()}
        left_out = sorted(set((outdated or "").split()) - planned)
        return System(updates, reboot_reason(operation, name), left_out)

    with ThreadPool(16) as pool:
        systems = dict(zip(names, pool.map(system, names), strict=True))
    view, snapshot, lost = operation.view, swarm_upgrade.observe(operation), set()
    failing = {finding.node for finding in services.replicas.findings(view)} - {CLUSTER}
    for node in map(operation.cluster.node, snapshot.interrupted):
        failing -= {f"service {name}" for name in awaited_services(view, node)}
    if snapshot.interrupted and view.has_consul:
        lost = {finding.node for finding in consul.autopilot.findings(view)}
    servers = Quorum("Consul servers", {n.name: not lost & {n.name, CLUSTER} for n in view.servers})
    cluster = replace(snapshot, quorums=[*snapshot.quorums, servers])
    return UpgradeSnapshot(cluster, systems, failing)

"""Observe the nodes for `provision node upgrade`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from provision.access.view import CLUSTER
from provision.agent.cluster import upgrades
from provision.cluster.model.quorum import Quorum
from provision.cluster.nodes.upgrade_plan import System, plan
from provision.cluster.nodes.upgrade_steps import RunOwnPlaybook, reboot_reason
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.swarm.after_restart import awaited_services
from provision.cluster.swarm.upgrade import call_apt, observe, parse_changes
from provision.threads import ThreadPool
from provision.verify.checks import consul, services


def steps(
    operation: Operation, names: Sequence[str], playbook: RunOwnPlaybook | None = None
) -> list[Step[Operation]]:
    """Return the plan for some nodes. This updates their package lists.

    Raises:
        MachineError, NoAnswer: the cluster is unhealthy, or apt fails.
    """

    def system(name: str) -> System:
        node = operation.cluster.node(name)
        output = "" if playbook else call_apt(operation, node, upgrades.simulate_system)
        updates = None if output is None else parse_changes(output)
        return System(updates, reboot_reason(operation, name))

    with ThreadPool(16) as pool:
        systems = dict(zip(names, pool.map(system, names), strict=True))
    view, snapshot, lost = operation.view, observe(operation), set()
    failing = {finding.node for finding in services.replicas.findings(view)} - {CLUSTER}
    for node in map(operation.cluster.node, snapshot.interrupted):
        failing -= {f"service {name}" for name in awaited_services(view, node)}
    if snapshot.interrupted and view.has_consul:
        lost = {finding.node for finding in consul.autopilot.findings(view)}
    servers = Quorum("Consul servers", {n.name: not lost & {n.name, CLUSTER} for n in view.servers})
    return plan(replace(snapshot, quorums=[*snapshot.quorums, servers]), systems, failing, playbook)

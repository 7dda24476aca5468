"""The operations of 0.5.0 on Consul, on today's planners and steps."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from provision.access.view import ClusterView, Node
from provision.cluster.cluster import Cluster
from provision.cluster.consul import backup, plans
from provision.cluster.consul.recover import Remains
from provision.cluster.consul.recover import observe as observe_remains
from provision.cluster.consul.upgrade import observe as observe_installation
from provision.cluster.steps.operation import ConsulOperation
from provision.cluster.swarm import backup as swarm_backup
from provision.errors import UsageError
from provision.old_names.gate import run_actions
from provision.old_names.planners import plan_consul_restore, plan_rotation
from provision.verify.checks.versions import consul_version


def gossip(operation: ConsulOperation) -> None:
    run_actions(operation, plan_rotation(operation, "gossip"))


def tokens(operation: ConsulOperation) -> None:
    run_actions(operation, plan_rotation(operation, "tokens"))


def certs(operation: ConsulOperation, *, authority: bool = False) -> None:
    run_actions(operation, plan_rotation(operation, "certs", authority=authority))


def upgrade(operation: ConsulOperation, variables: Mapping[str, object]) -> dict[str, str]:
    if not (variables.get("consul_version") or variables.get("consul_file")):
        raise UsageError("the upgrade names no version", hint="set consul_version or consul_file")
    actions = plans.upgrade(observe_installation(operation, variables), variables)
    return dict(run_actions(operation, actions))


def versions(view: ClusterView) -> dict[str, str]:
    return {node.name: consul_version(view, node) for node in view.nodes}


def new_file(cluster: Cluster) -> Path:
    return swarm_backup.new_file(cluster, "consul", "snap")


def describe(operation: ConsulOperation, file: Path) -> list[str]:
    steps = plan_consul_restore(operation, file)
    return next(list(step.notes) for step in steps if isinstance(step, backup.RestoreSnapshot))


@dataclass(frozen=True, slots=True)
class Loss:
    """The servers that have their data, with their raft IDs, and the others, with the reasons."""

    survivors: Sequence[tuple[Node, str]]
    lost: Sequence[tuple[Node, str]]

    def lines(self) -> list[str]:
        remains = Remains((), dict(self.survivors), {node.name: why for node, why in self.lost})
        return list(plans.recovery(remains)[0].details())


def assess(operation: ConsulOperation) -> Loss:
    remains = observe_remains(operation)
    plans.recovery(remains)  # The planner has the refusals.
    lost = [(operation.cluster.node(name), reason) for name, reason in remains.lost.items()]
    return Loss(list(remains.survivors.items()), lost)


def recover(operation: ConsulOperation, loss: Loss) -> None:
    run_actions(operation, plans.recovery(Remains(operation.view.nodes, dict(loss.survivors), {})))

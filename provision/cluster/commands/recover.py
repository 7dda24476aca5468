"""`provision recover`: regain a quorum that is permanently lost."""

from provision.cluster.commands.change import change_cluster
from provision.cluster.consul import plans as consul_plans
from provision.cluster.consul import recover as consul_recover
from provision.cluster.steps.operation import ConsulOperation, Operation, SwarmOperation
from provision.cluster.steps.step import Step, with_approval
from provision.cluster.swarm import recover as swarm_recover
from provision.cluster.swarm import recovery_plan
from provision.machines.store import ClusterStore


def consul(store: ClusterStore) -> None:
    """Form a new Consul cluster from the remaining servers."""

    def steps(operation: ConsulOperation) -> list[Step[Operation]]:
        remains = consul_recover.observe(operation)
        return with_approval(consul_plans.recovery(remains), "Continue?")

    change_cluster(store, ConsulOperation, steps)


def swarm(store: ClusterStore, node: str | None) -> None:
    """Form a new swarm from a manager, by default the one with the newest Raft log."""

    def steps(operation: SwarmOperation) -> list[Step[Operation]]:
        name = operation.cluster.node(node).name if node else ""
        remains = swarm_recover.observe(operation)
        return with_approval(recovery_plan.recovery(remains, name), "Continue?")

    change_cluster(store, SwarmOperation, steps, complete=False)


def manager(store: ClusterStore, node: str) -> None:
    """Discard the outdated state of a manager that is back after a recovery."""

    def steps(operation: SwarmOperation) -> list[Step[Operation]]:
        returned = swarm_recover.observe_returned(operation, operation.cluster.node(node))
        return with_approval(recovery_plan.reset(returned), f"Discard the swarm state on {node}?")

    change_cluster(store, SwarmOperation, steps, complete=False)

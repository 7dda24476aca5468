"""Observe the leaders and nodes for a drill.

Only the given nodes are asked, because other nodes may not answer during a drill.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress

from provision.access.swarm import members
from provision.access.view import ClusterView, NoAnswer, Node
from provision.cluster.commands.drills import choice
from provision.cluster.commands.drills.choice import Situation
from provision.cluster.commands.drills.drill import DrillRun
from provision.cluster.connections.machine_lookup import ClusterMachine
from provision.cluster.survey.leaders import consul_leader, swarm_leader
from provision.errors import MachineError

_NOT_FOUND = 127
"""The exit status for a program that is not installed."""

FindLeader = Callable[[ClusterView, Node], Node | None]
"""Return the leader that a node follows, or None if the node has no leader or does not answer."""


def node_state(view: ClusterView, manager: Node, node: Node) -> str:
    """Return a node's state according to a manager, or "" if the manager does not answer."""
    with suppress(NoAnswer):
        return next((m.state for m in members(view, manager) if m.name == node.name), "")
    return ""


def new_leader(
    find_leader: FindLeader, view: ClusterView, sources: Sequence[Node], previous: Node
) -> Node | None:
    """Return the new leader that all given nodes follow, or None if there is none yet."""
    leaders = {find_leader(view, node) for node in sources}
    leader = leaders.pop() if len(leaders) == 1 else None
    return None if leader == previous else leader


def observe(run: DrillRun) -> Situation:
    view, gateways, without_iptables = run.view, {}, []
    swarm = swarm_leader(view, view.managers[0])
    consul = consul_leader(view, view.servers[0]) if view.has_consul else None
    if node := run.target or consul or swarm:  # Only this node can be isolated.
        source = view.run(node, "printenv", "SSH_CONNECTION").stdout.partition(" ")[0]
        gateways[node.name] = next((n.name for n in view.nodes if n.address == source), "")
        without_iptables = [node.name] * (view.run(node, "iptables", "--version").rc == _NOT_FOUND)
    return Situation(
        [node.name for node in view.nodes],
        [node.name for node in view.managers],
        [node.name for node in view.servers],
        [node.name for node in view.working],
        swarm.name if swarm else "",
        consul.name if consul else "",
        run.target.name if run.target else "",
        [n for n in run.cluster.endpoints if ClusterMachine(run.cluster, n).is_server],
        gateways,
        without_iptables,
    )


def choose(run: DrillRun, rule: Callable[[Situation], str] = choice.follower) -> Node:
    """Apply a rule of ``choice`` just before the fault, because leaders change after a plan."""
    name = rule(observe(run))
    if node := next((node for node in run.view.nodes if node.name == name), None):
        return node
    raise MachineError(
        "there is no leader", hint="run `provision status` to see how to repair the cluster"
    )

"""Decide which nodes `bootstrap swarm` can join to Consul without restarting a running agent."""

from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass

from provision import grouping
from provision.access.view import ClusterView, NoAnswer, Node
from provision.cluster.cluster import Cluster
from provision.cluster.project.project_roles import copies_for
from provision.errors import UsageError
from provision.threads import ThreadPool
from provision.verify.checks import consul_api, formation

VARIABLE = "consul_joining"
"""The role's variable for the only nodes whose agents it configures."""

_NO_LEADER_HINT = (
    "run `provision bootstrap consul`, or `provision recover consul` if most of its servers are "
    "permanently lost"
)


@dataclass(frozen=True, slots=True)
class Agent:
    """The state of Consul on a node.

    Parameters:
        role: ``server`` or ``client`` as the agent reports it; "" if it does not.
        is_unused: whether the node has never had an agent.
        has_leader: whether it is a server that knows a leader.
    """

    node: Node
    role: str = ""
    is_unused: bool = False
    has_leader: bool = False


@dataclass(frozen=True, slots=True)
class Joining:
    """What `bootstrap swarm` does about Consul.

    Parameters:
        new: the nodes that join.
        members: the other nodes whose agents run in their declared roles.
        problems: what is left to other commands.
        hint: names these commands.
    """

    new: Sequence[str]
    members: Sequence[str]
    problems: Sequence[str]
    hint: str = "run `provision bootstrap consul`"


def read_agents(view: ClusterView) -> list[Agent]:
    """Ask all nodes about their agents."""

    def read(node: Node) -> Agent:
        action = "ask its Consul agent"
        with suppress(NoAnswer):
            if not consul_api.json(view, node, "/v1/agent/self", action=action)["Config"]["Server"]:
                return Agent(node, "client")
            leader = consul_api.json(view, node, "/v1/status/leader", action=action)
            return Agent(node, "server", has_leader=bool(leader))
        return Agent(node, is_unused=formation.is_consul_unused(view, node))

    with ThreadPool(16) as pool:
        return list(pool.map(read, view.nodes))


def decide(agents: Sequence[Agent], unfinished: Collection[str] = ()) -> Joining:
    """Return who joins. New servers never form a second cluster next to earlier agents.

    Parameters:
        unfinished: the nodes that an interrupted command began to join.
    """
    misplaced = [agent.node.name for agent in agents if agent.role not in ("", agent.node.consul)]
    resumed = set(unfinished).difference(misplaced)
    new = [agent.node.name for agent in agents if agent.is_unused or agent.node.name in resumed]
    others = [agent for agent in agents if agent.node.name not in new]
    members = [agent for agent in others if agent.role == agent.node.consul]
    problems = []
    if silent := [agent.node.name for agent in others if not agent.role]:
        problems.append(f"Consul does not answer on {grouping.names(silent)}")
    if misplaced:
        problems.append(f"Consul needs a restart for its new role on {grouping.names(misplaced)}")
    if others and not any(agent.has_leader for agent in members):
        consequence = f", so {grouping.names(new)} cannot join it" if new else ""
        problems.append(f"Consul has no leader{consequence}")
        return Joining([], [], problems, _NO_LEADER_HINT)
    return Joining(new, [agent.node.name for agent in members], problems)


def require_capable_role(cluster: Cluster) -> None:
    """Raise UsageError if the project has an older copy of the role, which would restart agents."""
    copy = copies_for(cluster.store, cluster.project.folder).get("consul")
    if copy and not any(VARIABLE.encode() in file.read_bytes() for file in copy.rglob("*.yml")):
        raise UsageError(f"the role in {copy} cannot join nodes without changing the others")

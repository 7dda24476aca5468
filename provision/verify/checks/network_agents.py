"""Check the part of Docker that connects a node's overlay networks to those of the others.

A node whose network agent has failed is still ready in the swarm, and gets tasks.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from provision import hostport
from provision.access import repairs, snapshot
from provision.access.swarm import answering_manager, swarm_of
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.agent.cluster import health
from provision.agent.docker.engine_api import segment
from provision.verify.checks.base import check


class CutOff(Finding):
    """A node's network agent has failed, which a restart of its Docker repairs."""


@dataclass(frozen=True)
class _Agent:
    """A node's network agent.

    Parameters:
        address: the address under which other agents know it.
        peers: the addresses of the agents that it knows, which include its own.
    """

    address: str
    peers: frozenset[str]

    @property
    def is_evicted(self) -> bool:
        """Whether another agent has claimed its address, as that of a cloned node does.

        Docker then takes this agent for a former one, and only a restart brings it back.
        """
        return bool(self.peers) and self.address not in self.peers


@check(
    "swarm.gossip",
    "every node's network agent runs, and knows the other nodes",
    repair=repairs.READ_LOGS,
    recovery_time=75.0,  # Workers look for a restarted manager once per minute.
)
def gossip(view: ClusterView) -> Iterator[Finding]:
    """Compare the peers of the ingress network, which every node joins. The worst come first."""
    agents = _read_agents(view)
    running = [agent for agent in agents.values() if agent.peers and not agent.is_evicted]
    connected = [agent for agent in running if 2 * len(agent.peers) > len(running)]

    def rank(node: Node) -> tuple[bool, int, bool, str]:
        agent = agents[node]
        return not agent.is_evicted, len(agent.peers), node.swarm == "manager", node.name

    for node in sorted(agents, key=rank):
        agent = agents[node]
        known_to = sum(agent.address in other.peers for other in connected)
        if agent.is_evicted:
            reason = "its network agent was evicted when another one claimed its address"
            yield _cut_off(node, reason, is_final=True)
        elif not agent.peers and (failure := _agent_error(view, node)):
            yield _cut_off(node, failure, is_final=True)
        elif agent not in connected:
            reason = f"its network agent knows {len(agent.peers)} of {len(agents)} nodes"
            yield _cut_off(node, reason)
        elif 2 * known_to <= len(connected):
            yield _cut_off(node, f"only {known_to} of {len(agents)} nodes know its network agent")


def _read_agents(view: ClusterView) -> dict[Node, _Agent]:
    """Return the agents of the swarm's nodes that answer."""
    networks = view.engine(answering_manager(view), "list the swarm's networks").get("/networks")
    ingress = next((row["Id"] for row in networks if row.get("Ingress")), None)

    def read_agent(node: Node) -> _Agent | None:
        swarm = swarm_of(view, node)
        if swarm.get("LocalNodeState") != "active":
            return None
        # Docker reports an IPv6 address as it was typed, but lists peers in the shortest form.
        address = hostport.canonical(swarm.get("NodeAddr") or node.address)
        try:
            row = view.engine(node, "list its peers").get(f"/networks/{segment(str(ingress))}")
        except NoAnswer as error:
            # Other checks report silent nodes.
            return _Agent(address, frozenset()) if error.status == 404 else None
        return _Agent(address, frozenset(peer["IP"] for peer in row.get("Peers") or ()))

    agents, _ = view.ask_each(view.nodes if ingress else (), read_agent)
    return {node: agent for node, agent in agents.items() if agent is not None}


def _agent_error(view: ClusterView, node: Node) -> str:
    return view.call(node, health.network_agent_error, action="read its log")


def _cut_off(node: Node, reason: str, *, is_final: bool = False) -> CutOff:
    problem = "is cut off from the overlay networks"
    return CutOff(node.name, problem, reason, repair=repairs.BOOTSTRAP, is_final=is_final)


@check(
    "swarm.interfaces",
    "no node has a stale VXLAN interface, which would block its network",
    repair=repairs.READ_LOGS,
)
def interfaces(view: ClusterView) -> Iterator[Finding]:
    def check_node(node: Node) -> Iterator[Finding]:
        if names := snapshot.of(view, node, "interfaces").stale_interfaces:
            yield Finding(
                node.name,
                "has stale VXLAN interfaces",
                ", ".join(names),
                repair=repairs.BOOTSTRAP,
                is_final=True,
            )

    yield from view.for_each(view.nodes, check_node)

"""The ports at which the nodes of a cluster reach each other."""

from dataclasses import dataclass, replace

from provision.access.nodes import Node

ENGINE = 2376
SWARM = 2377
SWARM_GOSSIP = 7946
VXLAN = 4789
CONSUL_RPC = 8300
CONSUL_GOSSIP = 8301
CONSUL_WAN = 8302
CONSUL_HTTPS = 8501
METRICS = 9990


@dataclass(frozen=True, slots=True)
class Port:
    """A port of the cluster.

    Parameters:
        protocol: ``tcp`` or ``udp``.
        purpose: a phrase for messages.
        part: ``docker``, ``swarm``, ``consul`` or ``monitoring``.
        listeners: ``all``, or the role of the nodes that listen: ``manager`` or ``server``.
        is_required: whether the part fails unless the other nodes reach the port.
    """

    number: int
    protocol: str
    purpose: str
    part: str
    listeners: str = "all"
    is_required: bool = True

    def __str__(self) -> str:
        return f"{self.number}/{self.protocol}"

    def listens_on(self, node: Node) -> bool:
        """Return whether a node with these roles opens the port."""
        if self.part == "consul" and not node.consul:
            return False
        return self.listeners in ("all", node.swarm, node.consul)


PORTS = (
    Port(ENGINE, "tcp", "Docker's API", "docker", is_required=False),
    Port(SWARM, "tcp", "swarm management", "swarm", "manager"),
    Port(SWARM_GOSSIP, "tcp", "swarm gossip", "swarm"),
    Port(SWARM_GOSSIP, "udp", "swarm gossip", "swarm"),
    Port(VXLAN, "udp", "overlay networks", "swarm"),
    Port(CONSUL_RPC, "tcp", "Consul's RPC", "consul", "server"),
    Port(CONSUL_GOSSIP, "tcp", "Consul's gossip", "consul"),
    Port(CONSUL_GOSSIP, "udp", "Consul's gossip", "consul"),
    Port(CONSUL_WAN, "tcp", "Consul's WAN gossip", "consul", "server", is_required=False),
    Port(CONSUL_WAN, "udp", "Consul's WAN gossip", "consul", "server", is_required=False),
    Port(CONSUL_HTTPS, "tcp", "Consul's API", "consul", is_required=False),
    Port(METRICS, "tcp", "metrics", "monitoring", is_required=False),
)


def cluster_ports(*, data_path_port: int = 0) -> list[Port]:
    """Return all ports.

    Parameters:
        data_path_port: the UDP port of the swarm's overlay networks; 0 for Docker's default.
    """
    return [
        replace(port, number=data_path_port) if data_path_port and port.number == VXLAN else port
        for port in PORTS
    ]

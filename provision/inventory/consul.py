"""What the inventory of a cluster knows about its Consul, beyond the reach of variables."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class ConsulNode:
    """A node that runs an agent of the cluster's Consul.

    Parameters:
        ssh_addresses: the hosts and ports at which a connection leads to this node.
        registration_token: allows registering services, and checks of this node.
    """

    ssh_addresses: Collection[tuple[str, int]]
    registration_token: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class ClusterConsul:
    """The tokens that playbooks may use, and the nodes by name.

    Parameters:
        management_token: no task gets it. The runner only recognizes it in the environment.
    """

    operator_token: str = field(repr=False)
    nodes: Mapping[str, ConsulNode]
    management_token: str = field(default="", repr=False)

    @property
    def tokens(self) -> list[str]:
        return [self.operator_token, *(node.registration_token for node in self.nodes.values())]

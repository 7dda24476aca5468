"""The facts from which `up` plans."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from provision.cluster.cluster import Cluster
from provision.cluster.commands.up.declare import DeclaredCluster
from provision.cluster.commands.up.without_consul import ConsulAgents
from provision.cluster.model.declaration import Declaration
from provision.cluster.servers import NewServers
from provision.cluster.survey.model import Survey
from provision.errors import ProvisionError
from provision.machines.driver import Machine


@dataclass(frozen=True, slots=True)
class UpSnapshot:
    """What the driver and the nodes have answered about a declared cluster.

    An error stands for an answer that could not be read. The planner raises it when it needs that
    answer, so that it does not hide an earlier refusal.

    Parameters:
        machines: the machines that the driver lists.
        new_servers: how to reach the servers that are not adopted yet.
        failures: the errors of new servers that cannot be surveyed. `up` cannot adopt them.
        surviving_disks: the nodes whose machines are gone, while their disks still exist.
        used_memory: the MiB in use on each running VM that is declared with less memory.
        consul_agents: the agents of a cluster that is newly declared without Consul.
    """

    declared: DeclaredCluster
    survey: Survey
    machines: Sequence[Machine] = ()
    new_servers: NewServers = field(default_factory=NewServers)
    failures: Mapping[str, ProvisionError] = field(default_factory=dict)
    surviving_disks: Collection[str] = ()
    used_memory: Mapping[str, int | Exception] = field(default_factory=dict)
    consul_agents: ConsulAgents | Exception | None = None

    @property
    def old_declaration(self) -> Declaration | None:
        """Return the saved declaration, or None if the cluster has no machines."""
        present = self.declared.present
        has_machines = self.declared.has_machines or bool(self.machines)
        return present.declaration if present and has_machines else None

    def preview(self) -> Cluster:
        """Return a copy of the declared cluster that has the new servers too."""
        cluster = self.declared.cluster
        return replace(cluster, endpoints={**cluster.endpoints, **self.new_servers.endpoints})

"""What the planners know about a cluster's nodes."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from provision.access.swarm import Member
from provision.cluster.model.changes import Effect
from provision.cluster.model.declaration import Declaration
from provision.cluster.model.quorum import Quorum
from provision.cluster.survey.model import Survey
from provision.cluster.swarm import departure as swarm_departure


@dataclass(frozen=True, slots=True)
class ClusterState:
    """The current state of the swarm and of Consul.

    Parameters:
        members: the nodes of the swarm, or None if there is no swarm.
        consul: the servers of Consul, or None if Consul does not run.
    """

    members: Sequence[Member] | None
    consul: Quorum | None

    @property
    def parts(self) -> list[str]:
        """Return the existing parts, ``consul`` and ``swarm``, in the order in which they start."""
        parts = (("consul", self.consul), ("swarm", self.members))
        return [part for part, state in parts if state is not None]

    @property
    def quorums(self) -> list[Quorum]:
        """Return the existing raft groups."""
        managers = [] if self.members is None else [swarm_departure.quorum(self.members)]
        return [*managers, *([] if self.consul is None else [self.consul])]

    @property
    def leader(self) -> str:
        """Return the name of the swarm's leader, or "" if there is none."""
        return next((member.name for member in self.members or () if member.leader), "")


@dataclass(frozen=True, slots=True)
class NodesSnapshot:
    """A cluster before a change of some nodes.

    Parameters:
        unreachable: those of these nodes that do not answer, each with the reason.
        powered: the states of the machines that exist and are not stopped.
        saved: the deletion of the volumes that interrupted replacements of these nodes have saved.
        home_data: the nodes and names of volumes and folders that are marked as the data of a home.
            They are read only if no manager can tell which services have a home.
    """

    declaration: Declaration
    survey: Survey
    state: ClusterState = ClusterState(None, None)
    unreachable: Mapping[str, str] = field(default_factory=dict)
    powered: Mapping[str, str] = field(default_factory=dict)
    saved: Sequence[Effect] = ()
    home_data: Collection[tuple[str, str]] = ()

    def identity(self, name: str) -> str:
        """Return the ID that a node has in its swarm by its own account, or ""."""
        node = self.survey.nodes.get(name)
        return str((node and node.swarm.get("NodeID")) or "")

    def entries(self, name: str) -> list[Member]:
        """Return a node's entries in the swarm. Only the ID finds one with a new host name."""
        identity = self.identity(name)
        return [m for m in self.state.members or () if m.name == name or m.id == identity]

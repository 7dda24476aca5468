"""Find single machines by name, in one cluster or in all of them."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from provision.cluster.cluster import Cluster
from provision.errors import UsageError, did_you_mean
from provision.machines.driver import Endpoint, Machine, MachineState, adopts_servers
from provision.machines.store import ClusterStore
lazy from provision.cluster.inventories import description

OWN_CLUSTER = "machines"
"""The cluster to which `machine create` adds machines without ``--cluster``."""


@dataclass(frozen=True, slots=True)
class ClusterMachine:
    """A machine and its cluster."""

    cluster: Cluster
    name: str

    @property
    def endpoint(self) -> Endpoint:
        return self.cluster.endpoints[self.name]

    @property
    def driver(self) -> str:
        """Return the name of the driver that created the machine."""
        return self.cluster.declaration.machine(self.name).driver or self.cluster.driver.name

    @property
    def is_server(self) -> bool:
        return adopts_servers(self.driver)

    @property
    def is_plain(self) -> bool:
        return self.name in self.cluster.declaration.plain_names

    def require_node(self) -> None:
        """Raise UsageError for a plain machine, which has no Docker Engine of the cluster."""
        self.cluster.declaration.refuse_plain(self.name)

    def machine(self) -> Machine:
        """Ask the driver for the machine's state, which is ``absent`` if it does not exist."""
        for machine in self.cluster.driver.machines(self.cluster.spec):
            if machine.name == self.name:
                return machine
        return Machine(self.name, 0, MachineState.ABSENT, self.driver)


def by_cluster(machines: Sequence[ClusterMachine]) -> list[list[ClusterMachine]]:
    """Group machines by cluster, and drop duplicates."""
    groups: dict[str, dict[str, ClusterMachine]] = {}
    for machine in machines:
        groups.setdefault(machine.cluster.name, {})[machine.name] = machine
    return [list(group.values()) for group in groups.values()]


def host_vars(store: ClusterStore, machine: str) -> Path:
    """Return the file with the variables of one machine."""
    return store.directory / "host_vars" / f"{machine}.yml"


def all_machines(workspace: Path, cluster: str | None = None) -> list[ClusterMachine]:
    """Return all machines whose creation is complete.

    Parameters:
        cluster: return only machines of this cluster.
    """
    names = ClusterStore.names(workspace) if cluster is None else [cluster]
    open_clusters = [Cluster.open(workspace, name).as_machines() for name in names]
    return [
        ClusterMachine(opened_cluster, name)
        for opened_cluster in open_clusters
        for name in opened_cluster.endpoints
    ]


def find(workspace: Path, cluster: str, name: str | None, *, only_cluster: bool) -> ClusterMachine:
    """Return the machine with this name.

    Parameters:
        cluster: the cluster to search first.
        name: the name, or the number in the cluster. None means the only machine.
        only_cluster: do not search other clusters.

    Raises:
        UsageError: no cluster or several clusters have such a machine.
    """
    machines = all_machines(workspace, cluster if only_cluster else None)
    if name is None:
        return _only_machine(machines, cluster)
    full_name = f"{cluster}-node-{name}" if name.isdigit() else name
    matching = [machine for machine in machines if machine.name == full_name]
    in_cluster = [machine for machine in matching if machine.cluster.name == cluster]
    # The real server of that name may be in another cluster.
    in_cluster = in_cluster or _with_second_name(machines, cluster, name)
    if len(in_cluster or matching) == 1:
        return (in_cluster or matching)[0]
    if matching:
        clusters = ", ".join(machine.cluster.name for machine in matching)
        raise UsageError(
            f"several clusters have a machine '{name}': {clusters}",
            hint="select the cluster with --cluster",
        )
    if name.isdigit():
        Cluster.open(workspace, cluster)  # raises a better error if the cluster does not exist
    names = sorted(machine.name for machine in machines)
    hint = "run `provision machine create` to create a machine"
    if names:
        hint = f"use one of: {', '.join(names)}"
    if not name.isdigit():  # For a wrong number, every node name would be a close match.
        hint = did_you_mean(full_name, names) or hint
    raise UsageError(f"there is no machine '{full_name}'", hint=hint)


def _with_second_name(
    machines: Sequence[ClusterMachine], cluster: str, host: str
) -> list[ClusterMachine]:
    """Return the machine of a rehearsal whose server has this other name in the inventory."""
    own = [machine for machine in machines if machine.cluster.name == cluster]
    if not own or not own[0].cluster.declaration.rehearsed_inventory:
        return []
    server = description.of_cluster(own[0].cluster.store, own[0].cluster.declaration).server_of(
        host
    )
    return [machine for machine in own if server and machine.name == server.name]


def _only_machine(machines: Sequence[ClusterMachine], cluster: str) -> ClusterMachine:
    """Return the only machine of a cluster, or else the only one in any cluster."""
    candidates = [machine for machine in machines if machine.cluster.name == cluster] or machines
    if len(candidates) == 1:
        return candidates[0]
    if not candidates:
        raise UsageError(
            "there are no machines",
            hint="run `provision up` to create a cluster, or `provision machine create` to create "
            "one machine",
        )
    names = ", ".join(machine.name for machine in candidates)
    raise UsageError("there are several machines", hint=f"add one of these names: {names}")

"""``Shape``: a declared cluster in numbers, for programs that use the Python API.

provision itself works with a ``Declaration``.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from provision.cluster.model.declaration import Declaration, DeclaredNode
from provision.machines.migrations.shape import to_shape


@dataclass(frozen=True, slots=True)
class Shape:
    """A declared cluster in numbers.

    Parameters:
        nodes: number of machines that are named ``CLUSTER-node-N``.
        managers: number of swarm managers, which are the Consul servers too.
        cpus, memory, disk, image: the size in CPUs, MiB and GiB, and the image of these machines.
        subnet: the cluster's network in CIDR notation; None lets the driver choose.
        releases: maps the numbers of nodes that do not use ``image`` to Debian codenames.
        named: machines with custom names. They come after the numbered ones.
        insecure_consul: run Consul without TLS and ACLs, for throw-away labs.
        numbers: the N of each machine ``CLUSTER-node-N``, in order; empty for 1 to ``nodes``.
        leaders: indexes of the managers; empty if the first machines are the managers.
        availability: maps nodes to ``drain`` or ``pause``. Others are active.
        labels: maps nodes to their labels in the swarm.
        drain_managers: run no tasks on managers.
        autolock: require the swarm's key when a manager restarts; None leaves it unchanged.
        has_consul: whether Consul is installed, formed and checked.
        plain_machines: the machines of a rehearsal that are no nodes. No other field counts them.
    """

    nodes: int
    managers: int
    cpus: float
    memory: int
    disk: int | None
    subnet: str | None
    image: str | None
    releases: Mapping[int, str]
    named: Sequence[DeclaredNode]
    insecure_consul: bool
    numbers: Sequence[int]
    leaders: Sequence[int]
    availability: Mapping[str, str]
    labels: Mapping[str, Mapping[str, str]]
    drain_managers: bool
    autolock: bool | None
    has_consul: bool
    plain_machines: Sequence[DeclaredNode]

    @classmethod
    def of(cls, declaration: Declaration) -> Shape:
        """Return the shape of a declaration."""
        values = to_shape(declaration.for_state())
        values["releases"] = {int(number): name for number, name in values["releases"].items()}
        for key in ("named", "plain_machines"):
            values[key] = tuple(DeclaredNode(**entry) for entry in values.get(key, ()))
        for key in ("numbers", "leaders"):
            values[key] = tuple(values[key])
        return cls(**values, has_consul=declaration.has_consul)

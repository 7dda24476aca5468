"""The result of `up`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from provision.cluster.cluster import Cluster
from provision.notices import Notice


@dataclass(frozen=True, slots=True)
class Up:
    """The result of `up`.

    Parameters:
        machines: maps each machine's name to ``created``, ``adopted``, ``started`` or ``running``.
        joined: names of the nodes that are already in the swarm with their declared role.
        seconds: the duration of each phase.
        awaits_consul: whether the swarm exists, but Consul has yet to be formed or started.
        notices: the warnings and notes that its output has shown.
    """

    cluster: Cluster
    machines: Mapping[str, str]
    joined: Sequence[str]
    seconds: Mapping[str, float] = field(default_factory=dict)
    awaits_consul: bool = False
    notices: Sequence[Notice] = field(default=(), repr=False, compare=False)

"""Choose the node for a drill's fault, or refuse the drill. Nothing here reaches a node.

The chosen name is "" if a drill needs a leader and there is none.
"""

from collections.abc import Collection, Mapping, Sequence, Sized
from dataclasses import dataclass, field

from provision.errors import UsageError

_ADD_NODES = "run `provision up --nodes 3` to add nodes"


@dataclass(frozen=True, slots=True)
class Situation:
    """The names of a cluster's nodes, by what matters to drills.

    Parameters:
        working: those that accept tasks.
        target: the one that the user selected.
        adopted: existing servers, whose power provision does not control.
        gateways: maps a node to the one through which this machine reaches it.
    """

    nodes: Sequence[str]
    managers: Sequence[str]
    servers: Sequence[str]
    working: Sequence[str]
    swarm_leader: str = ""
    consul_leader: str = ""
    target: str = ""
    adopted: Collection[str] = ()
    gateways: Mapping[str, str] = field(default_factory=dict)
    without_iptables: Collection[str] = ()


def consul_leader(now: Situation) -> str:
    require_majority("Consul servers", now.servers)
    return now.consul_leader


def swarm_leader(now: Situation) -> str:
    require_majority("swarm managers", now.managers)
    return now.swarm_leader


def follower(now: Situation) -> str:
    """Return the selected node, or by default the last one that is not a leader."""
    followers = [name for name in now.nodes if name not in (now.consul_leader, now.swarm_leader)]
    return _dispensable(now, now.target or (followers or now.nodes)[-1])


def machine(now: Situation) -> str:
    """Return a follower whose machine provision can switch off and on."""
    if (name := follower(now)) in now.adopted:
        raise UsageError(
            f"{name} is an existing server, which provision cannot power on again",
            hint="run `provision drill node-reboot`, or choose another node with --node",
        )
    return name


def isolated(now: Situation) -> str:
    """Return the selected node, or a leader, which is the hardest case."""
    name = _dispensable(now, now.target or (now.consul_leader if now.servers else now.swarm_leader))
    if gateway := now.gateways.get(name):
        raise UsageError(
            f"this machine connects to {name} through {gateway}, so it could not repair {name} "
            "after its isolation",
            hint="run the drill from a machine outside of the cluster, or choose another node with "
            "--node",
        )
    if name in now.without_iptables:
        raise UsageError(
            f"{name} has no iptables", hint=f"run `apt-get install iptables` on {name}"
        )
    return name


def restart_order(now: Situation) -> list[str]:
    """Return the followers, then the leaders, so that each leader changes only once."""
    if len(now.working) < 2:
        raise UsageError(
            "this drill drains one node after the other, but only one node accepts tasks",
            hint=_ADD_NODES,
        )
    return sorted(now.nodes, key=lambda name: (name == now.swarm_leader, name == now.consul_leader))


def _dispensable(now: Situation, name: str) -> str:
    if len(now.nodes) < 2:
        raise UsageError(
            "this drill makes a node unavailable, but the cluster has only one node",
            hint=_ADD_NODES,
        )
    for group, members in (("Consul servers", now.servers), ("swarm managers", now.managers)):
        if name in members:
            require_majority(group, members)
    return name


def require_majority(group: str, members: Sized) -> None:
    """Raise UsageError if a group loses its quorum when one member fails."""
    if len(members) < 3:
        raise UsageError(
            f"{len(members)} {group} lose their quorum if one of them fails",
            hint="run `provision up --managers 3` to tolerate one failure",
        )

"""Compute the shortest possible recovery times from the timeouts in the cluster's settings.

A measured time below the minimum would show that the drill measures incorrectly.
"""

import re
from typing import NamedTuple

from provision.access.view import ClusterView, Node
from provision.cluster.swarm.credentials import swarm_settings
from provision.verify.checks import consul_api


class Minimum(NamedTuple):
    """The shortest possible time, and the reason for it."""

    seconds: float
    reason: str


_CONSUL_HEARTBEAT = 0.2
"""The longest interval between a leader's heartbeats, as a share of the heartbeat timeout: a tenth
plus a random part of up to a tenth.
https://github.com/hashicorp/raft/blob/main/replication.go"""

_TICK = 1.0
"""Seconds per tick of the swarm's raft:
https://github.com/moby/swarmkit/blob/master/manager/state/raft/raft.go"""

_HEARTBEAT_VARIATION = 0.5
"""Seconds by which the swarm varies the interval between a node's heartbeats."""
_MISSED_HEARTBEATS = 3
"""The number of heartbeats that managers wait for before they report a node as down:
https://github.com/moby/swarmkit/blob/master/manager/dispatcher/dispatcher.go"""

_MISSED_BY_NEW_LEADER = 2 * _MISSED_HEARTBEATS
"""The number of heartbeats that a new leader waits for if it has not heard from a node yet:
https://github.com/moby/swarmkit/blob/master/manager/dispatcher/nodes.go"""


def consul_election(view: ClusterView, server: Node) -> Minimum | None:
    """Return the time until Consul has a new leader, or None if the timeout is unknown."""
    timeout = consul_heartbeat_timeout(view, server)
    if timeout is None:
        return None
    reason = f"Consul's heartbeat timeout of {timeout:g} s, minus one heartbeat"
    return Minimum(timeout * (1 - _CONSUL_HEARTBEAT), reason)


def consul_heartbeat_timeout(view: ClusterView, server: Node) -> float | None:
    """Return the seconds without heartbeats after which a follower starts an election."""
    agent = consul_api.json(view, server, "/v1/agent/self", action="read Consul's settings")
    text = str((agent.get("DebugConfig") or {}).get("ConsulRaftHeartbeatTimeout", ""))
    match = re.fullmatch(r"(?:(\d+)m)?(\d+(?:\.\d+)?)(ms|s)", text)
    if match is None:
        return None
    return int(match[1] or 0) * 60 + float(match[2]) * (0.001 if match[3] == "ms" else 1)


def swarm_election(view: ClusterView, manager: Node) -> Minimum:
    """Return the time until the swarm has a new leader."""
    raft = swarm_settings(view, manager)["Spec"]["Raft"]
    ticks, heartbeat = int(raft["ElectionTick"]), int(raft["HeartbeatTick"])
    reason = (
        f"the swarm's election timeout of {ticks} ticks of {_TICK:g} s, minus one heartbeat and "
        "the current tick"
    )
    return Minimum((ticks - heartbeat - 1) * _TICK, reason)


def node_down(view: ClusterView, manager: Node) -> Minimum:
    """Return the time until the swarm reports a lost node as down."""
    interval = _heartbeat_interval(view, manager)
    reason = (
        f"managers wait for {_MISSED_HEARTBEATS} heartbeats at least {interval:g} s apart, minus "
        "the current one"
    )
    return Minimum((_MISSED_HEARTBEATS - 1) * interval, reason)


def leader_node_down(view: ClusterView, manager: Node) -> Minimum:
    """Return the time until a new leader reports the node of the lost leader as down."""
    election, interval = swarm_election(view, manager), _heartbeat_interval(view, manager)
    reason = (
        f"the election, then a new leader waits for {_MISSED_BY_NEW_LEADER} heartbeats at least "
        f"{interval:g} s apart"
    )
    return Minimum(election.seconds + _MISSED_BY_NEW_LEADER * interval, reason)


def _heartbeat_interval(view: ClusterView, manager: Node) -> float:
    """Return the shortest interval between a node's heartbeats, in seconds."""
    period = float(swarm_settings(view, manager)["Spec"]["Dispatcher"]["HeartbeatPeriod"]) / 1e9
    return period - _HEARTBEAT_VARIATION

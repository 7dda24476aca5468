"""Decide whether a cluster has lost the majority of its managers or servers for good."""

from collections.abc import Collection, Sequence

from provision import grouping
from provision.access import repairs
from provision.access.view import CLUSTER, Finding
from provision.cluster.survey.node_faults import NodeStatus


def lost_majorities(rows: Sequence[NodeStatus], leaderless: Collection[str]) -> dict[str, Finding]:
    """Return the advice to recover, for ``swarm`` and ``consul``, where nothing else can help.

    A machine that is stopped, or a program that is off, still has its vote.

    Parameters:
        leaderless: the parts in which no node knows a leader.
    """
    lost = {}
    if "swarm" in leaderless:
        managers = [row for row in rows if row.is_manager]
        emptied = [row for row in managers if row.swarm == "inactive"]
        lost["swarm"] = _finding("swarm", "managers", managers, emptied)
    if "consul" in leaderless:
        servers = [row for row in rows if row.roles.endswith("consul server")]
        lost["consul"] = _finding("consul", "Consul servers", servers, [])
    return {part: finding for part, finding in lost.items() if finding}


def _finding(
    part: str, title: str, voters: Sequence[NodeStatus], emptied: Sequence[NodeStatus]
) -> Finding | None:
    """Return the finding for one part. ``emptied`` are the voters that have lost their state."""
    gone = [row for row in voters if row in emptied or row.state == "absent"]
    silent = [row for row in voters if row.state == "running" and row.problem]
    remaining = len(voters) - len(gone)
    has_state = any(row.swarm in ("manager", "pending") for row in voters) or part == "consul"
    if not has_state:  # The check of the programs says what is wrong with the rest.
        return None
    if not remaining or 2 * (remaining - len(silent)) > len(voters):
        return None
    recover = repairs.provision("recover", part, to=f"continue with the remaining {title}")
    if 2 * remaining <= len(voters):
        problem = f"has lost {len(gone)} of its {len(voters)} {title} for good"
        reason = f"the state is gone from {grouping.names(row.name for row in gone)}"
        return Finding(
            CLUSTER, problem, reason, str(recover), choices=(recover,), is_cause=True,
            explains=(part,),
        )  # fmt: skip
    if remaining == len(silent):
        return None  # Nothing is known, and nothing could be recovered.
    names = grouping.names(row.name for row in silent)
    hint = f"bring back {names}; only if that is impossible, {recover}"
    choices = repairs.by_hand(f"bring back {names}"), recover
    problem = f"has too few {title} that can be reached"
    return Finding(CLUSTER, problem, hint=hint, choices=choices, explains=(part,))

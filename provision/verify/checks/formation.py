"""Recognize and report the parts of a cluster, ``consul`` and ``swarm``, that were never formed."""

from collections.abc import Sequence

from provision.access import repairs, snapshot
from provision.access.view import ClusterView, Finding, NoAnswer, Node

PART_NAMES = {"consul": "the Consul cluster", "swarm": "the swarm"}


def is_consul_unformed(view: ClusterView) -> bool:
    """Return whether all declared Consul servers answer, and none runs an agent or has its data."""
    return bool(view.servers) and all(is_consul_unused(view, server) for server in view.servers)


def is_consul_unused(view: ClusterView, node: Node) -> bool:
    """Return whether a node answers, and neither runs an agent nor has its data."""
    try:
        return snapshot.of(view, node, "consul_agent").consul.is_unused
    except NoAnswer:
        return False


def forming_step(unformed: Sequence[str]) -> tuple[str, str]:
    """Return the command that forms these parts, and its purpose."""
    purpose = f"form {' and '.join(PART_NAMES[part] for part in unformed)}"
    return f"provision bootstrap {'swarm' if 'swarm' in unformed else 'consul'}", purpose


def not_formed(part: str, unformed: Sequence[str]) -> Finding:
    """Return the finding for one of the parts that were never formed."""
    command, purpose = forming_step(unformed)
    repair = repairs.Repair(tuple(command.split()), purpose)
    return Finding(PART_NAMES[part], "has not been formed yet", repair=repair)

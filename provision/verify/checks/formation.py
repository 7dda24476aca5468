"""Recognize and report the parts of a cluster, ``consul`` and ``swarm``, that were never formed."""

from __future__ import annotations

from collections.abc import Sequence

from provision.access.view import ClusterView, Finding, Node

PART_NAMES = {"consul": "the Consul cluster", "swarm": "the swarm"}

CONSUL_CONFIG = "/etc/consul.d/consul.hcl"

# A configuration alone proves nothing: packages ship one, and `down` leaves it on existing servers.
_IS_UNUSED = rf"""
if [ -e {CONSUL_CONFIG} ]; then
  data=$(sed -n 's/^data_dir *= *"\(.*\)"$/\1/p' {CONSUL_CONFIG})
  if [ -z "$data" ] || [ -e "$data/raft" ] || [ -e "$data/serf" ]; then exit; fi
fi
systemctl is-active --quiet consul || echo unused
"""


def is_consul_unformed(view: ClusterView) -> bool:
    """Return whether all declared Consul servers answer, and none runs an agent or has its data."""
    return bool(view.servers) and all(is_consul_unused(view, server) for server in view.servers)


def is_consul_unused(view: ClusterView, node: Node) -> bool:
    """Return whether a node answers, and neither runs an agent nor has its data."""
    return view.run(node, "sh", "-c", _IS_UNUSED).stdout.strip() == "unused"


def forming_step(unformed: Sequence[str]) -> tuple[str, str]:
    """Return the command that forms these parts, and its purpose."""
    purpose = f"form {' and '.join(PART_NAMES[part] for part in unformed)}"
    return f"provision bootstrap {'swarm' if 'swarm' in unformed else 'consul'}", purpose


def not_formed(part: str, unformed: Sequence[str]) -> Finding:
    """Return the finding for one of the parts that were never formed."""
    hint = f"run `{forming_step(unformed)[0]}`"
    return Finding(PART_NAMES[part], "has not been formed yet", hint=hint)

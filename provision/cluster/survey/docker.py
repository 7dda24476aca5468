"""Judge how a node's Docker Engine is configured, and by whom."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from provision.cluster.cluster import Cluster
from provision.cluster.survey.changes import Change
from provision.cluster.survey.model import Survey


def request(cluster: Cluster, node: str) -> dict[str, Any]:
    """Return the settings that a node needs to read this part of the survey."""
    return {}


def refuse(cluster: Cluster, survey: Survey) -> None:
    """Raise UsageError if `up` would do harm."""


def changes(cluster: Cluster, survey: Survey) -> Iterable[Change]:
    """Return the lines that this part adds to the plan."""
    return ()


def adapt(cluster: Cluster, survey: Survey, *, has_roles: bool) -> None:
    """Give the nodes of an existing swarm the roles that they have, unless ``has_roles`` is set."""

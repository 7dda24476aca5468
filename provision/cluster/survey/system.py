"""Judge whether a node's operating system can run the cluster's software."""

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
    """Raise UsageError if a node cannot be used as it is."""


def changes(cluster: Cluster, survey: Survey) -> Iterable[Change]:
    """Return the lines that this part adds to the plan."""
    return ()

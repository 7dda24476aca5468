"""Use clusters from Python programs.

``lifecycle`` opens and creates clusters, and ``cluster`` has what a program can do with one.
``commands`` runs playbooks, checks and rehearsals in a worker. ``connections`` connects Fabric to
nodes, and ``arguments`` checks what callers pass. Only the names in ``__all__`` are supported;
docs/reference/python.md describes them.
"""

from provision.api.cluster import Cluster
from provision.api.commands import CommandFailed, PlayResult, RehearsalResult, play, rehearse
from provision.api.lifecycle import create_cluster, open_cluster, throwaway_cluster
from provision.notices import Notice, Severity

__all__ = [
    "Cluster",
    "CommandFailed",
    "Notice",
    "PlayResult",
    "RehearsalResult",
    "Severity",
    "create_cluster",
    "open_cluster",
    "play",
    "rehearse",
    "throwaway_cluster",
]

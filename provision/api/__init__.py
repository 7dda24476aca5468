"""Use clusters from Python programs.

``lifecycle`` opens and creates clusters, and ``cluster`` has what a program can do with one.
``commands`` runs playbooks and checks in a child process, and ``connections`` connects Fabric to
nodes; ``arguments`` checks what callers pass. Only the names in ``__all__`` are supported;
docs/reference/python.md describes them.
"""

from provision.api.cluster import Cluster, PlayResult
from provision.api.commands import CommandFailed
from provision.api.lifecycle import create_cluster, open_cluster, throwaway_cluster
from provision.notices import Notice, Severity

__all__ = [
    "Cluster",
    "CommandFailed",
    "Notice",
    "PlayResult",
    "Severity",
    "create_cluster",
    "open_cluster",
    "throwaway_cluster",
]

"""Locations of a cluster's files.

This module is separate from the store, whose imports would add 14 ms to each playbook run.
"""

from __future__ import annotations

from pathlib import Path

WORKSPACE = ".provision"
INVENTORY = "inventory.yml"
PENDING_HANDLERS_FILE = "owed_handlers.jsonl"


def cluster_folder(root: Path, name: str) -> Path:
    """Return a cluster's directory in a workspace."""
    return root.absolute() / "clusters" / name


def cluster_names(root: Path) -> list[str]:
    """Return the names of all clusters in a workspace, sorted."""
    return sorted(path.parent.name for path in root.glob("clusters/*/state.json"))

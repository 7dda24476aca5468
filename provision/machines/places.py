"""Locations of a cluster's files, and of the files that all clusters of a user share.

This module is separate from the store, whose imports would add 14 ms to each playbook run.
"""

import os
from pathlib import Path

WORKSPACE = ".provision"
FACTS = "facts"
"""The fact cache of a rehearsal or a test."""
INVENTORY = "inventory.yml"
PENDING_HANDLERS_FILE = "owed_handlers.jsonl"
PLATFORMS_FILE = "platforms.json"
"""The inventory of the containers in which a scenario runs its own images."""
SERVERS_FILE = "servers.json"
VAGRANT_FOLDER = "vagrant"

LINKS_MARKER = "links-only"
"""The file that marks a ``.provision`` folder as one that provision has created for links."""


def cluster_folder(root: Path, name: str) -> Path:
    """Return a cluster's directory in a workspace."""
    return root.absolute() / "clusters" / name


def cluster_names(root: Path) -> list[str]:
    """Return the names of all clusters in a workspace, sorted."""
    return sorted(path.parent.name for path in root.glob("clusters/*/state.json"))


def cache_directory() -> Path:
    """Return the cache folder, and create it if necessary."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "provision"
    cache.mkdir(parents=True, exist_ok=True)
    return cache

"""Give the playbooks that users run on a cluster the same inventory as provision's own."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING

from provision.cluster.inventories import passwords
from provision.errors import DataError

if TYPE_CHECKING:
    from provision.inventory import Inventory


def add_users_inventories(inventory: Inventory) -> None:
    """Complete the inventory of a cluster with the inventories from which `up` has read it.

    Raises:
        ProvisionError: one of them is lost, is not valid, or cannot be decrypted.
    """
    from provision.machines import places

    for path in (Path(os.path.realpath(source)) for source in inventory.sources):
        if path.name == places.INVENTORY and path.with_name("state.json").is_file():
            workspace, name = path.parents[2], path.parent.name
            if places.cluster_folder(workspace, name) == path.parent:
                _complete(inventory, workspace, name)


def _complete(inventory: Inventory, workspace: Path, name: str) -> None:
    from provision.cluster.cluster import Cluster
    from provision.cluster.inventories import merged
    from provision.cluster.model.inventory_file import renew_connections

    try:
        cluster = Cluster.open(workspace, name)
    except DataError:  # Playbooks may be the way to look at a cluster with a damaged state.
        return
    given = passwords.current()
    given.vault = given.vault or inventory.vault
    renew_connections(inventory, cluster.endpoints, cluster.store.known_hosts)
    merged.add_to(inventory, cluster.store, cluster.declaration)

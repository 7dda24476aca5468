"""The variables that the playbooks would see on a node."""

from __future__ import annotations

from typing import Any

from provision.cluster.cluster import Cluster


def declared_variables(cluster: Cluster, name: str) -> dict[str, Any]:
    """Return a node's variables from the inventory, ``provision.yaml`` and ``-e``.

    The roles' defaults are not included, and templates are not rendered. A server that is not in
    the inventory yet gets the variables of the group ``all``.
    """
    from provision.inventory.model import Host

    if not cluster.store.inventory.exists():
        return dict(cluster.variables)
    inventory = cluster.inventory()
    return {**inventory.variables(inventory.hosts.get(name) or Host(name)), **cluster.variables}

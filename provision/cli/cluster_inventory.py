"""Give the playbooks that users run on a cluster the same inventory as provision's own."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from provision.cli.context import DEFAULT_CLUSTER, Settings
from provision.cluster.inventories import passwords
from provision.errors import DataError, ProvisionError, UsageError
from provision.terminal import clean

if TYPE_CHECKING:
    from provision.cluster.cluster import Cluster
    from provision.cluster.model.declaration import Declaration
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

    try:
        cluster = Cluster.open(workspace, name)
    except DataError:  # Playbooks may be the way to look at a cluster with a damaged state.
        return
    given = passwords.current()
    given.vault = given.vault or inventory.vault
    cluster.set_connections(inventory)
    if not cluster.store.imported.exists():
        merged.add_to(inventory, cluster.store, cluster.declaration)
        return
    try:
        merged.add_to(inventory, cluster.store, _with_projects_inventories(cluster))
    except ProvisionError as error:  # A guest may have access to the nodes, but not to the vault.
        warning = f"[WARNING]: continuing without the project's inventory: {error.message}"
        click.echo(clean(warning), err=True)


def _with_projects_inventories(cluster: Cluster) -> Declaration:
    """Give an imported cluster the inventories that this folder's provision.yaml names for it."""
    from provision.cluster.inventories import source
    from provision.cluster.project.project_file import read_project_file

    file, declaration = read_project_file(Path.cwd()), cluster.declaration
    if (file.name or DEFAULT_CLUSTER) != cluster.name:
        return declaration
    paths: dict[str, str] = {}
    for path in file.inventories:
        paths |= dict.fromkeys(source.of_cluster(cluster.store, path).hosts, path)
    nodes = (replace(node, inventory=paths.get(node.name, "")) for node in declaration.nodes)
    return declaration.with_nodes(nodes)


def has_inventory_machines(options: Settings) -> bool:
    """Return whether the selected cluster exists, and has the machines of an inventory."""
    return any(node.get("is_inventory_machine") for node in _stored_nodes(options))


def warn_of_bypassed_cluster(options: Settings, sources: Sequence[str]) -> None:
    """Warn if ansible.cfg selects the cluster's servers without the cluster's own variables."""
    adopted = {Path(node["inventory"]) for node in _stored_nodes(options) if node.get("inventory")}
    configured = [Path(source).absolute() for source in sources]
    if any(adopted & {path, path.parent} for path in configured):
        click.echo(
            "[WARNING]: the inventory in ansible.cfg lacks the certificates and secrets of cluster "
            f"'{options.cluster}', so the shipped roles would undo its settings; add "
            f"`--cluster {options.cluster}` if you use them",
            err=True,
        )


def _stored_nodes(options: Settings) -> list[dict[str, Any]]:
    from provision.machines.store import ClusterStore

    try:
        state = ClusterStore(options.workspace, options.cluster).read()
    except ProvisionError:  # A playbook with an inventory of its own needs no cluster.
        return []
    return list(state.declaration.get("nodes", ())) if state else []


def refuse_real_hosts(options: Settings, inventory: Inventory) -> None:
    """Raise UsageError if --cluster names a rehearsal, but -i replaces its inventory."""
    if options.named and inventory.confined_to is None and has_inventory_machines(options):
        raise UsageError(
            f"-i would lead away from the machines of cluster '{options.named}', to real hosts",
            hint="omit -i to run on the machines, which have the groups and variables of their "
            "inventory; or omit --cluster and PROVISION_CLUSTER",
        )

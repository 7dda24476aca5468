"""Give a project's tests the hosts, groups and variables that a playbook has in a rehearsal."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from provision.access.nodes import Answer, HttpRequest, HttpResponse, Nodes
from provision.access.view import ClusterView
from provision.cluster.cluster import Cluster
lazy from provision.cluster.inventories import description, passwords, source, unchanged, vaults
lazy from provision.inventory import Inventory, load_inventory


def view(cluster: Cluster, machines: ClusterView) -> ClusterView | None:
    """Return a view of each host that has a machine, or None if the cluster is no rehearsal.

    Parameters:
        machines: a view of the nodes and the plain machines.

    Raises:
        ProvisionError: the inventory is lost, is not valid, or cannot be decrypted.
    """
    if not cluster.declaration.rehearsed_inventory:
        return None
    servers = description.of_cluster(cluster.store, cluster.declaration).imitated
    machine_of = {host: server.name for server in servers for host in server.hosts}
    nodes = {node.name: node for node in machines.nodes}
    hosts = [replace(nodes[name], name=host) for host, name in machine_of.items()]
    return replace(machines, nodes=hosts, access=_ByHost(machines.access, machine_of))


def inventory(cluster: Cluster) -> Inventory:
    """Return the user's inventory for a rehearsal, and otherwise the cluster's."""
    declaration = cluster.declaration
    if not (path := declaration.rehearsed_inventory):
        return cluster.inventory()

    vault, settings = vaults.of_cluster(cluster.store, path), passwords.current().inventory_settings
    with source.without_excerpts():  # Others share the result of ``source.read``.
        own = load_inventory([path], vault=vault, **settings(path))
    if declaration.playbook_folder:
        own.load_adjacent(Path(declaration.playbook_folder))
    unchanged.add_clusters_variables(own, cluster.inventory())
    return own


@dataclass(frozen=True, slots=True)
class _ByHost:
    """Implements ``Nodes`` for the names of an inventory, several of which can share a machine."""

    machines: Nodes
    machine_of: Mapping[str, str]

    def run(self, node: str, command: str, stdin: str = "") -> Answer:
        return self.machines.run(self.machine_of[node], command, stdin)

    def probe(self, node: str, function: str, arguments: Sequence[Any]) -> Answer:
        return self.machines.probe(self.machine_of[node], function, arguments)

    def request(self, node: str, request: HttpRequest) -> HttpResponse:
        return self.machines.request(self.machine_of[node], request)

"""Keep the machines of `provision test` and `up --create` from a project's real servers.

They get the closed networks of a rehearsal, but keep their own addresses and logins.
"""

from collections.abc import Sequence
from dataclasses import replace

from provision.cluster.cluster import Cluster
from provision.cluster.inventories import description, passwords, source
from provision.cluster.rehearsal import network, network_exceptions
from provision.cluster.steps.caller import current
from provision.cluster.steps.playbooks import run_playbooks
from provision.inventory.rehearsal import Rehearsal, Server
from provision.paths import is_missing
from provision.transport.pool import SessionPool

CLOSED = (
    "the machines cannot reach the real servers or private networks, except for name servers, "
    f"proxies and mirrors; {network_exceptions.VARIABLE} opens others"
)


def of_cluster(cluster: Cluster) -> Rehearsal | None:
    """Return the servers that a cluster must not reach, or None if it needs no such guard.

    A rehearsal has a guard of its own.

    Raises:
        ProvisionError: the inventory of its machines is not valid, or cannot be decrypted.
    """
    declaration = cluster.declaration
    if declaration.is_rehearsal or any(machine.is_server for machine in declaration.machines):
        return None
    servers = _of_inventory(cluster) or cluster.project.real_servers
    return None if servers is None else apart_from(cluster, servers)


def _of_inventory(cluster: Cluster) -> list[Server]:
    """Return the servers of the machines' inventory, unless it describes only these machines."""
    path = next((machine.inventory for machine in cluster.declaration.inventory_machines), "")
    if not path or is_missing(path):
        return []
    machines = cluster.declaration.names
    servers = [
        replace(server, absence="" if server.name in machines else "it is no node of the cluster")
        for server in description.read(cluster.store, path, "", "")
    ]
    return servers if any(map(_may_exist, servers)) else []


def _may_exist(server: Server) -> bool:
    """Return whether a host is more than the plain name of a machine."""
    has_address = bool(server.addresses or server.shared)
    has_other_name = any("." in name or name != server.name.lower() for name in server.names)
    return bool(server.absence) or has_address or has_other_name


def apart_from(cluster: Cluster, servers: Sequence[Server]) -> Rehearsal:
    """Return servers without the addresses that the cluster's machines happen to have too."""
    own = {endpoint.cluster_address for endpoint in cluster.endpoints.values()}
    remaining = [
        replace(
            server,
            address=server.name if server.address in own else server.address,
            addresses={text: name for text, name in server.addresses.items() if text not in own},
            shared=tuple(text for text in server.shared if text not in own),
        )
        for server in servers
        # The project's inventory can be the one that provision has written for this cluster.
        if not (server.absence and server.name in cluster.declaration.names)
    ]
    return Rehearsal(cluster.store.directory, tuple(remaining))


def close(cluster: Cluster, sessions: SessionPool) -> None:
    """Lead the names of nodes to their machines, and close everything else of the servers.

    Raises:
        ProvisionError: ``machine_allowed`` is not valid, or the playbook has failed on a machine.
    """
    real = of_cluster(cluster)
    assert real is not None
    names = {server.name: server.names for server in real.imitated}
    machines = [
        Server(
            name=node.name, hosts=(node.name,), address=node.name, names=names.get(node.name, ())
        )
        for node in cluster.nodes
    ]
    closed = [replace(server, absence="it is a real server") for server in real.servers]
    rehearsal = replace(real, servers=(*machines, *closed))
    network_exceptions.bypass_proxies(cluster, rehearsal)

    addresses = {node.name: node.address for node in cluster.nodes}
    proxies, opened = network_exceptions.controllers_proxies(cluster), _exceptions(cluster)
    inventory = cluster.inventory_of_machines()
    for machine in machines:
        settings = network.settings(machine, rehearsal, addresses, opened[machine.name], proxies)
        inventory.add_host(machine.name, vars={"rehearsal_network": settings})
    run_playbooks(
        cluster,
        ["rehearsal/guard"],
        sessions=sessions,
        subscribers=[current().output],
        limit=list(addresses),
        inventory=inventory,
    )


def _exceptions(cluster: Cluster) -> dict[str, network_exceptions.Exceptions]:
    inventory, extra = cluster.inventory(), {**passwords.current().variables, **cluster.variables}
    exceptions = {}
    with source.without_excerpts():
        for node in cluster.nodes:
            scope = source.scope_of(inventory, inventory.hosts[node.name], extra, inventory.vault)
            exceptions[node.name] = network_exceptions.of_hosts({node.name: scope})
    return exceptions

"""Find the servers that a cluster is about to adopt, and refuse those that it has already."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from provision.cluster.cluster import Cluster, NoSuchCluster
from provision.cluster.connections.each_machine import on_each_machine
from provision.cluster.inventories import passwords
from provision.cluster.model.declaration import DeclaredNode
from provision.cluster.servers.new_servers import NewServers, password_refusal
from provision.errors import DataError, ProvisionError, UsageError
from provision.machines.driver import ClusterSpec, Endpoint, Progress
from provision.machines.server_options import route, ssh_of
from provision.machines.ssh_login import UserSsh, place
from provision.machines.static import StaticDriver
from provision.machines.store import ClusterStore


def require_free(store: ClusterStore, machines: Sequence[DeclaredNode]) -> None:
    """Refuse servers of another cluster, because `up` would replace their Engines' certificates.

    Raises:
        UsageError: another cluster of this user has adopted one of the servers.
    """
    servers = [machine for machine in machines if machine.is_server]
    others = [name for name in ClusterStore.names(store.root) if name != store.name]
    endpoints = map(_declared_endpoint, servers if others else ())
    routes = {route(endpoint) for endpoint in endpoints if endpoint}
    for name in others if routes else ():
        with suppress(DataError, NoSuchCluster):  # a damaged cluster must not block others
            other = Cluster.open(store.root, name)
            for machine in other.declaration.servers:
                theirs = other.endpoints.get(machine.name) or _declared_endpoint(machine)
                if theirs and route(theirs) in routes:
                    rehearsal = "add --create to rehearse; otherwise " if machine.inventory else ""
                    raise UsageError(
                        f"{machine.name} belongs to cluster '{name}'",
                        hint=f"{rehearsal}leave this server out, or release it first with "
                        f"`provision --cluster {name} node remove {machine.name}`",
                    )


def _declared_endpoint(server: DeclaredNode) -> Endpoint | None:
    """Return a server's endpoint without connecting. The driver reports invalid options later."""
    try:
        return ssh_of(server.spec()).endpoint()
    except UsageError:
        return None


def _is_same_server(first: Endpoint, second: Endpoint) -> bool:
    """Compare two endpoints. The host key alone says nothing, because clones may share it."""
    has_same_key = bool(set(first.host_keys) & set(second.host_keys))
    # A proxy on the server itself makes every connection arrive at the loopback address.
    has_same_address = first.cluster_address == second.cluster_address not in ("127.0.0.1", "::1")
    return route(first) == route(second) or (has_same_key and has_same_address)


def _refuse_renamed(cluster: Cluster, new_names: Sequence[str]) -> None:
    """Raise UsageError if a new name leads to a server that the cluster has under another one."""
    members = {}
    for node in cluster.declaration.servers:
        if node.name in cluster.endpoints and (endpoint := _declared_endpoint(node)):
            members[route(endpoint)] = node.name
    for name in new_names:
        endpoint = _declared_endpoint(cluster.declaration.node(name))
        if endpoint and route(endpoint) in members:
            raise _renamed_error(cluster, members[route(endpoint)], name, endpoint)


def _renamed_error(cluster: Cluster, member: str, name: str, endpoint: Endpoint) -> UsageError:
    hint = f"list it only as {member}"
    if len(cluster.endpoints) > 1:  # The last node cannot leave.
        hint += f"; or run `provision node remove {member}`, and let `up` adopt it as {name}"
    return UsageError(
        f"{member} and {name} are the same server: {place(endpoint)}. The cluster knows it as "
        f"{member}, and a node cannot be renamed",
        hint=hint,
    )


def _gets_password(cluster: Cluster, name: str, endpoint: Endpoint) -> bool:
    """Return whether the survey of a new server, which precedes the question, sends a password."""
    preview = replace(cluster, endpoints={**cluster.endpoints, name: endpoint})
    return bool(preview.target(name).password or preview.become(name).password)


def find_new_servers(
    cluster: Cluster, spec: ClusterSpec, progress: Progress
) -> tuple[NewServers, dict[str, ProvisionError]]:
    """Return how to reach each server that is not adopted yet, and the errors of the others.

    This stores nothing.

    Raises:
        UsageError: a server's options are invalid, or two names stand for the same server.
    """
    specs = {node.name: node.spec() for node in cluster.declaration.servers}
    new_names = [name for name in specs if name not in cluster.endpoints]
    driver, found = StaticDriver(), {}
    allows_unknown_keys = passwords.current().for_unknown_keys
    if new_names:
        _refuse_renamed(cluster, new_names)
        driver.prepare(spec, list(specs.values()), progress)

    def find(name: str) -> None:
        server = driver.find(spec, specs[name], progress)
        endpoint, is_trusted = server.endpoint, allows_unknown_keys or not server.has_unknown_key
        if not is_trusted and _gets_password(cluster, name, endpoint):
            raise password_refusal(UserSsh.of(name, endpoint), endpoint.host_keys[0])
        found[name] = server

    failures = on_each_machine(new_names, find)
    new = NewServers({name: found[name] for name in new_names if name in found})
    checked = {name: cluster.endpoints[name] for name in specs if name in cluster.endpoints}
    for name, endpoint in new.endpoints.items():
        for other, theirs in checked.items():
            if not _is_same_server(theirs, endpoint):
                continue
            if other in cluster.endpoints:
                raise _renamed_error(cluster, other, name, endpoint)
            raise UsageError(
                f"{other} and {name} are the same server: {place(endpoint)}",
                hint=f"leave {name} out",
            )
        checked[name] = endpoint
    return new, failures

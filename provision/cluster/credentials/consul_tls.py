"""Manage Consul's certificates. They have their own authority, so they give no access to Docker.

Requirements:
https://developer.hashicorp.com/consul/docs/secure/encryption/tls/mtls
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from provision import whole_file
from provision.cluster.cluster import Cluster
from provision.cluster.credentials import certificates
from provision.cluster.credentials.certificates import Write, is_current
from provision.cluster.credentials.docker_tls import Expiry, TlsFiles, refuse_lost_key
from provision.cluster.inventories import roles
from provision.cluster.inventories.source import LostInventory
from provision.cluster.node_variables import setting
from provision.errors import UsageError
from provision.inventory import load_inventory
from provision.located import dump_data
from provision.machines.store import ClusterStore

LOST_KEY_HINT = "restore the key, because the nodes do not trust another authority"
DATACENTER = "dc1"
"""The default in Consul and in the role."""


def files_of(store: ClusterStore) -> TlsFiles:
    """Return the paths of a cluster's certificates for Consul."""
    return TlsFiles(store.directory / "consul")


def require_key(cluster: Cluster) -> None:
    """Raise the UsageError of ``ensure`` for a lost key, without issuing anything."""
    if cluster.has_consul and not cluster.declaration.insecure_consul:
        refuse_lost_key(files_of(cluster.store), LOST_KEY_HINT)


def ensure(cluster: Cluster, *, renew: bool = False) -> Sequence[str]:
    """Issue certificates that are missing, expire soon or no longer match.

    Playbooks copy them to the servers.

    Parameters:
        renew: replace the certificates of all servers and of the client.

    Returns:
        The names of the servers with a new certificate.
    """
    if not cluster.has_consul:
        return ()
    store = cluster.store
    variables: dict[str, object] = {"consul_secure": not cluster.declaration.insecure_consul}
    issued: Sequence[str] = ()
    if not cluster.declaration.insecure_consul:
        files = files_of(store)
        variables["consul_tls_files"] = str(files.directory)
        servers = {
            node.name: [node.address, cluster.endpoints[node.name].address]
            for node in cluster.nodes
            if node.consul == "server"
        }
        issued = issue(
            store.write_file, files, f"{cluster.name} Consul", servers, _datacenter(cluster), renew
        )
    store.write_file(store.secrets.with_name("consul.yml"), dump_data(variables))
    return issued


def issue(
    write: Write,
    files: TlsFiles,
    name: str,
    servers: Mapping[str, Iterable[str]],
    datacenter: str,
    renew: bool = False,
) -> Sequence[str]:
    """Issue certificates as ``ensure`` does, for any servers with these names and addresses.

    This replaces only an expired authority, because nodes must trust a new one before it is used.
    Use ``rotate`` to replace a valid one.

    Parameters:
        write: writes a file that only its owner can read.
        name: the name of the authority.
    """
    refuse_lost_key(files, LOST_KEY_HINT)
    authority = files.read(files.authority)
    if authority is None or authority.days_left() <= 0:
        authority = certificates.new_authority(name)
        files.write(write, files.authority, authority)
    if renew or not is_current(files.client, authority):
        files.write(write, files.client, certificates.new_client(authority, f"{name} operator"))
    issued = []
    for server, addresses in servers.items():
        names = server_names(server, addresses, datacenter)
        if renew or not is_current(files.server(server), authority, names):
            files.write(write, files.server(server), certificates.new_peer(authority, names))
            issued.append(server)
    return issued


def server_names(server: str, addresses: Iterable[str], datacenter: str) -> list[str]:
    """Return the names for a server's certificate. Other agents verify the first one."""
    role = f"server.{datacenter}.consul"
    names = [role, f"{server}.{role}", server, *addresses, "localhost", "127.0.0.1"]
    return list(dict.fromkeys(filter(None, names)))


def issue_for_inventory(folder: Path, sources: Sequence[str]) -> Sequence[str]:
    """Issue certificates for the Consul servers of an inventory.

    Raises:
        UsageError: it has no servers, or the address of a server is not known.
    """
    inventory = load_inventory(sources)
    servers: dict[str, list[str]] = {}
    datacenter = DATACENTER
    for host in roles.consul_servers(inventory):
        variables = inventory.variables(host)
        datacenter = str(variables.get("consul_datacenter", datacenter))
        addresses = (variables.get(name) for name in ("cluster_address", "ansible_host"))
        servers[host.name] = [str(address) for address in addresses if address]
        if any("{{" in address for address in servers[host.name]):
            raise UsageError(
                f"the address of {host.name} is a template",
                hint="set cluster_address to a plain address",
            )
    if not servers:
        raise UsageError(
            "the inventory has no group consul_servers",
            hint="add the groups that inventory/README.md describes",
        )
    return issue(_write_private, TlsFiles(folder.absolute()), "Consul", servers, datacenter)


def _write_private(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    whole_file.write(path, text)


def expiries(cluster: Cluster) -> list[Expiry]:
    """Return when the CA, client and server certificates expire."""
    if not cluster.has_consul:
        return []
    files = files_of(cluster.store)
    paths_by_name = {"Consul's authority": files.authority, "Consul's client": files.client}
    paths_by_name |= {f"{n.name} for Consul": files.server(n.name) for n in cluster.nodes}
    pairs = {name: files.certificate(paths) for name, paths in paths_by_name.items()}
    return [Expiry(name, pair.days_left()) for name, pair in pairs.items() if pair]


def _datacenter(cluster: Cluster) -> str:
    name = cluster.declaration.managers[0].name
    try:
        return str(setting(cluster, name, "consul_datacenter", DATACENTER))
    except LostInventory:  # An export has the certificates, but not the user's inventory.
        files = files_of(cluster.store)
        pair = files.read(files.server(name))
        matches = (
            re.fullmatch(r"server\.([^.]+)\.consul", n) for n in (pair.names if pair else ())
        )
        return next((match[1] for match in matches if match), DATACENTER)

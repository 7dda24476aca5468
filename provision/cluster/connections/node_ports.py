"""Find the address at which this machine reaches a node's Docker Engine or Consul.

It is the node's own address if that answers, and otherwise the end of a tunnel.
"""

import atexit
import ipaddress
import socket
import threading
from contextlib import ExitStack

from provision import hostport
from provision.agent.task import ModuleFailed
from provision.agent.web.tls import Tls, client_context
from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ssh, tunnels
from provision.cluster.credentials import consul_tls
from provision.cluster.credentials.docker_tls import TlsFiles
from provision.errors import MachineError, Unreachable
from provision.machines.driver import ENGINE_PORT
from provision.notices import Notice, announce

Address = tuple[str, int]

DIRECT_TIMEOUT = 1.0
"""Seconds to wait for a server's own port. If the server is only slow, the tunnel works as well."""

_Key = tuple[str, str, int]
_unanswered: set[Address] = set()
"""Addresses that did not answer in time. They are not tried again."""
_temporary: dict[_Key, tunnels.Tunnel] = {}
_locks: dict[_Key, threading.Lock] = {}
_until_exit = ExitStack()
atexit.register(_until_exit.close)


def for_this_command(
    cluster: Cluster, node: str, port: int, timeout: float | None = None
) -> Address:
    """Return an address that is valid until this process ends.

    Parameters:
        timeout: seconds to wait for the node to accept an SSH connection.

    Raises:
        Unreachable, MachineError: a tunnel is needed, and cannot be opened.
    """
    if not node_ssh.is_server(cluster, node):
        return cluster.endpoints[node].at(port)
    key = (str(cluster.store.directory), node, port)
    with _locks.setdefault(key, threading.Lock()):
        for tunnel in (_temporary.get(key), tunnels.recorded(cluster.store, node, port)):
            if tunnel and tunnel.is_open and tunnel.answers():
                return tunnels.LOOPBACK, tunnel.port
        if address := _direct(cluster, node, port):
            return address
        opening = tunnels.temporary(cluster, node, port, timeout=timeout)
        _temporary[key], _ = _until_exit.enter_context(opening)
        return tunnels.LOOPBACK, _temporary[key].port


def for_other_programs(cluster: Cluster, node: str, port: int) -> Address:
    """Return an address that stays valid after this process has ended.

    Raises:
        Unreachable, MachineError: a tunnel is needed, and cannot be opened.
    """
    if not node_ssh.is_server(cluster, node):
        return cluster.endpoints[node].at(port)
    if not tunnels.running(cluster.store, node, port) and (address := _direct(cluster, node, port)):
        return address
    return tunnels.LOOPBACK, tunnels.in_background(cluster, node, port).port


def to_print(cluster: Cluster, node: str, port: int) -> Address:
    """Return ``for_other_programs``, or with a warning the own address of a server that is down.

    Scripts read addresses before they start a server or its Docker Engine.

    Raises:
        Unreachable, MachineError: the server's own address is known to be useless.
    """
    needs_tunnel = tunnels.recorded(cluster.store, node, port) is not None
    try:
        return for_other_programs(cluster, node, port)
    except (Unreachable, MachineError) as error:
        if (
            isinstance(error, tunnels.ForwardingRefused)
            or not _may_dial(cluster, node)
            or needs_tunnel
        ):
            raise
        announce(Notice.warning(f"{node} does not answer at this address: {error.message}"))
        return cluster.endpoints[node].at(port)


def last_known(cluster: Cluster, node: str, port: int) -> Address:
    """Return the end of an open background tunnel, or else the node's address. Open nothing."""
    tunnel = tunnels.running(cluster.store, node, port)
    return (tunnels.LOOPBACK, tunnel.port) if tunnel else cluster.endpoints[node].at(port)


def engine_url(address: Address) -> str:
    """Return an address in the format of DOCKER_HOST."""
    return f"tcp://{hostport.join(*address)}"


def _may_dial(cluster: Cluster, node: str) -> bool:
    """Return whether ssh connects straight to the server's address.

    Behind a proxy or a forwarded port, the address may belong to another machine on this side.
    """
    address = cluster.endpoints[node].address
    try:
        is_forwarded = ipaddress.ip_address(address).is_loopback
    except ValueError:
        is_forwarded = address == "localhost"
    return not is_forwarded and node_ssh.dialed_host(cluster, node) == address.lower()


def _direct(cluster: Cluster, node: str, port: int) -> Address | None:
    """Return the server's own address if the server answers there.

    The certificate tells servers apart that share one address behind a router.
    """
    address = cluster.endpoints[node].at(port)
    if address in _unanswered or not _may_dial(cluster, node):
        return None
    store = cluster.store
    files = TlsFiles.of(store) if port == ENGINE_PORT else consul_tls.files_of(store)
    try:
        context = client_context(Tls(True, str(files.authority[0]), *map(str, files.client)))
        with socket.create_connection(address, DIRECT_TIMEOUT) as connection:
            connection.settimeout(10 * DIRECT_TIMEOUT)
            context.wrap_socket(connection, server_hostname=node).close()
    except TimeoutError:
        _unanswered.add(address)
        return None
    except OSError, ModuleFailed:
        return None
    return address

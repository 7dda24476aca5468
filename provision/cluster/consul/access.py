"""Give users and programs access to Consul: variables, tokens, commands and tunnels."""

import shlex
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

from provision import hostport, processes
from provision.access.consul_tokens import ConsulTokens
from provision.access.view import Node
from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ports, node_ssh, tunnels
from provision.cluster.credentials.consul_tls import files_of
from provision.errors import UsageError
from provision.machines.driver import CONSUL_PORT

HTTP_PORT = 8500
"""The port on the loopback interface of every node."""

VARIABLES = (
    "CONSUL_HTTP_ADDR",
    "CONSUL_CACERT",
    "CONSUL_CLIENT_CERT",
    "CONSUL_CLIENT_KEY",
    "CONSUL_HTTP_TOKEN_FILE",
    "CONSUL_HTTP_TOKEN",
)
"""https://developer.hashicorp.com/consul/commands#environment-variables"""

FIND_PROGRAM = "PATH=$PATH:/usr/local/bin; "
"""The start of a script that runs `consul`, because a login's PATH may lack its folder."""

# The token is the first line of the input. `read` stops there, so consul reads the rest.
_WITH_TOKEN = 'IFS= read -r CONSUL_HTTP_TOKEN && export CONSUL_HTTP_TOKEN && exec consul "$@"'


def token(consul: ConsulTokens, *, management: bool) -> str:
    """Return the operator's token or the management token."""
    return consul.management if management else consul.operator


def token_file(cluster: Cluster, *, management: bool) -> Path:
    """Write a token to a file that only its owner can read, and return the path.

    Raises:
        UsageError: Consul has no ACLs in this cluster.
    """
    consul = _require_tokens(cluster)
    name = "management" if management else "operator"
    path = cluster.store.directory / "consul" / f"{name}.token"
    cluster.store.write_file(path, token(consul, management=management))
    return path


def variables(
    cluster: Cluster, node: str | None, *, management: bool = False, inline: bool = False
) -> dict[str, str]:
    """Return the environment variables for consul and similar programs.

    If this machine cannot reach the server's port, the address is that of a background tunnel.

    Parameters:
        node: the name or number of the server. The default is the first server.
        inline: include the token itself, for programs that do not read CONSUL_HTTP_TOKEN_FILE.

    Raises:
        UsageError: the server does not exist, or Consul listens only on the loopback interface.
        Unreachable, MachineError: the tunnel cannot be opened.
    """
    consul = _require_tokens(cluster)
    server = find(cluster, node)
    if server.consul != "server":
        raise UsageError(
            f"{server.name} is a Consul client, and only servers accept connections from the "
            "network",
            hint=f"use one of: {', '.join(n.name for n in cluster.nodes if n.consul == 'server')}",
        )
    files = files_of(cluster.store)
    address = node_ports.to_print(cluster, server.name, CONSUL_PORT)
    values = {
        "CONSUL_HTTP_ADDR": f"https://{hostport.join(*address)}",
        "CONSUL_CACERT": str(files.authority[0]),
        "CONSUL_CLIENT_CERT": str(files.client[0]),
        "CONSUL_CLIENT_KEY": str(files.client[1]),
    }
    if inline:
        return values | {"CONSUL_HTTP_TOKEN": token(consul, management=management)}
    return values | {"CONSUL_HTTP_TOKEN_FILE": str(token_file(cluster, management=management))}


def run_consul(
    cluster: Cluster,
    arguments: Sequence[str],
    *,
    node: str | None = None,
    management: bool = False,
    stdin: BinaryIO | None = None,
) -> int:
    """Run `consul` on a node, and return its exit code.

    Parameters:
        stdin: the standard input of consul.

    Raises:
        UsageError: the node does not exist.
    """
    cluster.require_consul()
    consul = cluster.consul
    target = find(cluster, node)
    script = 'exec consul "$@"' if consul is None else _WITH_TOKEN
    remote_command = shlex.join(["sh", "-c", FIND_PROGRAM + script, "consul", *arguments])
    client = node_ssh.start(cluster, target.name, remote_command, stdin=subprocess.PIPE)
    preamble = "" if consul is None else token(consul, management=management) + "\n"
    node_ssh.feed(client, preamble.encode(), stdin)
    return client.wait()


def find(cluster: Cluster, node: str | None) -> Node:
    """Return a node by name or number. The default is the first Consul server.

    Raises:
        UsageError: the node does not exist.
    """
    if node is None:
        servers = [server for server in cluster.nodes if server.consul == "server"]
        if not servers:
            raise UsageError("the cluster has no Consul server", hint="run `provision up`")
        return servers[0]
    return cluster.node(node)


def _require_tokens(cluster: Cluster) -> ConsulTokens:
    cluster.require_consul()
    if cluster.consul is None:
        raise UsageError(
            "Consul in this cluster has no TLS and no ACLs, so it listens only on the loopback "
            "interface of each node",
            hint="run `provision consul ui` to open a tunnel, or `provision consul members` and "
            "other commands, which run on a node",
        )
    return cluster.consul


@contextmanager
def tunnel(
    cluster: Cluster, node: str | None, port: int | None, remote: int
) -> Iterator[tuple[int, processes.Child]]:
    """Open a tunnel to the loopback interface of a node while the block runs.

    Parameters:
        node: the name or number of the node. The default is the first Consul server.
        port: the port on this machine. The default is the remote port, or a free one.
        remote: the port on the node.

    Returns:
        The port on this machine, and the ssh process.

    Raises:
        UsageError: the port is in use, or the node does not exist.
        Unreachable: the login failed.
        MachineError: the node does not forward connections, or nothing listens at its port.
    """
    target = find(cluster, node)
    if port and tunnels.free_port(port) != port:
        raise UsageError(
            f"port {port} of this machine is in use", hint="choose another one with --port"
        )
    with tunnels.temporary(cluster, target.name, remote, port or remote) as (opened, client):
        yield opened.port, client

"""Connect Fabric to a cluster's nodes."""

from typing import Any

from fabric import Config, Connection
from paramiko import SSHClient, Transport

from provision.cluster.cluster import Cluster
from provision.transport.ssh import SshConnection
from provision.transport.target import Target


def connection_to(cluster: Cluster, name: str) -> Connection:
    """Return a connection to a node. It logs in when it is first used."""
    endpoint = cluster.endpoints[name]
    overrides = {
        # Fabric would forward the program's stdin, which pytest does not allow to be read.
        "run": {"in_stream": False},
        "sudo": {"password": cluster.become(name).password},
    }
    config = Config(overrides=overrides, lazy=True)
    connection = Connection(name, user=endpoint.user, port=endpoint.port, config=config)
    connection.client = _PinnedClient(cluster.target(name))
    return connection


class _PinnedClient(SSHClient):
    """Log in as provision does: through the node's jump hosts, and only with its pinned host key.

    Fabric's own client accepts every host key.
    """

    def __init__(self, target: Target) -> None:
        super().__init__()
        self._target = target
        self._login: SshConnection | None = None
        self._transport: Transport | None = None

    def connect(self, *arguments: Any, **options: Any) -> None:
        self.close()
        self._login = SshConnection(self._target)
        runner: Any = self._login.runner()
        self._transport = runner.transport

    def close(self) -> None:
        if self._login is not None:
            self._login.close()
        self._login = self._transport = None

"""The servers of an inventory, as the machines of a rehearsal imitate them. This is plain data."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path


@dataclass(frozen=True, slots=True, kw_only=True)
class Server:
    """One real server, which can be several hosts of an inventory.

    Parameters:
        name: the name of its machine.
        hosts: its names in the inventory.
        address, port: where ssh would connect to. Other servers can share the address, for
            example behind a port forwarding.
        users: the user who logs in, by host. It includes the defaults of ansible.cfg and of ssh.
        names: the host names that lead only to this server, in lowercase.
        addresses: maps each IP address that leads only to this server to the variable that has it.
        shared: its names and addresses that other servers have too.
        absence: why it has no machine, as a clause that can follow "because". Empty if it has one.
    """

    name: str
    hosts: tuple[str, ...]
    address: str
    port: int = 22
    users: Mapping[str, str] = field(default_factory=dict)
    names: tuple[str, ...] = ()
    addresses: Mapping[str, str] = field(default_factory=dict)
    shared: tuple[str, ...] = ()
    absence: str = ""


@dataclass(frozen=True)
class Rehearsal:
    """What a run has to know about the rehearsal in which it takes place.

    Parameters:
        folder: the cluster's directory.
        servers: all servers of the inventory, including those without a machine.
        own_addresses: the addresses at which the controller reaches all ports of a machine.
    """

    folder: Path
    servers: tuple[Server, ...]
    own_addresses: frozenset[str] = frozenset()

    def server_of(self, host: str) -> Server | None:
        """Return the server of a host of the inventory."""
        return self._by_host.get(host)

    @cached_property
    def _by_host(self) -> dict[str, Server]:
        return {host: server for server in reversed(self.servers) for host in server.hosts}

    def server_at(self, address: str, port: int | None = None) -> Server | None:
        """Return the server that a connection to a name or an IP address would reach."""
        address = address.lower()
        for server in self.servers:
            if (server.address, server.port) == (address, port or 22):
                return server
        for server in self.servers:
            if address in server.names or address in server.addresses:
                return server
        return None

    @property
    def imitated(self) -> list[Server]:
        return [server for server in self.servers if not server.absence]

    @property
    def absent(self) -> list[Server]:
        return [server for server in self.servers if server.absence]

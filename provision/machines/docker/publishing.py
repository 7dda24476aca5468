"""Publish nodes' ports on the Engine's host, if the controller cannot reach the nodes' network.

This is the case for Docker Desktop, Colima, Rancher Desktop, and rootless and remote Engines. The
ports are chosen when a container is created and stay the same after a restart.
"""

import hashlib
import ipaddress
import re
import socket
from collections.abc import Iterator, Mapping

lazy from docker.models.containers import Container
lazy from docker.models.networks import Network

from provision.errors import MachineError
from provision.machines.driver import CONSUL_PORT, ENGINE_PORT

LOOPBACK = "127.0.0.1"

PORTS = (22, ENGINE_PORT, CONSUL_PORT)
"""Ports for connections from outside the cluster. Each requires a key or a certificate."""

# Below the ephemeral ports of Linux and macOS, and below Kubernetes' NodePort range.
_RANGE = range(20_000, 30_000, len(PORTS))
_ATTEMPTS = 50

_UNUSABLE_PORT_ERROR = re.compile(
    r"port is already allocated|address already in use|ports are not available"
    r"|cannot assign requested address",
    re.IGNORECASE,
)

Bindings = Mapping[str, tuple[str, int]]
"""Maps a port in Docker's notation to the address and port at which it is published."""


def is_routable(network: Network) -> bool:
    """Return whether this machine can reach the addresses of a network.

    It can if the network's bridge is one of its interfaces. The bridge's name contains the
    network's random ID, so it cannot be the bridge of another Engine's network.
    """
    try:
        socket.if_nametoindex(f"br-{str(network.id)[:12]}")
    except OSError:
        return False
    return True


def choices(host: str, machine: str) -> Iterator[Bindings]:
    """Yield port bindings to try until the Engine accepts one.

    The first ports depend only on the machine's name, so that a recreated machine usually keeps
    its ports.

    Parameters:
        host: address at which this machine reaches ports that the Engine publishes.
    """
    start = int.from_bytes(hashlib.sha256(machine.encode()).digest()[:4], "big")
    for attempt in range(_ATTEMPTS):
        first = _RANGE[(start + attempt * 97) % len(_RANGE)]
        for address in _addresses(host):
            yield {f"{port}/tcp": (address, first + n) for n, port in enumerate(PORTS)}


def publishing_note(host: str) -> str:
    """Return a message about the published ports for the user."""
    note = (
        f"this machine cannot reach the Engine's network: SSH, Docker and Consul of each node are "
        f"published at {host}"
    )
    if host == LOOPBACK:
        return note
    return f"{note}; connections to them require a key or a client certificate"


def is_unusable(error: MachineError) -> bool:
    """Return whether the Engine could not publish an address or port."""
    return bool(_UNUSABLE_PORT_ERROR.search(error.message))


def published_ports(container: Container) -> dict[int, int]:
    """Return the published port for each port of a container, or an empty dictionary."""
    bindings = container.attrs["HostConfig"].get("PortBindings") or {}
    return {
        int(port.partition("/")[0]): int(host_bindings[0]["HostPort"])
        for port, host_bindings in bindings.items()
    }


def _addresses(host: str) -> list[str]:
    """Return the addresses to bind to: the host's own, then 0.0.0.0 in case it is behind NAT."""
    try:
        address = socket.gethostbyname(host)
    except OSError:
        return ["0.0.0.0"]
    return [address] if ipaddress.ip_address(address).is_loopback else [address, "0.0.0.0"]

"""Decide which names and addresses lead to which machine. These functions change nothing."""

import re
from collections.abc import Mapping
from ipaddress import ip_address, ip_interface
from typing import Any

from provision.cluster.survey.interfaces import parse_ip, private_range
from provision.inventory.rehearsal import Rehearsal, Server

_TUNNEL = re.compile(r"(?i)wireguard|vpn|tinc|tailscale|zerotier|nebula|(?<![a-z])(wg|tun|mesh)")
_PRIVATE = re.compile(r"(?i)priv|internal|(?<![a-z])lan")
_OF_CLUSTER = ("cluster_address", "swarm_advertise_address")
_USUAL_PREFIX, _SHORTEST_PREFIX = 24, 16


def added(server: Server) -> dict[str, str]:
    """Return the addresses that a server's machine can have, each with its variable."""
    return {text: variable for text, variable in server.addresses.items() if _is_routable(text)}


def of_servers(rehearsal: Rehearsal) -> dict[str, Server]:
    """Return all addresses that lead to a real server, including those of several servers."""
    return {
        address: server
        for server in rehearsal.servers
        for address in (*server.addresses, *server.shared)
        if parse_ip(address) and _is_routable(address)
    }


def without_machine(rehearsal: Rehearsal) -> dict[str, Server]:
    """Return the names and addresses of servers that lead to no machine."""
    all_names = {
        name: server
        for server in rehearsal.servers
        for name in (*server.names, *server.shared)
        if not parse_ip(name)
    }
    leading = {text for server in rehearsal.imitated for text in (*server.names, *server.addresses)}
    everything = all_names | of_servers(rehearsal)
    return {text: server for text, server in everything.items() if text not in leading}


def main(server: Server) -> str:
    """Return the IPv4 address that a server's names and facts have, or "" if none is known."""
    candidates = [text for text in _ipv4(server) if not _is_tunnel(server, text)]
    if server.address in candidates:
        return server.address
    return min(candidates, key=lambda text: _is_private(server, text), default="")


def main_with_prefix(server: Server, rehearsal: Rehearsal) -> str:
    """Return ``main`` with the smallest usual network that has the neighboring servers."""
    address = main(server)
    if not address:
        return ""
    widest = ip_interface(f"{address}/{_SHORTEST_PREFIX}").network
    others = [ip for ip in map(ip_address, of_servers(rehearsal)) if ip in widest]
    is_private = private_range(ip_address(address)) is not None
    for prefix in range(_USUAL_PREFIX, _SHORTEST_PREFIX, -1):
        network = ip_interface(f"{address}/{prefix}").network
        has_all = not is_private or all(ip in network for ip in others)
        if has_all and network.broadcast_address not in others:
            return f"{address}/{prefix}"
    return f"{address}/{_SHORTEST_PREFIX}"


def of_cluster(server: Server) -> str:
    """Return the IPv4 address that Swarm and Consul would use on the server, or ""."""
    for address in _ipv4(server):
        if server.addresses[address] in _OF_CLUSTER:
            return address
    private = (a for a in _ipv4(server) if _is_private(server, a) and not _is_tunnel(server, a))
    return next(private, main(server))


def source(server: Server, peer: Server, destination: str) -> str:
    """Return the address from which a server would connect to an address of a peer, or ""."""
    target, is_tunnel = ip_address(destination), _is_tunnel(peer, destination)

    def distance(address: str) -> tuple[bool, bool, bool, bool, int]:
        ip = ip_address(address)
        differing_bits = (int(ip) ^ int(target)).bit_length()
        return (
            _is_tunnel(server, address) != is_tunnel,
            (private_range(ip) is None) != (private_range(target) is None),
            differing_bits > 32 - _USUAL_PREFIX,
            server.addresses[address] != peer.addresses[destination],
            differing_bits,
        )

    candidates = [
        address
        for address in added(server)
        if ip_address(address).version == target.version
        if is_tunnel or not _is_tunnel(server, address)
    ]
    return min(candidates, key=distance, default="")


def names(rehearsal: Rehearsal, machines: Mapping[str, str]) -> dict[str, dict[str, Any]]:
    """Return the addresses and the machine of each name. Those of other servers have none.

    Parameters:
        machines: the own address of each machine by name.
    """
    targets: dict[str, dict[str, Any]] = {
        name: {"addresses": [], "machine": ""}
        for name in without_machine(rehearsal)
        if not parse_ip(name)
    }
    for server in rehearsal.imitated:
        machine = machines[server.name]
        ipv6 = [text for text in added(server) if ":" in text and text == server.address]
        target = {"addresses": [main(server) or machine, *ipv6], "machine": machine}
        targets |= dict.fromkeys(server.names, target)
    return targets


def _is_routable(text: str) -> bool:
    address = ip_address(text)
    return not (address.is_loopback or address.is_link_local)


def _ipv4(server: Server) -> list[str]:
    return [text for text in added(server) if ":" not in text]


def _is_tunnel(server: Server, address: str) -> bool:
    return bool(_TUNNEL.search(server.addresses[address]))


def _is_private(server: Server, address: str) -> bool:
    is_called_so = bool(_PRIVATE.search(server.addresses[address]))
    return is_called_so or private_range(ip_address(address)) is not None

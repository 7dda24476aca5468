"""The addresses of servers, and the choice of those that carry the cluster's traffic."""

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import (
    IPv4Address,
    IPv4Network,
    IPv6Address,
    IPv6Network,
    ip_address,
    ip_interface,
    ip_network,
)

from provision import hostport
from provision.cluster.survey.model import NodeSurvey
from provision.terminal import clean

Ip = IPv4Address | IPv6Address
Network = IPv4Network | IPv6Network

# RFC 1918, RFC 6598 and RFC 4193. ``is_private`` also has the ranges for tests and examples.
_PRIVATE = tuple(
    map(ip_network, ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"))
)

DOCKER_BRIDGE = re.compile(r"docker\d+|docker_gwbridge|br-[0-9a-f]{12}")
_HOST_ONLY = re.compile(
    rf"{DOCKER_BRIDGE.pattern}|lo|(?:virbr|lx[cd]br|incusbr|podman|cni|veth|vboxnet|vmnet|dummy).*"
)


@dataclass(frozen=True, slots=True)
class Address:
    """An address of a server's interface.

    Parameters:
        is_default: whether the interface has the default route for this version of IP.
    """

    ip: Ip
    subnet: Network
    interface: str
    is_up: bool = True
    is_default: bool = False

    def __str__(self) -> str:
        return f"{self.ip} ({self.interface})"

    @property
    def is_external(self) -> bool:
        """Return whether other machines can reach it, unlike the bridge of containers or VMs."""
        return self.is_up and not _HOST_ONLY.fullmatch(self.interface)

    @property
    def network(self) -> Network:
        """Return the network of its peers. Some clouds and VPNs assign single addresses."""
        is_single = self.subnet.num_addresses == 1
        return (private_range(self.ip) if is_single else None) or self.subnet


def parse_ip(text: object) -> Ip | None:
    """Return the IP address in ``ADDRESS`` or ``ADDRESS:PORT``, or None."""
    try:
        ip = ip_address(hostport.split(str(text))[0])
    except ValueError:
        return None
    # The name of a scope can be any text, and means nothing to other nodes.
    return None if ip.is_unspecified or "%" in str(ip) else ip


def private_range(ip: Ip) -> Network | None:
    """Return the range for private networks that contains an address, or None."""
    return next((network for network in _PRIVATE if ip in network), None)


def addresses_of(node: NodeSurvey | None) -> list[Address]:
    """Return the addresses that a node has reported. Malformed ones are left out."""
    rows = node.network.get("addresses") if node else None
    addresses = []
    for row in rows if isinstance(rows, list) else ():
        with suppress(ValueError, TypeError, KeyError):
            address = ip_interface(str(row["address"]).replace("%", " "))
            name = clean(str(row["interface"]))[:15]
            flags = bool(row["is_up"]), bool(row["is_default"])
            addresses.append(Address(address.ip, address.network, name, *flags))
    return addresses


def find(addresses: Iterable[Address], ip: Ip | None) -> Address | None:
    """Return the entry of an address, or None if no interface has it."""
    return next((address for address in addresses if address.ip == ip), None)


def main_address(addresses: Iterable[Address], version: int = 4) -> Address | None:
    """Return the address through which a server reaches the world, if possible of this version."""
    external = [address for address in addresses if address.is_external]
    return min(external, key=lambda a: (a.ip.version != version, not a.is_default), default=None)


def choose(
    addresses: Mapping[str, Sequence[Address]],
    logins: Mapping[str, Ip | None],
    fixed: Mapping[str, Ip],
) -> dict[str, tuple[Ip, str]]:
    """Return a cluster address and the reason for it, for each server that has any address.

    Parameters:
        addresses: the addresses of all nodes that answered.
        logins: the servers to choose for, each with its own side of the SSH connection.
        fixed: the cluster addresses of the other nodes.
    """
    counts = Counter(ip for own in addresses.values() for ip in {address.ip for address in own})
    usable = {
        name: [a for a in addresses.get(name, ()) if a.is_external and counts[a.ip] == 1]
        for name in logins
    }
    usable = {name: own for name, own in usable.items() if own}
    reached: dict[str, Address] = {}
    for name, own in usable.items():
        reached[name] = find(own, logins[name]) or main_address(own) or own[0]
    if fixed:
        subnets = [a.subnet for n, ip in fixed.items() if (a := find(addresses.get(n, ()), ip))]
        peers = list(fixed.values())
        chosen = {name: _nearest(usable[name], reached[name], peers, subnets) for name in usable}
    elif shared := _in_shared_network(usable, reached):
        whose = "a private network that all servers share" if len(shared) > 1 else ""
        chosen = {
            name: (a, f"it is in {whose or 'a private network'}") for name, a in shared.items()
        }
    else:
        chosen = {name: (address, "") for name, address in _prefer_ipv4(usable, reached).items()}

    def default_reason(name: str, address: Address) -> str:
        return "SSH arrives there" if address.ip == logins[name] else "it is the main address"

    return {name: (a.ip, why or default_reason(name, a)) for name, (a, why) in chosen.items()}


def _nearest(
    own: Sequence[Address], reached: Address, peers: Sequence[Ip], subnets: Sequence[Network]
) -> tuple[Address, str]:
    """Return the address with which a server joins the network of other nodes."""

    def distance(address: Address) -> int:
        if any(ip in address.subnet for ip in peers) or any(address.ip in s for s in subnets):
            return 0
        kin = [ip for ip in peers if ip.version == address.ip.version]
        if private_range(address.ip) in map(private_range, kin):  # None stands for public.
            return 1
        return 2 if kin else 3

    best = min(own, key=lambda address: (distance(address), address != reached))
    return best, "it is in the network of the other nodes" if distance(best) == 0 else ""


def _in_shared_network(
    usable: Mapping[str, Sequence[Address]], reached: Mapping[str, Address]
) -> dict[str, Address]:
    """Return each server's address in the best private network that all share, if there is one."""
    by_network: dict[Network, dict[str, Address]] = {}
    for name, own in usable.items():
        # A private address next to a public one may lead only to the provider's own services.
        public = {(a.interface, a.ip.version) for a in own if not private_range(a.ip)}
        for address in sorted(own, key=lambda address: address != reached[name]):
            is_anchor = (address.interface, address.ip.version) in public
            if private_range(address.ip) and (address == reached[name] or not is_anchor):
                by_network.setdefault(address.network, {}).setdefault(name, address)
    has_private_logins = all(private_range(address.ip) for address in reached.values())

    def is_certain(members: Mapping[str, Address]) -> bool:
        return all(address.network == address.subnet for address in members.values())

    candidates = [
        (network.version, members != reached, not is_certain(members), number, members)
        for number, (network, members) in enumerate(by_network.items())
        if len(members) == len(usable)
        and (members == reached or is_certain(members) or not has_private_logins)
        # Old versions of Docker have no overlay networks over IPv6.
        and (network.version == 4 or all(a.ip.version == 6 for a in reached.values()))
    ]
    return min(candidates)[-1] if candidates else {}


def _prefer_ipv4(
    usable: Mapping[str, Sequence[Address]], reached: Mapping[str, Address]
) -> Mapping[str, Address]:
    """Replace IPv6 addresses if all servers have IPv4 addresses that are likely to connect them."""
    ipv4 = {}
    for name, address in reached.items():
        other = address if address.ip.version == 4 else main_address(usable[name])
        if other is None or other.ip.version == 6:
            return reached
        ipv4[name] = other
    is_mixed = any(address.ip.version == 4 for address in reached.values())
    return ipv4 if is_mixed or not any(private_range(a.ip) for a in ipv4.values()) else reached

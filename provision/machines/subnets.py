"""Subnets for clusters that do not overlap with networks of the host."""

import bisect
import hashlib
import ipaddress
import json
import re
import subprocess
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from provision import processes
from provision.errors import UsageError
from provision.terminal import quantity

FIRST_HOST = 10
"""Machine n has the address FIRST_HOST + n. Lower addresses are for the gateway and for users."""

# Avoids 10/8 (Swarm's overlay networks), 172.17-29 (docker0 and Compose), and
# 192.168.0-127 (homes, offices, VirtualBox).
_POOLS = ("172.30.0.0/16", "192.168.128.0/17")

UsedNetworks = Mapping[ipaddress.IPv4Network, str]
"""Maps each network that is in use to a description of what uses it."""


def parse(text: str) -> ipaddress.IPv4Network:
    """Parse a subnet.

    Raises:
        UsageError: the text is not an IPv4 network in CIDR notation.
    """
    try:
        return ipaddress.IPv4Network(text)
    except ValueError as error:
        raise UsageError(
            f"subnet {text!r} is not an IPv4 network: {error}",
            hint="write it in the form 172.30.5.0/24",
        ) from error


def address(subnet: ipaddress.IPv4Network, index: int) -> str:
    """Return the address of the machine with a 1-based index.

    Raises:
        UsageError: the subnet is too small.
    """
    offset = FIRST_HOST + index
    if offset >= subnet.num_addresses - 1:
        capacity = max(0, subnet.num_addresses - 2 - FIRST_HOST)
        raise UsageError(
            f"subnet {subnet} is too small: it has addresses for {capacity} machines, "
            f"and machine {index} would need .{offset}",
            hint=f"use a larger one, such as a /{_prefix_for(index)}",
        )
    return str(subnet[offset])


def require_room(subnet: str | None, index: int) -> None:
    """Check that the machines up to an index fit into a subnet; see ``require_addresses``."""
    require_addresses(subnet, range(1, index + 1))


def require_addresses(subnet: str | None, indexes: Sequence[int]) -> None:
    """Check that machines fit into a subnet, or into one that provision would select.

    Parameters:
        indexes: the machines' indexes in ascending order. They may have gaps.

    Raises:
        UsageError: the subnet is invalid or too small.
    """
    size = parse(subnet).num_addresses if subnet else 2**8
    fitting = bisect.bisect_right(indexes, size - 2 - FIRST_HOST)
    if fitting == len(indexes):
        return
    machines, prefix = quantity(len(indexes), "machine"), _prefix_for(indexes[-1])
    room = f"has addresses for {fitting}"
    if indexes[-1] > len(indexes):
        room += " of them; its other addresses are reserved for numbered nodes"
    if subnet:
        raise UsageError(
            f"subnet {subnet} is too small for {machines}: it {room}",
            hint=f"use a larger one, such as a /{prefix}",
        )
    raise UsageError(
        f"a cluster of {machines} needs a subnet of its own, because the default /24 {room}",
        hint=f"set subnet to a free /{prefix}, or use fewer nodes",
    )


def _prefix_for(index: int) -> int:
    return min(24, 32 - (FIRST_HOST + index + 1).bit_length())


def collision(subnet: ipaddress.IPv4Network, used: UsedNetworks) -> str | None:
    """Return a description of the network that overlaps with a subnet, or None."""
    for network, user in used.items():
        if subnet.overlaps(network):
            return f"{network} ({user})"
    return None


def candidates(name: str) -> Iterator[ipaddress.IPv4Network]:
    """Yield every /24 that provision may choose, starting at a position derived from the name.

    Clusters that are created at the same time rarely try the same subnet, and a cluster that is
    created again usually has the same addresses.
    """
    nets = [net for pool in _POOLS for net in ipaddress.IPv4Network(pool).subnets(new_prefix=24)]
    start = int.from_bytes(hashlib.sha256(name.encode()).digest()[:4], "big") % len(nets)
    yield from nets[start:]
    yield from nets[:start]


def host_routes() -> dict[ipaddress.IPv4Network, str]:
    """Return the networks to which the host has routes, without the default route."""
    try:
        output = processes.run(
            ["ip", "-4", "-j", "route"], capture_output=True, check=True, text=True, timeout=5
        ).stdout
        return routes_from_ip(output)
    except OSError, subprocess.SubprocessError, ValueError:
        try:
            return routes_from_proc(Path("/proc/net/route").read_text().splitlines())
        except OSError:
            return _routes_of_macos()


def _routes_of_macos() -> dict[ipaddress.IPv4Network, str]:
    try:
        output = processes.run(
            ["netstat", "-rn", "-f", "inet"], capture_output=True, check=True, text=True, timeout=5
        ).stdout
    except OSError, subprocess.SubprocessError:
        return {}
    return routes_from_netstat(output)


def routes_from_netstat(text: str) -> dict[ipaddress.IPv4Network, str]:
    """Parse the output of macOS's ``netstat -rn``, which shortens 10.1.0.0/16 to ``10.1``."""
    routes = {}
    for match in re.finditer(r"^([\d.]+)(?:/(\d+))? +\S+ +\S+ +(\S+)", text, re.M):
        octets = match[1].split(".")
        prefix = int(match[2] or 8 * len(octets))
        if prefix > 1:
            first_address = ".".join([*octets, "0", "0", "0"][:4])
            network = ipaddress.IPv4Network((first_address, prefix), strict=False)
            routes[network] = f"route of this host on {match[3]}"
    return routes


def routes_from_ip(text: str) -> dict[ipaddress.IPv4Network, str]:
    """Parse the output of ``ip -j route``."""
    routes = {}
    for route in json.loads(text or "[]"):
        destination = route.get("dst", "default")
        # VPNs replace the default route with its two halves.
        if destination not in ("default", "0.0.0.0/1", "128.0.0.0/1"):
            network = ipaddress.IPv4Network(destination, strict=False)
            routes[network] = f"route of this host on {route.get('dev', '?')}"
    return routes


def routes_from_proc(lines: Iterable[str]) -> dict[ipaddress.IPv4Network, str]:
    """Parse ``/proc/net/route``, which contains little-endian hexadecimal addresses."""
    routes = {}
    for line in list(lines)[1:]:
        device, destination, _, _, _, _, _, mask, *_ = line.split()
        if int(mask, 16).bit_count() > 1:
            network = ipaddress.IPv4Network(
                (_little_endian(destination), _little_endian(mask)), strict=False
            )
            routes[network] = f"route of this host on {device}"
    return routes


def _little_endian(word: str) -> str:
    return str(ipaddress.IPv4Address(int.from_bytes(bytes.fromhex(word), "little")))

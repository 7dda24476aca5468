"""The addresses and networks that filters parse, and the queries that ``ipaddr`` supports.

Like Ansible's own filters they need the package netaddr, because its parsing and formatting
determine the results.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from provision.errors import TemplateError
from provision.extras import install_command


def netaddr_package() -> Any:
    """Return the package netaddr. Raises TemplateError if it is not installed."""
    try:
        import netaddr  # type: ignore[import-untyped,import-not-found,unused-ignore]
    except ImportError:
        raise TemplateError(
            "address filters need the Python package netaddr", hint=install_command("filters")
        ) from None
    return netaddr


class Interface(NamedTuple):
    """An address and its network.

    Parameters:
        net: the netaddr.IPNetwork.
        has_prefix: whether the value contains a prefix length or netmask.
        value: the value that filtering queries, such as ``private``, return on a match.
    """

    net: Any
    has_prefix: bool
    value: Any

    @property
    def is_network(self) -> bool:
        """Whether this is the network itself instead of an address in it."""
        return bool(self.net.size > 1 and self.net.ip == self.net.network)

    @property
    def is_private(self) -> bool:
        return not self.net.ip.is_global()

    @property
    def is_public(self) -> bool:
        ip = self.net.ip
        special = ip.is_loopback() or ip.is_netmask() or ip.is_hostmask()
        return bool(ip.is_unicast() and ip.is_global() and not special)

    def usable(self) -> tuple[int, int]:
        """Return the first and the last address that a host can use."""
        edge = 1 if self.net.size > 2 else 0
        return self.net.first + edge, self.net.last - edge

    def neighbor(self, offset: int) -> str | None:
        """Return the address at an offset from this one, or None if a host cannot use it."""
        if self.net.size == 1:
            return None
        address, (first, last) = address_of(int(self.net.ip) + offset), self.usable()
        return str(address) if first <= int(address) <= last else None


def address_of(number: int) -> Any:
    """Return the address for a number: IPv4 if the number is small enough, like netaddr."""
    return netaddr_package().IPAddress(number)


def read_interface(value: Any, version: int | None = None) -> Interface | None:
    """Parse an address or network. Return None if the value is neither.

    A number is an address, and a number with a prefix length is a network.
    """
    netaddr = netaddr_package()
    if not value or value is True:
        return None
    text = str(value)
    try:
        if text.isdigit():
            net = netaddr.IPNetwork(netaddr.IPAddress(int(text), version))
            return Interface(net, False, str(net))
        try:
            return Interface(netaddr.IPNetwork(value), text.count("/") == 1, value)
        except netaddr.AddrFormatError:
            number, prefix = text.split("/")
            net = netaddr.IPNetwork((int(number), int(prefix)))
            return Interface(net, True, str(net))
    except (netaddr.AddrFormatError, ValueError, TypeError):
        return None


def _value_if(holds: Callable[[Interface], Any]) -> Callable[[Interface], Any]:
    return lambda iface: iface.value if holds(iface) else None


def _of_network(query: Callable[[Interface], Any]) -> Callable[[Interface], Any]:
    """Wrap a query about a network so that it requires a value with a prefix length."""

    def checked(iface: Interface) -> Any:
        if not iface.has_prefix:
            raise TemplateError(
                f"'{iface.value}' is not a network", hint="add the prefix length: 192.0.2.1/24"
            )
        return query(iface) if iface.net.size > 1 else None

    return checked


def as_text(iface: Interface) -> str:
    """Return the address, with its prefix length if the value contains one."""
    return str(iface.net if iface.has_prefix else iface.net.ip)


def _host_with(separator: str, part: str) -> Callable[[Interface], Any]:
    def query(iface: Interface) -> Any:
        is_host = iface.net.size == 2 or (iface.net.size > 2 and not iface.is_network)
        return f"{iface.net.ip}{separator}{getattr(iface.net, part)}" if is_host else None

    return query


def _gateway(iface: Interface) -> Any:
    edge = iface.net.size > 2 and iface.net.ip in (iface.net.network, iface.net.broadcast)
    return False if edge else str(iface.net)


def _ip(iface: Interface) -> Any:
    known_network = iface.is_network and iface.net.version == 4 and iface.net.broadcast
    return None if known_network else str(iface.net.ip)


def _host(iface: Interface) -> Any:
    return None if iface.is_network and iface.net.broadcast else str(iface.net)


def _to_ipv4(iface: Interface) -> Any:
    if iface.net.version == 4:
        return iface.value
    netaddr = netaddr_package()
    try:
        return str(iface.net.ipv4())
    except (netaddr.AddrConversionError, netaddr.AddrFormatError, ValueError):
        return False


def _6to4(iface: Interface) -> Any:
    if iface.net.version == 6:
        inside = iface.net.ip in netaddr_package().IPNetwork("2002::/16")
        first = iface.has_prefix and iface.net.ip == iface.net.network
        return iface.value if inside and not first else False
    if iface.is_network or not (iface.is_public or iface.is_private):
        return False
    high, low = divmod(int(iface.net.ip), 1 << 16)
    return f"2002:{high:04x}:{low:04x}::1/48"


def _wrap(iface: Interface) -> Any:
    if iface.net.version == 4:
        return iface.value
    return f"[{iface.net.ip}]/{iface.net.prefixlen}" if iface.has_prefix else f"[{iface.net.ip}]"


def _peer(iface: Interface) -> Any:
    size = iface.net.size
    if size not in (2, 4) or (size == 4 and iface.net.ip in (iface.net[0], iface.net[3])):
        raise TemplateError(
            f"'{iface.value}' has no peer", hint="use a host in a /30 or /31 network"
        )
    return str(address_of(int(iface.net.ip) ^ size - 1))


QUERIES: dict[str, Callable[[Interface], Any]] = {
    "": as_text,
    **dict.fromkeys(("address", "ip"), _ip),
    **dict.fromkeys(
        ("address/prefix", "gateway", "gw", "host/prefix", "hostnet", "router"), _gateway
    ),
    "6to4": _6to4,
    "bool": lambda iface: True,
    "broadcast": lambda iface: str(iface.net.broadcast) if iface.net.size > 2 else None,
    "cidr": lambda iface: str(iface.net),
    "first_usable": _of_network(lambda iface: str(address_of(iface.usable()[0]))),
    "host": _host,
    **dict.fromkeys(("hostmask", "wildcard"), lambda iface: str(iface.net.hostmask)),
    "int": lambda iface: (
        f"{int(iface.net.ip)}/{iface.net.prefixlen}" if iface.has_prefix else int(iface.net.ip)
    ),
    "ip/prefix": _host_with("/", "prefixlen"),
    "ip_netmask": _host_with(" ", "netmask"),
    "ipv4": _to_ipv4,
    "ipv6": lambda iface: iface.value if iface.net.version == 6 else str(iface.net.ipv6()),
    "last_usable": _of_network(lambda iface: str(address_of(iface.usable()[1]))),
    "link-local": _value_if(lambda iface: iface.net.ip.is_link_local()),
    **dict.fromkeys(("lo", "loopback"), _value_if(lambda iface: iface.net.ip.is_loopback())),
    "multicast": _value_if(lambda iface: iface.net.is_multicast()),
    "net": lambda iface: str(iface.net) if iface.is_network else None,
    "netmask": lambda iface: str(iface.net.netmask),
    **dict.fromkeys(("network", "network_id"), lambda iface: str(iface.net.network)),
    **dict.fromkeys(("network/prefix", "subnet"), lambda iface: str(iface.net.cidr)),
    "network_netmask": lambda iface: f"{iface.net.network} {iface.net.netmask}",
    "network_wildcard": lambda iface: f"{iface.net.network} {iface.net.hostmask}",
    "next_usable": _of_network(lambda iface: iface.neighbor(1)),
    "peer": _peer,
    "prefix": lambda iface: iface.net.prefixlen,
    "previous_usable": _of_network(lambda iface: iface.neighbor(-1)),
    "private": _value_if(lambda iface: iface.is_private),
    "public": _value_if(lambda iface: iface.is_public),
    "range_usable": _of_network(
        lambda iface: "-".join(str(address_of(end)) for end in iface.usable())
    ),
    "revdns": lambda iface: iface.net.ip.reverse_dns,
    "size": lambda iface: iface.net.size,
    "size_usable": lambda iface: {1: 0, 2: 2}.get(iface.net.size, iface.net.size - 2),
    "type": lambda iface: "network" if iface.is_network else "address",
    "unicast": _value_if(lambda iface: iface.net.is_unicast()),
    "version": lambda iface: iface.net.version,
    "wrap": _wrap,
}

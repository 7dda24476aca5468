"""The filters of ansible.utils that need the Python package netaddr, such as ``ipaddr``."""

import ipaddress
from collections.abc import Callable
from typing import Any

from provision.errors import TemplateError, did_you_mean
from provision.templating.fallbacks.libraries import library


def ipaddr(value: Any, query: Any = "", version: int | None = None) -> Any:
    """Return a valid address or network, or one of its properties. Return False for other values.

    Parameters:
        value: text, or a list, which is reduced to the items that match.
        query: a property such as ``netmask``, a kind such as ``private``, the index of an address
            in the network, or a network that must contain the value.
    """
    netaddr = library("netaddr")
    if isinstance(value, list | tuple):
        results = (ipaddr(item, query, version) for item in value)
        return [result for result in results if result is not False and result is not None]
    if value is None or isinstance(value, bool) or value == "":
        return False
    try:
        network = netaddr.IPNetwork(value if isinstance(value, int) else str(value).strip())
    except netaddr.AddrFormatError, ValueError, TypeError:
        return False
    if version and network.version != version:
        return False
    has_prefix = "/" in str(value)
    return _query(netaddr, network, has_prefix, str(value), query)


def _query(netaddr: Any, network: Any, has_prefix: bool, text: str, query: Any) -> Any:
    if query in ("", None):
        return text
    if isinstance(query, int) or str(query).lstrip("-").isdigit():
        try:
            return f"{network[int(query)]}/{network.prefixlen}"
        except IndexError:
            return False
    fields: dict[str, Callable[[], Any]] = {
        "address": lambda: str(network.ip),
        "ip": lambda: str(network.ip),
        "network": lambda: str(network.network),
        "netmask": lambda: str(network.netmask),
        "hostmask": lambda: str(network.hostmask),
        "wildcard": lambda: str(network.hostmask),
        "prefix": lambda: network.prefixlen,
        "broadcast": lambda: str(network.broadcast) if network.broadcast else False,
        "size": lambda: network.size,
        "subnet": lambda: str(network.cidr),
        "cidr": lambda: str(network),
        "host": lambda: (
            str(network) if network.size == 1 or network.ip != network.network else False
        ),
        "net": lambda: (
            str(network) if network.size > 1 and network.ip == network.network else False
        ),
        "host/prefix": lambda: str(network) if network.ip != network.network else False,
        "network/prefix": lambda: str(network.cidr),
        "ip/prefix": lambda: str(network) if network.ip != network.network else False,
        "revdns": lambda: network.ip.reverse_dns,
        "int": lambda: int(network.ip),
        "version": lambda: network.version,
        "type": lambda: "network" if has_prefix and network.ip == network.network else "address",
        "first_usable": lambda: str(_usable(network)[0]) if network.size > 1 else False,
        "last_usable": lambda: str(_usable(network)[1]) if network.size > 1 else False,
        "range_usable": lambda: "-".join(map(str, _usable(network))) if network.size > 1 else False,
    }
    if query in fields:
        return fields[query]()
    kinds: dict[str, Callable[[], Any]] = {
        "ipv4": lambda: network.version == 4,
        "ipv6": lambda: network.version == 6,
        "private": lambda: _is_private(network.ip),
        "public": lambda: not _is_private(network.ip) and network.ip.is_unicast(),
        "loopback": network.ip.is_loopback,
        "link-local": network.ip.is_link_local,
        "multicast": network.ip.is_multicast,
        "unicast": network.ip.is_unicast,
    }
    if query in kinds:
        return text if kinds[query]() else False
    try:
        container = netaddr.IPNetwork(str(query))
    except netaddr.AddrFormatError, ValueError:
        known = [*fields, *kinds]
        raise TemplateError(
            f"ipaddr has no query '{query}'", hint=did_you_mean(str(query), known)
        ) from None
    return text if network in container else False


def _usable(network: Any) -> tuple[Any, Any]:
    edge = 1 if network.version == 4 and network.size > 2 else 0
    return network[edge], network[-1 - edge]


def _is_private(address: Any) -> bool:
    return ipaddress.ip_address(str(address)).is_private


def ipv4(value: Any, query: Any = "") -> Any:
    """Like ``ipaddr``, but accept only IPv4."""
    return ipaddr(value, query, 4)


def ipv6(value: Any, query: Any = "") -> Any:
    """Like ``ipaddr``, but accept only IPv6."""
    return ipaddr(value, query, 6)


def ipwrap(value: Any, query: Any = "") -> Any:
    """Put IPv6 addresses in brackets, and leave other values unchanged."""
    if isinstance(value, list | tuple):
        return [ipwrap(item, query) for item in value]
    if ipaddr(value, query, 6) is False:
        return value
    address, slash, prefix = str(value).partition("/")
    return f"[{address}]{slash}{prefix}"


def ipsubnet(value: Any, query: Any = "", index: int | None = None) -> Any:
    """Return the number of subnets with a prefix length, or the subnet at ``index``."""
    netaddr = library("netaddr")
    try:
        network = netaddr.IPNetwork(str(value))
    except netaddr.AddrFormatError, ValueError:
        return False
    if query == "":
        return str(network.cidr)
    length = int(query)
    if length < network.prefixlen:
        return str(network.supernet(length)[0]) if index is None else False
    if index is None:
        return str(2 ** (length - network.prefixlen))
    count = 2 ** (length - network.prefixlen)
    position = int(index) + (count if int(index) < 0 else 0)
    if not 0 <= position < count:
        return False
    width = 32 if network.version == 4 else 128
    first = int(network.cidr.first) + position * 2 ** (width - length)
    return f"{netaddr.IPAddress(first, network.version)}/{length}"


def ipmath(value: Any, amount: int) -> str:
    """Add a number to an address."""
    netaddr = library("netaddr")
    try:
        return str(netaddr.IPNetwork(str(value)).ip + int(amount))
    except (netaddr.AddrFormatError, ValueError, IndexError) as error:
        raise TemplateError(f"ipmath cannot add {amount} to '{value}': {error}") from None


def nthhost(value: Any, query: Any = "") -> Any:
    """Return the address at an index of a network."""
    netaddr = library("netaddr")
    try:
        return str(netaddr.IPNetwork(str(value))[int(query)])
    except netaddr.AddrFormatError, ValueError, IndexError:
        return False


def hwaddr(value: Any, query: str = "") -> Any:
    """Return a MAC address in a notation such as ``linux``, or False if it is invalid."""
    netaddr = library("netaddr")
    dialects = {
        "": None,
        "bare": netaddr.mac_bare,
        "cisco": netaddr.mac_cisco,
        "eui48": netaddr.mac_eui48,
        "linux": netaddr.mac_unix_expanded,
        "pgsql": netaddr.mac_pgsql,
        "unix": netaddr.mac_unix,
        "win": netaddr.mac_eui48,
    }
    if query not in dialects and query != "bool":
        raise TemplateError(
            f"hwaddr has no query '{query}'", hint=f"use one of bool{', '.join(dialects)}"
        )
    try:
        address = netaddr.EUI(str(value))
    except netaddr.AddrFormatError, ValueError:
        return False
    if query == "bool":
        return True
    if not query:
        return value
    address.dialect = dialects[query]
    return str(address)


def cidr_merge(value: Any, action: str = "merge") -> Any:
    """Merge networks into as few as possible. With ``span``, return one that contains all."""
    netaddr = library("netaddr")
    if action == "merge":
        return [str(network) for network in netaddr.cidr_merge(value)]
    if action == "span":
        return str(netaddr.spanning_cidr(value)) if len(value) > 1 else str(value[0])
    raise TemplateError(f"cidr_merge has no action '{action}'", hint="use merge or span")


FILTERS: dict[str, Callable[..., Any]] = {
    "cidr_merge": cidr_merge,
    "ipaddr": ipaddr,
    "ipv4": ipv4,
    "ipv6": ipv6,
    "ipwrap": ipwrap,
    "ipsubnet": ipsubnet,
    "ipmath": ipmath,
    "nthhost": nthhost,
    "hwaddr": hwaddr,
    "macaddr": hwaddr,
}

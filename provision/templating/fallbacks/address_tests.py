"""The tests of ansible.utils, which classify addresses and networks."""

import ipaddress
import re
import socket
from collections.abc import Callable, Iterable
from typing import Any

from provision.errors import TemplateError

_MAC = r"[0-9a-f]{2}([:-])[0-9a-f]{2}(\1[0-9a-f]{2}){4}|[0-9a-f]{4}(\.[0-9a-f]{4}){2}|[0-9a-f]{12}"


def _address(value: Any) -> Any:
    try:
        return ipaddress.ip_address(str(value))
    except ValueError:
        return None


def _network(value: Any) -> Any:
    try:
        return ipaddress.ip_network(str(value))
    except ValueError:
        return None


def _require_network(value: Any) -> Any:
    result = _network(value)
    if result is None:
        raise TemplateError(f"'{value}' is not a network")
    return result


def in_network(ip: Any, network: Any) -> bool:
    """Return whether a network contains an address or network."""
    inner, outer = _network(ip), _require_network(network)
    return inner is not None and inner.version == outer.version and inner.subnet_of(outer)


def in_any_network(ip: Any, networks: Iterable[Any]) -> bool:
    """Return whether at least one of the networks contains an address."""
    return any(in_network(ip, item) for item in networks)


def in_one_network(ip: Any, networks: Iterable[Any]) -> bool:
    """Return whether exactly one of the networks contains an address."""
    return sum(in_network(ip, item) for item in networks) == 1


def mac(value: Any) -> bool:
    """Return whether a value is a MAC address."""
    return bool(re.fullmatch(_MAC, str(value), re.IGNORECASE))


def supernet_of(network_a: Any, network_b: Any) -> bool:
    """Return whether the first network contains the second."""
    return in_network(network_b, network_a)


def ipv4_netmask(mask: Any) -> bool:
    """Return whether a value is a netmask such as 255.255.255.0."""
    result = _address(mask)
    if result is None or result.version != 4:
        return False
    free = ~int(result) & 0xFFFFFFFF
    return free & (free + 1) == 0


def ipv4_hostmask(value: Any) -> bool:
    """Return whether a value is a hostmask such as 0.0.0.255."""
    result = _address(value)
    return result is not None and result.version == 4 and int(result) & (int(result) + 1) == 0


def resolvable(host: Any) -> bool:
    """Return whether a name resolves to an address."""
    try:
        socket.getaddrinfo(str(host), None)
    except OSError:
        return False
    return True


def _is(kind: str) -> Callable[[Any], bool]:
    def test(ip: Any) -> bool:
        result = _address(ip)
        return result is not None and bool(getattr(result, f"is_{kind}"))

    return test


def _has(version: int | None, read: Callable[[Any], Any]) -> Callable[[Any], bool]:
    def test(value: Any) -> bool:
        result = read(value)
        return result is not None and version in (None, result.version)

    return test


def _embeds_ipv4(attribute: str) -> Callable[[Any], bool]:
    return lambda ip: getattr(_address(ip), attribute, None) is not None


TESTS: dict[str, Callable[..., bool]] = {
    "in_any_network": in_any_network,
    "in_network": in_network,
    "in_one_network": in_one_network,
    "ip": _has(None, _network),
    "ip_address": _has(None, _address),
    "ipv4": _has(4, _network),
    "ipv4_address": _has(4, _address),
    "ipv4_hostmask": ipv4_hostmask,
    "ipv4_netmask": ipv4_netmask,
    "ipv6": _has(6, _network),
    "ipv6_address": _has(6, _address),
    "ipv6_ipv4_mapped": _embeds_ipv4("ipv4_mapped"),
    "ipv6_sixtofour": _embeds_ipv4("sixtofour"),
    "ipv6_teredo": _embeds_ipv4("teredo"),
    "mac": mac,
    "resolvable": resolvable,
    "subnet_of": in_network,
    "supernet_of": supernet_of,
    **{kind: _is(kind) for kind in ("loopback", "multicast", "private", "reserved", "unspecified")},
    "public": _is("global"),
}

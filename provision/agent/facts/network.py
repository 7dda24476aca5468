"""Facts about network interfaces, addresses and routes, read from /sys and over netlink."""

from __future__ import annotations

import os
import socket
import struct
from typing import Any, Dict, Iterator, List, NamedTuple, Optional, Tuple

from provision.agent.facts import sources

SYS_CLASS_NET = "/sys/class/net"
IFF_PROMISC = 0x100


def collect() -> Dict[str, Any]:
    interfaces = {name: _interface(name) for name in sources.list_folder(SYS_CLASS_NET)}
    for address in addresses():
        if address.interface in interfaces:
            _add_address(interfaces[address.interface], address)
    collected: Dict[str, Any] = {
        "interfaces": list(interfaces),
        "all_ipv4_addresses": _all_addresses(interfaces, "ipv4"),
        "all_ipv6_addresses": _all_addresses(interfaces, "ipv6"),
        "default_ipv4": _default(interfaces, _gateway4(), "ipv4"),
        "default_ipv6": _default(interfaces, _gateway6(), "ipv6"),
        "locally_reachable_ips": local_networks(),
    }
    for name, facts in interfaces.items():
        # As in Ansible, names of variables have no dashes or colons, but keep the dot of a VLAN.
        collected[name.replace("-", "_").replace(":", "_")] = facts
    return collected


def _interface(name: str) -> Dict[str, Any]:
    path = os.path.join(SYS_CLASS_NET, name)
    facts: Dict[str, Any] = {
        "device": name,
        "active": sources.read_text(path + "/operstate") in ("up", "unknown"),
        "type": _kind(path),
        "mtu": int(sources.read_text(path + "/mtu", "0")),
    }
    facts["promisc"] = bool(int(sources.read_text(path + "/flags", "0"), 16) & IFF_PROMISC)
    mac = sources.read_text(path + "/address")
    if mac and mac != "00:00:00:00:00:00":
        facts["macaddress"] = mac
    speed = sources.read_text(path + "/speed")
    if speed.isdigit():
        facts["speed"] = int(speed)
    if facts["type"] == "bridge":
        facts["interfaces"] = sorted(os.listdir(path + "/brif"))
        facts["id"] = sources.read_text(path + "/bridge/bridge_id")
        facts["stp"] = sources.read_text(path + "/bridge/stp_state") == "1"
    return facts


def _kind(path: str) -> str:
    if sources.read_text(path + "/type") == "772":
        return "loopback"
    if os.path.isdir(path + "/bridge"):
        return "bridge"
    if os.path.isdir(path + "/bonding"):
        return "bonding"
    return "ether" if sources.read_text(path + "/type") == "1" else "unknown"


def _add_address(facts: Dict[str, Any], address: Address) -> None:
    if address.version == 6:
        facts.setdefault("ipv6", []).append(
            {"address": address.text, "prefix": str(address.prefix), "scope": address.scope}
        )
        return
    mask = 0xFFFFFFFF << (32 - address.prefix) & 0xFFFFFFFF
    number = struct.unpack("!I", socket.inet_aton(address.text))[0]
    entry = {
        "address": address.text,
        "broadcast": address.broadcast,
        "netmask": _dotted(mask),
        "network": _dotted(number & mask),
        "prefix": str(address.prefix),
    }
    if "ipv4" in facts:
        facts.setdefault("ipv4_secondaries", []).append(entry)
    else:
        facts["ipv4"] = entry


def _dotted(number: int) -> str:
    return socket.inet_ntoa(struct.pack("!I", number))


def _all_addresses(interfaces: Dict[str, Any], version: str) -> List[str]:
    addresses_of_version = []
    for facts in interfaces.values():
        if facts["type"] == "loopback":
            continue
        value = facts.get(version, [])
        entries = value if isinstance(value, list) else [value]
        if version == "ipv4":
            entries = entries + facts.get("ipv4_secondaries", [])
        addresses_of_version += [entry["address"] for entry in entries]
    return addresses_of_version


def _default(
    interfaces: Dict[str, Any], route: Optional[Tuple[str, str]], version: str
) -> Dict[str, Any]:
    if route is None or route[0] not in interfaces:
        return {}
    name, gateway = route
    facts = interfaces[name]
    value = facts.get(version)
    if version == "ipv6":
        value = next((entry for entry in value or () if entry["scope"] == "global"), None)
    if value is None:
        return {}
    return dict(
        value,
        gateway=gateway,
        interface=name,
        alias=name,
        mtu=facts["mtu"],
        type=facts["type"],
        macaddress=facts.get("macaddress", ""),
    )


def _gateway4() -> Optional[Tuple[str, str]]:
    """Return interface and gateway of the default route with the lowest metric."""
    best: Optional[Tuple[int, str, str]] = None
    for line in list(sources.read_lines("/proc/net/route"))[1:]:
        part = line.split()
        if part[1] == "00000000" and part[7] == "00000000" and int(part[3], 16) & 1:
            gateway = socket.inet_ntoa(struct.pack("=I", int(part[2], 16)))
            candidate = (int(part[6]), part[0], gateway)
            best = candidate if best is None else min(best, candidate)
    return best and (best[1], best[2])


def _gateway6() -> Optional[Tuple[str, str]]:
    best: Optional[Tuple[int, str, str]] = None
    for line in sources.read_lines("/proc/net/ipv6_route"):
        part = line.split()
        reachable = part[9] != "lo" and int(part[4], 16) != 0
        if part[0] == "0" * 32 and part[1] == "00" and reachable:
            gateway = socket.inet_ntop(socket.AF_INET6, bytes.fromhex(part[4]))
            candidate = (int(part[5], 16), part[9], gateway)
            best = candidate if best is None else min(best, candidate)
    return best and (best[1], best[2])


def resolver() -> Dict[str, Any]:
    """Return the ``dns`` fact, which holds the settings of /etc/resolv.conf."""
    settings: Dict[str, Any] = {}
    for line in sources.read_lines("/etc/resolv.conf"):
        words = line.split()
        if len(words) > 1 and words[0] == "nameserver":
            settings.setdefault("nameservers", []).append(words[1])
        elif len(words) > 1 and words[0] in ("search", "options"):
            settings[words[0]] = words[1:]
    return {"dns": settings}


RTM_NEWADDR, RTM_GETADDR = 20, 22
RTM_NEWROUTE, RTM_GETROUTE = 24, 26
RTN_LOCAL, RTA_DST, RT_TABLE_LOCAL = 2, 1, 255
RTN_UNICAST, RTA_OIF = 1, 4
NLMSG_ERROR, NLMSG_DONE = 2, 3
NLM_F_REQUEST, NLM_F_DUMP = 1, 0x300
IFA_ADDRESS, IFA_LOCAL, IFA_BROADCAST = 1, 2, 4
SCOPES = {0: "global", 200: "site", 253: "link", 254: "host"}
_HEADER = struct.Struct("=IHHII")
_ADDRESS = struct.Struct("=BBBBI")
_ROUTE = struct.Struct("=BBBBBBBBI")
_ATTRIBUTE = struct.Struct("=HH")


class Address(NamedTuple):
    interface: str
    version: int
    text: str
    prefix: int
    scope: str
    broadcast: str


def addresses() -> List[Address]:
    """Return all addresses, or none if the kernel or a sandbox denies access."""
    body = _ADDRESS.pack(socket.AF_UNSPEC, 0, 0, 0, 0)
    return [
        address for message in _dump(RTM_GETADDR, RTM_NEWADDR, body) for address in _parse(message)
    ]


def local_networks() -> Dict[str, List[str]]:
    """Return the addresses and networks that the kernel treats as local, by IP version."""
    networks: Dict[str, List[str]] = {"ipv4": [], "ipv6": []}
    for version, family, bits in (("ipv4", socket.AF_INET, 32), ("ipv6", socket.AF_INET6, 128)):
        body = _ROUTE.pack(family, 0, 0, 0, 0, 0, 0, 0, 0)
        for message in _dump(RTM_GETROUTE, RTM_NEWROUTE, body):
            _, length, _, _, table, _, _, kind, _ = _ROUTE.unpack_from(message)
            raw = dict(_attributes(message[_ROUTE.size :])).get(RTA_DST)
            if table == RT_TABLE_LOCAL and kind == RTN_LOCAL and raw:
                text = socket.inet_ntop(family, raw)
                networks[version].append(text if length == bits else f"{text}/{length}")
    return networks


def routes() -> List[Tuple[str, str]]:
    """Return the destination and the interface of each unicast route, from all routing tables."""
    found = []
    for family, default in ((socket.AF_INET, "0.0.0.0"), (socket.AF_INET6, "::")):
        body = _ROUTE.pack(family, 0, 0, 0, 0, 0, 0, 0, 0)
        for message in _dump(RTM_GETROUTE, RTM_NEWROUTE, body):
            route_family, length, _, _, _, _, _, kind, _ = _ROUTE.unpack_from(message)
            attributes = dict(_attributes(message[_ROUTE.size :]))
            if route_family != family or kind != RTN_UNICAST or RTA_OIF not in attributes:
                continue
            raw = attributes.get(RTA_DST)
            try:
                interface = socket.if_indextoname(struct.unpack("=I", attributes[RTA_OIF])[0])
            except OSError:
                continue
            found.append(
                (f"{socket.inet_ntop(family, raw) if raw else default}/{length}", interface)
            )
    return found


def _dump(request: int, reply: int, body: bytes) -> List[bytes]:
    """Return the bodies of the kernel's answers of one kind, or none if access is denied."""
    if not hasattr(socket, "AF_NETLINK"):  # only Linux has it
        return []
    try:
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 0) as link:
            link.settimeout(1.0)
            link.bind((0, 0))
            flags = NLM_F_REQUEST | NLM_F_DUMP
            link.send(_HEADER.pack(_HEADER.size + len(body), request, flags, 1, 0) + body)
            return list(_replies(link, reply))
    except OSError:
        return []


def _replies(link: socket.socket, reply_kind: int) -> Iterator[bytes]:
    while True:
        data = link.recv(65536)
        offset = 0
        while offset + _HEADER.size <= len(data):
            length, kind = _HEADER.unpack_from(data, offset)[:2]
            if kind in (NLMSG_DONE, NLMSG_ERROR) or length < _HEADER.size:
                return
            if kind == reply_kind:
                yield data[offset + _HEADER.size : offset + length]
            offset += (length + 3) & ~3


def _parse(message: bytes) -> Iterator[Address]:
    family, prefix, _, scope, index = _ADDRESS.unpack_from(message)
    if family not in (socket.AF_INET, socket.AF_INET6):
        return
    attributes = dict(_attributes(message[_ADDRESS.size :]))
    raw = attributes.get(IFA_LOCAL) or attributes.get(IFA_ADDRESS)
    try:
        interface = socket.if_indextoname(index)
    except OSError:
        return
    if raw is None:
        return
    broadcast = attributes.get(IFA_BROADCAST)
    yield Address(
        interface,
        4 if family == socket.AF_INET else 6,
        socket.inet_ntop(family, raw),
        prefix,
        SCOPES.get(scope, "unknown"),
        socket.inet_ntop(family, broadcast) if broadcast else "",
    )


def _attributes(data: bytes) -> Iterator[Tuple[int, bytes]]:
    offset = 0
    while offset + _ATTRIBUTE.size <= len(data):
        length, kind = _ATTRIBUTE.unpack_from(data, offset)
        if length < _ATTRIBUTE.size:
            return
        yield kind, data[offset + _ATTRIBUTE.size : offset + length]
        offset += (length + 3) & ~3

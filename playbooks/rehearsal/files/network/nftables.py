"""Load one nftables table for IPv4 over netlink, because a new machine has no program ``nft``.

A rule is the concatenation of its conditions and actions. The numbers are those of the kernel's
header linux/netfilter/nf_tables.h.
"""

from __future__ import annotations

import contextlib
import ipaddress
import os
import socket
import struct
from collections.abc import Mapping
from typing import TYPE_CHECKING, NamedTuple, Union

if TYPE_CHECKING:
    Value = Union[int, str, bytes, "Fields"]
    Fields = Mapping[int, Value]

TABLE = "provision_rehearsal"

PREROUTING, INPUT, OUTPUT, POSTROUTING = 0, 1, 3, 4
SOURCE, DESTINATION = 12, 16
"""The offsets of the addresses in an IP header."""

NETLINK_NETFILTER, CHANGES = 12, 1 << 6

_BEGIN, _END, _ERROR = 16, 17, 2
_SUBSYSTEM = 10
_NEW_TABLE, _GET_TABLE, _DELETE_TABLE, _NEW_CHAIN, _NEW_RULE = (
    _SUBSYSTEM << 8 | number for number in (0, 1, 2, 3, 6)
)
_REQUEST, _ACKNOWLEDGE, _CREATE, _APPEND = 1, 4, 0x400, 0x800
_NESTED = 0x8000
_VERDICT_REGISTER, _REGISTER = 0, 1
_IP_HEADER, _TRANSPORT_HEADER = 1, 2
_MARK, _OUTPUT_INTERFACE, _PROTOCOL = 3, 7, 16
_SO_SNDBUFFORCE = 32
_HEADERS = 20


class Chain(NamedTuple):
    name: str
    kind: str
    hook: int
    priority: int
    rules: list[bytes]


def _attributes(fields: Fields) -> bytes:
    """Encode a mapping of attribute numbers to numbers, texts, bytes and further mappings."""
    return b"".join(_attribute(number, value) for number, value in fields.items())


def _attribute(number: int, value: Value) -> bytes:
    if isinstance(value, Mapping):
        number, value = number | _NESTED, _attributes(value)
    elif isinstance(value, int):
        value = struct.pack("!i", value)
    elif isinstance(value, str):
        value = value.encode() + b"\0"
    return struct.pack("=HH", 4 + len(value), number) + value + bytes(-len(value) % 4)


def _expression(name: str, fields: Fields) -> bytes:
    return _attributes({1: {1: name, 2: fields}})


def _packet(header: int, offset: int, length: int) -> bytes:
    return _expression("payload", {1: _REGISTER, 2: header, 3: offset, 4: length})


def _meta(key: int) -> bytes:
    return _expression("meta", {1: _REGISTER, 2: key})


def _constant(value: bytes) -> bytes:
    return _expression("immediate", {1: _REGISTER, 2: {1: value}})


def _masked(mask: bytes, flipped: bytes = b"") -> bytes:
    fields: Fields = {1: _REGISTER, 2: _REGISTER, 3: len(mask), 4: {1: mask}}
    return _expression("bitwise", {**fields, 5: {1: flipped or bytes(len(mask))}})


def _equals(value: bytes) -> bytes:
    return _expression("cmp", {1: _REGISTER, 2: 0, 3: {1: value}})


def address_in(field: int, text: str) -> bytes:
    """Match packets whose SOURCE or DESTINATION is an address, or is in a network."""
    network = ipaddress.IPv4Network(text)
    mask = _masked(network.netmask.packed) if network.prefixlen < 32 else b""
    return _packet(_IP_HEADER, field, 4) + mask + _equals(network.network_address.packed)


def leaves_through(interface: str) -> bytes:
    return _meta(_OUTPUT_INTERFACE) + _equals(interface.encode().ljust(16, b"\0"))


def to_udp_port(port: int) -> bytes:
    is_udp = _meta(_PROTOCOL) + _equals(bytes([socket.IPPROTO_UDP]))
    return is_udp + _packet(_TRANSPORT_HEADER, 2, 2) + _equals(struct.pack("!H", port))


def has_udp_bit(offset: int, bit: int) -> bytes:
    """Match packets with a bit in one byte of their UDP data."""
    return _packet(_TRANSPORT_HEADER, 8 + offset, 1) + _masked(bytes([bit])) + _equals(bytes([bit]))


def has_dscp(value: int) -> bytes:
    return _packet(_IP_HEADER, 1, 1) + _masked(b"\xfc") + _equals(bytes([value << 2]))


def has_mark(bit: int) -> bytes:
    return _meta(_MARK) + _masked(struct.pack("=I", bit)) + _equals(struct.pack("=I", bit))


def set_mark(bit: int, is_set: bool) -> bytes:
    change = _masked(struct.pack("=i", ~bit), struct.pack("=I", bit if is_set else 0))
    return _meta(_MARK) + change + _expression("meta", {2: _MARK, 3: _REGISTER})


def set_address(field: int, address: str) -> bytes:
    """Overwrite an address and correct the checksums. Connection tracking does not notice it."""
    place = {5: _REGISTER, 2: _IP_HEADER, 3: field, 4: 4}
    checksums = {6: 1, 7: 10, 8: 1}
    return _constant(socket.inet_aton(address)) + _expression("payload", {**place, **checksums})


def translate(field: int, address: str) -> bytes:
    """Change the SOURCE or the DESTINATION of a connection."""
    fields = {1: 0 if field == SOURCE else 1, 2: int(socket.AF_INET), 3: _REGISTER}
    return _constant(socket.inet_aton(address)) + _expression("nat", fields)


MASQUERADE = _expression("masq", {})
ACCEPT = _expression("immediate", {1: _VERDICT_REGISTER, 2: {2: {1: 1}}})


def _message(kind: int, flags: int = 0, fields: Fields | None = None) -> bytes:
    if kind in (_BEGIN, _END):
        body = struct.pack("!BBH", socket.AF_UNSPEC, 0, _SUBSYSTEM)
    else:
        body = struct.pack("!BBH", socket.AF_INET, 0, 0) + _attributes(fields or {})
    return struct.pack("=IHHII", 16 + len(body), kind, _REQUEST | flags, 0, 0) + body


def _ask(request: bytes) -> bytes:
    """Return the attributes of the kernel's first answer. Raises OSError if it is an error."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER) as kernel:
        kernel.settimeout(10)
        for option in (socket.SO_SNDBUF, _SO_SNDBUFFORCE):
            with contextlib.suppress(PermissionError):  # A rootless Engine cannot force it.
                kernel.setsockopt(socket.SOL_SOCKET, option, len(request) + 65536)
        kernel.send(request)
        answer = kernel.recv(65536)
    kind, code = struct.unpack_from("=4xH10xi", answer)
    if kind == _ERROR and code:
        raise OSError(-code, os.strerror(-code))
    return answer[_HEADERS:]


def load(chains: list[Chain]) -> None:
    """Replace the table in one transaction. Raises OSError if the kernel lacks a feature."""
    table = {1: TABLE}
    messages = [
        _message(_BEGIN),
        _message(_NEW_TABLE, _CREATE, table),  # Only a table that exists can be deleted.
        _message(_DELETE_TABLE, 0, table),
        _message(_NEW_TABLE, _CREATE, table),
    ]
    for chain in chains:
        hook = {1: chain.hook, 2: chain.priority}
        messages.append(
            _message(_NEW_CHAIN, _CREATE, {**table, 3: chain.name, 4: hook, 7: chain.kind})
        )
        for rule in chain.rules:
            fields: Fields = {**table, 2: chain.name, 4 | _NESTED: rule}
            messages.append(_message(_NEW_RULE, _CREATE | _APPEND, fields))
    messages += [_message(_NEW_TABLE, _CREATE | _ACKNOWLEDGE, table), _message(_END)]
    _ask(b"".join(messages))


def identity() -> bytes | None:
    """Return a value that changes when the table is deleted or replaced."""
    try:
        return _ask(_message(_GET_TABLE, 0, {1: TABLE}))
    except OSError:
        return None

"""Send packets to other nodes, and report which of theirs get through this node's firewall.

Raw sockets see a packet after the input filter and before its port's owner. No port is therefore
ever bound, it makes no difference whether a daemon listens, and a rule that rejects a connection is
not mistaken for a closed port. Source: raw(7).
"""

from __future__ import annotations

import array
import contextlib
import errno
import json
import os
import selectors
import socket
import struct
import threading
import time
from typing import Any, Dict, List, Mapping, Sequence, Set, Tuple

from provision.agent.facts import network, sources

LIFETIME = 300.0
"""Seconds after which a watcher ends if the controller has not ended it."""

_IP_HEADER = {socket.AF_INET: 20, socket.AF_INET6: 40}
_UDP_HEADER = 8
_MARK = struct.Struct("!8sIH")
"""The token of the measurement, the number of the test, and the size of the packet."""
_MARK_OFFSET = 16
"""Counted from the UDP or ESP header. The bytes before the mark are no valid VXLAN header."""

# From linux/in.h, linux/in6.h and asm/socket.h. Python 3.7 lacks these constants.
_MTU_DISCOVER = {socket.AF_INET: (socket.IPPROTO_IP, 10), socket.AF_INET6: (41, 23)}
_ROUTE_MTU = {socket.AF_INET: (socket.IPPROTO_IP, 14), socket.AF_INET6: (41, 24)}
_FRAGMENT, _DO_NOT_FRAGMENT = 0, 3
_SO_ATTACH_FILTER = 26

Instruction = Tuple[int, int, int, int]


def watch(token: str, tcp_ports: List[int], declared: Mapping[str, str]) -> Dict[str, Any]:
    """Begin to record the packets of a measurement, in a thread that ends with the agent.

    Parameters:
        token: 16 hexadecimal digits.
        declared: the address or interface for ``swarm`` and ``data_path``, if variables set them.

    Returns:
        ``is_member`` tells whether the node has joined a swarm. ``swarm`` and ``data_path`` are the
        addresses that it uses or will use for that, or "". ``interfaces`` has the name and the MTU
        for each of its addresses.
    """
    interfaces = {
        address.text: [address.interface, _interface_mtu(address.interface)]
        for address in network.addresses()
    }
    state = _swarm_state()
    if state:
        advertised = state.get("AdvertiseAddr") or state.get("LocalAddr")
        addresses = {"swarm": advertised, "data_path": state.get("DataPathAddr")}
    else:
        addresses = {key: _address_of(text, interfaces) for key, text in declared.items()}
    own_port = str(addresses.get("swarm")).rpartition(":")[2]
    if own_port.isdigit() and int(own_port) < 65536:
        tcp_ports = [*tcp_ports, int(own_port)]
    threading.Thread(target=_Watcher(token, tcp_ports).run, daemon=True).start()
    return dict(addresses, is_member=bool(state), interfaces=interfaces)


def arrivals(token: str, stop: bool) -> Dict[str, Any]:
    """Return what has arrived so far. Another agent than the watcher's may ask.

    Returns:
        ``datagrams`` has the number and the largest size of each test. ``connections`` has the
        source address, source port and port of each attempt to connect.
    """
    with socket.socket(socket.AF_UNIX) as control:
        control.settimeout(30)
        control.connect(_control_name(token))
        control.sendall(b"s" if stop else b"r")
        with control.makefile("rb") as file:
            return dict(json.load(file))


def send(token: str, tests: Sequence[Mapping[str, Any]], wait: float) -> List[Dict[str, Any]]:
    """Run each test once, and return what this side knows about it.

    Parameters:
        tests: ``number``, ``protocol``, ``address`` and ``port``. A datagram can have ``sizes`` of
            IP packets, which are limited to the route's MTU unless ``may_fragment`` is set.
        wait: seconds to wait for TCP connections.

    Returns:
        ``source``, ``source_port``, ``route_mtu``, ``is_connected`` and ``error`` per test.
    """
    results: List[Dict[str, Any]] = [{} for _ in tests]
    with contextlib.ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())
        for test, result in zip(tests, results):
            try:
                family, target = _route(test, result)
                if test["protocol"] != "tcp":
                    _send_datagrams(token, test, family, target, result["route_mtu"])
                    continue
                sock = stack.enter_context(socket.socket(family))
                sock.setblocking(False)
                with contextlib.suppress(BlockingIOError, ConnectionRefusedError):
                    sock.connect(target)
                result["source_port"] = sock.getsockname()[1]
                selector.register(sock, selectors.EVENT_WRITE, result)
            except OSError as error:
                result["error"] = errno.errorcode.get(error.errno or 0) or str(error)
        deadline = time.monotonic() + wait
        while selector.get_map():
            events = selector.select(max(0.0, deadline - time.monotonic()))
            if not events:
                break
            for key, _ in events:
                connection: Any = key.fileobj
                selector.unregister(connection)
                with contextlib.suppress(OSError):
                    key.data["is_connected"] = bool(connection.getpeername())
    return results


def _route(test: Mapping[str, Any], result: Dict[str, Any]) -> Tuple[socket.AddressFamily, Any]:
    """Return the family and the socket address of a test, and add its route to the result."""
    candidates = socket.getaddrinfo(test["address"], test["port"], type=socket.SOCK_DGRAM)
    family, _, _, _, target = candidates[0]
    with socket.socket(family, socket.SOCK_DGRAM) as sock:
        sock.connect(target)  # This sends nothing.
        result.update(source=sock.getsockname()[0], route_mtu=sock.getsockopt(*_ROUTE_MTU[family]))
    return family, target


def _send_datagrams(
    token: str, test: Mapping[str, Any], family: socket.AddressFamily, target: Any, route_mtu: int
) -> None:
    def mark(size: int) -> bytes:
        return _MARK.pack(bytes.fromhex(token), test["number"], size)

    if test["protocol"] == "esp":
        with socket.socket(family, socket.SOCK_RAW, socket.IPPROTO_ESP) as sock:
            sock.sendto(b"\xff" * _MARK_OFFSET + mark(0), target)
        return
    may_fragment = test.get("may_fragment")
    sizes = {size if may_fragment else min(size, route_mtu) for size in test.get("sizes") or [0]}
    # This socket is not connected, so that ICMP errors from a closed port do not fail later sends.
    with socket.socket(family, socket.SOCK_DGRAM) as sock:
        level, option = _MTU_DISCOVER[family]
        sock.setsockopt(level, option, _FRAGMENT if may_fragment else _DO_NOT_FRAGMENT)
        for size in sorted(sizes):
            payload = bytes(_MARK_OFFSET - _UDP_HEADER) + mark(size)
            sock.sendto(payload.ljust(size - _IP_HEADER[family] - _UDP_HEADER, b"\0"), target)


class _Watcher:
    """Record the datagrams that have a token, and the attempts to connect to some ports."""

    def __init__(self, token: str, tcp_ports: Sequence[int]) -> None:
        self._token = bytes.fromhex(token)
        self._sizes: Dict[int, int] = {}
        self._connections: Set[Tuple[str, int, int]] = set()
        self._raw: List[socket.socket] = []
        with contextlib.ExitStack() as stack:
            for family in _IP_HEADER:
                for protocol in (socket.IPPROTO_TCP, socket.IPPROTO_UDP, socket.IPPROTO_ESP):
                    try:
                        sock = stack.enter_context(socket.socket(family, socket.SOCK_RAW, protocol))
                    except OSError as error:
                        if error.errno != errno.EAFNOSUPPORT:  # a kernel without IPv6
                            raise
                        continue
                    is_tcp = protocol == socket.IPPROTO_TCP
                    _attach(sock, _syn_filter(tcp_ports) if is_tcp else _token_filter(self._token))
                    sock.setblocking(False)
                    self._raw.append(sock)
            self._control = stack.enter_context(socket.socket(socket.AF_UNIX))
            self._control.bind(_control_name(token))
            self._control.listen()
            self._sockets = stack.pop_all()

    def run(self) -> None:
        deadline = time.monotonic() + LIFETIME
        with self._sockets, selectors.DefaultSelector() as selector:
            for sock in (*self._raw, self._control):
                selector.register(sock, selectors.EVENT_READ)
            while time.monotonic() < deadline:
                events = selector.select(deadline - time.monotonic())
                for sock in self._raw:
                    self._read(sock)
                if any(key.fileobj is self._control for key, _ in events):
                    with contextlib.suppress(OSError):
                        if self._answer() == b"s":
                            return

    def _answer(self) -> bytes:
        """Send the records to a process of the same user, and return its command."""
        with self._control.accept()[0] as client:
            credentials = client.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
            if struct.unpack("3I", credentials)[1] != os.geteuid():
                return b""
            client.settimeout(30)
            command = client.recv(1)
            records = {"datagrams": [*self._sizes.items()], "connections": [*self._connections]}
            client.sendall(json.dumps(records).encode())
            return command

    def _read(self, sock: socket.socket) -> None:
        for _ in range(1000):  # A flood must not keep the thread from answering or ending.
            try:
                packet, sender = sock.recvfrom(128)
            except OSError:
                return
            if sock.family == socket.AF_INET:  # IPv6 sockets leave out the IP header.
                packet = packet[(packet[0] & 0x0F) * 4 :]
            with contextlib.suppress(struct.error):
                if sock.proto != socket.IPPROTO_TCP:
                    token, number, size = _MARK.unpack_from(packet, _MARK_OFFSET)
                    if token == self._token:
                        self._sizes[number] = max(size, self._sizes.get(number, 0))
                elif len(self._connections) < 10000:
                    source_port, port = struct.unpack_from("!2H", packet)
                    self._connections.add((sender[0], source_port, port))


def _control_name(token: str) -> str:
    return "\0provision-network-" + token  # abstract, so that it leaves no file behind


# Classic BPF keeps the traffic of a busy node out of the raw sockets. An instruction has a code,
# the jumps for true and false, and an operand. The register X points to the transport header.
# https://docs.kernel.org/networking/filter.html
_LOAD_WORD, _LOAD_HALF, _LOAD_BYTE, _AND, _JUMP_IF_EQUAL = 0x40, 0x48, 0x50, 0x54, 0x15
_SKIP_IP_HEADER = {socket.AF_INET: (0xB1, 0, 0, 0), socket.AF_INET6: (0x01, 0, 0, 0)}
_DISCARD, _KEEP = (0x06, 0, 0, 0), (0x06, 0, 0, 128)
_SYN, _ACK = 0x02, 0x10


def _token_filter(token: bytes) -> List[Instruction]:
    start = int.from_bytes(token[:4], "big")
    return [(_LOAD_WORD, 0, 0, _MARK_OFFSET), (_JUMP_IF_EQUAL, 1, 0, start), _DISCARD, _KEEP]


def _syn_filter(ports: Sequence[int]) -> List[Instruction]:
    return [
        (_LOAD_BYTE, 0, 0, 13),
        (_AND, 0, 0, _SYN | _ACK),
        (_JUMP_IF_EQUAL, 0, len(ports) + 1, _SYN),
        (_LOAD_HALF, 0, 0, 2),
        *((_JUMP_IF_EQUAL, len(ports) - index, 0, port) for index, port in enumerate(ports)),
        _DISCARD,
        _KEEP,
    ]


def _attach(sock: socket.socket, instructions: Sequence[Instruction]) -> None:
    program = [_SKIP_IP_HEADER[sock.family], *instructions]
    code = array.array("B", b"".join(struct.pack("HBBI", *row) for row in program))
    reference = struct.pack("HP", len(program), code.buffer_info()[0])
    sock.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, reference)


def _swarm_state() -> Dict[str, Any]:
    """Return the addresses that Docker has stored; nothing unless the node has joined a swarm.

    The Engine is not asked, because it takes 20 s to answer while the swarm has no leader.
    """
    root = sources.read_json("/etc/docker/daemon.json").get("data-root") or "/var/lib/docker"
    if not os.path.exists(f"{root}/swarm/certificates/swarm-node.crt"):
        return {}
    return sources.read_json(f"{root}/swarm/docker-state.json")


def _interface_mtu(name: str) -> int:
    return int(sources.read_text(f"{network.SYS_CLASS_NET}/{name.partition(':')[0]}/mtu", "0"))


def _address_of(text: str, interfaces: Mapping[str, List[Any]]) -> str:
    """Replace the name of an interface in ``NAME`` or ``NAME:PORT`` with its first address."""
    name, colon, port = text.partition(":")
    for address, (interface, _) in interfaces.items():
        if interface == name:
            return (f"[{address}]" if colon and ":" in address else address) + colon + port
    return text

"""Answer DNS queries for the servers' names, and pass the others on.

The socket is in a network namespace of its own. So port 53 stays free for a playbook's name server,
and a firewall sees the queries of containers leave the machine, as it does on a server.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import socket
import struct
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from ipaddress import ip_address

from layout import MARK, NAME_SERVER, NAME_SERVER_LINK

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_A, _PTR, _AAAA = 1, 12, 28
_NO_ERROR, _SERVER_FAILURE, _NO_SUCH_NAME, _REFUSED = 0, 2, 3, 5
_HEADER = 12
_TTL = 5
_TIMEOUT = 2
_CLONE_NEWNET, _SO_MARK = 0x40000000, 36

# Both ends have this address, so that they need no ARP, which hardening roles restrict.
_LINK = "address 02:00:a9:fe:35:35"


def listen() -> socket.socket:
    """Return the name server's socket. Raises OSError or CalledProcessError."""

    def ip(*commands: str) -> None:
        subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)

    def in_new_namespace() -> socket.socket:
        if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        on_machine = f"name {NAME_SERVER_LINK} {_LINK} netns {os.getpid()}"
        ip(
            f"link add dns {_LINK} type veth peer {on_machine}",
            "link set dns arp off up",
            f"address add {NAME_SERVER}/32 dev dns",
            "route add default dev dns",
        )
        listener = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        listener.bind((NAME_SERVER, 53))
        return listener

    # The kernel may not have removed the link of the previous process yet.
    subprocess.run(["ip", "link", "delete", NAME_SERVER_LINK], capture_output=True, check=False)
    with ThreadPoolExecutor(1) as thread:  # A namespace belongs to a thread.
        listener = thread.submit(in_new_namespace).result()
    ip(f"link set {NAME_SERVER_LINK} arp off up")
    return listener


class NameServer:
    """The answers to queries.

    Parameters:
        names: the addresses of each name. A name without any does not exist.
        upstreams: returns the name servers for all other names.
        search_domains: returns the domains that resolvers append to a name.
    """

    def __init__(
        self,
        names: dict[str, list[str]],
        upstreams: Callable[[], list[str]],
        search_domains: Callable[[], list[str]],
    ) -> None:
        self._names, self._upstreams, self._search_domains = names, upstreams, search_domains
        self._pointers: dict[str, str] = {}
        for name, addresses in names.items():
            for address in addresses:
                self._pointers.setdefault(ip_address(address).reverse_pointer, name)

    def serve(self, listener: socket.socket) -> None:
        def respond(query: bytes, client: tuple[str, int]) -> None:
            with contextlib.suppress(OSError, IndexError, struct.error):  # It may be no query.
                listener.sendto(self.answer(query), client)

        while True:
            threading.Thread(target=respond, args=listener.recvfrom(4096), daemon=True).start()

    def answer(self, query: bytes) -> bytes:
        name, kind, end = _question(query)
        if query[2] & 0xF8:  # It is an update or a notification.
            return _response(query, end, _REFUSED)
        if kind == _PTR and name in self._pointers:
            return _response(query, end, _NO_ERROR, kind, [_encoded(self._pointers[name])])
        addresses = self._addresses(name) if kind in (_A, _AAAA) else None
        if addresses is None:
            return self._forwarded(query) or _response(query, end, _SERVER_FAILURE)
        version = 4 if kind == _A else 6
        records = [ip.packed for ip in map(ip_address, addresses) if ip.version == version]
        return _response(query, end, _NO_ERROR if addresses else _NO_SUCH_NAME, kind, records)

    def _addresses(self, name: str) -> list[str] | None:
        suffixes = [f".{domain}" for domain in self._search_domains()]
        candidates = [name, *(name[: -len(suffix)] for suffix in suffixes if name.endswith(suffix))]
        return next((self._names[text] for text in candidates if text in self._names), None)

    def _forwarded(self, query: bytes) -> bytes | None:
        for server in self._upstreams():
            family = socket.AF_INET6 if ":" in server else socket.AF_INET
            with contextlib.suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as upstream:
                upstream.setsockopt(socket.SOL_SOCKET, _SO_MARK, MARK)
                upstream.settimeout(_TIMEOUT)
                upstream.connect((server, 53))
                upstream.send(query)
                return upstream.recv(65535)
        return None


def _question(query: bytes) -> tuple[str, int, int]:
    """Return the name and the type that a query asks for, and the end of the question."""
    labels, position = [], _HEADER
    while query[position]:
        end = position + 1 + query[position]
        labels.append(query[position + 1 : end].decode("latin-1").lower())
        position = end
    return ".".join(labels), struct.unpack_from("!H", query, position + 1)[0], position + 5


def _encoded(name: str) -> bytes:
    return b"".join(bytes([len(label)]) + label for label in name.encode().split(b".")) + b"\0"


def _response(
    query: bytes, end: int, code: int, kind: int = 0, records: Sequence[bytes] = ()
) -> bytes:
    flags = 0x8480 | (query[2] & 0x79) << 8 | code
    header = query[:2] + struct.pack("!5H", flags, 1, len(records), 0, 0)
    same_name = 0xC000 | _HEADER
    answers = (struct.pack("!3HIH", same_name, kind, 1, _TTL, len(data)) + data for data in records)
    return header + query[_HEADER:end] + b"".join(answers)

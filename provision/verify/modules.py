"""testinfra's host, with modules that need no commands to find out what a node is."""

import socket
import struct
from collections.abc import Iterator
from typing import Any

from testinfra.host import Host
from testinfra.modules.file import GNUFile
from testinfra.modules.service import SystemdService
from testinfra.modules.socket import LinuxSocketSS

from provision.verify.backend import NodeBackend

_TABLES = "cd /proc/net && grep -aH '' $(ls tcp tcp6 udp udp6 unix 2>/dev/null)"
"""Prints the kernel's tables of sockets; see proc_net(5). A node without IPv6 lacks two of them."""

_ESTABLISHED = "01"
_LISTENING = {"tcp": "0A", "udp": "07"}
_UNIX_STREAM, _UNIX_LISTENING, _UNIX_CONNECTED = "0001", "00010000", "03"


class NodeHost(Host):  # type: ignore[misc]
    """A host that is known to run Linux and systemd, as every node does.

    testinfra would send six commands to each node to choose the classes of these modules.
    """

    has_command_v = True

    def __init__(self, backend: NodeBackend) -> None:
        super().__init__(backend)
        backend.set_host(self)
        modules = {"file": GNUFile, "service": SystemdService, "socket": _Socket}
        for name, module in modules.items():
            setattr(self, name, type(module.__name__, (module,), {"_host": self}))


class _Socket(LinuxSocketSS):  # type: ignore[misc]
    """Asks ss, or reads the kernel's tables if ss is missing or its output cannot be parsed."""

    _command = "ss"

    @classmethod
    def run(cls, *args: str, **kwargs: Any) -> Any:
        result = super().run(*args, **kwargs)
        if result.rc != 0:  # testinfra would conclude that nothing listens.
            raise ValueError(result.stderr)
        return result

    def _iter_sockets(self, listening: bool) -> list[tuple[Any, ...]]:
        try:
            return list(super()._iter_sockets(listening))
        except ValueError, IndexError:
            return list(_sockets(self.check_output(_TABLES), listening=listening))


def _sockets(tables: str, *, listening: bool) -> Iterator[tuple[Any, ...]]:
    """Yield the listening or the connected sockets, in the form that testinfra expects."""
    for line in tables.split("\n"):
        table, _, row = line.partition(":")
        protocol, fields = table.removesuffix("6"), row.split(maxsplit=7)
        if len(fields) < 8:
            continue
        if protocol == "unix" and fields[4] == _UNIX_STREAM:
            if fields[3] == _UNIX_LISTENING if listening else fields[5] == _UNIX_CONNECTED:
                yield protocol, fields[7]
        elif protocol in _LISTENING:
            if listening and fields[3] == _LISTENING[protocol]:
                yield protocol, *_endpoint(fields[1])
            elif not listening and fields[3] == _ESTABLISHED:
                yield protocol, *_endpoint(fields[1]), *_endpoint(fields[2])


def _endpoint(text: str) -> tuple[str, int]:
    """Decode ``0100007F:0016``, whose address consists of little-endian words."""
    address, _, port = text.partition(":")
    words = [int(address[start : start + 8], 16) for start in range(0, len(address), 8)]
    family = socket.AF_INET if len(words) == 1 else socket.AF_INET6
    return socket.inet_ntop(family, struct.pack(f"<{len(words)}I", *words)), int(port, 16)

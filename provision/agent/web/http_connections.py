"""HTTP connections that the standard library lacks: Unix sockets, and TLS with our options."""

from __future__ import annotations

import http.client
import socket
from typing import Optional

from provision.agent.web.http_request import CLOSED, CONNECTION_REFUSED, TIMED_OUT
from provision.agent.web.tls import Tls, client_context


class UnixConnection(http.client.HTTPConnection):
    """A connection to a Unix socket.

    Parameters:
        path: the path of the socket.
        timeout: seconds to connect and for each read, or None for no limit.
        host: the value of the Host header.
    """

    def __init__(self, path: str, timeout: Optional[float], host: str = "localhost") -> None:
        super().__init__(host, timeout=timeout)
        self._path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        try:
            self.sock.connect(self._path)
        except OSError:
            self.sock.close()
            raise


class TlsConnection(http.client.HTTPConnection):
    """A connection that uses the TLS options in ``tls``."""

    def __init__(self, host: str, port: int, tls: Tls, timeout: Optional[float]) -> None:
        super().__init__(host, port, timeout=timeout)
        self._tls = tls

    def connect(self) -> None:
        super().connect()
        self.sock = client_context(self._tls).wrap_socket(
            self.sock, server_hostname=self._tls.hostname or self.host
        )


def cause_of(error: object) -> str:
    """Return the constant for a common reason why no response arrives, or ""."""
    if isinstance(error, (socket.timeout, TimeoutError)):
        return TIMED_OUT
    # A service that does not run may have no socket.
    if isinstance(error, (ConnectionRefusedError, FileNotFoundError)):
        return CONNECTION_REFUSED
    return CLOSED if isinstance(error, http.client.RemoteDisconnected) else ""

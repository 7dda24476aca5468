"""TLS options of a client."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, NamedTuple, Optional

from provision.agent.task import ModuleFailed

if TYPE_CHECKING:
    import ssl


class Tls(NamedTuple):
    """How to secure a TCP connection. Paths are PEM files on the node.

    Parameters:
        verify: check the server's name and certificate.
        ca_path: a file or folder with certificate authorities, or None for the system's.
        hostname: the expected name, if it differs from the host of the connection.
    """

    verify: bool = False
    ca_path: Optional[str] = None
    client_cert: Optional[str] = None
    client_key: Optional[str] = None
    hostname: Optional[str] = None


def client_context(tls: Tls) -> ssl.SSLContext:
    """Return the context for connections. Raises ModuleFailed for unusable files."""
    import ssl  # takes 9 ms, and only connections need it

    paths = [name for name in (tls.ca_path, tls.client_cert, tls.client_key) if name]
    for name in paths:
        if not os.access(name, os.R_OK):
            raise ModuleFailed(f"cannot read the TLS file {name} on the node")
    try:
        if tls.ca_path and os.path.isdir(tls.ca_path):
            context = ssl.create_default_context(capath=tls.ca_path)
        else:
            context = ssl.create_default_context(cafile=tls.ca_path or None)
        if tls.client_cert:
            context.load_cert_chain(tls.client_cert, tls.client_key)
    except (ssl.SSLError, OSError) as error:
        raise ModuleFailed(f"cannot use the TLS files ({', '.join(paths)}): {error}") from None
    if not tls.verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    return context

"""Report a manager's new address to its swarm, through swarmkit's gRPC interface."""

from __future__ import annotations

import re
import struct
import tempfile
import time
from pathlib import Path

from provision.agent import process
from provision.agent.task import ModuleFailed

MEMORY = "/run"
"""A folder whose files never reach a disk."""


def join_request(address: str) -> bytes:
    """Return the gRPC message: a flag for no compression, the length, and field 1 as text."""
    message = b"\x0a" + bytes([len(address)]) + address.encode()
    return b"\0" + struct.pack(">I", len(message)) + message


def join(certificates: str, address: str) -> str:
    """Send ``host:port`` to the manager at this address, and return its gRPC headers."""
    host, _, port = address.rpartition(":")
    key, chain, root = (
        Path(certificates, "swarm-" + name) for name in ("node.key", "node.crt", "root-ca.crt")
    )
    # With a renewed certificate, the manager no longer negotiates HTTP/2.
    command = ["curl", "-sS", "--noproxy", "*", "--http2-prior-knowledge", "--max-time", "60"]
    command += ["--cacert", "./trusted", "--cert", str(chain), "--key", "./key"]
    command += ["-H", "content-type: application/grpc", "-H", "te: trailers", "-o", "/dev/null"]
    command += ["--data-binary", "@body", "-D", "-", "--resolve", f"swarm-manager:{port}:{host}"]
    command += [f"https://swarm-manager:{port}/docker.swarmkit.v1.RaftMembership/Join"]
    with tempfile.TemporaryDirectory(dir=MEMORY) as folder:
        Path(folder, "body").write_bytes(join_request(address))
        # If the swarm's CA was ever rotated, a forced new cluster rotates it again. The files
        # change during the rotation, so the request is repeated.
        for pause in (0, 1, 2, 4):
            time.sleep(pause)
            # swarmkit adds headers to the PEM of the key, which TLS libraries cannot read.
            Path(folder, "key").write_bytes(re.sub(rb"(?m)^([\w-]*: .*)?\n", b"", key.read_bytes()))
            # OpenSSL takes the cross-signed certificate of the new CA for a root.
            Path(folder, "trusted").write_bytes(root.read_bytes() + chain.read_bytes())
            status, headers, error = process.run(command, folder)
            if not status:
                return " ".join(re.findall(r"(?im)^grpc-.*", headers))
    raise ModuleFailed(error.strip())

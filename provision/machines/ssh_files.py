"""Key, ``known_hosts`` and ``ssh_config`` files for OpenSSH."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from provision.machines.driver import Endpoint

_HEADER = "# Written by provision. Do not edit: changes are overwritten.\n"


def new_private_key() -> str:
    """Return a new ed25519 private key without a passphrase, in OpenSSH's format."""
    from cryptography.hazmat.primitives import serialization
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

    return (
        Ed25519PrivateKey.generate()
        .private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.OpenSSH,
            serialization.NoEncryption(),
        )
        .decode()
    )


def public_key_line(private_key: str, comment: str) -> str:
    """Return the public key of a private key, as one line.

    Raises:
        ValueError: the text is not a private key in OpenSSH's format.
    """
    from cryptography.hazmat.primitives import serialization

    key = serialization.load_ssh_private_key(private_key.encode(), password=None)
    public = key.public_key().public_bytes(
        serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH
    )
    return f"{public.decode()} {comment}"


_TIMEOUT_FACTOR = 3
"""The factor for an endpoint's connect_timeout. Interactive users would rather wait than retry."""


def known_hosts_text(endpoints: Mapping[str, Endpoint]) -> str:
    """Return a ``known_hosts`` file with each machine's keys. See sshd(8), SSH_KNOWN_HOSTS."""
    lines = []
    for name, endpoint in endpoints.items():
        hosts = dict.fromkeys(
            _host_pattern(host, endpoint.port)
            for host in (name, endpoint.address, endpoint.cluster_address)
            if host
        )
        lines += [f"{','.join(hosts)} {key}\n" for key in endpoint.host_keys]
    return "".join(lines)


def ssh_config_text(endpoints: Mapping[str, Endpoint], known_hosts: Path) -> str:
    """Return a configuration for ``ssh -F`` that works in any directory. See ssh_config(5)."""
    blocks = [_HEADER]
    for name, endpoint in endpoints.items():
        options = {
            "HostName": endpoint.address,
            "Port": str(endpoint.port),
            "User": endpoint.user,
            "IdentityFile": _quoted(endpoint.key_file) if endpoint.key_file else None,
            "IdentitiesOnly": "yes" if endpoint.key_file else None,
            "UserKnownHostsFile": _quoted(known_hosts),
            "GlobalKnownHostsFile": "/dev/null",
            "StrictHostKeyChecking": "yes",
            # Without it, ssh waits for minutes if a firewall drops the packets.
            "ConnectTimeout": str(int(_TIMEOUT_FACTOR * endpoint.connect_timeout)),
            "ProxyJump": ",".join(endpoint.jump_hosts) or None,
            "ControlMaster": "no",
            "ControlPath": "none",
        }
        lines = [f"  {key} {value}\n" for key, value in options.items() if value is not None]
        blocks.append(f"\nHost {name}\n{''.join(lines)}")
    return "".join(blocks)


def _host_pattern(host: str, port: int) -> str:
    return host if port == 22 else f"[{host}]:{port}"


def _quoted(path: Path) -> str:
    """Quote a path. A percent sign would otherwise begin one of ssh's tokens."""
    return '"' + str(path.absolute()).replace("%", "%%") + '"'

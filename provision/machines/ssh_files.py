"""Key, ``known_hosts`` and ``ssh_config`` files for OpenSSH."""

import os
import re
import shlex
from collections.abc import Mapping
from pathlib import Path

lazy from cryptography.hazmat.primitives import serialization
lazy from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from provision import hostport
from provision.machines.driver import Endpoint
from provision.machines.ssh_login import LOGIN_SETTINGS, PINNED_ONLY, UserSsh
from provision.transport.known_hosts import lookup_name
from provision.transport.openssh import as_options, quoted, without

_HEADER = "# Written by provision. Do not edit: changes are overwritten.\n"


def new_private_key() -> str:
    """Return a new ed25519 private key without a passphrase, in OpenSSH's format."""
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
            lookup_name(host, endpoint.port)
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
            "HostKeyAlias": host_key_alias(name, endpoint) if endpoint.destination else None,
            "ControlMaster": "no",
            "ControlPath": "none",
        }
        lines = [f"  {key} {value}\n" for key, value in options.items() if value is not None]
        lines += [f"  {line}\n" for line in _server_settings(name, endpoint)]
        blocks.append(f"\nHost {name}\n{''.join(lines)}")
    return "".join(blocks)


def host_key_alias(name: str, endpoint: Endpoint) -> str:
    """Return a machine's own entry in ``known_hosts``. Its address may change, or be ambiguous."""
    return lookup_name(name, endpoint.port)


def ssh_arguments(name: str, endpoint: Endpoint, known_hosts: Path) -> list[str]:
    """Return the arguments with which ssh reaches a machine, and accepts only its pinned keys.

    ssh does not pass options on to jump hosts, so it checks those against the user's files.
    """
    settings = [f"UserKnownHostsFile={_quoted(known_hosts)}", "StrictHostKeyChecking=yes"]
    if endpoint.jump_hosts:
        settings.append(f"ProxyJump={','.join(endpoint.jump_hosts)}")
    if not endpoint.destination:
        return ["-F", os.devnull, *as_options(*settings)]
    settings += [f"HostKeyAlias={host_key_alias(name, endpoint)}", *PINNED_ONLY]
    replaced = [line.partition("=")[0].lower() for line in settings]
    words = as_options(*settings)
    words += without(endpoint.ssh_arguments, replaced)
    # Otherwise, ssh-agent's keys come first, and can use up the attempts that the server allows.
    return [*words, "-o", "IdentitiesOnly=yes"] if endpoint.key_file else words


def _server_settings(name: str, endpoint: Endpoint) -> list[str]:
    """Return the lines that replace the user's configuration, which ``ssh -F`` does not read."""
    ssh, lines = UserSsh.of(name, endpoint), []
    jumps = list(endpoint.jump_hosts)
    for line in endpoint.ssh_settings:
        keyword, _, value = line.partition(" ")
        value = re.sub("%[%n]", lambda m: ssh.destination.host if m[0] == "%n" else m[0], value)
        if keyword == "proxyjump":
            jumps = value.split(",")
        elif keyword in LOGIN_SETTINGS and value != str(endpoint.key_file):
            lines.append(f"{keyword} {value if keyword == 'proxycommand' else quoted(value)}")
    if jumps:
        # With ProxyJump, ssh would look for the jump host in this file, and not in the user's.
        user, _, last = jumps.pop().removeprefix("ssh://").rpartition("@")
        host, port = hostport.split(last)
        config = "".join(ssh.values("-F")[-1:]).replace("%", "%%")
        flags = {"-F": config, "-J": ",".join(jumps), "-l": user, "-p": port}
        rest = shlex.join(
            [*(word for pair in flags.items() if pair[1] for word in pair), "--", host]
        )
        lines.append(f"ProxyCommand ssh -W '[%h]:%p' {rest}")
    return lines


def _quoted(path: Path) -> str:
    """Quote a path. A percent sign would otherwise begin one of ssh's tokens."""
    return '"' + str(path.absolute()).replace("%", "%%") + '"'

"""Turn the options of an existing server into its endpoint, with its host key."""

import dataclasses
import re
import shlex
import socket
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from provision.errors import (
    MachineError,
    UsageError,
    did_you_mean,
)
from provision.machines import host_keys, ssh_login
from provision.machines.destination import Destination, is_ip_address, port_number
from provision.machines.driver import (
    Endpoint,
    MachineSpec,
    Progress,
)
from provision.machines.ssh_greeting import fingerprint
from provision.machines.ssh_login import Attempt, UserSsh, place
from provision.notices import Notice
from provision.transport.openssh import split_arguments
from provision.transport.target import check_names, split_jump

MACHINE_OPTIONS: Mapping[str, str] = {
    "address": "host name, IP address, or alias in the configuration of ssh",
    "user": "user name for the login; default: that of ssh, or else root",
    "port": "SSH port; default: that of ssh",
    "key": "private key file; default: the keys that ssh would use",
    "fingerprint": "SHA256:... of the host key; default: check it against known_hosts",
    "host-key": "TYPE BASE64; pin this key without connecting to the server",
    "cluster-address": "address that other nodes use; default: the local address",
    "listen-address": "address on which the cluster's ports listen; default: all",
    "local-address": "the server's side of an SSH connection; default: ask the server",
    "ssh-arguments": "options of ssh, quoted as in a shell",
    "jump": "jump hosts as [user@]host[:port], separated by commas",
}
"""The valid keys of a server's MachineSpec.options."""

_DIALED = re.compile(r"^debug1: Connecting to \S+ \[(\S+)\] port", re.M)
_IS_PRIVILEGED = """sh -c '[ "$(id -u)" = 0 ] || sudo -n true'"""


@dataclasses.dataclass(frozen=True, slots=True)
class FoundServer:
    """How to reach a server.

    Parameters:
        has_unknown_key: neither ``known_hosts``, nor the cluster, nor an option has its host key.
    """

    endpoint: Endpoint
    has_unknown_key: bool = False


def find_server(spec: MachineSpec, stored: Endpoint | None, progress: Progress) -> FoundServer:
    """Return how to reach a server. This connects only for what neither argument tells.

    Raises:
        UsageError: an option is invalid.
        MachineError: the server does not answer, or its host key is not the expected one.
    """
    ssh = _with_stored_defaults(ssh_of(spec), spec, stored)
    may_try_root = stored is None and _has_default_user(ssh, spec)
    command = _IS_PRIVILEGED if may_try_root else "true"
    keys, attempt, is_unknown = _pin(ssh, spec, stored, command, progress)
    if may_try_root:
        ssh, attempt = _choose_user(ssh, keys, attempt)
    server = dataclasses.replace(ssh.endpoint(), host_keys=keys)
    # A server that moved keeps its key, and a reinstalled one keeps its address.
    is_same = stored and (_same_address(stored, server) or set(keys) & set(stored.host_keys))
    kept = stored if stored and is_same else server
    endpoint = dataclasses.replace(
        server,
        cluster_address=spec.options.get("cluster-address")
        or kept.cluster_address
        or _local_address(ssh, spec, server, attempt),
        listen_address=spec.options.get("listen-address", kept.listen_address),
    )
    return FoundServer(endpoint, is_unknown)


def ssh_of(spec: MachineSpec) -> UserSsh:
    """Return the ssh that a machine's options describe.

    Raises:
        UsageError: an option is unknown or invalid, the address is missing, or the key file does
            not exist.
    """
    options = spec.options
    for key in options:
        if key not in MACHINE_OPTIONS:
            raise UsageError(
                f"a static machine has no option {key!r}",
                host=spec.name,
                hint=did_you_mean(key, MACHINE_OPTIONS)
                or f"use one of: {', '.join(MACHINE_OPTIONS)}",
            )
    if not options.get("address"):
        raise UsageError(
            "the server's address is missing",
            host=spec.name,
            hint="run `provision machine create --driver static --ip ADDRESS NAME`, or "
            "`provision up user@ADDRESS ...`",
        )
    key_file = Path(options["key"]).expanduser().absolute() if options.get("key") else None
    if key_file is not None and not key_file.is_file():
        raise UsageError(f"the private key {key_file} does not exist", host=spec.name)
    try:
        host, user, port = Destination.parse(options["address"])
        user = options.get("user") or user
        check_names(host, user)
        port = port_number(options["port"]) if options.get("port") else port
        jump_hosts = tuple(filter(None, options.get("jump", "").split(",")))
        for jump in jump_hosts:
            split_jump(jump)
        arguments = tuple(shlex.split(options.get("ssh-arguments", "")))
        split_arguments(arguments)
    except ValueError as error:
        raise UsageError(f"cannot read the SSH arguments: {error}", host=spec.name) from None
    except UsageError as error:
        error.host = spec.name
        raise
    return UserSsh(spec.name, Destination(host, user, port), arguments, key_file, jump_hosts)


def route(endpoint: Endpoint) -> tuple[str, int, str]:
    """Return the place of a server. One private address can exist behind several jump hosts."""
    proxy = endpoint.proxy
    if "%n" in proxy and endpoint.destination:
        proxy = proxy.replace("%n", Destination.parse(endpoint.destination).host)
    return endpoint.address, endpoint.port, proxy


def _same_address(first: Endpoint, second: Endpoint) -> bool:
    return (first.address, first.port) == (second.address, second.port)


class _Pin(NamedTuple):
    """The host keys to pin, and the login that was needed to find them, if any."""

    keys: tuple[str, ...]
    attempt: Attempt | None = None
    is_unknown: bool = False


def _pin(
    ssh: UserSsh, spec: MachineSpec, stored: Endpoint | None, command: str, progress: Progress
) -> _Pin:
    keys = tuple(stored.host_keys) if stored else ()
    if given := " ".join(spec.options.get("host-key", "").split()[:2]):
        return _Pin(keys if given in keys else (given,))
    if expected := spec.options.get("fingerprint"):
        if f"SHA256:{expected.removeprefix('SHA256:')}" in map(fingerprint, keys):
            return _Pin(keys)
        key = host_keys.key_with(ssh, expected)
        note = f"host key {key.split()[0]} {fingerprint(key)} (as expected)"
        progress(spec.name, Notice.note(note))
        return _Pin((key,))
    if stored and keys:
        if not _same_address(stored, ssh.endpoint()):
            _require_same_key(ssh, stored)
        return _Pin(keys)
    contact = host_keys.first_contact(ssh, command)
    return _Pin((contact.key,), contact.attempt, is_unknown=not contact.is_known)


def _require_same_key(ssh: UserSsh, stored: Endpoint) -> None:
    """Raise MachineError unless a new address leads to the stored server."""
    if ssh_login.is_installed():
        attempt = host_keys.pinned_attempt(ssh, stored.host_keys)
        if attempt.shown_key is None:
            raise ssh.no_login(attempt)
        shown = attempt.shown_key[1]
    else:
        shown = fingerprint(host_keys.first_contact(ssh).key)
    if shown not in map(fingerprint, stored.host_keys):
        raise MachineError(
            f"{place(ssh.endpoint())} has the host key {shown}, but {stored.address} had "
            f"{fingerprint(stored.host_keys[0])}, so it is another server",
            host=ssh.name,
            hint="use --fingerprint with its new key, if you replaced the server",
        )


def _with_stored_defaults(ssh: UserSsh, spec: MachineSpec, stored: Endpoint | None) -> UserSsh:
    """Keep root and port 22 for a server that was adopted with them as defaults."""
    if stored is None or "local-address" in spec.options:
        return ssh
    old, new = UserSsh.of(spec.name, stored).destination, ssh.destination
    user = new.user or (old.user if old.user == "root" and not ssh.values("-l", "user") else None)
    had_default = (old.host, old.port) == (new.host, 22) and not ssh.values("-p", "port")
    port = new.port or (22 if had_default else None)
    return dataclasses.replace(ssh, destination=Destination(new.host, user, port))


def _has_default_user(ssh: UserSsh, spec: MachineSpec) -> bool:
    """Return whether nothing names the user, so that ssh would take this machine's user name."""
    if ssh.destination.user or "local-address" in spec.options:  # `up` has logged in already.
        return False
    user = ssh.settings()["user"]
    return user != ["root"] and user == ssh_login.default_settings().get("user")


def _choose_user(
    ssh: UserSsh, keys: Sequence[str], attempt: Attempt | None
) -> tuple[UserSsh, Attempt]:
    """Return ssh's own user if it can become root there, or else root if that can log in."""
    attempt = attempt or host_keys.pinned_attempt(ssh, keys, _IS_PRIVILEGED)
    if attempt.process.returncode == 0:
        return ssh, attempt
    as_root = host_keys.pinned_attempt(ssh.as_user("root"), keys)
    if as_root.local_address or attempt.shown_key is None:
        return ssh.as_user("root"), as_root
    return ssh, attempt


def _local_address(
    ssh: UserSsh, spec: MachineSpec, server: Endpoint, attempt: Attempt | None
) -> str:
    """Return an IP address of a new server. Swarm and Consul cannot advertise names."""
    if address := spec.options.get("local-address"):
        return address
    if attempt is None and "host-key" in spec.options and is_ip_address(server.address):
        return server.address
    if attempt is None and ssh_login.is_installed():
        attempt = host_keys.pinned_attempt(ssh, server.host_keys)
    if attempt and attempt.local_address:
        return attempt.local_address
    # A server that needs a password gets here.
    if is_ip_address(server.address):
        return server.address
    if attempt is None:
        return socket.gethostbyname(server.address)
    if not server.proxy and (dialed := _DIALED.findall(attempt.log)):
        return str(dialed[-1])
    if not attempt.is_logged_in and not attempt.shown_key:
        raise ssh.no_login(attempt)
    raise MachineError(
        f"cannot ask the server for its IP address: {attempt.reason}",
        host=spec.name,
        hint=f"make `{ssh}` work without a password, or set its cluster address",
    )

"""A driver for existing servers. It never powers them off and never destroys them."""

from __future__ import annotations

import dataclasses
import ipaddress
import json
import socket
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path

from provision import whole_file
from provision.errors import DataError, Location, MachineError, UsageError, did_you_mean
from provision.machines.driver import (
    ClusterSpec,
    Endpoint,
    Machine,
    MachineSpec,
    MachineState,
    Progress,
)
from provision.machines.places import SERVERS_FILE
from provision.machines.ssh_greeting import fingerprint, read_host_key, ssh_problem
from provision.machines.state import add_destination, load_endpoint
from provision.machines.store import rename_hint

MACHINE_OPTIONS: Mapping[str, str] = {
    "address": "host name or IP address",
    "user": "user name for the login; default: root",
    "port": "SSH port; default: 22",
    "key": "private key file; default: the keys that ssh would use",
    "fingerprint": "SHA256:... of the host key; default: pin the key on first use",
    "host-key": "TYPE BASE64; pin this key without connecting to the server",
    "cluster-address": "address that other nodes use; default: the address",
    "listen-address": "address on which the cluster's ports listen; default: all",
    "local-address": "the server's side of an SSH connection; default: ask the server",
    "ssh-arguments": "options of ssh, quoted as in a shell",
    "jump": "jump hosts as [user@]host[:port], separated by commas",
}
"""The valid keys of a server's MachineSpec.options."""

_NOT_CREATED = "provision did not create this server, so it does not {verb}"


class StaticDriver:
    """Manage existing servers. The options of each machine describe its server.

    Parameters:
        options: must be empty, because this driver has no options of its own.

    Raises:
        UsageError: an option was given.
    """

    name = "static"

    def __init__(self, options: Mapping[str, str] = {}) -> None:
        for key in options:
            raise UsageError(f"the static driver has no option {key!r}")
        self._lock = threading.Lock()

    def check(self) -> list[str]:
        return []

    def prepare(
        self, cluster: ClusterSpec, specs: Sequence[MachineSpec], progress: Progress
    ) -> None:
        machine_names: dict[tuple[str, int], str] = {}
        for spec in specs:
            server = _server(spec)
            address_and_port = (server.address, server.port)
            if other := machine_names.get(address_and_port):
                raise UsageError(
                    f"{other} and {spec.name} are the same server: {server.address}:{server.port}"
                )
            machine_names[address_and_port] = spec.name

    def create(self, cluster: ClusterSpec, spec: MachineSpec, progress: Progress) -> Endpoint:
        """Adopt a server: read and pin its host key, and store how to reach it.

        Raises:
            MachineError: see ``find``.
        """
        endpoint = self.find(cluster, spec, progress)
        self._write(cluster, spec.name, (spec.index, endpoint))
        return endpoint

    def find(self, cluster: ClusterSpec, spec: MachineSpec, progress: Progress) -> Endpoint:
        """Return how to reach a server, with its host key. This stores nothing.

        Raises:
            MachineError: the server does not answer, or its host key is not the expected one.
        """
        server = _server(spec)
        stored = self._read(cluster).get(spec.name)
        keys = stored.host_keys if stored and _same_address(stored, server) else ()
        if keys and _expects_another_key(spec, keys):
            keys = ()  # the server was reinstalled
        if not keys:
            key = self._pin(spec, server, progress)
            if stored and key not in stored.host_keys and not _expects_key(spec):
                raise MachineError(
                    f"{server.address}:{server.port} has the host key {fingerprint(key)}, "
                    f"but {stored.address} had {fingerprint(stored.host_keys[0])}, "
                    "so it is another server",
                    host=spec.name,
                    hint="use --fingerprint with its new key, if you replaced the server",
                )
            keys = (key,)
        return dataclasses.replace(server, host_keys=keys)

    def remember(self, cluster: ClusterSpec, name: str, index: int, endpoint: Endpoint) -> None:
        """Adopt a server whose connection details and host keys are known."""
        self._write(cluster, name, (index, endpoint))

    def machines(self, cluster: ClusterSpec) -> list[Machine]:
        machines = []
        for name, (index, endpoint) in self._entries(cluster).items():
            problem = _ssh_problem(endpoint)
            state = MachineState.BROKEN if problem else MachineState.RUNNING
            detail = f"no SSH at {endpoint.address}:{endpoint.port}: {problem}" if problem else ""
            machines.append(Machine(name, index, state, self.name, detail=detail))
        return sorted(machines, key=lambda machine: machine.index)

    def subnet(self, cluster: ClusterSpec) -> str | None:
        return None

    def endpoint(self, cluster: ClusterSpec, name: str) -> Endpoint:
        endpoint = self._read(cluster).get(name)
        if endpoint is None:
            raise MachineError(
                f"the server {name} is unknown", host=name, hint="run `provision up` to adopt it"
            )
        return endpoint

    def start(self, cluster: ClusterSpec, name: str) -> Endpoint:
        endpoint = self.endpoint(cluster, name)
        if problem := _ssh_problem(endpoint):
            raise MachineError(
                f"{name} does not answer at {endpoint.address}:{endpoint.port}: {problem}; "
                + _NOT_CREATED.format(verb="power it on"),
                host=name,
                hint="power it on with your provider's tools",
            )
        return endpoint

    def stop(self, cluster: ClusterSpec, name: str, *, kill: bool = False) -> None:
        self.endpoint(cluster, name)
        raise UsageError(
            _NOT_CREATED.format(verb="power it off"),
            host=name,
            hint=f"run `provision machine ssh {name} systemctl poweroff` to power it off anyway",
        )

    def destroy(self, cluster: ClusterSpec, name: str) -> None:
        """Remove the server from the cluster. Its software and data stay."""
        self._write(cluster, name, None)

    def cleanup(self, cluster: ClusterSpec) -> None:
        """Do nothing: servers share no resources."""

    def logs(self, cluster: ClusterSpec, name: str, lines: int = 20) -> str:
        return "the boot log of an existing server is not available"

    def _pin(self, spec: MachineSpec, server: Endpoint, progress: Progress) -> str:
        """Return the host key to pin, from the option host-key or else from the server."""
        if key := spec.options.get("host-key"):
            return " ".join(key.split()[:2])
        expected = spec.options.get("fingerprint")
        if server.jump_hosts:
            raise UsageError(
                "cannot read the host key of a server behind a jump host",
                host=spec.name,
                hint=f"run `ssh-keyscan {server.address}` on the jump host, and pass a key with "
                "the option host-key",
            )
        try:
            key = read_host_key(server.address, server.port)
        except OSError as error:
            raise MachineError(
                f"no SSH server at {server.address}:{server.port}: {error}",
                host=spec.name,
                hint="check whether the address is correct, the server is on, and a firewall "
                f"blocks port {server.port}; then run the same command again",
            ) from error
        actual = fingerprint(key)
        if expected and expected.removeprefix("SHA256:") != actual.removeprefix("SHA256:"):
            raise MachineError(
                f"{server.address}:{server.port} has the host key {actual}, not {expected}: it is "
                "another server, or somebody is intercepting the connection",
                host=spec.name,
                hint="check the server's address and fingerprint; nothing was sent to it",
            )
        remark = "as expected" if expected else "pinned on first use; compare it with the server's"
        progress(spec.name, f"note: host key {key.split()[0]} {actual} ({remark})")
        return key

    def _read(self, cluster: ClusterSpec) -> dict[str, Endpoint]:
        return {name: endpoint for name, (_, endpoint) in self._entries(cluster).items()}

    def _entries(self, cluster: ClusterSpec) -> dict[str, tuple[int, Endpoint]]:
        file = _file(cluster)
        try:
            document = json.loads(file.read_text(encoding="utf-8"))
            return {
                name: (int(entry.pop("index")), load_endpoint(add_destination(entry)))
                for name, entry in document.items()
            }
        except FileNotFoundError:
            return {}
        except (ValueError, TypeError, KeyError, AttributeError, UsageError) as error:
            raise DataError(
                f"the list of adopted servers is damaged: {error}",
                at=Location(str(file)),
                hint=f"correct the file, or {rename_hint(file)}, then "
                "`provision up user@address ...`",
            ) from None

    def _write(self, cluster: ClusterSpec, name: str, entry: tuple[int, Endpoint] | None) -> None:
        with self._lock:
            entries = self._entries(cluster)
            entries.pop(name, None)
            if entry is not None:
                entries[name] = entry
            document = {
                name: {"index": index, **dataclasses.asdict(endpoint)}
                for name, (index, endpoint) in entries.items()
            }
            whole_file.write(_file(cluster), json.dumps(document, indent=2, default=str) + "\n")


def _file(cluster: ClusterSpec) -> Path:
    return cluster.directory / SERVERS_FILE


def _expects_key(spec: MachineSpec) -> bool:
    return bool(spec.options.get("fingerprint") or spec.options.get("host-key"))


def _expects_another_key(spec: MachineSpec, keys: Sequence[str]) -> bool:
    expected = spec.options.get("fingerprint")
    fingerprints = {fingerprint(key).removeprefix("SHA256:") for key in keys}
    if expected and expected.removeprefix("SHA256:") not in fingerprints:
        return True
    expected_key = spec.options.get("host-key")
    return bool(expected_key) and expected_key not in keys


def _same_address(first: Endpoint, second: Endpoint) -> bool:
    return (first.address, first.port) == (second.address, second.port)


def _ssh_problem(endpoint: Endpoint) -> str | None:
    """Return why a server does not answer SSH. Servers behind jump hosts are not checked."""
    return None if endpoint.jump_hosts else ssh_problem(endpoint.address, endpoint.port)


def _server(spec: MachineSpec) -> Endpoint:
    """Return the endpoint that a machine's options describe, without host keys.

    Raises:
        UsageError: an option is unknown, the address is missing or cannot be resolved, or the
            key file does not exist.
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
    address = options.get("address")
    if not address:
        raise UsageError(
            "the server's address is missing",
            host=spec.name,
            hint="run `provision machine create --driver static --ip ADDRESS NAME`, or "
            "`provision up user@ADDRESS ...`",
        )
    key_file = Path(options["key"]).expanduser().absolute() if options.get("key") else None
    if key_file is not None and not key_file.is_file():
        raise UsageError(f"the private key {key_file} does not exist", host=spec.name)
    return Endpoint(
        address=address,
        user=options.get("user") or "root",
        port=int(options.get("port") or 22),
        key_file=key_file,
        cluster_address=options.get("cluster-address") or _ip_address(address, spec.name),
        listen_address=options.get("listen-address", ""),
        jump_hosts=tuple(filter(None, options.get("jump", "").split(","))),
    )


def _ip_address(address: str, name: str) -> str:
    """Return the IP address of a name. Swarm and Consul cannot advertise names."""
    try:
        return str(ipaddress.ip_address(address))
    except ValueError:
        pass
    try:
        return str(socket.getaddrinfo(address, None, socket.AF_INET)[0][4][0])
    except OSError as error:
        raise UsageError(
            f"the name {address} has no IPv4 address: {error}",
            host=name,
            hint="use an IP address, or set the option cluster-address to one",
        ) from error

"""A driver for existing servers. It never powers them off and never destroys them."""

import dataclasses
import json
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path

from provision import whole_file
from provision.errors import (
    DataError,
    Location,
    MachineError,
    ProvisionError,
    UsageError,
)
from provision.machines import host_keys
from provision.machines.driver import (
    SERVER_DRIVER,
    ClusterSpec,
    Endpoint,
    Machine,
    MachineSpec,
    MachineState,
    Progress,
)
from provision.machines.migrations.state import add_destination
from provision.machines.places import SERVERS_FILE
from provision.machines.server_options import (
    FoundServer,
    find_server,
    route,
    ssh_of,
)
from provision.machines.ssh_greeting import fingerprint, ssh_problem
from provision.machines.ssh_login import UserSsh, place
from provision.machines.state import load_endpoint
from provision.machines.store import rename_hint
from provision.notices import Notice
from provision.threads import ThreadPool

_NOT_CREATED = "provision did not create this server, so it does not {verb}"


class StaticDriver:
    """Manage existing servers. The options of each machine describe its server.

    Parameters:
        options: must be empty, because this driver has no options of its own.

    Raises:
        UsageError: an option was given.
    """

    name = SERVER_DRIVER

    def __init__(self, options: Mapping[str, str] = {}) -> None:
        for key in options:
            raise UsageError(f"the static driver has no option {key!r}")
        self._lock = threading.Lock()

    def check(self) -> list[str]:
        return []

    def prepare(
        self, cluster: ClusterSpec, specs: Sequence[MachineSpec], progress: Progress
    ) -> None:
        self.check_prepare(cluster, specs)

    def check_prepare(
        self, cluster: ClusterSpec, specs: Sequence[MachineSpec], replaced: Sequence[str] = ()
    ) -> None:
        machine_names: dict[tuple[str, int, str], str] = {}
        for spec in specs:
            server = ssh_of(spec).endpoint()
            if other := machine_names.get(route(server)):
                raise UsageError(
                    f"{other} and {spec.name} are the same server: {place(server)}",
                    hint="leave one of them out",
                )
            machine_names[route(server)] = spec.name

    def create(self, cluster: ClusterSpec, spec: MachineSpec, progress: Progress) -> Endpoint:
        """Adopt a server: read and pin its host key, and store how to reach it.

        Raises:
            MachineError: see ``find``.
        """
        server = self.find(cluster, spec, progress)
        endpoint = server.endpoint
        if server.has_unknown_key:
            key = endpoint.host_keys[0]
            remark = "pinned on first use; compare it with the server's"
            note = f"host key {key.split()[0]} {fingerprint(key)} ({remark})"
            progress(spec.name, Notice.note(note))
        self._write(cluster, spec.name, (spec.index, endpoint))
        return endpoint

    def find(self, cluster: ClusterSpec, spec: MachineSpec, progress: Progress) -> FoundServer:
        """Return how to reach a server, with its host key. This stores nothing.

        Raises:
            MachineError: the server does not answer, or its host key is not the expected one.
        """
        return find_server(spec, self._read(cluster).get(spec.name), progress)

    def remember(self, cluster: ClusterSpec, name: str, index: int, endpoint: Endpoint) -> None:
        """Adopt a server whose connection details and host keys are known."""
        self._write(cluster, name, (index, endpoint))

    def machines(self, cluster: ClusterSpec) -> list[Machine]:
        entries = self._entries(cluster)

        def machine(name: str) -> Machine:
            index, endpoint = entries[name]
            problem = _ssh_problem(name, endpoint)
            state = MachineState.BROKEN if problem else MachineState.RUNNING
            detail = f"no SSH at {problem}" if problem else ""
            return Machine(name, index, state, self.name, detail=detail)

        # sshd drops some connections if more than ten are logging in, and they may share a bastion.
        with ThreadPool(8) as pool:
            machines = list(pool.map(machine, entries))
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
        if problem := _ssh_problem(name, endpoint):
            raise MachineError(
                f"{name} does not answer at {problem}; " + _NOT_CREATED.format(verb="power it on"),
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


def _ssh_problem(name: str, stored: Endpoint) -> str | None:
    """Return where and why a server does not answer SSH, or None if it does."""
    ssh = UserSsh.of(name, stored)
    try:
        endpoint = ssh.endpoint()
        if not endpoint.proxy and not any(s.startswith("bind") for s in endpoint.ssh_settings):
            problem = ssh_problem(endpoint.address, endpoint.port)
        else:
            attempt = host_keys.pinned_attempt(ssh, stored.host_keys)
            problem = None if attempt.shown_key else attempt.reason
    except ProvisionError as error:
        endpoint, problem = stored, error.message
    return problem and f"{place(endpoint)}: {problem}"

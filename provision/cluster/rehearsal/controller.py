"""Keep the controller from the servers while a user's playbook or tests run on test machines."""

import os
import shutil
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from provision.agent.guard import hooks, known_hosts
from provision.agent.guard import table as tables
from provision.agent.guard.programs import OFFLINE_VARIABLE
from provision.cluster.cluster import Cluster
from provision.cluster.inventories import description
from provision.cluster.rehearsal import network_addresses, real_servers
from provision.inventory.rehearsal import Rehearsal, Server
from provision.machines.driver import Endpoint
from provision.transport import guard_files

_COPY_FOLDER = "controller-ssh"


@contextmanager
def guarded(
    cluster: Cluster, rehearsal: Rehearsal | None = None, folders: Iterable[Path] = ()
) -> Iterator[None]:
    """Lead this process and its programs to the machines, if the cluster stands for servers.

    Parameters:
        rehearsal: saves reading the inventory again.
        folders: those of the plays. Their group_vars and host_vars can have more addresses.

    Raises:
        ProvisionError: the inventory cannot be read, or the guard cannot be installed.
    """
    if not cluster.declaration.is_rehearsal:
        with kept_from(cluster, real_servers.of_cluster(cluster)):
            yield
        return
    rehearsal = rehearsal or description.of_cluster(cluster.store, cluster.declaration)
    for folder in {folder.resolve() for folder in folders}:
        has_variables = any((folder / name).is_dir() for name in ("group_vars", "host_vars"))
        if has_variables and folder != Path(cluster.declaration.playbook_folder).resolve():
            beside = replace(cluster.declaration, playbook_folder=str(folder))
            rehearsal = _with_servers(rehearsal, description.of_cluster(cluster.store, beside))
    with table_of(cluster, rehearsal) as table, hooks.guarded(table):
        yield


@contextmanager
def kept_from(cluster: Cluster, servers: Rehearsal | None) -> Iterator[None]:
    """Keep this process and its programs from the real servers outside of a rehearsal."""
    if servers is None:
        yield
        return
    with table_of(cluster, servers) as table, hooks.guarded(table):
        yield


def _with_servers(rehearsal: Rehearsal, other: Rehearsal) -> Rehearsal:
    """Add what another description of the same inventory knows about its servers."""
    servers = {(server.name, server.address, server.port): server for server in rehearsal.servers}
    for server in other.servers:
        key = (server.name, server.address, server.port)
        known = servers.get(key, server)
        servers[key] = replace(
            known,
            names=(*known.names, *server.names),
            addresses={**known.addresses, **server.addresses},
            shared=(*known.shared, *server.shared),
        )
    return replace(rehearsal, servers=tuple(servers.values()))


@contextmanager
def table_of(cluster: Cluster, rehearsal: Rehearsal) -> Iterator[tables.Table]:
    """Yield the guard's table for the servers that a cluster stands for."""
    endpoints, is_rehearsal = cluster.as_machines().endpoints, cluster.declaration.is_rehearsal
    servers = [
        _server(
            server,
            endpoints.get(server.name),
            cluster.store.known_hosts,
            list(network_addresses.added(server)) if is_rehearsal else [],
        )
        for server in rehearsal.servers
    ]
    inventories = {machine.inventory for machine in cluster.declaration.inventory_machines}
    with new_table(servers, sorted(inventories), rehearsal.folder) as table:
        yield table


@contextmanager
def new_table(
    servers: Sequence[tables.Server], inventories: Sequence[str], folder: Path
) -> Iterator[tables.Table]:
    """Yield a table, with the files that it needs.

    Parameters:
        folder: keeps the copy of the user's known_hosts from one run to the next.
    """
    root = guard_files.temporary_root()
    with tempfile.TemporaryDirectory(prefix="provision-", dir=root) as scratch:
        Path(scratch, known_hosts.FOLDER).symlink_to(_copy_known_hosts(folder / _COPY_FOLDER))
        settings = tables.Settings(
            folder=str(guard_files.install()),
            tools=guard_files.installed_tools(),
            inventories=[os.path.realpath(path) for path in inventories],
            offline_programs=os.environ.get(OFFLINE_VARIABLE, "").replace(",", " ").split(),
            inherited=tables.Table(servers, tables.Settings()).inherited(os.environ),
            home=os.path.expanduser("~"),  # noqa: PTH111 - it never raises
            scratch=scratch,
        )
        yield tables.Table(servers, settings)


def _copy_known_hosts(folder: Path) -> Path:
    """Return a folder with a copy of the user's known_hosts that is at least as new."""
    original = Path(os.path.expanduser("~"), known_hosts.FILE)  # noqa: PTH111
    copy = folder / original.name
    folder.mkdir(mode=0o700, exist_ok=True)
    copied_at = copy.stat().st_mtime if copy.exists() else 0
    if os.access(original, os.R_OK) and original.stat().st_mtime > copied_at:
        shutil.copyfile(original, copy)
        shutil.copymode(original, copy)
    return folder.absolute()


def _server(
    server: Server, endpoint: Endpoint | None, known_hosts: Path, addresses: Sequence[str]
) -> tables.Server:
    """Return a row of the table. ``addresses`` are those that the machine has taken over."""
    machine = None
    if endpoint and not server.absence:
        machine = tables.Machine(
            address=endpoint.address,
            port=endpoint.port,
            own_address="" if endpoint.published else endpoint.at(endpoint.port)[0],
            published=list(endpoint.published.values()),
            key_files=[str(endpoint.key_file)] if endpoint.key_file else [],
            known_hosts=str(known_hosts),
            server_addresses=addresses,
        )
    return tables.Server(
        hosts=server.hosts,
        address=server.address,
        port=server.port,
        own=[*server.names, *server.addresses],
        shared=server.shared,
        absence=server.absence or "`provision up` has yet to create it",
        machine=machine,
    )

"""Give the machines of a rehearsal the logins of their servers, and name what differs.

``logins_watch`` looks after them while a playbook runs.
"""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any

from provision import grouping
from provision.cluster.cluster import Cluster
from provision.cluster.connections.each_machine import on_each_machine, raise_failures
from provision.cluster.inventories.server_logins import LoginReader
from provision.cluster.rehearsal import logins_program
from provision.cluster.rehearsal.logins_program import Report
from provision.errors import ProvisionError
from provision.inventory.rehearsal import Rehearsal, Server
from provision.machines.driver import SSH_PORT, Endpoint
from provision.threads import ThreadPool
from provision.transport.session import Session, Sessions


def playbook_variables(cluster: Cluster, rehearsal: Rehearsal) -> dict[str, dict[str, Any]]:
    """Return the variables of tasks/logins.yml by machine."""
    reader, key = LoginReader(cluster.store, cluster.declaration), cluster.store.ensure_keypair()
    return {
        server.name: {
            "rehearsal_logins": {
                "key": key,
                "is_forwarded": cluster.endpoints[server.name].is_forwarded,
                "accounts": logins_program.accounts(reader.of_server(server)),
            }
        }
        for server in rehearsal.imitated
    }


def use_servers_logins(cluster: Cluster, rehearsal: Rehearsal, sessions: Sessions) -> None:
    """Move each sshd to its server's port, and remember how to reach the machine there.

    Raises:
        ProvisionError: a machine does not answer, or its sshd does not start.
    """
    servers = {server.name: server for server in rehearsal.imitated}
    as_root = {name: root_session(cluster, sessions, name) for name in servers}
    earlier = dict(cluster.endpoints)
    # Drivers try the saved port and then 22, so the next `up` finds sshd after any interruption.
    for name, server in servers.items():
        if earlier[name].port == SSH_PORT and not earlier[name].is_forwarded:
            cluster.endpoints[name] = replace(earlier[name], port=server.port)
    if cluster.endpoints != earlier:
        cluster.save()
    saved = dict(cluster.endpoints)

    def move(name: str) -> None:
        report = logins_program.listen(as_root[name], servers[name].port)
        ports = report.ports(earlier[name].port, servers[name].port)
        if ports and not earlier[name].is_forwarded:
            cluster.endpoints[name] = replace(earlier[name], port=ports[0])

    failures = on_each_machine(list(servers), move)
    if cluster.endpoints != saved:
        cluster.save()
    raise_failures(failures, "could not move their SSH servers")


def root_session(cluster: Cluster, sessions: Sessions, name: str) -> Session:
    return sessions.get(cluster.target(name), cluster.become(name))


def differences(cluster: Cluster, rehearsal: Rehearsal, sessions: Sessions) -> list[str]:
    """Return a line for each way in which the logins differ from those of the inventory."""

    def of_server(server: Server) -> list[str]:
        with suppress(ProvisionError):  # The verdict names a machine that does not answer.
            report = logins_program.report(root_session(cluster, sessions, server.name))
            return list(described(server, cluster.endpoints[server.name], report))
        return []

    machines: dict[str, list[str]] = {}
    with ThreadPool(8) as pool:
        lines = pool.map(of_server, rehearsal.imitated)
        for server, own_lines in zip(rehearsal.imitated, lines, strict=True):
            for line in own_lines:
                machines.setdefault(line, []).append(server.name)
    return [f"on {grouping.names(names)}, {line}" for line, names in machines.items()]


def described(server: Server, endpoint: Endpoint, report: Report) -> Iterator[str]:
    """Yield the differences of one machine."""
    ports = report.configured_ports if endpoint.is_forwarded else [endpoint.port]
    if ports and {server.port, report.first_port}.isdisjoint(ports):
        yield (
            f"the rehearsal has followed sshd from port {server.port} to {ports[0]}; after the "
            f"first run, the inventory needs ansible_port={ports[0]}"
        )
    if ports and endpoint.is_forwarded and SSH_PORT not in ports:
        yield (
            f"sshd also listens on port {SSH_PORT}, and all logins use it, because only that port "
            "is forwarded to the machine"
        )
    if report.stand_ins:
        yield (
            f"the cluster's key stood in for yours, which has to be among the keys that the "
            f"playbook gives to {' and '.join(report.stand_ins)}"
        )
    if report.has_new_host_keys:
        yield "the rehearsal has accepted new SSH host keys, which your known_hosts needs too"

"""Keep the connections of a run on the machines that its inventory allows."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from provision.errors import Unreachable
from provision.inventory.rehearsal import Rehearsal, Server
from provision.runner.connections.resolver import Connection
from provision.transport.target import Target

_SSH_PORT = 22


def confine(
    connection: Connection,
    machines: Mapping[str, Target] | None,
    rehearsal: Rehearsal | None = None,
) -> Connection:
    """Return a connection that leads straight to one of the machines, or stays on this one.

    A playbook can still select the login. It cannot select an address, a proxy or a plugin.

    Parameters:
        machines: ``Inventory.confined_to``.
        rehearsal: ``Inventory.rehearsal``.

    Raises:
        Unreachable: the host is none of the machines.
    """
    wanted = connection.target
    server = rehearsal.server_of(wanted.name) if rehearsal else None
    if rehearsal and not server and wanted.connection != "local":
        server = rehearsal.server_at(wanted.address, wanted.port)
    refuse_absent(wanted.name, server)
    if machines is None or wanted.connection == "local":
        return connection
    machine = (
        machines.get(wanted.name) or _of_server(server, machines) or _at_address(wanted, machines)
    )
    if server and wanted.port == server.port:  # The machine's endpoint stands for this port.
        wanted = replace(wanted, port=None)
    # Any other port is forwarded by the machine's host, whose further ports lead elsewhere.
    own_addresses = rehearsal.own_addresses if rehearsal else ()
    has_own_address = machine.port == _SSH_PORT or machine.address in own_addresses
    keys = _generated(wanted.key_files, machine) if rehearsal else wanted.key_files
    target = replace(
        machine.at_port(wanted.port) if has_own_address and wanted.port else machine,
        name=wanted.name,
        user=wanted.user or machine.user,
        password=wanted.password,
        key_files=tuple(dict.fromkeys((*keys, *machine.key_files))),
        python=wanted.python,
    )
    return Connection(target, connection.become)


def refuse_absent(host: str, server: Server | None) -> None:
    """Raise Unreachable if a host's server has no machine in the rehearsal."""
    if server and server.absence:
        raise Unreachable(
            f"{host} has no machine in this rehearsal, because {server.absence}",
            hint=None
            if "`provision up`" in server.absence
            else "leave out the play or the task with --limit or --skip-tags",
        )


def _generated(key_files: Sequence[str], machine: Target) -> list[str]:
    """Return the keys that are newer than the cluster's. That one stands in for the operator's."""

    def is_new(path: str) -> bool:
        try:
            return all(
                Path(path).stat().st_mtime > Path(own).stat().st_mtime for own in machine.key_files
            )
        except OSError:
            return False

    return list(filter(is_new, key_files))


def _of_server(server: Server | None, machines: Mapping[str, Target]) -> Target | None:
    return machines.get(server.hosts[0]) if server else None


def _at_address(wanted: Target, machines: Mapping[str, Target]) -> Target:
    for machine in machines.values():
        if (machine.address, machine.port) == (wanted.address, wanted.port or _SSH_PORT):
            return machine
    raise Unreachable(
        f"{wanted.name} is not contacted, because it is none of the machines that were created "
        "for this inventory",
        hint="skip the task there with `when: not cluster_is_created | default(false)`",
    )

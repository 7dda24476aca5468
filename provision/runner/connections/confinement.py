"""Keep the connections of a run on the machines that its inventory allows."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from provision.errors import Unreachable
from provision.runner.connections.resolver import Connection
from provision.transport.target import Target

_SSH_PORT = 22


def confine(connection: Connection, machines: Mapping[str, Target] | None) -> Connection:
    """Return a connection that leads straight to one of the machines, or stays on this one.

    A playbook can still select the login. It cannot select an address, a proxy or a plugin.

    Parameters:
        machines: ``Inventory.confined_to``.

    Raises:
        Unreachable: the host is none of the machines.
    """
    wanted = connection.target
    if machines is None or wanted.connection == "local":
        return connection
    machine = machines.get(wanted.name) or _at_address(wanted, machines)
    # Any other port is forwarded by the machine's host, whose further ports lead elsewhere.
    has_own_address = machine.port == _SSH_PORT
    target = replace(
        machine,
        name=wanted.name,
        port=wanted.port if has_own_address and wanted.port else machine.port,
        user=wanted.user or machine.user,
        password=wanted.password,
        key_files=tuple(dict.fromkeys((*wanted.key_files, *machine.key_files))),
        python=wanted.python,
    )
    return Connection(target, connection.become)


def _at_address(wanted: Target, machines: Mapping[str, Target]) -> Target:
    for machine in machines.values():
        if (machine.address, machine.port) == (wanted.address, wanted.port or _SSH_PORT):
            return machine
    raise Unreachable(
        f"{wanted.name} is not contacted, because it is none of the machines that were created "
        "for this inventory",
        hint="skip the task there with `when: not cluster_is_created | default(false)`",
    )

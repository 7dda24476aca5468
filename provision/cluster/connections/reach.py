"""Connect to machines with OpenSSH, and explain why a machine cannot be reached."""

import os
import shlex
import socket
import tempfile
from collections.abc import Sequence
from functools import partial

from provision import hostport, processes
from provision.cluster.connections import login_choice, node_ports, node_ssh
from provision.cluster.connections.machine_lookup import ClusterMachine
from provision.cluster.connections.tunnels import PortClosed
from provision.errors import MachineError, ProvisionError, Unreachable
from provision.machines.driver import ENGINE_PORT, MachineState
from provision.machines.ssh_greeting import ssh_problem

LOG_LINES = 10
"""The number of lines from a machine's log in error messages."""

_TIMEOUT = 3.0
"""Seconds to wait for a connection to a Docker Engine."""


def connection_error(lookup: ClusterMachine) -> Unreachable | None:
    """Return an error that explains why a machine does not answer over SSH, or None if it does."""
    name, endpoint = lookup.name, lookup.endpoint
    machine = lookup.machine()
    start_hint = f"run `provision machine start {name}`"
    if machine.state is MachineState.ABSENT:
        return Unreachable(
            f"{name} does not exist any more",
            host=name,
            hint="run `provision up` to create it again, or `provision machine create` if it is a "
            "single machine",
        )
    if machine.state is MachineState.STOPPED:
        detail = f" ({machine.detail})" if machine.detail else ""
        return Unreachable(f"{name} is stopped{detail}", host=name, hint=start_hint)
    if node_ssh.is_server(lookup.cluster, name):
        return None  # ssh says why, and provision can neither start a server nor read its log.
    problem = ssh_problem(endpoint.address, endpoint.port)
    if problem is None and machine.state is MachineState.RUNNING:
        return None
    reason = problem or machine.detail
    return Unreachable(
        f"no SSH server answers at {hostport.join(endpoint.address, endpoint.port)}: {reason}",
        host=name,
        hint=f"fix the cause, then {start_hint}; last log lines:\n{last_log_lines(lookup)}",
    )


def last_log_lines(machine: ClusterMachine) -> str:
    """Return the last lines of the machine's log, or the reason why it cannot be read."""
    try:
        return machine.cluster.driver.logs(machine.cluster.spec, machine.name, LOG_LINES).strip()
    except ProvisionError as error:
        return f"the log cannot be read: {error}"


def run(machines: Sequence[ClusterMachine], command: Sequence[str]) -> int:
    """Run ssh, scp or a similar program, and return its exit code.

    Raises:
        Unreachable: the connection failed for a known reason.
    """
    environment = dict(os.environ)
    for machine in machines:
        environment |= node_ssh.password_variables(machine.cluster, machine.name)
    code = processes.run(command, env=environment, stdin=processes.INHERIT).returncode
    if code == node_ssh.NO_CONNECTION:
        for machine in machines:
            if problem := connection_error(machine):
                raise problem
    return code


def shell(machine: ClusterMachine, options: Sequence[str], arguments: Sequence[str]) -> int:
    """Run a shell or a command on a machine, and return its exit code.

    Parameters:
        options: additional options of ssh.

    Raises:
        UsageError: this machine has no ssh client.
        Unreachable: the connection failed for a known reason.
    """
    interactive = ("-o", "RequestTTY=auto", "-o", "ClearAllForwardings=no")
    cluster, name = machine.cluster, machine.name
    login = partial(node_ssh.command, cluster, name, *options, *interactive)
    if not node_ssh.is_server(cluster, name):
        # A command can exit with ssh's own code, and must not run twice.
        with tempfile.NamedTemporaryFile() as mark:
            note = f"LocalCommand=echo >{shlex.quote(mark.name).replace('%', '%%')}"
            code = run([machine], [*login("-o", "PermitLocalCommand=yes", "-o", note), *arguments])
            is_refused = code == node_ssh.NO_CONNECTION and not mark.read()
        if not (is_refused and login_choice.fall_back(cluster, [name])):
            return code
    return run([machine], [*login(), *arguments])


def require_engine(machine: ClusterMachine) -> None:
    """Check that a machine's Docker Engine accepts connections, through a tunnel if it needs one.

    Raises:
        Unreachable: the machine does not answer.
        MachineError: the machine answers, but its Engine does not.
    """
    name = machine.name
    hint = (
        f"run `provision machine provision {name}` to set it up again, or "
        f"`provision machine ssh {name} journalctl -u docker -n 20` to read its log"
    )
    try:
        address = node_ports.for_other_programs(machine.cluster, name, ENGINE_PORT)
    except PortClosed as error:
        raise MachineError(
            f"no Docker Engine answers: {error.message}", host=name, hint=hint
        ) from None
    if node_ssh.is_server(machine.cluster, name):
        return
    try:
        socket.create_connection(address, timeout=_TIMEOUT).close()
    except OSError as error:
        problem = connection_error(machine)
        raise problem or MachineError(
            f"no Docker Engine answers at {hostport.join(*address)}: {error.strerror or error}",
            host=name,
            hint=hint,
        ) from None

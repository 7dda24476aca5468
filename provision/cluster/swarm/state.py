"""Read and write the swarm's data in a node's Docker data directory.

The API of an Engine returns the swarm's ID only on managers, but every node's certificate has it:
https://docs.docker.com/engine/swarm/how-swarm-mode-works/pki/
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import IO

from provision.access.view import Node
from provision.cluster.connections import node_ssh
from provision.cluster.operation import Operation
from provision.errors import MachineError

DIRECTORY = "swarm"
"""The swarm's directory in Docker's data directory."""

ADDRESSES = ("docker-state.json", "state.json")
"""Files in the swarm's directory with the addresses of the node and of other managers."""

CERTIFICATE = "certificates/swarm-node.crt"
"""The node's certificate, in the swarm's directory."""

KEY_FILE = "certificates/swarm-node.key"
"""The node's private key, in the swarm's directory."""

ENCRYPTED_KEY_MARKER = "ENCRYPTED PRIVATE KEY"
"""Text that the key file contains if autolock is on."""

MANAGER_ROLE = "swarm-manager"


@dataclass(frozen=True, slots=True)
class Identity:
    """The contents of a node's certificate.

    Parameters:
        swarm, node: the IDs of the swarm and the node.
        role: ``swarm-manager`` or ``swarm-worker``.
        expires: the expiration date in UTC.
    """

    swarm: str
    node: str
    role: str
    expires: datetime


def parse_identity(pem: bytes) -> Identity:
    """Parse a node's certificate. Raises MachineError if it is not a certificate."""
    from cryptography.x509 import load_pem_x509_certificates
    from cryptography.x509.oid import NameOID

    try:
        certificate = load_pem_x509_certificates(pem)[0]
    except ValueError as error:
        raise MachineError(f"a swarm node's certificate cannot be read: {error}") from error
    swarm, role, node = (
        ", ".join(
            str(attribute.value) for attribute in certificate.subject.get_attributes_for_oid(oid)
        )
        for oid in (
            NameOID.ORGANIZATION_NAME,
            NameOID.ORGANIZATIONAL_UNIT_NAME,
            NameOID.COMMON_NAME,
        )
    )
    return Identity(swarm, node, role, certificate.not_valid_after_utc)


_COPY_FOLDER = "/var/lib/provision-swarm-state"
"""The temporary folder for the copy on the node. Only root can read it."""

_UNIT = "provision-swarm-state"

# Also stop the socket, because a request to it would start the Engine again.
_STOP_DOCKER = "systemctl stop docker.socket docker.service"
# Docker's unit allows only three starts per minute, and reset-failed clears that count.
_START_DOCKER = (
    "systemctl reset-failed docker.socket docker.service || true; "
    "systemctl start docker.socket docker.service"
)

_SAVE_SCRIPT = f'cp -a --sparse=always "$1/{DIRECTORY}" {_COPY_FOLDER}/'
_RESTORE_SCRIPT = f'rm -rf "$1/{DIRECTORY}"; mv {_COPY_FOLDER}/{DIRECTORY} "$1/"'


def data_root(operation: Operation, node: Node) -> str:
    """Return Docker's data directory on a node. Raises NoAnswer."""
    return str(operation.view.engine(node, "ask its Docker Engine").get("/info")["DockerRootDir"])


def read_identity(operation: Operation, node: Node) -> Identity | None:
    """Return a node's identity according to its certificate, or None if it has none.

    Raises:
        MachineError: the certificate cannot be read.
        NoAnswer: the node's Engine does not answer.
    """
    path = f"{data_root(operation, node)}/{DIRECTORY}/{CERTIFICATE}"
    result = operation.view.run(node, "cat", path)
    return parse_identity(result.stdout.encode()) if result.rc == 0 else None


def copy_from(
    operation: Operation,
    node: Node,
    target: IO[bytes],
    *,
    running: bool = False,
    paused: bool = False,
) -> None:
    """Copy a node's swarm directory to a tar.gz file.

    A systemd unit on the node pauses the Engine's process for the copy and resumes it, even if this
    command is interrupted. Containers keep running. The copy is like the files after a crash, which
    Raft is made for.

    Parameters:
        running, paused: have no effect.

    Raises:
        MachineError: the copy failed. The Engine has been resumed.
    """
    root = data_root(operation, node)
    operation.run(node, f"rm -rf {_COPY_FOLDER}; install -d -m 0700 {_COPY_FOLDER}")
    try:
        signal = "systemctl kill --kill-who=main docker.service --signal"
        _run_with_stopped_engine(
            operation, node, _SAVE_SCRIPT, root, f"{signal} STOP", f"{signal} CONT"
        )
        stream(operation, node, f"tar -C {_COPY_FOLDER} --sparse -cz {DIRECTORY}", stdout=target)
    finally:
        operation.view.run(node, "rm", "-rf", _COPY_FOLDER)


def copy_to(operation: Operation, node: Node, archive: bytes) -> None:
    """Copy the swarm directory of a backup to a node that is not in a swarm.

    This removes the addresses of other managers, so that the node does not connect to the original
    swarm.

    Raises:
        MachineError: the copy failed. The Engine has been started again.
    """
    root = data_root(operation, node)
    operation.run(node, f"rm -rf {_COPY_FOLDER}; install -d -m 0700 {_COPY_FOLDER}")
    try:
        stream(operation, node, f"tar -C {_COPY_FOLDER} -xz {DIRECTORY}", stdin=archive)
        address_files = " ".join(f"{_COPY_FOLDER}/{DIRECTORY}/{name}" for name in ADDRESSES)
        operation.run(node, f"rm -f {address_files}; chown -R root:root {_COPY_FOLDER}")
        _run_with_stopped_engine(operation, node, _RESTORE_SCRIPT, root)
    finally:
        operation.view.run(node, "rm", "-rf", _COPY_FOLDER)


def _run_with_stopped_engine(
    operation: Operation,
    node: Node,
    script: str,
    root: str,
    stop: str = _STOP_DOCKER,
    start: str = _START_DOCKER,
) -> None:
    """Run a script on a node while its Engine is stopped."""
    command = ["systemd-run", "--quiet", "--wait", "--collect", "--pipe", f"--unit={_UNIT}"]
    command += ["sh", "-ec", f"trap '{start}' EXIT; {stop}; {script}", "sh", root]
    try:
        operation.module(node, "command", {"argv": command})
    except MachineError as error:
        raise MachineError(
            f"the copy failed while Docker was stopped: {error.message}",
            host=node.name,
            hint=f"run `provision ssh {node.name} journalctl -u {_UNIT} -u docker` to read the log",
        ) from error


def stream(
    operation: Operation,
    node: Node,
    command: str,
    *,
    stdout: IO[bytes] | None = None,
    stdin: bytes | IO[bytes] | None = None,
) -> str:
    """Run a program as root with OpenSSH, which supports input and output of any size.

    Returns:
        Its output, unless that goes to ``stdout``.

    Raises:
        MachineError: the program failed, or the node does not answer.
    """
    cluster = operation.cluster
    output = node_ssh.stream(cluster, node.name, command, root=True, stdin=stdin, stdout=stdout)
    return output.decode(errors="replace")

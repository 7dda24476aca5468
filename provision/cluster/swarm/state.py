"""Read and write the swarm's data in a node's Docker data directory.

The API of an Engine returns the swarm's ID only on managers, but every node's certificate has it:
https://docs.docker.com/engine/swarm/how-swarm-mode-works/pki/
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from typing import IO

lazy from cryptography.x509 import load_pem_x509_certificates
lazy from cryptography.x509.oid import NameOID

from provision.access.units import UNITS
from provision.access.view import Node
from provision.cluster.connections import node_ssh
from provision.cluster.steps.operation import Operation, convert_no_answer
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

DAMAGED = "has a damaged state"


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


@dataclass(frozen=True, slots=True)
class Membership:
    """What a node has of a swarm. It can tell this without a quorum.

    Parameters:
        state: the Engine's ``LocalNodeState``.
        engine: the Engine's version.
        last_write: when its Raft log was last written, in seconds since the epoch; 0 without one.
        is_locked: whether its key is encrypted by autolock.
        fault: why its state is unknown or unusable; otherwise "".
        has_fatal_update: whether a stored update crashes its Engine.
    """

    node: Node
    state: str = "inactive"
    engine: str = ""
    identity: Identity | None = None
    last_write: int = 0
    is_locked: bool = False
    fault: str = ""
    has_fatal_update: bool = False


def parse_identity(pem: bytes) -> Identity:
    """Parse a node's certificate. Raises MachineError if it is not a certificate."""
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

_DOCKER = " ".join(UNITS["docker"])
_STOP_DOCKER = f"systemctl stop {_DOCKER}"
_START_DOCKER = f"systemctl reset-failed {_DOCKER} || true; systemctl start {_DOCKER}"

_SAVE_SCRIPT = f'cp -a --sparse=always "$1/{DIRECTORY}" {_COPY_FOLDER}/'
_RESTORE_SCRIPT = f'rm -rf "$1/{DIRECTORY}"; mv {_COPY_FOLDER}/{DIRECTORY} "$1/"'


def data_root(operation: Operation, node: Node) -> str:
    """Return Docker's data directory on a node. Raises NoAnswer."""
    return str(operation.view.engine(node, "ask its Docker Engine").get("/info")["DockerRootDir"])


def read_identity(operation: Operation, node: Node, root: str = "") -> Identity | None:
    """Return a node's identity according to its certificate, or None if it has none.

    Parameters:
        root: Docker's data directory, if it is known.

    Raises:
        MachineError: the certificate cannot be read.
        NoAnswer: the node's Engine does not answer.
    """
    path = f"{root or data_root(operation, node)}/{DIRECTORY}/{CERTIFICATE}"
    result = operation.view.run(node, "cat", path)
    return parse_identity(result.stdout.encode()) if result.rc == 0 else None


def read_membership(operation: Operation, node: Node) -> Membership:
    """Ask a node's Engine only once, which takes 20 s without a quorum. Raises NoAnswer."""
    view = operation.view
    info = view.engine(node, "ask its Docker Engine").get("/info")
    state = str((info.get("Swarm") or {}).get("LocalNodeState") or "inactive")
    root, version = str(info["DockerRootDir"]), str(info["ServerVersion"])
    log, key = f"{root}/{DIRECTORY}/raft/wal-v3-encrypted/", f"{root}/{DIRECTORY}/{KEY_FILE}"
    times = view.run(node, "find", log, "-name", "*.wal", "-printf", "%Ts ").stdout.split()
    is_locked = view.run(node, "grep", "-q", ENCRYPTED_KEY_MARKER, key).rc == 0
    try:
        identity = read_identity(operation, node, root)
    except MachineError:
        if state not in ("error", "inactive"):
            raise
        return Membership(node, state, version, fault=DAMAGED)
    return Membership(node, state, version, identity, max(map(int, times), default=0), is_locked)


def copy_from(operation: Operation, node: Node, target: IO[bytes]) -> None:
    """Copy a node's swarm directory to a tar.gz file.

    A systemd unit on the node pauses the Engine's process for the copy and resumes it, even if this
    command is interrupted. Containers keep running. The copy is like the files after a crash, which
    Raft is made for.

    Raises:
        MachineError: the copy failed. The Engine has been resumed.
    """
    root = data_root(operation, node)
    with _copy_folder(operation, node):
        signal = "systemctl kill --kill-who=main docker.service --signal"
        _run_with_stopped_engine(
            operation, node, _SAVE_SCRIPT, root, f"{signal} STOP", f"{signal} CONT"
        )
        pack = f"tar -C {_COPY_FOLDER} --sparse -cz {DIRECTORY}"
        node_ssh.stream(operation.cluster, node.name, pack, root=True, stdout=target)


def copy_to(operation: Operation, node: Node, archive: bytes) -> None:
    """Copy the swarm directory of a backup to a node that is not in a swarm.

    This removes the addresses of other managers, so that the node does not connect to the original
    swarm.

    Raises:
        MachineError: the copy failed. The Engine has been started again.
    """
    root = data_root(operation, node)
    with _copy_folder(operation, node):
        unpack, action = f"tar -C {_COPY_FOLDER} -xz {DIRECTORY}", "unpack the swarm's state"
        node_ssh.stream(operation.cluster, node.name, unpack, root=True, stdin=archive)
        address_files = (f"{_COPY_FOLDER}/{DIRECTORY}/{name}" for name in ADDRESSES)
        operation.view.output(node, "rm", "-f", *address_files, action=action)
        operation.view.output(node, "chown", "-R", "root:root", _COPY_FOLDER, action=action)
        _run_with_stopped_engine(operation, node, _RESTORE_SCRIPT, root)


@contextmanager
def _copy_folder(operation: Operation, node: Node) -> Iterator[None]:
    view, action = operation.view, f"create {_COPY_FOLDER}"
    with convert_no_answer():
        view.output(node, "rm", "-rf", _COPY_FOLDER, action=action)
        view.output(node, "install", "-d", "-m", "0700", _COPY_FOLDER, action=action)
        try:
            yield
        finally:
            view.run(node, "rm", "-rf", _COPY_FOLDER)


def _run_with_stopped_engine(
    operation: Operation,
    node: Node,
    script: str,
    root: str,
    stop: str = _STOP_DOCKER,
    start: str = _START_DOCKER,
) -> None:
    """Run a script on a node while its Engine is stopped, in a unit that outlives the agent."""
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

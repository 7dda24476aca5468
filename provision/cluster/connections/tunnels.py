"""Forward a port of this machine's loopback interface to a port of a node, through SSH.

Each tunnel is one ssh process. provision controls it only through its control socket, and so never
signals a process ID that may have been reused. See "ControlMaster" in ssh_config(5).
"""

import json
import os
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from provision import hostport, processes
from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ssh
from provision.errors import MachineError, UsageError
from provision.machines.filelock import file_lock
from provision.machines.store import ClusterStore
from provision.waiting import attempts

LOOPBACK = "127.0.0.1"

_TIMEOUT = 10.0
"""Seconds to wait for an answer of ssh, or of the program behind the tunnel."""

_PREFIX = "provision-tunnel-"
_LONGEST_TEMPORARY_FOLDER = 50
"""A socket's path has at most 104 bytes on macOS, and ssh first creates it with a longer name."""

_OPTIONS = (
    "ControlMaster=yes",
    "ControlPersist=no",
    "ClearAllForwardings=yes",  # The user's own sessions need the ports of their LocalForward.
    "ForwardAgent=no",
    "LogLevel=INFO",  # At this level, ssh says why the node refused a connection.
)

# `eval "$(provision env)"` runs in the process group of the user's shell, which gets a signal for
# each Ctrl-C. A process that ignores these signals can still ask for a passphrase.
_IGNORE_TERMINAL = ("/bin/sh", "-c", 'trap "" HUP INT QUIT TSTP; exec "$@"', "ssh")


class ForwardingRefused(MachineError):
    """The node's sshd does not forward connections."""


class PortClosed(MachineError):
    """The tunnel is open, but no program on the node answers at its end."""


@dataclass(frozen=True, slots=True)
class Tunnel:
    """A tunnel, which may have ended.

    Parameters:
        folder: a private folder with the control socket and the log of ssh.
        port: the port on this machine.
    """

    folder: Path
    port: int

    @property
    def control_socket(self) -> Path:
        return self.folder / "control"

    @property
    def log(self) -> Path:
        return self.folder / "log"

    @property
    def is_open(self) -> bool:
        return self.control("check")

    def control(self, request: str, *options: str) -> bool:
        """Send a request to the ssh process, and return whether it succeeded."""
        client = shutil.which("ssh")
        if client is None or not self._is_ours():
            return False
        path = str(self.control_socket).replace("%", "%%")
        command = [client, "-F", os.devnull, "-S", path, "-O", request, *options, "tunnel"]
        try:
            result = processes.run(
                command,
                capture_output=True,
                timeout=_TIMEOUT,
            )
        except subprocess.TimeoutExpired:
            return False
        return result.returncode == 0

    def answers(self) -> bool:
        """Return whether a program answers. TLS servers answer plain HTTP with an error page."""
        try:
            with socket.create_connection((LOOPBACK, self.port), _TIMEOUT) as connection:
                connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
                return bool(connection.recv(1))
        except OSError:
            return False

    def close(self) -> bool:
        """End the ssh process, and return whether it was running."""
        if was_open := self.control("exit"):
            any(not self.control_socket.exists() for _ in attempts(_TIMEOUT, 0.01))
        if self._is_ours():
            with suppress(OSError):
                self.control_socket.unlink(missing_ok=True)
                self.log.unlink(missing_ok=True)
                self.folder.rmdir()
        return was_open

    def _is_ours(self) -> bool:
        """After a reboot, another user may have created a folder with the same name."""
        try:
            return (
                self.folder.name.startswith(_PREFIX) and self.folder.lstat().st_uid == os.getuid()
            )
        except OSError:
            return False


@contextmanager
def temporary(
    cluster: Cluster, node: str, remote: int, port: int = 0, timeout: float | None = None
) -> Iterator[tuple[Tunnel, processes.Child]]:
    """Open a tunnel that ends with the block, or with this process if that is killed.

    Parameters:
        remote: the port on the node.
        port: the preferred port on this machine.
        timeout: seconds to wait for the node to accept the SSH connection.

    Raises:
        Unreachable, ForwardingRefused, PortClosed: see ``in_background``.
    """
    tunnel = Tunnel(_new_folder(), port)
    options = [] if timeout is None else ["-o", f"ConnectTimeout={max(1, round(timeout))}"]
    client = None
    try:
        # cat ends when this process closes the pipe, and ssh with it.
        client = _start(cluster, node, tunnel, options, "cat")
        tunnel = _forward(cluster, node, tunnel, remote)
        yield tunnel, client
    finally:
        tunnel.close()
        if client is not None:
            _end(client)


def in_background(cluster: Cluster, node: str, remote: int) -> Tunnel:
    """Return a tunnel that outlives this process. Reuse an earlier one, or at least its port.

    Raises:
        Unreachable: the login failed.
        ForwardingRefused: the node's sshd does not forward connections.
        PortClosed: nothing listens at the node's port.
    """
    store = cluster.store
    _folder(store).mkdir(mode=0o700, exist_ok=True)
    with file_lock(_folder(store) / "lock", lambda _: None):
        earlier = recorded(store, node, remote)
        if earlier is not None:
            if earlier.is_open and earlier.answers():
                return earlier
            earlier.close()
        # All certificates name 127.0.0.1, so a client would accept another node at an old port.
        used = {tunnel.port for file in _files(store) if (tunnel := _read(file))}
        port = earlier.port if earlier else 0
        while not port or (not earlier and port in used):
            port = free_port()
        tunnel = Tunnel(_new_folder(), port)
        try:
            _record(store, node, remote, tunnel)  # First, so that a killed command leaks nothing.
            _start(cluster, node, tunnel, ["-f", "-N"]).communicate()
            tunnel = _forward(cluster, node, tunnel, remote)
            _record(store, node, remote, tunnel)
        except BaseException:
            tunnel.close()
            if earlier is None:
                _file(store, node, remote).unlink(missing_ok=True)
            raise
        return tunnel


def recorded(store: ClusterStore, node: str, remote: int) -> Tunnel | None:
    """Return the last background tunnel to a node's port, even if it has ended."""
    return _read(_file(store, node, remote))


def running(store: ClusterStore, node: str, remote: int) -> Tunnel | None:
    """Return the background tunnel to a node's port, if it is open."""
    tunnel = recorded(store, node, remote)
    return tunnel if tunnel and tunnel.is_open else None


def close(store: ClusterStore, node: str | None = None, remote: int | None = None) -> list[str]:
    """Close background tunnels, and return the nodes to which one was open.

    The ports stay recorded, so that addresses are valid again when the tunnels are reopened.

    Parameters:
        node, remote: close only tunnels to this node, or to this port.
    """
    return [
        file.name.rsplit(".", 2)[0]
        for file in _files(store, node, remote)
        if (tunnel := _read(file)) and tunnel.close()
    ]


def forget(store: ClusterStore, node: str) -> None:
    """Close the background tunnels to a node that leaves the cluster, and forget their ports."""
    close(store, node)
    for file in _files(store, node):
        file.unlink(missing_ok=True)


def free_port(preferred: int = 0) -> int:
    """Return the preferred port of the loopback interface, or a free one if it is in use."""
    with socket.socket() as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            listener.bind((LOOPBACK, preferred))
        except OSError:
            listener.bind((LOOPBACK, 0))
        return int(listener.getsockname()[1])


def _start(
    cluster: Cluster, node: str, tunnel: Tunnel, options: list[str], *command: str
) -> processes.Child:
    """Start ssh, and wait until it has logged in."""
    settings = [word for option in _OPTIONS for word in ("-o", option)]
    path = str(tunnel.control_socket).replace("%", "%%")
    # In the background, ssh closes its standard error, but not the file of -E.
    files = ("-o", f'ControlPath="{path}"', "-E", str(tunnel.log))
    login = node_ssh.command(cluster, node, *files, *settings, *options)
    with tunnel.log.open("ab") as log:
        client = processes.start(
            [*_IGNORE_TERMINAL, *login, *command],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=log,
            env=node_ssh.environment(cluster, node),
            mode="foreground" if node_ssh.has_terminal() else "detached",
        )
    try:
        # ssh has its own timeout, and the user may have to type a passphrase.
        for _ in attempts(float("inf"), 0.02):
            has_ended = client.poll() is not None
            if tunnel.control_socket.exists():
                break
            if has_ended:
                raise node_ssh.login_error(cluster, node, tunnel.log.read_text(errors="replace"))
    except BaseException:
        _end(client)
        raise
    return client


def _end(client: processes.Child) -> None:
    client.kill()  # OpenSSH 9.2 can miss SIGTERM, and then waits forever.
    client.wait()
    assert client.stdin is not None
    client.stdin.close()


def _forward(cluster: Cluster, node: str, tunnel: Tunnel, remote: int) -> Tunnel:
    """Make ssh listen on a port, and return the tunnel when the program on the node answers."""
    # A program that was set up before provision came may listen only on the cluster address.
    for host in filter(None, (LOOPBACK, cluster.endpoints[node].cluster_address)):
        for _ in range(3):  # Another program may take a free port before ssh does.
            tunnel = Tunnel(tunnel.folder, free_port(tunnel.port))
            forward = f"{LOOPBACK}:{tunnel.port}:{hostport.join(host, remote)}"
            if tunnel.control("forward", "-L", forward):
                break
        else:
            if not tunnel.is_open:
                raise node_ssh.login_error(cluster, node, tunnel.log.read_text(errors="replace"))
            raise UsageError(
                f"ssh cannot listen on port {tunnel.port} of this machine",
                hint=f"check that this machine has the address {LOOPBACK}",
            )
        if tunnel.answers():
            return tunnel
        tunnel.control("cancel", "-L", forward)
    log = tunnel.log.read_text(errors="replace")
    if "administratively prohibited" in log and "connect failed" not in log:
        raise ForwardingRefused(
            f"cannot open a tunnel to port {remote}: the node's sshd does not forward connections",
            host=node,
            hint="set `AllowTcpForwarding local` in the node's sshd_config, and check PermitOpen "
            "there and the options of your key in authorized_keys; `provision docker` and "
            "`provision consul members` work without a tunnel",
        )
    raise PortClosed(
        f"SSH works, but nothing answers at port {remote} of the node",
        host=node,
        hint="run `provision status` to see the state of each node",
    )


def _new_folder() -> Path:
    is_short = len(os.fsencode(tempfile.gettempdir())) <= _LONGEST_TEMPORARY_FOLDER
    return Path(tempfile.mkdtemp(prefix=_PREFIX, dir=None if is_short else "/tmp"))  # nosec B108


def _folder(store: ClusterStore) -> Path:
    return store.directory / "tunnels"


def _file(store: ClusterStore, node: str, remote: int) -> Path:
    return _folder(store) / f"{node}.{remote}.json"


def _files(store: ClusterStore, node: str | None = None, remote: int | None = None) -> list[Path]:
    files = sorted(_folder(store).glob(f"*.{remote or '*'}.json"))
    return [file for file in files if node in (None, file.name.rsplit(".", 2)[0])]


def _record(store: ClusterStore, node: str, remote: int, tunnel: Tunnel) -> None:
    text = json.dumps({"folder": str(tunnel.folder), "port": tunnel.port})
    store.write_file(_file(store, node, remote), text)


def _read(file: Path) -> Tunnel | None:
    try:
        record = json.loads(file.read_bytes())
        tunnel = Tunnel(Path(record["folder"]), int(record["port"]))
    except OSError, ValueError, KeyError, TypeError:
        return None
    return tunnel if 0 < tunnel.port < 65536 else None

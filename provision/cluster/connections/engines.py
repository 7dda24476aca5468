"""Connect from this machine to the nodes' Docker Engines, over TLS or through SSH."""

import http.client
import shlex
import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from provision.access.swarm import has_leader
from provision.agent.docker.engine_api import Engine
from provision.agent.task import ModuleFailed
from provision.agent.web.tls import Tls
from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ports, node_ssh
from provision.cluster.credentials import docker_tls
from provision.errors import MachineError, TaskFailed, Unreachable, UsageError
from provision.machines.driver import ENGINE_PORT

CONNECT_TIMEOUT = 3.0
"""Seconds to wait for a connection to the TLS port before SSH is used."""
_filtered: set[tuple[str, int]] = set()
"""Addresses and ports that did not answer in time. They are not tried again."""

TIMEOUT = 60.0
"""Seconds to wait for a response."""
QUICK_TIMEOUT = 10.0
"""Seconds to wait for the response to a simple request, such as ``/version``."""

# The script ends when either side closes its connection. Engine clients never half-close one.
_BRIDGE_SCRIPT = """
import os, socket, threading
engine = socket.socket(socket.AF_UNIX)
engine.connect("/var/run/docker.sock")
def up():
    while True:
        data = os.read(0, 65536)
        if not data:
            os._exit(0)
        engine.sendall(data)
threading.Thread(target=up, daemon=True).start()
while True:
    data = engine.recv(65536)
    if not data:
        break
    while data:
        data = data[os.write(1, data):]
"""
_BRIDGE_COMMAND = shlex.join(["python3", "-S", "-E", "-c", _BRIDGE_SCRIPT])


@contextmanager
def engine_errors(host: str | None = None) -> Iterator[None]:
    """Convert errors of the Engine's client to errors of provision.

    Parameters:
        host: the Engine's node.

    Raises:
        TaskFailed: the Engine refused a request, or does not answer.
    """
    try:
        yield
    except ModuleFailed as failure:
        raise TaskFailed(failure.message, host=host) from None


def engine_of(cluster: Cluster, node: str) -> Engine:
    """Return a client of a node's Engine, after checking that the Engine answers.

    The client uses TLS, directly or through a tunnel. Failing that, it uses the Engine's socket.

    Raises:
        Unreachable: the login failed, or the Engine answers neither over TLS nor through SSH.
    """
    reasons = []
    hint = None
    for connect in (_over_tls, _over_ssh):
        try:
            engine = connect(cluster, node)
            if engine.version:
                return engine
        except (ModuleFailed, MachineError, UsageError) as error:
            reasons.append(error.message)
            hint = error.hint if isinstance(error, node_ssh.RootRefused) else None
    raise Unreachable(
        f"its Docker Engine does not answer: {'; '.join(reasons)}",
        host=node,
        hint=hint or "run `provision status` to see the state of each node",
    )


def manager_of(cluster: Cluster) -> tuple[str, Engine]:
    """Return the first manager of the swarm that answers, and a client of its Engine.

    A manager that is cut off from the others is the last choice.

    Raises:
        UsageError: no manager answers, and machines of the cluster do not exist.
        MachineError: no manager answers.
    """
    reasons = []
    hints = []
    leaderless: tuple[str, Engine] | None = None
    for node in sorted(cluster.nodes, key=lambda node: node.swarm != "manager"):
        if leaderless and node.swarm != "manager":
            break
        try:
            engine = engine_of(cluster, node.name)
            with engine_errors():
                swarm = engine.get("/info").get("Swarm") or {}
        except (Unreachable, TaskFailed) as error:
            reasons.append(f"{node.name}: {error.message}")
            hints += [error.hint] if node.swarm == "manager" else []
            continue
        if swarm.get("LocalNodeState") == "active" and swarm.get("ControlAvailable"):
            if has_leader(swarm):
                return node.name, engine
            leaderless = leaderless or (node.name, engine)
        elif node.swarm == "manager":
            state = swarm.get("LocalNodeState") or "inactive"
            role = "a worker" if state == "active" else f"in state '{state}'"
            reasons.append(f"{node.name}: {role} {swarm.get('Error') or ''}".strip())
    if leaderless:
        return leaderless
    cluster.require_machines()
    hint: str | None = (
        "run `provision bootstrap swarm` to form the swarm, or `provision status` to see why"
    )
    if hints and len(hints) == sum(node.swarm == "manager" for node in cluster.nodes):
        hint = hints[0]  # `bootstrap` cannot help if no manager's Engine answers.
    raise MachineError(
        f"no manager of cluster '{cluster.name}' answers: {'; '.join(reasons)}",
        hint=hint,
    )


def get_over_tls(
    cluster: Cluster, node: str, path: str, timeout: float = QUICK_TIMEOUT
) -> dict[str, Any]:
    """Send a GET request to a node's Engine over TLS, as `docker` does, and return the response.

    Raises:
        UsageError: there are no valid client certificates.
        MachineError: the Engine does not answer, or refuses the request.
        Unreachable: the Engine needs a tunnel, and the login failed.
    """
    try:
        return dict(_tls_engine(cluster, node, timeout, timeout).get(path))
    except ModuleFailed as failure:
        raise MachineError(
            failure.message,
            host=node,
            hint=f"run `provision machine provision {node}` to set up its Docker Engine again",
        ) from failure


def _tls_engine(
    cluster: Cluster, node: str, timeout: float, login_timeout: float | None = None
) -> Engine:
    files = docker_tls.client_files(cluster, node)
    certificate, key = map(str, files.client)
    tls_settings = Tls(True, str(files.authority[0]), certificate, key)
    address = node_ports.for_this_command(cluster, node, ENGINE_PORT, login_timeout)
    return Engine(node_ports.engine_url(address), timeout, tls=tls_settings)


def _over_tls(cluster: Cluster, node: str) -> Engine:
    engine = _tls_engine(cluster, node, TIMEOUT)
    if node_ssh.is_server(cluster, node):  # Its address has been tried already.
        return engine
    address, port = cluster.endpoints[node].at(ENGINE_PORT)
    if (address, port) in _filtered:
        raise MachineError(f"port {port} of {address} did not answer before")
    try:
        socket.create_connection((address, port), timeout=CONNECT_TIMEOUT).close()
    except OSError as error:
        if isinstance(error, TimeoutError):
            _filtered.add((address, port))
        raise MachineError(f"port {port} of {address}: {error}") from None
    return engine


def _over_ssh(cluster: Cluster, node: str) -> Engine:
    if node_ssh.is_server(cluster, node) and cluster.endpoints[node].user != "root":
        node_ssh.stream(cluster, node, "true", root=True)  # This explains a refusal of sudo.
    bridge, preamble = node_ssh.as_root(cluster, node, _BRIDGE_COMMAND)

    def start(stream: socket.socket) -> None:
        # The program ends when the connection is closed.
        descriptor = stream.fileno()
        node_ssh.start(cluster, node, node_ssh.marked(bridge), stdin=descriptor, stdout=descriptor)

    return Engine(
        f"ssh://{node}",
        TIMEOUT,
        connector=lambda timeout: _PipeConnection(start, preamble, timeout),
    )


class _PipeConnection(http.client.HTTPConnection):
    """An HTTP connection through the standard input and output of a program.

    Parameters:
        start: starts the program with the other end of the connection.
        preamble: the input that the program needs before the first request.
    """

    def __init__(
        self, start: Callable[[socket.socket], None], preamble: bytes, timeout: float | None
    ) -> None:
        super().__init__("localhost", timeout=timeout)
        self._start, self._preamble = start, preamble

    def connect(self) -> None:
        self.sock, other_end = socket.socketpair()
        self.sock.settimeout(self.timeout)
        self.sock.sendall(self._preamble)
        with other_end:
            self._start(other_end)
        node_ssh.skip_login_output(self.sock.recv)

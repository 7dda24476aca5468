"""Connect from this machine to the nodes' Docker Engines, over TLS or through SSH."""

from __future__ import annotations

import http.client
import shlex
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from provision.agent.engine_api import Engine
from provision.agent.task import ModuleFailed
from provision.agent.tls import Tls
from provision.cluster import docker_tls
from provision.cluster.cluster import Cluster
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

    Raises:
        Unreachable: the Engine answers neither over TLS nor through SSH.
    """
    reasons = []
    for connect in (_over_tls, _over_ssh):
        try:
            engine = connect(cluster, node)
            if engine.version:
                return engine
        except (ModuleFailed, MachineError, UsageError) as error:
            reasons.append(error.message)
    raise Unreachable(
        f"its Docker Engine does not answer: {'; '.join(reasons)}",
        host=node,
        hint="run `provision status` to see the state of each node",
    )


def manager_of(cluster: Cluster) -> tuple[str, Engine]:
    """Return the first manager of the swarm that answers, and a client of its Engine.

    Raises:
        UsageError: no manager answers, and machines of the cluster do not exist.
        MachineError: no manager answers.
    """
    reasons = []
    for node in sorted(cluster.nodes, key=lambda node: node.swarm != "manager"):
        try:
            engine = engine_of(cluster, node.name)
            with engine_errors():
                swarm = engine.get("/info").get("Swarm") or {}
        except (Unreachable, TaskFailed) as error:
            reasons.append(f"{node.name}: {error.message}")
            continue
        if swarm.get("LocalNodeState") == "active" and swarm.get("ControlAvailable"):
            return node.name, engine
        if node.swarm == "manager":
            state = swarm.get("LocalNodeState") or "inactive"
            role = "a worker" if state == "active" else f"in state '{state}'"
            reasons.append(f"{node.name}: {role} {swarm.get('Error') or ''}".strip())
    cluster.require_machines()
    raise MachineError(
        f"no manager of cluster '{cluster.name}' answers: {'; '.join(reasons)}",
        hint="run `provision bootstrap swarm` to form the swarm, or `provision status` to see why",
    )


def get_over_tls(
    cluster: Cluster, node: str, path: str, timeout: float = QUICK_TIMEOUT
) -> dict[str, Any]:
    """Send a GET request to a node's Engine over TLS, as `docker` does, and return the response.

    Raises:
        UsageError: there are no valid client certificates.
        MachineError: the Engine does not answer, or refuses the request.
    """
    try:
        return dict(_tls_engine(cluster, node, timeout).get(path))
    except ModuleFailed as failure:
        raise MachineError(
            failure.message,
            host=node,
            hint=f"run `provision machine provision {node}` to set up its Docker Engine again",
        ) from failure


def _tls_engine(cluster: Cluster, node: str, timeout: float) -> Engine:
    files = docker_tls.client_files(cluster, node)
    certificate, key = map(str, files.client)
    tls_settings = Tls(True, str(files.authority[0]), certificate, key)
    return Engine(cluster.endpoints[node].engine_url, timeout, tls=tls_settings)


def _over_tls(cluster: Cluster, node: str) -> Engine:
    engine = _tls_engine(cluster, node, TIMEOUT)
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
    client = shutil.which("ssh")
    if client is None:
        raise UsageError("there is no ssh client on this machine")
    bridge = ["python3", "-S", "-E", "-c", _BRIDGE_SCRIPT]
    if cluster.endpoints[node].user != "root":
        bridge = ["sudo", "-n", *bridge]
    command = [client, "-F", str(cluster.store.ssh_config), "-o", "BatchMode=yes", node]
    command.append(shlex.join(bridge))
    return Engine(
        f"ssh://{node}", TIMEOUT, connector=lambda timeout: _PipeConnection(command, timeout)
    )


class _PipeConnection(http.client.HTTPConnection):
    """An HTTP connection through the standard input and output of a program."""

    def __init__(self, command: list[str], timeout: float | None) -> None:
        super().__init__("localhost", timeout=timeout)
        self._command = command

    def connect(self) -> None:
        self.sock, other_end = socket.socketpair()
        self.sock.settimeout(self.timeout)
        with other_end:
            # The program ends when this connection is closed.
            subprocess.Popen(self._command, stdin=other_end.fileno(), stdout=other_end.fileno())

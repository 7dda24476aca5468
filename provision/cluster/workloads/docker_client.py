"""Run Docker's own client against the swarm."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Sequence

from provision import processes
from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ssh
from provision.cluster.connections.engines import manager_of
from provision.cluster.connections.machine_lookup import ClusterMachine
from provision.cluster.connections.reach import shell
from provision.cluster.machine import shell_env


def run_docker(cluster: Cluster, arguments: Sequence[str]) -> int:
    """Run ``docker`` against a manager, and return its exit code.

    The client on this machine connects to the manager over TLS, through a tunnel if necessary. If
    this machine has no client, or no tunnel is allowed, the manager's own client runs over SSH.

    Raises:
        MachineError: no manager answers.
    """
    name, engine = manager_of(cluster)
    manager = ClusterMachine(cluster, name)
    client = shutil.which("docker")
    if client and not engine.host.startswith("ssh://"):
        return _run_local_client([client, *arguments], manager, engine.host)
    command = shlex.join(["docker", *arguments])
    remote, preamble = node_ssh.as_root(cluster, name, command)
    options = ["-o", "LogLevel=ERROR"]  # Hides "Connection to ... closed".
    if sys.stdin.isatty() and sys.stdout.isatty():
        if preamble:  # The terminal would echo a password in the input, so the node asks for it.
            is_sudo = cluster.become(name).method == "sudo"
            remote = f"sudo {command}" if is_sudo else shlex.join(["su", "-c", command])
        return shell(manager, [*options, "-t"], [remote])
    if not preamble:
        return shell(manager, options, [remote])
    process = node_ssh.start(cluster, name, remote, stdin=subprocess.PIPE)
    node_ssh.feed(process, preamble, sys.stdin.buffer)
    return process.wait()


def _run_local_client(command: Sequence[str], manager: ClusterMachine, url: str) -> int:
    environment = {
        **os.environ,
        **shell_env.variables(manager, url),
        **shell_env.without_proxy(url),
    }
    environment.pop("DOCKER_CONTEXT", None)
    client = processes.start(command, env=environment, stdin=processes.INHERIT)
    while True:
        try:
            return client.wait()
        except KeyboardInterrupt:
            continue  # The terminal interrupts the client as well, which then ends by itself.

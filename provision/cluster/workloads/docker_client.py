"""Run Docker's own client against the swarm."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Sequence

from provision.cluster.cluster import Cluster
from provision.cluster.engines import manager_of
from provision.cluster.machine import shell_env
from provision.cluster.machine_lookup import ClusterMachine
from provision.cluster.reach import shell


def run_docker(cluster: Cluster, arguments: Sequence[str]) -> int:
    """Run ``docker`` against a manager, and return its exit code.

    The client on this machine connects to the manager over TLS. If this machine has no client, or
    the manager's port cannot be reached from here, the manager's own client runs over SSH.

    Raises:
        MachineError: no manager answers.
    """
    name, engine = manager_of(cluster)
    manager = ClusterMachine(cluster, name)
    client = shutil.which("docker")
    if client and not engine.host.startswith("ssh://"):
        return _run_local_client([client, *arguments], manager)
    command = ["docker", *arguments]
    if manager.endpoint.user != "root":
        command = ["sudo", "-n", *command]
    options = ["-o", "LogLevel=ERROR"]  # Hides "Connection to ... closed".
    if sys.stdin.isatty() and sys.stdout.isatty():
        options.append("-t")
    return shell(manager, options, [shlex.join(command)])


def _run_local_client(command: Sequence[str], manager: ClusterMachine) -> int:
    environment = {
        **os.environ,
        **shell_env.variables(manager),
        **shell_env.without_proxy(manager.endpoint.engine_url),
    }
    environment.pop("DOCKER_CONTEXT", None)
    client = subprocess.Popen(command, env=environment)
    while True:
        try:
            return client.wait()
        except KeyboardInterrupt:
            continue  # The terminal interrupts the client as well, which then ends by itself.

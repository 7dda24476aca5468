"""Create and remove Docker contexts, for `docker --context` and `docker context use`."""

import hashlib
import os
import shutil
import subprocess
from pathlib import Path

from provision import processes
from provision.cluster.connections import node_ports, tunnels
from provision.cluster.connections.machine_lookup import ClusterMachine
from provision.cluster.credentials import docker_tls
from provision.errors import MachineError, UsageError
from provision.machines.docker.engine import NODE_CONTEXT
from provision.machines.driver import ENGINE_PORT
from provision.machines.installing import how_to_install

_TIMEOUT = 30
"""Timeout in seconds for `docker context`, which only reads and writes files."""


def context_name(machine: ClusterMachine) -> str:
    """Return the name of a machine's context, prefixed with the cluster's name to be unique."""
    return f"{machine.cluster.name}.{machine.name}"


def make_context(machine: ClusterMachine) -> str:
    """Create or update the context of a machine, and return its name.

    Raises:
        UsageError: this machine has no docker client, or there are no valid certificates.
        MachineError: the docker client failed, or the tunnel cannot be opened.
        Unreachable: the Engine needs a tunnel, and the login failed.
    """
    if shutil.which("docker") is None:
        raise UsageError("this machine has no docker client", hint=how_to_install("docker-cli"))
    files = docker_tls.client_files(machine.cluster, machine.name)
    name = context_name(machine)
    address = node_ports.to_print(machine.cluster, machine.name, ENGINE_PORT)
    endpoint = (
        f"host={node_ports.engine_url(address)},ca={files.authority[0]},"
        f"cert={files.client[0]},key={files.client[1]}"
    )
    verb = "update" if _docker("inspect", name).returncode == 0 else "create"
    description = f"--description={NODE_CONTEXT}{machine.name} of cluster {machine.cluster.name}"
    process = _docker(verb, description, f"--docker={endpoint}", name)
    if process.returncode:
        raise MachineError(
            f"`docker context {verb} {name}` failed: {process.stderr.strip()}", host=machine.name
        )
    return name


def remove_context(machine: ClusterMachine) -> None:
    """Remove the context of a machine that leaves its cluster, and close its tunnels."""
    tunnels.forget(machine.cluster.store, machine.name)
    name = context_name(machine)
    # The client stores each context under the hash of its name.
    configuration = Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker")
    folder = configuration / "contexts" / "meta" / hashlib.sha256(name.encode()).hexdigest()
    if folder.exists() and shutil.which("docker"):
        _docker("rm", "--force", name)


def _docker(*arguments: str) -> subprocess.CompletedProcess[str]:
    return processes.run(
        ["docker", "context", *arguments],
        capture_output=True,
        text=True,
        timeout=_TIMEOUT,
    )

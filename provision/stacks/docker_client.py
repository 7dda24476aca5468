"""Run Docker's own client against the swarm."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Sequence

from provision import processes
from provision.access.swarm import node_name
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.agent.engine_api import Engine
from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ssh
from provision.cluster.connections.engines import engine_errors, engine_of, manager_of
from provision.cluster.connections.machine_lookup import ClusterMachine
from provision.cluster.connections.reach import shell
from provision.cluster.machine import shell_env
from provision.errors import TaskFailed, UsageError


def run_docker(cluster: Cluster, arguments: Sequence[str]) -> int:
    """Run ``docker`` against a manager, and return its exit code.

    The client on this machine connects to the manager over TLS, through a tunnel if necessary. If
    this machine has no client, or no tunnel is allowed, the manager's own client runs over SSH.

    Raises:
        MachineError: no manager answers.
    """
    return _run_on(cluster, *manager_of(cluster), arguments)


def run_in_service(
    cluster: Cluster,
    service: str,
    options: Sequence[str],
    command: Sequence[str],
    node: str | None = None,
) -> int:
    """Run `docker exec` with these options in a running task, and return its exit code.

    Parameters:
        service: the service's name. It needs its stack's name only if that is ambiguous.

    Raises:
        UsageError: there is no such service.
        TaskFailed: it has no running task.
    """
    manager, node = manager_of(cluster)[1], node and cluster.node(node).name
    with engine_errors():
        specs = {row["Spec"]["Name"]: row for row in manager.get("/services")}
        names = (
            [service]
            if service in specs
            else [
                name
                for name, row in specs.items()
                if name == f"{(row['Spec'].get('Labels') or {}).get(STACK_LABEL)}_{service}"
            ]
        )
        if len(names) != 1:
            raise UsageError(
                f"{'several stacks have a' if names else 'there is no'} service '{service}'",
                hint=f"use one of: {', '.join(sorted(names or specs))}"
                if specs
                else "deploy a stack",
            )
        query = {"filters": {"service": [specs[names[0]]["ID"]], "desired-state": ["running"]}}
        tasks = manager.get("/tasks", query)
        nodes = {row["ID"]: node_name(cluster.nodes, row) for row in manager.get("/nodes")}
    for task in sorted(tasks, key=lambda t: (t["Status"]["State"] != "running", t.get("Slot", 0))):
        name, status = nodes.get(task.get("NodeID"), ""), task["Status"]
        container = (status.get("ContainerStatus") or {}).get("ContainerID", "")
        is_up = status["State"] in ("running", "starting") and container.isalnum()
        if is_up and name in cluster.endpoints and node in (None, name):
            arguments = ["exec", *options, container, *command]
            return _run_on(cluster, name, engine_of(cluster, name), arguments)
    raise TaskFailed(
        f"service {names[0]} has no running task on {node or 'any node'}",
        hint=f"run `provision docker service ps {names[0]}` to see its tasks",
    )


def _run_on(cluster: Cluster, name: str, engine: Engine, arguments: Sequence[str]) -> int:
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


def client_environment(manager: ClusterMachine, url: str) -> dict[str, str]:
    """Return the environment that points this machine's `docker` at a node."""
    environment = {
        **os.environ,
        **shell_env.variables(manager, url),
        **shell_env.without_proxy(url),
    }
    environment.pop("DOCKER_CONTEXT", None)
    return environment


def _run_local_client(command: Sequence[str], manager: ClusterMachine, url: str) -> int:
    client = processes.start(command, env=client_environment(manager, url), stdin=processes.INHERIT)
    while True:
        try:
            return client.wait()
        except KeyboardInterrupt:
            continue  # The terminal interrupts the client as well, which then ends by itself.

"""Run Docker's own client against the swarm."""

import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Sequence

from provision import processes
from provision.access import homes
from provision.access.swarm import names_by_id
from provision.access.swarm_reader import SwarmReader
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.cluster.cluster import Cluster
from provision.cluster.commands.machine import shell_env
from provision.cluster.connections import node_ssh
from provision.cluster.connections.engines import engine_errors, engine_of, manager_of
from provision.cluster.connections.machine_lookup import ClusterMachine
from provision.cluster.connections.reach import shell
from provision.docker_types import replicas
from provision.errors import TaskFailed, UsageError
from provision.stacks.pushed_builds import image_for_forced_update
from provision.terminal import clean
from provision.transport.pool import SessionPool

_SWITCHES = {
    *("--debug", "--detach", "--force", "--help", "--init", "--no-healthcheck"),
    *("--no-resolve-image", "--quiet", "--read-only", "--rollback", "--tls", "--tlsverify"),
    *("--tty", "--with-registry-auth"),
}
"""The options of `docker` and `docker service update` that take no value."""
_NOT_FOR_THIS_SWARM = {"--help", "-h", "--host", "-H", "--context", "-c"}
_LEFT_ALONE = {"--image", "--rollback", *_NOT_FOR_THIS_SWARM}
"""With these, the user chooses the image, updates nothing, or means another swarm."""


def run_docker(cluster: Cluster, arguments: Sequence[str]) -> int:
    """Run ``docker`` against a manager, and return its exit code.

    The client on this machine connects to the manager over TLS, through a tunnel if necessary. If
    this machine has no client, or no tunnel is allowed, the manager's own client runs over SSH.

    Raises:
        MachineError: no manager answers.
        UsageError: further replicas would write to the same files.
    """
    node, manager = manager_of(cluster)
    for service, count in _requested_replicas(arguments).items():
        _refuse_further_writers(cluster, manager, service, count)
    return _run_on(cluster, node, manager, _with_pushed_build(cluster, manager, arguments))


def _requested_replicas(arguments: Sequence[str]) -> dict[str, int]:
    """Return the numbers of replicas in `service scale` or `service update`, by service."""
    options, words = _parse(arguments)
    if options.keys() & _NOT_FOR_THIS_SWARM:
        return {}
    match [text for _, text in words]:
        case ["service", "scale", *settings]:
            counts = dict(setting.partition("=")[::2] for setting in settings)
        case ["service", "update", service]:
            counts = {service: options.get("--replicas", "")}
        case _:
            return {}
    return {service: int(count) for service, count in counts.items() if count.isdecimal()}


def _refuse_further_writers(cluster: Cluster, manager: Engine, name: str, count: int) -> None:
    with engine_errors():
        service = SwarmReader(manager).find_service(name)
    if service is None or not homes.has_home(service.spec):
        return
    if count <= max(replicas(service.spec) or 0, 1):
        return
    sources = homes.exclusive_data(service.spec)
    with SessionPool() as sessions:
        sources = homes.local_only(sources, homes.find_copies(cluster.view(sessions), sources))
    if sources:
        raise UsageError(
            f"nothing was changed, because the {count} replicas of service {service.name} would "
            f"write to the same files in {', '.join(sources)}, which corrupts a database",
            hint=f"if they may, first deploy it with the label `{homes.SETTING}: {homes.SHARED}`",
        )


def _with_pushed_build(
    cluster: Cluster, manager: Engine, arguments: Sequence[str]
) -> Sequence[str]:
    """Add the build from `image push` to the arguments of `service update --force`."""
    options, words = _parse(arguments)
    is_forced = options.get("--force", "0").lower() in ("1", "t", "true")
    is_update = [text for _, text in words[:2]] == ["service", "update"] and len(words) == 3
    if not (is_update and is_forced) or options.keys() & _LEFT_ALONE:
        return arguments
    with engine_errors():
        service = SwarmReader(manager).find_service(words[2][1])
        if service is None:  # Docker reports that in its own words.
            return arguments
        image = image_for_forced_update(cluster, manager, service.spec, _say)
    if not image:
        return arguments
    start = words[1][0] + 1
    return [*arguments[:start], f"--image={image}", "--no-resolve-image", *arguments[start:]]


def _parse(arguments: Sequence[str]) -> tuple[dict[str, str], list[tuple[int, str]]]:
    """Return the options of `docker service update`, and its other words with their positions."""
    options: dict[str, str] = {}
    words: list[tuple[int, str]] = []
    remaining = enumerate(arguments)
    for position, text in remaining:
        name, equals, value = text.partition("=")
        if text == "--":
            words += remaining
        elif not text.startswith("-"):
            words.append((position, text))
        elif equals:
            options[name] = value
        elif name in _SWITCHES or re.fullmatch("-[Ddhqt]+", name):
            options[name] = "true"
        elif re.match("-[Ddqt]*[cHluw].", name):  # The value follows the letter.
            options[name[:2]] = name[2:]
        else:
            options[name] = next(remaining, (0, ""))[1]
    return options, words


def _say(line: str) -> None:
    sys.stderr.write(f"{clean(line)}\n")  # The standard output is that of docker.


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
    reader = SwarmReader(manager_of(cluster)[1])
    node = node and cluster.node(node).name
    with engine_errors():
        services = {entry.name: entry for entry in reader.services()}
        names = (
            [service]
            if service in services
            else [
                name
                for name, entry in services.items()
                if name == f"{entry.labels.get(STACK_LABEL)}_{service}"
            ]
        )
        if len(names) != 1:
            raise UsageError(
                f"{'several stacks have a' if names else 'there is no'} service '{service}'",
                hint=f"use one of: {', '.join(sorted(names or services))}"
                if services
                else "deploy a stack",
            )
        tasks = reader.tasks({"service": [services[names[0]].id], "desired-state": ["running"]})
        nodes = names_by_id(cluster.nodes, reader.nodes())
    for task in sorted(tasks, key=lambda task: (not task.is_running, task.slot)):
        name = nodes.get(task.node_id or "", "")
        container = task.container_id
        is_up = task.state in ("running", "starting") and container.isalnum()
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

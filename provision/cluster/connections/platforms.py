"""Reach the kept containers of a scenario, which have no sshd and may have no Python."""

import os
import posixpath
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from provision import processes
from provision.access.agent_nodes import COMMAND_TIMEOUT
from provision.access.nodes import UNREACHABLE, Answer, HttpRequest, HttpResponse, Node, Nodes
from provision.access.view import ClusterView
from provision.errors import MachineError
from provision.machines.docker import guests
from provision.machines.store import ClusterStore

_TIMED_OUT = 124
_NO_AGENT = "the container of a platform runs only commands"


@dataclass(frozen=True, slots=True)
class _WithPlatforms:
    """Implements ``Nodes`` with `docker exec` for platforms, and with ``nodes`` for other names."""

    cluster: str
    platforms: Sequence[str]
    nodes: Nodes | None

    def run(self, node: str, command: str, stdin: str = "") -> Answer:
        if self.nodes and node not in self.platforms:
            return self.nodes.run(node, command, stdin)
        container = guests.name_of(self.cluster, node)
        try:
            result = processes.run(
                ["docker", "exec", "--interactive", "--user=0", container, "sh", "-c", command],
                input=stdin.encode("utf-8", "surrogateescape"),
                capture_output=True,
                timeout=COMMAND_TIMEOUT,
            )
        except subprocess.TimeoutExpired:
            return Answer(_TIMED_OUT, "", f"the command has not ended after {COMMAND_TIMEOUT:g} s")
        except OSError as error:
            return Answer(UNREACHABLE, "", f"cannot run docker: {error.strerror}")
        stdout = result.stdout.decode("utf-8", "surrogateescape")
        stderr = result.stderr.decode("utf-8", "surrogateescape")
        return Answer(result.returncode, stdout, stderr)

    def probe(self, node: str, function: str, arguments: Sequence[Any]) -> Answer:
        if self.nodes and node not in self.platforms:
            return self.nodes.probe(node, function, arguments)
        return Answer(1, "", _NO_AGENT)

    def request(self, node: str, request: HttpRequest) -> HttpResponse:
        if self.nodes and node not in self.platforms:
            return self.nodes.request(node, request)
        return HttpResponse(0, error=_NO_AGENT)


def copy(store: ClusterStore, source: str, target: str) -> int | None:
    """Copy between this machine and a platform. Return None if that is not what the paths ask for.

    Parameters:
        source, target: local paths or ``[USER@]NAME:PATH``.
    """
    is_remote = [":" in text.partition("/")[0] for text in (source, target)]
    if is_remote.count(True) != 1:
        return None
    paths = []
    for text, has_machine in zip((source, target), is_remote, strict=True):
        if not has_machine:
            paths.append(os.path.join(os.curdir, text))  # noqa: PTH118 - it keeps a final slash
            continue
        machine, _, path = text.partition(":")
        container = guests.container_of(store, machine.rpartition("@")[2])
        if container is None:
            return None
        paths.append(f"{container}:{posixpath.join('/root', path.removeprefix('~/'))}")
    return processes.run(["docker", "cp", "--follow-link", "--", *paths]).returncode


def view_with_platforms(store: ClusterStore, view: ClusterView | None = None) -> ClusterView:
    """Return a view that has a cluster's platforms as nodes, after those of ``view``.

    Raises:
        MachineError: a container does not run. Docker's error would pass for that of a command.
    """
    names = list(guests.recorded(store))
    access = _WithPlatforms(store.name, names, view.access if view else None)
    for name in names:
        answer = access.run(name, ":")
        if answer.rc != 0:
            raise MachineError(
                f"cannot run commands on platform {name}: {answer.stderr.strip()}",
                hint=f"run the scenario's `provision test` with `--on {store.name}` again",
            )
    nodes = [Node(name, address="", swarm="", consul="") for name in names]
    if view is None:
        return ClusterView(nodes, access)
    return replace(view, nodes=[*view.nodes, *nodes], access=access)

"""Check that an existing server can become a node."""

from __future__ import annotations

import re
import shlex
import subprocess
from collections.abc import Callable, Iterable, Sequence

from provision.access.view import ClusterView, Finding, Node
from provision.cluster.cluster import Cluster
from provision.cluster.survey.model import Survey
from provision.errors import MachineError, ProvisionError, UsageError
from provision.terminal import clean

Run = Callable[[str], subprocess.CompletedProcess[str]]
"""Run a command on a server. Raises MachineError only if ssh cannot log in."""

_HOST_NAME = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?")
_NO_PYTHON, _NO_ROOT = "no python3", "no root"
_DESCRIBE_SCRIPT = f"""cat /proc/sys/kernel/hostname
command -v python3 >/dev/null || echo {_NO_PYTHON}
[ "$(id -u)" = 0 ] || sudo -n true 2>/dev/null || echo {_NO_ROOT}"""


def describe(run: Run, host: str, user: str) -> str:
    """Return the host name of a server. Raises MachineError if it cannot become a node."""
    name, *lines = run(f"sh -c {shlex.quote(_DESCRIBE_SCRIPT)}").stdout.split("\n")
    if not _HOST_NAME.fullmatch(name):
        raise MachineError(
            f"the host name {clean(name[:80])!r} is not valid for a node",
            host=host,
            hint="run `hostnamectl set-hostname NAME` on the server, with lower-case letters, "
            "digits and hyphens",
        )
    if _NO_ROOT in lines:
        raise MachineError(
            f"{user} cannot use sudo without a password",
            host=host,
            hint="log in as root, or run this as root on the server: "
            f"`echo '{user} ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/provision`",
        )
    if _NO_PYTHON in lines:
        raise MachineError(
            "the server has no Python",
            host=host,
            hint="run `apt-get install python3` as root on the server",
        )
    return name


def duplicate_error(host_names: Iterable[str]) -> UsageError:
    """Return the error for different servers with the same host name."""
    return UsageError(
        f"several servers have the host name {', '.join(sorted(host_names))}",
        hint="run `hostnamectl set-hostname NAME` on one of them, because Swarm and Consul "
        "identify nodes by host name",
    )


def names(cluster: Cluster) -> list[str]:
    """Return the names of a cluster's existing servers, which provision never destroys."""
    return [node.name for node in cluster.declaration.servers]


def unknown(cluster: Cluster, survey: Survey) -> dict[str, ProvisionError]:
    """Return an error for each server that could not be surveyed."""
    return {
        name: MachineError(
            f"cannot find out what the server holds: {reason}; nothing was changed on it",
            host=name,
            hint="check that the user can log in with a key, use sudo without a password and run "
            "python3 there, then run the same command again",
        )
        for name, reason in survey.silent.items()
        if name in names(cluster)
    }


def require_host_names(cluster: Cluster, survey: Survey) -> None:
    """Raise MachineError if a server's host name is not its name in the cluster.

    Swarm and Consul identify nodes by host name.
    """
    nodes = [node for name, node in survey.nodes.items() if name in names(cluster)]
    if findings := [f for node in nodes for f in _compare_names(node.name, node.host_name)]:
        raise MachineError("; ".join(map(str, findings)))


def check_host_names(view: ClusterView, names: Sequence[str]) -> list[Finding]:
    """Ask servers for their host names, and return a finding for each one that differs."""

    def compare(node: Node) -> Iterable[Finding]:
        path = "/proc/sys/kernel/hostname"
        host_name = view.output(node, "cat", path, action="read its host name").strip()
        return _compare_names(node.name, host_name)

    return view.for_each([node for node in view.nodes if node.name in names], compare)


def _compare_names(name: str, host_name: str) -> Iterable[Finding]:
    if host_name != name:
        hint = (
            f"rename it to {host_name} in the inventory, or run `hostnamectl set-hostname {name}` "
            "on it"
        )
        yield Finding(name, f"has the host name {host_name}", hint=hint)

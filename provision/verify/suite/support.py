"""Fail tests with a check's findings instead of a traceback."""

from collections.abc import Iterable
from typing import Any

import pytest

from provision.access import repairs
from provision.access.view import ClusterView, Finding, Node
from provision.verify.checks.base import Check
from provision.verify.checks.deliberate import obstacles
from provision.verify.parallel import ParallelChecks


def expect_pass(check: Check, checks: ParallelChecks) -> None:
    """Wait for a check and fail with its findings, if there are any."""
    fail_with(checks.findings(check))


def fail_if(
    fault: bool, host: Any, problem: str, reason: str = "", hint: str = "", **more: Any
) -> None:
    """Fail with a finding about the host if there is a fault; see Finding."""
    fail_with(
        [Finding(host.backend.get_hostname(), problem, reason, hint, **more)] if fault else []
    )


def as_root(host: Any, *command: str, to: str) -> repairs.Repair:
    """Return the repair that runs a program on the host."""
    return repairs.on_node(host.backend.get_hostname(), *command, to=to)


def fail_with(findings: Iterable[Finding]) -> None:
    """Fail with findings, if there are any. The test's result keeps them."""
    if findings := list(findings):
        failure = pytest.fail.Exception("\n".join(map(str, findings)), pytrace=False)
        vars(failure).update(findings=findings)
        raise failure


def node_of(host: Any, cluster: ClusterView) -> Node:
    """Return the declared node of a testinfra host."""
    name = host.backend.get_hostname()
    return next(node for node in cluster.nodes if node.name == name)


def expect_service(host: Any, cluster: ClusterView, name: str) -> None:
    """Fail unless a systemd service runs and starts at boot."""
    service = host.service(name)
    state = service.systemd_properties.get("UnitFileState", "")
    if state.startswith("masked"):
        fail_with(obstacles(cluster, node_of(host, cluster), name))
    hint = f"run `provision bootstrap`, or read `journalctl -u {name}` on the node"
    problem = f"does not run the service {name}"
    fail_if(not service.is_running, host, problem, hint=hint, repair=repairs.BOOTSTRAP)
    # is_enabled is also true for a unit that is enabled only until the next boot.
    disabled = state != "enabled"
    enable = as_root(host, "systemctl", "enable", name, to=f"start {name} at boot")
    fail_if(disabled, host, f"does not start the service {name} at boot", repair=enable)


def listening(host: Any, port: int) -> list[str]:
    """Return the addresses on which a node accepts TCP connections to a port."""
    return [
        url.removeprefix("tcp://").removesuffix(f":{port}")
        for url in host.socket.get_listening_sockets()
        if url.startswith("tcp://") and url.endswith(f":{port}")
    ]

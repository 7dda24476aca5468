"""Each node runs a Docker Engine that survives a reboot."""

from collections.abc import Sequence
from typing import Any

from provision.access.swarm import info_of
from provision.access.view import ClusterView
from provision.verify.checks import registered
from provision.verify.checks.base import Check
from provision.verify.parallel import ParallelChecks
from provision.verify.suite.support import (
    as_root,
    expect_pass,
    expect_service,
    fail_if,
    listening,
    node_of,
)


def test_service_runs_and_starts_at_boot(host: Any, cluster: ClusterView) -> None:
    expect_service(host, cluster, "docker")


def test_engine_answers(host: Any, cluster: ClusterView) -> None:
    assert info_of(cluster, node_of(host, cluster))["ServerVersion"]


def test_socket_is_private(host: Any) -> None:
    """Users who can write to the socket can become root on the node."""
    socket = host.file("/var/run/docker.sock")
    hint = "run `systemctl restart docker.socket` on the node"
    fail_if(not socket.is_socket, host, "has no socket /var/run/docker.sock", hint=hint)
    problem = "gives all its users root access through /var/run/docker.sock"
    mode = socket.mode
    fail_if(
        bool(mode & 0o007),
        host,
        problem,
        f"the socket has mode {mode:o}",
        repair=as_root(host, "chmod", "o=", "/var/run/docker.sock", to="make it private"),
    )


def test_engine_is_not_on_the_network_without_tls(host: Any) -> None:
    """Port 2375 is Docker's port without authentication."""
    addresses = ", ".join(listening(host, 2375))
    problem = f"serves Docker without authentication on port 2375 of {addresses}"
    hint = "remove this address from `hosts` in /etc/docker/daemon.json and restart Docker"
    fail_if(bool(addresses), host, problem, hint=hint)


def test_storage_driver_is_overlay(host: Any, cluster: ClusterView) -> None:
    driver = info_of(cluster, node_of(host, cluster))["Driver"]
    problem = f"uses Docker's storage driver {driver} instead of overlay2"
    fail_if(
        driver not in {"overlay2", "overlayfs"},
        host,
        problem,
        hint="save its images, and give Docker a disk that supports overlay2",
    )


def cluster_checks(view: ClusterView) -> Sequence[Check]:
    return registered.for_verify(view, "docker")


def test_cluster(check: Check, checks: ParallelChecks) -> None:
    expect_pass(check, checks)

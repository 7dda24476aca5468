"""Check each node's host name, systemd state, address, clock and free disk space, and the ports."""

import time
from collections.abc import Sequence
from typing import Any

import pytest

from provision.access.swarm import renamed
from provision.access.view import ClusterView
from provision.terminal import clean
from provision.verify.checks import programs, registered
from provision.verify.checks.base import Check
from provision.verify.parallel import ParallelChecks
from provision.verify.suite.support import expect_pass, fail_if, fail_with, node_of

MAX_CLOCK_SKEW = 5.0
"""Allowed clock skew in seconds.

A larger skew indicates a broken clock, even if Raft and TLS tolerate it.
"""


CLUSTER_UNITS = (
    *("certificate-expiry.", "consul.", "containerd.", "dnsmasq.", "docker.", "metrics-gate."),
    *("prometheus.", "prometheus-node-exporter.", "provision-", "register-services."),
)
"""The beginnings of the names of the systemd units that provision sets up."""


def test_ssh_reaches_the_right_machine(host: Any, cluster: ClusterView) -> None:
    """Check that the machine has the host name that the cluster has recorded."""
    hostname = host.file("/proc/sys/kernel/hostname").content_string.strip()
    finding = renamed(node_of(host, cluster), hostname)
    fail_with([finding] if finding else [])


def test_systemd_is_up(host: Any) -> None:
    """Check systemd and the cluster's units. A server's other units are its owner's concern."""
    state = host.run("systemctl is-system-running").stdout.strip()
    if state == "running":
        return
    hint = "let it finish its shutdown or boot, or end its rescue mode with `systemctl default`"
    fail_if(state not in ("degraded", "starting"), host, f"has systemd in state {state}", hint=hint)
    failed_lines = host.run("systemctl --failed --no-legend --plain").stdout.splitlines()
    failed = [line.split()[0] for line in failed_lines if line.strip()]
    units = " ".join(unit for unit in failed if unit.startswith(CLUSTER_UNITS))
    hint = f"read `systemctl status {units}` on the node"
    fail_if(bool(units), host, f"has failed systemd units: {units}", hint=hint)
    if failed:
        pytest.skip(clean(f"units that the cluster does not use have failed: {' '.join(failed)}"))


def test_has_the_cluster_address(host: Any, cluster: ClusterView) -> None:
    node = node_of(host, cluster)
    ip_output = host.check_output("ip -o address show")
    addresses = [words[3].partition("/")[0] for words in map(str.split, ip_output.splitlines())]
    if node.address in addresses:
        return
    if cluster.variables(node.name).get("cluster_listen_address") in addresses:
        return  # The node is behind NAT.
    problem = f"does not have the cluster address {node.address}"
    hint = "give it this address again in its network configuration"
    fail_if(True, host, problem, f"it has {', '.join(addresses)}", hint)


def test_clock_agrees_with_this_machine(host: Any) -> None:
    before = time.time()
    clock = float(host.check_output("date +%s.%N"))
    skew = max(before - clock, clock - time.time(), 0.0)
    problem = f"has a clock that differs by {skew:.1f} s from this machine's"
    hint = "run `timedatectl` on both to see which is wrong"
    fail_if(skew >= MAX_CLOCK_SKEW, host, problem, hint=hint)


def test_has_free_disk(host: Any, cluster: ClusterView) -> None:
    fail_with(programs.full_disks(cluster, node_of(host, cluster)))


def cluster_checks(view: ClusterView) -> Sequence[Check]:
    return registered.for_verify(view, "machine")


def test_cluster(check: Check, checks: ParallelChecks) -> None:
    expect_pass(check, checks)

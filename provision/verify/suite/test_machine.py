"""Check each node's host name, systemd state, address, clock and free disk space."""

from __future__ import annotations

import time
from typing import Any

from provision.access.view import ClusterView
from provision.verify.suite.support import fail_if, node_of

MAX_CLOCK_SKEW = 5.0
"""Allowed clock skew in seconds.

A larger skew indicates a broken clock, even if Raft and TLS tolerate it.
"""

MIN_FREE_MIB = 256
"""Minimum free disk space in MiB for images, logs and Raft."""


def test_ssh_reaches_the_right_machine(host: Any, cluster: ClusterView) -> None:
    """Check that the machine has the same host name as in the inventory."""
    node = node_of(host, cluster)
    hostname = host.check_output("cat /proc/sys/kernel/hostname")
    hint = f"run `hostnamectl set-hostname {node.name}` on the node"
    fail_if(hostname != node.name, host, f"has the host name {hostname}", hint=hint)


def test_systemd_is_up(host: Any) -> None:
    state = host.run("systemctl is-system-running").stdout.strip()
    if state != "running":
        failed_lines = host.run("systemctl --failed --no-legend --plain").stdout.splitlines()
        units = " ".join(line.split()[0] for line in failed_lines if line.strip())
        hint = f"read `systemctl status {units}` on the node" if units else ""
        problem = f"has failed systemd units: {units}" if units else f"has systemd in state {state}"
        fail_if(True, host, problem, hint=hint)


def test_has_the_cluster_address(host: Any, cluster: ClusterView) -> None:
    node = node_of(host, cluster)
    ip_output = host.check_output("ip -o -4 address show")
    addresses = [words[3].partition("/")[0] for words in map(str.split, ip_output.splitlines())]
    problem = f"does not have the cluster address {node.address}"
    fail_if(node.address not in addresses, host, problem, f"it has {', '.join(addresses)}")


def test_clock_agrees_with_this_machine(host: Any) -> None:
    before = time.time()
    clock = float(host.check_output("date +%s.%N"))
    skew = max(before - clock, clock - time.time(), 0.0)
    problem = f"has a clock that differs by {skew:.1f} s from this machine's"
    hint = "run `timedatectl` on both to see which is wrong"
    fail_if(skew >= MAX_CLOCK_SKEW, host, problem, hint=hint)


def test_has_free_disk(host: Any) -> None:
    """Check the free space on the disks with the system, images, containers and Consul's data."""
    folders = "/ $(readlink -f /var/lib/docker /var/lib/containerd /var/lib/consul)"
    # df prints an error for folders that do not exist, and shows the others.
    rows = host.run(f"df --output=avail,target -BM {folders}").stdout.splitlines()[1:]
    for free, mount in (line.split(maxsplit=1) for line in rows):
        free_mib = int(free.rstrip("M"))
        hint = "run `docker system prune` on the node, or enlarge its disk"
        problem = f"has only {free_mib} MiB of free space on {mount}"
        fail_if(free_mib < MIN_FREE_MIB, host, problem, hint=hint)

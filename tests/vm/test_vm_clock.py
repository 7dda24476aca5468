"""Test a node with a wrong clock.

This needs a VM, because a container shares its host's clock.
"""

from __future__ import annotations

import subprocess
import sys
import time

import pytest

from .conftest import Cluster, environment

pytestmark = [pytest.mark.vm, pytest.mark.timeout(7200)]


@pytest.mark.parametrize("skew", ["-2 hours", "+2 hours"])
def test_commands_work_and_verify_reports_the_clock(cluster: Cluster, skew: str) -> None:
    node = cluster.nodes[-1]
    cluster.ssh(node, f"systemctl stop systemd-timesyncd; date -s '{skew}'")
    try:
        cluster.provision("up")
        cluster.provision("bootstrap")
        result = subprocess.run(
            [sys.executable, "-m", "provision", "--cluster", cluster.name, "verify", "-k", "clock"],
            cwd=cluster.folder,
            env=environment(cluster.folder),
            capture_output=True,
            text=True,
        )
        assert result.returncode == 2, result.stdout
        assert f"{node} has a clock that differs by" in result.stdout
    finally:
        # systemd-timesyncd never sets the clock to a time before this file's modification time.
        remove_saved_time = "rm -f /var/lib/systemd/timesync/clock"
        cluster.ssh(
            node, f"{remove_saved_time}; date -s @{time.time()}; systemctl start systemd-timesyncd"
        )
    cluster.provision("verify")

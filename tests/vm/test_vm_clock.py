"""Test a node with a wrong clock.

This needs a VM, because a container shares its host's clock.
"""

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
        restore_clock(cluster, node)
    cluster.provision("verify")


def restore_clock(cluster: Cluster, node: str) -> None:
    """Set a node's clock. The time is sent after the login, which can take several seconds."""
    # systemd-timesyncd never sets the clock to a time before its file's modification time.
    script = (
        "rm -f /var/lib/systemd/timesync/clock; echo; read now; "
        "date -s @$now && systemctl start systemd-timesyncd"
    )
    command = ["ssh", "-F", str(cluster.directory / "ssh_config"), node, script]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as ssh:
        assert ssh.stdout is not None
        ssh.stdout.readline()
        ssh.communicate(f"{time.time()}\n".encode())
    assert ssh.returncode == 0

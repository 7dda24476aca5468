"""Remove one of the shared VMs. This file's name sorts last, because the others need all VMs."""

import subprocess

import pytest

from tests.integration.machine_cli import MachineCli

from .conftest import Cluster

pytestmark = [pytest.mark.vm, pytest.mark.timeout(7200)]


def test_rm_removes_the_machine_and_its_disk(
    cluster: Cluster, cli: MachineCli, machine: str
) -> None:
    refusal = cli.run("machine", "rm", "-y", machine, expect=2)
    assert "swarm" in refusal.stderr
    assert "still declared" in cli.machine("rm", "-f", machine)
    assert cli.machine("ls", "-q").split() == cluster.nodes[:-1]
    for listing in (["list", "--all", "--name"], ["vol-list", "default"]):
        result = subprocess.run(
            ["virsh", "-q", "-c", "qemu:///system", *listing],
            capture_output=True,
            text=True,
            check=True,
        )
        assert cluster.nodes[0] in result.stdout, listing
        assert machine not in result.stdout, listing

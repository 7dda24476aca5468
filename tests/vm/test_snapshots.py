"""Save and restore libvirt's VMs."""

import pytest

from tests.integration.cluster.conftest import CommandLine
from tests.vm.conftest import virsh
from tests.vm.snapshot_scenario import UP, save_and_restore

pytestmark = [pytest.mark.vm, pytest.mark.timeout(7200)]

OPTIONS = ("--driver-option=provider=libvirt", "--driver-option=boot-timeout=1800")


def test_a_restore_brings_back_a_changed_and_a_removed_vm(box, tmp_path):
    cluster = CommandLine(tmp_path, "vmsaved")

    def provision(*arguments: str) -> str:
        result = cluster.run(*arguments, timeout=3600)
        return result.stdout + result.stderr

    try:
        provision(*UP, "--driver", "vagrant", *OPTIONS, "--image", str(box))
        save_and_restore(provision, cluster.cluster)
    finally:
        if cluster.state.exists():
            provision("down", "--yes")
    assert "vmsaved" not in virsh("list", "--all") + virsh("vol-list", "default")

"""Save and restore VirtualBox's VMs.

tests/integration/machines/virtualbox explains which parts of VirtualBox are real.
"""

import pytest

from tests.integration.machines.virtualbox.installation import host
from tests.vm.snapshot_scenario import UP, save_and_restore

pytestmark = [pytest.mark.vm, pytest.mark.timeout(7200)]

OPTIONS = ("provider=virtualbox", "boot-timeout=1800", "login-timeout=120")


def test_a_restore_brings_back_a_changed_and_a_removed_vm(tmp_path_factory):
    with host(tmp_path_factory.mktemp("virtualbox")) as virtualbox:
        virtualbox.publish_image()
        virtualbox.provision(*UP, *(f"--driver-option={option}" for option in OPTIONS))
        save_and_restore(virtualbox.provision, "swarm")
        assert [name.split("_")[0] for name in virtualbox.machines()] == [
            "provision-debian-bookworm"
        ]
        assert virtualbox.manage("list", "hostonlyifs") == ""

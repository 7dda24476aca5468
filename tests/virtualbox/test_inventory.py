"""Create two VMs of different sizes from an inventory.

tests/integration/machines/virtualbox explains which parts of VirtualBox are real.
"""

import pytest

from tests.integration.machines.virtualbox.installation import host

pytestmark = [pytest.mark.vm, pytest.mark.timeout(3600)]

INVENTORY = """
[swarm_managers]
db1 machine_cpus=2 machine_memory=1024

[swarm_workers]
web1.example.com machine_cpus=1 machine_memory=768
"""
SIZES = {"db1": (2, 1024), "web1.example.com": (1, 768)}
OPTIONS = ("provider=virtualbox", "boot-timeout=1800", "login-timeout=120")


def test_an_inventory_creates_vms_of_two_sizes(tmp_path_factory):
    with host(tmp_path_factory.mktemp("virtualbox")) as virtualbox:

        def provision(*arguments: str) -> str:
            return virtualbox.provision("--cluster", "staging", *arguments)

        virtualbox.publish_image()
        (virtualbox.folder / "staging").mkdir()
        (virtualbox.folder / "staging" / "hosts").write_text(INVENTORY)
        options = [f"--driver-option={option}" for option in OPTIONS]
        print(provision("up", "staging/", "--create", "--no-install", *options), flush=True)

        for name, (cpus, memory) in SIZES.items():
            settings = virtualbox.manage("showvminfo", f"staging.{name}", "--machinereadable")
            assert {f"cpus={cpus}", f"memory={memory}"} <= set(settings.splitlines())
            # An emulated guest has one CPU, whatever VirtualBox's settings say.
            output = provision("ssh", name, "hostname; head -n1 /proc/meminfo")
            host_name, _, kib, _ = output.split()
            assert host_name.startswith(name.partition(".")[0])
            assert memory - 200 < int(kib) >> 10 <= memory

        provision("down", "--yes")
        assert not [name for name in virtualbox.machines() if name.startswith("staging.")]
        assert virtualbox.manage("list", "hostonlyifs") == ""

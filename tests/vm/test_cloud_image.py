"""Boot a cloud image with libvirt."""

import os
import subprocess

import pytest

from tests.integration.machines.virtualbox import debian_image

from .conftest import Cluster, virsh

pytestmark = [pytest.mark.vm, pytest.mark.scenario, pytest.mark.timeout(7200)]

NODE = "vmcloud-node-1"


def root_size(cluster: Cluster) -> str:
    return cluster.ssh(NODE, "df --output=size -BG /").split()[1]


@pytest.fixture(scope="module", params=["bookworm", "trixie"])
def cloud(request, tmp_path_factory):
    """Boot a VM. The GRUB of Debian 13 starts its kernel only if the VM has a video device."""
    cluster = Cluster(tmp_path_factory.mktemp("cloud"), "vmcloud")
    try:
        cluster.provision(
            *("up", "--nodes", "1", "--cpus", "1", "--memory", "1G", "--disk", "12G"),
            *("--driver-option", "provider=libvirt", "--no-install"),
            *("--image", str(debian_image.image(request.param))),
        )
        yield cluster
    finally:
        if cluster.directory.exists():
            cluster.provision("down", "--yes")


def test_the_file_system_fills_the_disk(cloud):
    assert root_size(cloud) == "12G"


def test_the_vm_has_a_video_device_but_no_graphical_console(cloud):
    assert "0x030000" in cloud.ssh(NODE, "cat /sys/bus/pci/devices/*/class")
    assert "<graphics" not in virsh("dumpxml", NODE)


def test_the_vagrantfile_grows_a_box_that_has_no_growpart(cloud):
    cloud.ssh(NODE, "rm /usr/bin/growpart")
    virsh("blockresize", NODE, "vda", "16G")
    subprocess.run(
        ["vagrant", "provision", "--provision-with", "grow"],
        cwd=cloud.directory / "vagrant",
        env={**os.environ, "VAGRANT_DEFAULT_PROVIDER": "libvirt"},
        check=True,
    )
    assert root_size(cloud) == "16G"


def test_down_removes_the_disk_and_the_seed(cloud):
    assert virsh("vol-list", "default").count(f" {NODE}") == 2
    cloud.provision("down", "--yes")
    assert NODE not in virsh("vol-list", "default")

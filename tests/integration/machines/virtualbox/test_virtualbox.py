"""Create a VM from a cloud image with the real Vagrant and the real VBoxManage.

vboxmanage.py replaces only what needs VirtualBox's kernel module. tests/virtualbox forms a cluster.
"""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tarfile
import time

import pytest

from provision.cluster.cluster import Cluster
from provision.machines.vagrant import box_files, boxes, image, programs
from provision.resources import resource

from .installation import host

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(2400),
]

NODE = "swarm-node-1"
UP = ("up", "--nodes", "1", "--cpus", "1", "--memory", "1G", "--no-install")
PATIENT = ("--driver-option", "boot-timeout=1800", "--driver-option", "login-timeout=120")
VIRTUALBOX = ("--driver-option", "provider=virtualbox")


@pytest.fixture(scope="module")
def virtualbox(tmp_path_factory):
    with host(tmp_path_factory.mktemp("virtualbox")) as virtualbox:
        yield virtualbox


@pytest.fixture
def empty_disk(virtualbox, monkeypatch):
    """Return a raw disk that cannot boot, and let this process use the host's programs."""
    for name, value in virtualbox.environment.items():
        monkeypatch.setenv(name, value)
    disk = virtualbox.folder / "empty.raw"
    disk.write_bytes((bytes(510) + b"\x55\xaa").ljust(1 << 20, b"\0"))
    return disk


def test_a_vagrant_that_refuses_this_virtualbox_is_not_chosen(virtualbox):
    too_new = {"VBOX_VERSION": "9.9.0r1"}
    refusal = virtualbox.provision(*UP, "--driver", "vagrant", *VIRTUALBOX, expect=None, **too_new)
    assert re.search(r"Vagrant [\d.]+ does not support VirtualBox 9\.9\.0", refusal)
    assert "7.2 needs 2.4.9" in refusal
    diagnosis = " ".join(virtualbox.provision("doctor", **too_new).split())
    assert "machines are containers" in diagnosis
    assert "does not support VirtualBox" in diagnosis


def test_the_plain_vagrantfile_names_the_command_that_prepares_its_box(virtualbox, tmp_path):
    shutil.copy(resource("Vagrantfile"), tmp_path)
    result = virtualbox.run("vagrant", "up", "--provider=virtualbox", VAGRANT_CWD=str(tmp_path))
    assert result.returncode == 1
    assert "provision image prepare --provider virtualbox" in result.stderr


def test_a_box_for_arm_keeps_its_hardware_when_it_is_imported(virtualbox, empty_disk, monkeypatch):
    monkeypatch.setattr("platform.machine", lambda: "arm64")
    monkeypatch.setattr("provision.machines.vagrant.virtualbox.version", lambda: (7, 2))
    boxes.ensure(image.parse(str(empty_disk)), "virtualbox", lambda _machine, _line: None)
    (ovf,) = (virtualbox.folder / "vagrant" / "boxes").glob("*empty*/**/box.ovf")
    virtualbox.manage("import", str(ovf), "--vsys", "0", "--vmname", "arm")
    description = virtualbox.manage("showvminfo", "arm", "--machinereadable")
    virtualbox.manage("unregistervm", "arm", "--delete")
    for setting in ('platformArchitecture="ARM"', 'firmware="EFI"', '"VirtioSCSI"', "UUID-1-0"):
        assert setting in description


def test_a_box_file_is_imported_and_errors_of_virtualbox_are_explained(
    virtualbox, empty_disk, tmp_path, monkeypatch
):
    """The box has the content that `provision image box` writes."""
    monkeypatch.setenv("VBOX_NO_SERVICE", "export import")  # provision's call, and Vagrant's
    (content := tmp_path / "content").mkdir()
    box_files.virtualbox_content(content, empty_disk, tmp_path, programs.run_checked)
    with tarfile.open(tmp_path / "own.box", "w") as archive:
        archive.add(content, ".")
    own_box = ("--image", str(tmp_path / "own.box"))
    failure = virtualbox.provision(*UP, *own_box, expect=1, VBOX_REAL="hostonlyif")
    assert "hint: run `sudo /sbin/vboxconfig`" in failure
    assert len(list(virtualbox.folder.glob("VirtualBox/failed-*"))) == 2
    refusal = virtualbox.provision("down", "--yes", expect=None, VBOX_VERSION="9.9.0r1")
    assert "7.2 needs 2.4.9" in refusal
    assert "VAGRANT_COMMA" not in refusal
    virtualbox.provision("down", "--yes")
    (master,) = virtualbox.machines()
    virtualbox.manage("unregistervm", master, "--delete")


def kill_up_during(virtualbox, command):
    """Run `up`, and kill it and its VBoxManage once that has begun a matching command."""
    (virtualbox.folder / ".provision").mkdir(mode=0o700, exist_ok=True)  # as for the other commands
    with subprocess.Popen(
        [sys.executable, "-m", "provision", *UP, "--disk", "25G", *PATIENT],
        cwd=virtualbox.folder,
        env={**os.environ, **virtualbox.environment, "VBOX_KILL_DURING": command},
        stdout=subprocess.DEVNULL,
        process_group=0,
    ) as process:
        group_file = virtualbox.folder / "VirtualBox" / "group-to-kill"
        while not group_file.is_symlink():
            assert process.poll() is None
            time.sleep(0.05)
        for group in {process.pid, int(group_file.readlink().name)}:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(group, signal.SIGKILL)
        group_file.unlink()


def test_up_boots_debians_image_after_it_was_killed_during_each_copy_of_the_disk(virtualbox):
    virtualbox.publish_image()
    for command in ("clonemedium .*qcow2", "export ", "import .*--vmname", "clonemedium .*vmdk"):
        kill_up_during(virtualbox, command)
    output = virtualbox.provision(*UP, "-v", "--disk", "25G", *PATIENT)
    assert "an earlier run left it incomplete" in output
    assert "downloading" not in output
    assert virtualbox.machines() == [NODE]


def test_the_machine_has_its_name_address_disk_and_only_the_clusters_key(virtualbox):
    address = virtualbox.provision("machine", "ip", NODE).strip()
    script = "hostname; hostname -I; df --output=size -BG /; cat /home/*/.ssh/authorized_keys"
    name, addresses, _, size, *keys = virtualbox.provision("ssh", NODE, script).splitlines()
    assert name == NODE
    assert address.startswith("192.168.")
    assert address in addresses.split()
    assert size.strip() == "25G"
    shape = virtualbox.folder / ".provision/clusters/swarm/vagrant/shape.json"
    assert keys == [json.loads(shape.read_text())["public_key"]]


def test_up_restarts_the_machine_with_a_new_size(virtualbox):
    virtualbox.provision("ssh", NODE, "echo precious > /srv/data")
    virtualbox.provision("up", "--cpus", "2", "--memory", "1536", "--no-install")
    settings = virtualbox.manage("showvminfo", NODE, "--machinereadable").splitlines()
    assert {"cpus=2", "memory=1536"} <= set(settings)
    data, _, kib, _ = virtualbox.provision("ssh", NODE, "head -qn1 /srv/data /proc/meminfo").split()
    assert data == "precious"
    assert int(kib) > 1 << 20


def test_an_unregistered_machine_gets_its_disk_back(virtualbox, monkeypatch):
    def disks():
        return re.findall(
            r"ImageUUID.*", virtualbox.manage("showvminfo", NODE, "--machinereadable")
        )

    virtualbox.provision("machine", "kill", NODE)
    before = disks()
    virtualbox.manage("unregistervm", NODE)
    assert "will be kept: all volumes" in virtualbox.provision("plan", "--no-install")
    for name, value in virtualbox.environment.items():
        monkeypatch.setenv(name, value)
    cluster = Cluster.open(virtualbox.folder / ".provision", "swarm")
    cluster.driver.prepare(cluster.spec, cluster.declaration.specs(), print)  # `up` without a boot
    assert "Stopped" in virtualbox.provision("machine", "status", NODE)
    assert before and disks() == before


def test_down_removes_machines_disks_and_networks(virtualbox):
    virtualbox.provision("down", "--yes")
    for kind in ("vms", "hdds", "hostonlyifs"):
        assert virtualbox.manage("list", kind) == ""

"""Create a cluster on machines of Vagrant's VirtualBox provider.

Vagrant and the shipped Vagrantfile are real. vboxmanage.py stands in for VirtualBox.
"""

from __future__ import annotations

import os
import secrets
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from provision.machines import capabilities
from tests.integration.command_line import provision
from tests.integration.conftest import image_with_docker

pytestmark = [pytest.mark.cluster, pytest.mark.scenario, pytest.mark.timeout(900)]

OVF = """\
<?xml version="1.0"?>
<Envelope xmlns:ovf="http://schemas.dmtf.org/ovf/envelope/1">
  <References><File ovf:href="disk.vmdk" ovf:id="file1"/></References>
  <DiskSection><Disk ovf:capacity="10737418240" ovf:diskId="vmdisk1"/></DiskSection>
  <VirtualSystem ovf:id="debian"/>
</Envelope>
"""


@dataclass(frozen=True)
class VirtualBox:
    """A host on which Vagrant and the stand-in for VirtualBox are on the PATH."""

    folder: Path
    cluster: str
    environment: dict[str, str]

    def provision(self, *arguments: str, expect: int = 0) -> str:
        command = ("--cluster", self.cluster, *arguments)
        result = provision(*command, folder=self.folder, env=self.environment, expect=expect)
        return result.stdout + result.stderr

    def manage(self, *arguments: str) -> str:
        """Run VBoxManage and return its output."""
        return subprocess.run(
            ["VBoxManage", *arguments],
            env={**os.environ, **self.environment},
            capture_output=True,
            text=True,
            check=True,
        ).stdout


@pytest.fixture(scope="module")
def virtualbox(tmp_path_factory: pytest.TempPathFactory) -> Iterator[VirtualBox]:
    folder = tmp_path_factory.mktemp("virtualbox")
    programs = folder / "bin"
    programs.mkdir()
    manage = programs / "VBoxManage"
    program = Path(__file__).with_name("vboxmanage.py")
    manage.write_text(f'#!/bin/sh\nexec "{sys.executable}" -I -S "{program}" "$@"\n')
    manage.chmod(0o755)
    mask = capabilities.engine_bounding_mask()
    host = VirtualBox(
        folder,
        f"v{secrets.token_hex(3)}",
        {
            "PATH": f"{programs}:{os.environ['PATH']}",
            "VAGRANT_HOME": str(folder / "vagrant"),
            "VBOX_USER_HOME": str(folder / "VirtualBox"),
            "VBOX_GUEST_IMAGE": image_with_docker(),
            "VBOX_GUEST_CAPABILITIES": " ".join(capabilities.names(-1 if mask is None else mask)),
        },
    )
    try:
        yield host
    finally:
        provision(
            *("--cluster", host.cluster, "down", "--yes"),
            folder=folder,
            env=host.environment,
            expect=None,
        )


@pytest.fixture(scope="module")
def box(virtualbox: VirtualBox) -> Path:
    """Create a box for VirtualBox. The stand-in ignores the content of its disk."""
    content = virtualbox.folder / "box"
    content.mkdir()
    (content / "metadata.json").write_text('{"provider": "virtualbox"}')
    (content / "box.ovf").write_text(OVF)
    (content / "disk.vmdk").write_bytes(b"KDMV")
    (content / "Vagrantfile").write_text("Vagrant.configure('2') { |config| }\n")
    path = virtualbox.folder / "debian.box"
    with tarfile.open(path, "w:gz") as archive:
        for file in content.iterdir():
            archive.add(file, file.name)
    return path


MACHINE = ("--driver", "vagrant", "--cpus", "1", "--memory", "1024")


def test_up_bootstrap_and_verify_succeed_on_virtualbox_machines(
    virtualbox: VirtualBox, box: Path
) -> None:
    virtualbox.provision("up", "--nodes", "2", "--managers", "1", *MACHINE, "--image", str(box))
    virtualbox.provision("bootstrap")
    virtualbox.provision("verify")


def test_a_machine_keeps_its_address_when_it_restarts(virtualbox: VirtualBox) -> None:
    node = f"{virtualbox.cluster}-node-2"
    address = virtualbox.provision("machine", "ip", node)
    virtualbox.provision("machine", "stop", node)
    assert 'VMState="poweroff"' in virtualbox.manage("showvminfo", node, "--machinereadable")
    virtualbox.provision("machine", "start", node)
    assert virtualbox.provision("machine", "ip", node) == address


def test_down_removes_machines_and_networks(virtualbox: VirtualBox) -> None:
    virtualbox.provision("down", "--yes")
    # Vagrant keeps the master of the linked clones, because it belongs to the box.
    machines = virtualbox.manage("list", "vms").splitlines()
    assert [line.split("_")[0] for line in machines] == ['"debian']
    assert virtualbox.manage("list", "hostonlyifs") == ""


def test_up_resizes_the_disk(virtualbox: VirtualBox, box: Path) -> None:
    up = ("up", "--nodes", "1", "--no-install", *MACHINE, "--image", str(box))
    virtualbox.provision(*up, "--disk", "20")
    node = f"{virtualbox.cluster}-node-1"
    description = virtualbox.manage("showvminfo", node, "--machinereadable")
    disk = description.split('SATA Controller-ImageUUID-0-0="')[1].split('"')[0]
    media = virtualbox.manage("list", "hdds").split("\n\n")
    attached = next(medium for medium in media if disk in medium)
    assert "Capacity:       20480 MBytes" in attached

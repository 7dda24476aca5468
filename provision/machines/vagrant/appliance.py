"""Export disks as an appliance, which is the content of a box for VirtualBox.

See https://developer.hashicorp.com/vagrant/docs/providers/virtualbox/boxes
"""

import contextlib
import uuid
from collections.abc import Callable, Sequence
from pathlib import Path

from provision.machines.vagrant import leftovers, programs

Run = Callable[[list[str]], None]

MAC_ADDRESS = "080027B0C5E1"

_MANAGE = "VBoxManage"
_ID_FILE = "machine-id"

# Per architecture: the options of createvm and of modifyvm, and the type of the disk controller.
_HARDWARE = {
    "amd64": (["--ostype", "Debian_64"], ["--ioapic", "on"], "sata"),
    "arm64": (
        ["--platform-architecture", "arm", "--ostype", "Debian_arm64"],
        ["--firmware", "efi", "--graphicscontroller", "qemuramfb"],
        "virtio",
    ),
}


def export(
    name: str, disks: Sequence[Path], content: Path, work: Path, architecture: str, run: Run
) -> None:
    """Write box.ovf and its disks through a temporary machine.

    Parameters:
        disks: VDI files, which are deleted with the machine. The machine boots from the first one.
        content: the folder to write to.
        work: an empty folder for the machine.
    """
    platform, settings, controller = _HARDWARE[architecture]
    machine = str(uuid.uuid4())
    (work / _ID_FILE).write_text(machine, encoding="ascii")
    place = ["--name", name, "--uuid", machine, "--basefolder", str(work)]
    try:
        run([_MANAGE, "createvm", *place, *platform, "--register"])
        size = ["--memory", "1024", "--cpus", "1", "--rtcuseutc", "on"]
        network = ["--nic1", "nat", "--nictype1", "virtio", "--macaddress1", MAC_ADDRESS]
        run([_MANAGE, "modifyvm", machine, *size, *network, *settings])
        bus = ["--name", controller.upper(), "--add", controller, "--portcount", "2"]
        run([_MANAGE, "storagectl", machine, *bus])
        for port, disk in enumerate(disks):
            slot = ["--storagectl", controller.upper(), "--port", str(port), "--type", "hdd"]
            run([_MANAGE, "storageattach", machine, *slot, "--medium", str(disk)])
        run([_MANAGE, "export", machine, "--output", str(content / "box.ovf")])
    finally:
        unregister(work)


def unregister(work: Path) -> None:
    """Remove the temporary machine and the disks in a folder from VirtualBox's registry."""
    with contextlib.suppress(FileNotFoundError):
        machine = (work / _ID_FILE).read_text(encoding="ascii")
        programs.run([_MANAGE, "unregistervm", machine, "--delete"])
        (work / _ID_FILE).unlink()
    leftovers.close_disks(work)

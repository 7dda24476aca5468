"""Write the files in a Vagrant box: boot sectors, disks in the providers' formats, the archive."""

import gzip
import json
import struct
import tarfile
from collections.abc import Callable, Mapping
from pathlib import Path

from provision.errors import MachineError
from provision.machines.vagrant import appliance

SECTOR = 512
FIRST_SECTOR = 2048
"""Start of the only partition in sectors. The boot loader is in the gap before it."""

_BOOT_CODE = 440
_LINUX = 0x83

Run = Callable[[list[str]], None]

_VAGRANTFILE = """\
Vagrant.configure("2") do |config|
  config.vm.synced_folder ".", "/vagrant", disabled: true
end
"""


def write_boot_sectors(disk: Path, boot: bytes, core: bytes, sectors: int) -> None:
    """Write GRUB and a partition table to a disk image, as grub-install would.

    GRUB's boot.img loads the code that starts at sector 1, and core.img from grub-mkimage contains
    its own length. Copying both files is therefore enough. See
    https://www.gnu.org/software/grub/manual/grub/html_node/Images.html

    Parameters:
        boot: content of boot.img, one sector.
        core: content of core.img.
        sectors: size of the whole disk in sectors.

    Raises:
        MachineError: core.img is too large for the gap before the partition.
    """
    available = (FIRST_SECTOR - 1) * SECTOR
    if len(core) > available:
        raise MachineError(f"GRUB's core.img has {len(core)} bytes, but only {available} bytes fit")
    # Status, first cylinder/head/sector, type, last cylinder/head/sector, start, length. The disk
    # is too large for the fields with cylinders, so they have their highest values.
    entry = struct.pack(
        "<B3sB3sII",
        0x80,
        b"\xfe\xff\xff",
        _LINUX,
        b"\xfe\xff\xff",
        FIRST_SECTOR,
        sectors - FIRST_SECTOR,
    )
    record = boot[:_BOOT_CODE].ljust(446, b"\0") + entry.ljust(64, b"\0") + b"\x55\xaa"
    with disk.open("r+b") as file:
        file.write(record)
        file.write(core)


def installed_versions(status: str) -> Mapping[str, str]:
    """Return the version of each package in dpkg's status file."""
    versions = {}
    for stanza in status.split("\n\n"):
        fields = dict(
            line.split(": ", 1) for line in stanza.splitlines() if ": " in line and line[0] != " "
        )
        if "Package" in fields and "Version" in fields:
            versions[fields["Package"]] = fields["Version"]
    return versions


def libvirt_content(content: Path, disk: Path, size: int, run: Run) -> None:
    """Create a qcow2 disk and the metadata that vagrant-libvirt needs.

    See https://vagrant-libvirt.github.io/vagrant-libvirt/boxes.html
    """
    run(["qemu-img", "convert", "-f", "raw", "-O", "qcow2", str(disk), str(content / "box.img")])
    metadata = {"provider": "libvirt", "format": "qcow2", "virtual_size": size}
    (content / "metadata.json").write_text(json.dumps(metadata) + "\n")
    (content / "Vagrantfile").write_text(_VAGRANTFILE)


def virtualbox_content(content: Path, disk: Path, work: Path, run: Run) -> None:
    """Export the disk as an appliance, and create the metadata that Vagrant needs."""
    vdi = work / "disk.vdi"
    run(["VBoxManage", "convertfromraw", str(disk), str(vdi), "--format", "VDI"])
    appliance.export(f"provision-box-{work.name.lstrip('.')}", [vdi], content, work, "amd64", run)
    mac = appliance.MAC_ADDRESS
    (content / "metadata.json").write_text(json.dumps({"provider": "virtualbox"}) + "\n")
    vagrantfile = _VAGRANTFILE.replace("\nend", f'\n  config.vm.base_mac = "{mac}"\nend')
    (content / "Vagrantfile").write_text(vagrantfile)


def pack(content: Path, archive: Path, epoch: int) -> None:
    """Create the box, a compressed tar that depends only on the files' content.

    Parameters:
        epoch: modification time of all members, in seconds since 1970.
    """

    def normalize(member: tarfile.TarInfo) -> tarfile.TarInfo:
        member.uid = member.gid = 0
        member.uname = member.gname = ""
        member.mtime, member.mode = epoch, 0o644
        return member

    with (
        archive.open("wb") as raw,
        gzip.GzipFile("", "wb", compresslevel=3, fileobj=raw, mtime=epoch) as compressed,
        tarfile.open(fileobj=compressed, mode="w") as tar,
    ):
        for path in sorted(content.iterdir()):
            tar.add(path, arcname=path.name, filter=normalize)

"""Turn a cloud image into a Vagrant box, without root and without changing the image.

The box has a second, small disk from which cloud-init creates the user `vagrant` at the first
boot. So it behaves like any other box, also without provision. See
https://cloudinit.readthedocs.io/en/latest/reference/datasources/nocloud.html
"""

import io
import json
import shutil
import struct
import tarfile
from pathlib import Path

lazy import pycdlib

from provision.errors import UsageError
from provision.machines.vagrant import appliance, programs
from provision.machines.vagrant.image import Image, architecture
from provision.resources import resource

DISK = 20
"""Default disk size in GiB. Cloud images have almost no free space, and grow at the first boot."""

_QCOW = b"QFI\xfb"
_CONVERSION_TIMEOUT = 3600

_VAGRANTFILE = """\
Vagrant.configure("2") do |config|
  config.vm.synced_folder ".", "/vagrant", disabled: true
  config.vm.provider "{provider}" do |provider|
{settings}
  end
end
"""
# Debian's images panic if they have to grow their partition and have no serial port.
_VIRTUALBOX = """\
    provider.default_nic_type = "virtio"
    provider.customize ["modifyvm", :id, "--uart1", "0x3F8", "4", "--uartmode1", "file", File::NULL]
"""
_LIBVIRT = {
    "amd64": "",
    "arm64": """
    provider.machine_type = "virt"
    provider.cpu_mode = "host-passthrough"
    provider.features = ["acpi"]
    provider.inputs = []
    provider.loader = Dir["/usr/share/{qemu-efi-aarch64,edk2/aarch64}/QEMU_EFI.fd"].first""",
}


def build(image: Image, file: Path, provider: str, work: Path) -> Path:
    """Create a box, and return its path.

    Parameters:
        file: the image's file on this machine.
        work: an empty folder.

    Raises:
        UsageError: the file is not a cloud image.
        MachineError: the provider's programs cannot convert it.
    """
    disk_format, size = inspect(image, file)
    content, seed = work / "content", work / "seed.raw"
    content.mkdir()
    write_seed(seed)
    metadata: dict[str, object] = {"provider": provider}
    if provider == "virtualbox":
        disks = [_vdi(file, disk_format, work / "disk.vdi"), _vdi(seed, "raw", work / "seed.vdi")]
        if size < DISK << 30:
            _run(["VBoxManage", "modifymedium", str(disks[0]), "--resizebyte", str(DISK << 30)])
        name = image.box.replace("/", "-")
        appliance.export(name, disks, content, work, architecture(), _run)
        settings = _VIRTUALBOX.rstrip()
    else:
        convert = ["qemu-img", "convert", "-O", "qcow2", "-f"]
        _run([*convert, disk_format, str(file), str(content / "disk.qcow2")])
        _run([*convert, "raw", str(seed), str(content / "seed.qcow2")])
        metadata["disks"] = [{"path": "disk.qcow2"}, {"path": "seed.qcow2"}]
        settings = f"    provider.machine_virtual_size = {DISK}{_LIBVIRT[architecture()]}"
    (content / "metadata.json").write_text(json.dumps(metadata) + "\n")
    (content / "Vagrantfile").write_text(_VAGRANTFILE.format(provider=provider, settings=settings))
    with tarfile.open(work / "cloud.box", "w") as archive:
        for path in sorted(content.iterdir()):
            archive.add(path, path.name)
            path.unlink()
    return work / "cloud.box"


def inspect(image: Image, file: Path) -> tuple[str, int]:
    """Return a disk's format, ``qcow2`` or ``raw``, and its size in bytes.

    Raises:
        UsageError: the file is not a complete disk.
    """
    with file.open("rb") as disk:
        header = disk.read(512).ljust(512, b"\0")
    if header.startswith(_QCOW):
        # https://www.qemu.org/docs/master/interop/qcow2.html
        version, backing_file, size, features = struct.unpack_from(">4xIQ8xQ40xQ", header)
        has_data_file = version > 2 and features & 4
        if backing_file or has_data_file:
            # The conversion would copy that file of this machine into the box.
            raise UsageError(
                f"the image {image} depends on another file",
                hint="run `qemu-img convert -O qcow2 IMAGE NEW.qcow2` if you trust it",
            )
        return "qcow2", size
    if header.endswith(b"\x55\xaa"):
        return "raw", file.stat().st_size
    raise UsageError(
        f"the image {image} is neither a qcow2 file nor a raw disk with a partition table",
        hint="check that --image names the disk itself, and not an archive or a web page",
    )


def write_seed(path: Path) -> None:
    """Write the disk that cloud-init reads its configuration from."""
    user = {
        "name": "vagrant",
        "shell": "/bin/bash",
        "sudo": "ALL=(ALL) NOPASSWD:ALL",
        # Everyone knows its private key. Vagrant or provision replaces it at the first login.
        "ssh_authorized_keys": [resource("images", "box", "vagrant.pub").read_text().strip()],
    }
    settings = {
        "users": [user],
        "locale": "C.UTF-8",  # generating the default, en_US, fails on images without a locale
        "preserve_hostname": True,  # Vagrant sets it
        "ssh_genkeytypes": ["ed25519", "ecdsa"],
    }
    files = {
        "meta-data": "instance-id: vagrant\n",
        "user-data": f"#cloud-config\n{json.dumps(settings, indent=2)}\n",
    }
    seed = pycdlib.PyCdlib()
    seed.new(vol_ident="cidata", joliet=3)
    for name, text in files.items():
        short_name = f"/{name.replace('-', '').upper()}.;1"
        seed.add_fp(io.BytesIO(text.encode()), len(text), short_name, joliet_path=f"/{name}")
    with path.open("wb") as file:
        seed.write_fp(file)
        file.truncate(1 << 20)  # the block size of VirtualBox's disks
    seed.close()


def _vdi(source: Path, disk_format: str, target: Path) -> Path:
    if disk_format == "raw":
        _run(["VBoxManage", "convertfromraw", str(source), str(target), "--format", "VDI"])
    else:
        # VirtualBox registers the source and opens it for writing, so it gets a copy.
        copy = shutil.copyfile(source, target.with_suffix(".qcow2"))
        _run(["VBoxManage", "clonemedium", "disk", str(copy), str(target), "--format", "VDI"])
    return target


def _run(command: list[str]) -> None:
    programs.run_checked(command, timeout=_CONVERSION_TIMEOUT)

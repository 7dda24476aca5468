"""Build a Vagrant box from the packages of Debian or Ubuntu.

mmdebstrap builds the root file system from images/box, and mke2fs creates its disk image. The boot
loader is written to the sectors that the BIOS reads, so no loop device or mount is needed. See
https://developer.hashicorp.com/vagrant/docs/boxes/format
"""

import hashlib
import json
import os
import platform
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from provision import processes
from provision.errors import MachineError, UsageError
from provision.machines import ubuntu_sources
from provision.machines.debian_sources import Mirror, host_mirror
from provision.machines.driver import Progress
from provision.machines.mmdebstrap import CLEANUP_TIMEOUT
from provision.machines.proxies import apt_options, with_proxies
from provision.machines.recipes import packages, ubuntu_script
from provision.machines.releases import distribution, is_ubuntu
from provision.machines.vagrant import box_files as files
from provision.resources import resource

DEFAULT_DISK = 10
"""Disk size in GiB that the machine sees. The box file contains only used blocks."""

KERNELS = {"libvirt": "linux-image-cloud-amd64", "virtualbox": "linux-image-amd64"}
"""The smaller cloud kernel lacks the drivers for VirtualBox's disks."""
_UBUNTU_KERNEL = "linux-image-virtual"

# Timestamps are clamped to this time, so that the same packages produce the same box.
_EPOCH = "1704067200"
_UUID = "6b0a3c52-4a35-4c3c-9a0e-0d6f1c5c7b10"

_TOOLS = {
    "mmdebstrap": "mmdebstrap",
    "mke2fs": "e2fsprogs",
    "qemu-img": "qemu-utils",
    "VBoxManage": "VirtualBox from virtualbox.org",
}


@dataclass(frozen=True, slots=True)
class Box:
    """The specification of a box.

    Parameters:
        provider: ``libvirt`` or ``virtualbox``.
        release: codename of Debian or Ubuntu.
        disk: size in GiB.
        include: packages in addition to those in images/box.
    """

    provider: str = "libvirt"
    release: str = "bookworm"
    disk: int = DEFAULT_DISK
    include: tuple[str, ...] = ()


def build(box: Box, output: Path, progress: Progress) -> str:
    """Build a box file.

    Parameters:
        output: path of the file, which is replaced atomically.

    Returns:
        The SHA-256 of the root file system's archive. It depends only on the recipe and the
        packages.

    Raises:
        UsageError: a prerequisite is missing or the box is invalid; the hint says what to do.
        MachineError: a step failed; the hint contains the last lines of its output.
    """
    mirror = _check_prerequisites(box)
    output.parent.mkdir(parents=True, exist_ok=True)
    # Work next to the output file, because /tmp may be in memory and too small for a disk.
    with tempfile.TemporaryDirectory(dir=output.parent, prefix=".box-") as name:
        work = Path(name)
        system = f"{distribution(box.release)} {box.release}"
        progress("", f"box: installing {system}, which takes a few minutes")
        _run(mmdebstrap_command(box, resource("images", "box"), mirror, work / "root.tar"))
        root_hash = _sha256(work / "root.tar")
        progress("", "box: creating the disk")
        disk = work / "disk.raw"
        versions = _make_disk(work, disk, box.disk)
        progress("", f"box: packing it for {box.provider}")
        content = work / "content"
        content.mkdir()
        if box.provider == "libvirt":
            files.libvirt_content(content, disk, box.disk, _run)
        else:
            files.virtualbox_content(content, disk, work, _run)
        info = {
            "builder": "provision image box",
            "release": box.release,
            "root_sha256": root_hash,
            "packages": versions,
        }
        (content / "info.json").write_text(json.dumps(info, indent=1, sort_keys=True) + "\n")
        files.pack(content, work / "out.box", int(_EPOCH))
        (work / "out.box").replace(output)
    return root_hash


def _check_prerequisites(box: Box) -> Mirror:
    if platform.machine() not in ("x86_64", "AMD64"):
        raise UsageError(
            f"boxes can only be built on x86-64 machines, not on {platform.machine()}",
            hint="run `provision up --image NAME` to use an existing box",
        )
    if box.provider not in KERNELS:
        raise UsageError(
            f"cannot build a box for the provider {box.provider!r}",
            hint=f"use one of: {', '.join(KERNELS)}",
        )
    if box.disk < 3:
        raise UsageError(f"a disk of {box.disk} GiB is too small", hint="use 3 GiB or more")
    tools = ["mmdebstrap", "mke2fs"]
    tools.append("qemu-img" if box.provider == "libvirt" else "VBoxManage")
    if os.geteuid() != 0:
        tools.append("fakeroot")
    missing_tools = [tool for tool in tools if shutil.which(tool, path=_path()) is None]
    if missing_tools:
        raise UsageError(
            f"building a {box.provider} box needs {', '.join(missing_tools)}",
            hint="install " + ", ".join(_TOOLS.get(tool, tool) for tool in missing_tools),
        )
    if is_ubuntu(box.release):
        return _ubuntu_mirror(box.release)
    mirror = host_mirror(box.release)
    if mirror is None:
        raise UsageError(
            "cannot build a box: apt on this machine has no Debian mirror",
            hint="add a mirror to /etc/apt/sources.list.d",
        )
    return mirror


def _ubuntu_mirror(release: str) -> Mirror:
    mirror = ubuntu_sources.host_mirror(release)
    if mirror is None:
        raise UsageError(
            f"cannot build a box: apt on this machine has no mirror of Ubuntu {release}",
            hint=f"{ubuntu_sources.SET_MIRROR}, or run `provision image prepare {release}` to "
            "create a box from Ubuntu's cloud image",
        )
    if mirror.keyring is None:
        raise UsageError(
            "cannot build a box: this machine lacks the keys of Ubuntu's archive",
            hint=ubuntu_sources.INSTALL_KEYRING,
        )
    return mirror


def mmdebstrap_command(box: Box, recipe: Path, mirror: Mirror, archive: Path) -> list[str]:
    """Return the command that writes the box's root file system as a tar."""
    kernel, preparations = KERNELS[box.provider], []
    if is_ubuntu(box.release):
        kernel = _UBUNTU_KERNEL
        preparations = [f'--customize-hook=chroot "$1" sh -c {shlex.quote(ubuntu_script("box"))}']
    included = [*packages(recipe, box.release), kernel, *box.include]
    key, setup = recipe / "vagrant.pub", recipe / "setup.sh"
    command = [
        "mmdebstrap",
        "--variant=minbase",
        "--format=tar",
        f"--include={','.join(included)}",
        *preparations,
        '--customize-hook=mkdir "$1/tmp/box"',
        f"--customize-hook=copy-in {shlex.quote(str(key))} /tmp/box",
        f'--customize-hook=chroot "$1" sh -s < {shlex.quote(str(setup))}',
        *(f"--aptopt={option}" for option in apt_options()),
    ]
    command += mirror.mmdebstrap_options
    return [*command, box.release, str(archive), *mirror.lines]


def _make_disk(work: Path, disk: Path, size: int) -> Mapping[str, str]:
    """Create a bootable disk from the root file system's archive.

    Returns:
        The installed packages and their versions.
    """
    root = work / "root"
    root.mkdir()
    sectors = size * (1 << 21)
    blocks = (sectors - files.FIRST_SECTOR) // 8
    unpack = f"tar -xf {shlex.quote(str(work / 'root.tar'))} -C {shlex.quote(str(root))} "
    unpack += "--numeric-owner --xattrs --xattrs-include='*'"
    create = shlex.join(mke2fs_command(root, disk, blocks))
    # Use one shell, because files keep their owners only within one fakeroot session.
    script = f"umask 022; {unpack} && {create}"
    with disk.open("wb") as file:
        file.truncate(sectors * files.SECTOR)
    _run([*([] if os.geteuid() == 0 else ["fakeroot"]), "sh", "-c", script])
    boot = root / "boot" / "grub"
    files.write_boot_sectors(
        disk, (boot / "boot.img").read_bytes(), (boot / "core.img").read_bytes(), sectors
    )
    status = (root / "var/lib/dpkg/status").read_text(encoding="utf-8", errors="replace")
    return files.installed_versions(status)


def mke2fs_command(root: Path, disk: Path, blocks: int) -> list[str]:
    """Return the command that creates the file system, with features that GRUB supports."""
    features = (
        "none,has_journal,ext_attr,resize_inode,dir_index,filetype,extent,64bit,flex_bg,"
        "sparse_super,large_file,huge_file,dir_nlink,extra_isize,metadata_csum"
    )
    offset = files.FIRST_SECTOR * files.SECTOR
    return [
        "mke2fs",
        "-q",
        "-F",
        *("-t", "ext4", "-b", "4096", "-O", features, "-L", "root", "-U", _UUID),
        *("-E", f"offset={offset},hash_seed={_UUID},lazy_itable_init=0,lazy_journal_init=0"),
        *("-d", str(root), str(disk), str(blocks)),
    ]


def _path() -> str:
    """Return a PATH that contains mke2fs, which is not on the PATH of ordinary users."""
    return os.pathsep.join([os.environ.get("PATH", os.defpath), "/usr/sbin", "/sbin"])


def _run(command: list[str]) -> None:
    """Run one step of the build.

    Raises:
        MachineError: the step failed; the hint contains the last lines of its output.
    """
    environment = {
        **with_proxies(),
        "PATH": _path(),
        "LC_ALL": "C.UTF-8",
        "SOURCE_DATE_EPOCH": os.environ.get("SOURCE_DATE_EPOCH", _EPOCH),
        "E2FSPROGS_FAKE_TIME": _EPOCH,
    }
    completed = processes.run(
        command,
        env=environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        mode="background",  # if it fails, mmdebstrap sends signals to its whole process group
        grace=CLEANUP_TIMEOUT,
    )
    if completed.returncode:
        last_lines = "\n".join(completed.stdout.splitlines()[-12:])
        raise MachineError(
            f"{command[0]} failed with exit code {completed.returncode} while building the box",
            hint=last_lines,
        )


def _sha256(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()

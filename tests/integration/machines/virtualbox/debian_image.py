"""Build a disk image that resembles Debian's `generic` cloud image, and serve it as Debian does.

Test machines cannot download Debian's images. This one has their partitions, their size, their
format, and the packages that take part in the first boot, as config_space/12 and
src/debian_cloud_images in Debian's repository debian-cloud-images define them. GRUB's
configuration is the one that update-grub writes with the settings of the package grub-cloud-amd64.
The image lacks the boot loader for EFI and the tools for people. Its additional kernel options and
its small initial RAM disk are for emulated CPUs.
"""

import contextlib
import functools
import hashlib
import http.server
import os
import shlex
import struct
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path

from provision.machines.debian_sources import host_mirror
from provision.machines.filelock import file_lock
from provision.machines.mmdebstrap import in_own_group
from provision.machines.places import cache_directory
from provision.machines.proxies import apt_options, with_proxies
from tests.integration.online.downloads import skip_if_unusable

NAME = "debian-12-generic-amd64.qcow2"

PACKAGES = """
    apparmor ca-certificates cloud-guest-utils cloud-init cloud-initramfs-growroot curl dbus
    e2fsprogs fdisk grub-cloud-amd64 init iproute2 iptables kmod libpam-systemd
    linux-image-amd64 netbase netplan.io openssh-server procps sudo systemd-resolved
    systemd-timesyncd tcpdump udev zstd
""".split()  # noqa: SIM905

ROOT = "6b0a3c52-4a35-4c3c-9a0e-0d6f1c5c7b11"
FILE_SYSTEM = "6b0a3c52-4a35-4c3c-9a0e-0d6f1c5c7b12"
SECTORS, CORE_SECTOR, ROOT_SECTOR = 3 << 21, 2048, 262144
ROOT_SECTORS = SECTORS - ROOT_SECTOR - 2048
PARTITIONS = f"""\
label: gpt
disk1: start={ROOT_SECTOR}, size={ROOT_SECTORS}, uuid={ROOT}
disk14: start={CORE_SECTOR}, size=6144, type=21686148-6449-6E6F-744E-656564454649
disk15: start=8192, size=253952, type=uefi
"""

# This runs before the packages are installed, so that the large initial RAM disk is never built.
BEFORE_PACKAGES = r"""
mkdir -p /etc/initramfs-tools/conf.d
echo MODULES=list > /etc/initramfs-tools/conf.d/small
mkdir -p /usr/share/initramfs-tools/modules.d
printf '%s\n' virtio_pci virtio_blk ahci sd_mod ext4 crc32c \
    > /usr/share/initramfs-tools/modules.d/disks
"""

AFTER_PACKAGES = f"""
set -eu
echo 'PARTUUID={ROOT} / ext4 rw,errors=remount-ro,x-systemd.growfs 0 1' > /etc/fstab
systemctl enable systemd-networkd systemd-resolved
rm -f /etc/ssh/ssh_host_* /var/lib/dbus/machine-id /etc/hostname /usr/sbin/policy-rc.d
: > /etc/machine-id
printf '127.0.0.1\\tlocalhost\\n' > /etc/hosts
ln -sf ../run/systemd/resolve/resolv.conf /etc/resolv.conf
sed -i 's/^update_initramfs=.*/update_initramfs=no/' /etc/initramfs-tools/update-initramfs.conf
echo force-unsafe-io > /etc/dpkg/dpkg.cfg.d/emulated
python3 -m compileall -q /usr/lib/python3 /usr/lib/python3.* > /dev/null || true
"""

# The disk does not exist yet, so a script answers update-grub's questions about it, and the files
# of grub-install are copied.
INSTALL_GRUB = f"""
set -eu
mkdir -p /boot/grub/fonts /etc/default/grub.d
cp -r /usr/lib/grub/i386-pc /boot/grub/
cp /usr/share/grub/unicode.pf2 /boot/grub/fonts/
grub-mkimage --format=i386-pc --prefix='(,gpt1)/boot/grub' --output=/boot/grub/i386-pc/core.img \
    biosdisk part_gpt ext2
cat > /etc/default/grub.d/emulated.cfg <<END
GRUB_CMDLINE_LINUX_DEFAULT="no_timer_check tsc=reliable no5lvl mitigations=off norandmaps \
systemd.default_timeout_start_sec=900"
END
mv /usr/sbin/grub-probe /usr/sbin/grub-probe.real
cat > /usr/sbin/grub-probe <<'END'
#!/bin/sh
case "$*" in
    *fs_uuid*) echo {FILE_SYSTEM} ;;
    *partuuid*) echo {ROOT} ;;
    *partmap*) echo gpt ;;
    *compatibility_hint*) echo hd0,gpt1 ;;
    *=device*|*"-t device"*) echo PARTUUID={ROOT} ;;
    *=fs|*"=fs "*|*"-t fs "*) echo ext2 ;;
esac
END
chmod 0755 /usr/sbin/grub-probe
update-grub
mv /usr/sbin/grub-probe.real /usr/sbin/grub-probe
"""


def run(*command: str, cwd: Path, stdin: str = "") -> None:
    environment = {**with_proxies(), "PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin"}
    result = subprocess.run(
        command,
        cwd=cwd,
        env=environment,
        input=stdin,
        capture_output=True,
        text=True,
        process_group=0,  # if it fails, mmdebstrap sends signals to its whole process group
    )
    assert result.returncode == 0, f"{command[0]}: {result.stdout[-2000:]}{result.stderr[-2000:]}"


def mmdebstrap(release: str, *options: str, cwd: Path, components: str = "main") -> None:
    """Write root.tar with packages from this machine's mirror."""
    mirror = host_mirror(release)
    assert mirror is not None, "apt has no Debian mirror"
    command = [
        *("mmdebstrap", *options, *(f"--aptopt={option}" for option in apt_options())),
        *([f"--keyring={mirror.keyring}"] if mirror.keyring else []),
        *(release, "root.tar"),
        *(line.removesuffix("main") + components for line in mirror.lines),
    ]
    try:
        run(*in_own_group(command), cwd=cwd)
    except AssertionError as error:
        skip_if_unusable(release, str(error))
        raise


@contextlib.contextmanager
def work_folder(result: Path) -> Iterator[Path]:
    """Yield a temporary folder next to a cached result, which only one process builds at a time."""
    result.parent.mkdir(parents=True, exist_ok=True)
    with (
        file_lock(result.with_suffix(".lock"), lambda _pid: None),
        tempfile.TemporaryDirectory(dir=result.parent) as name,
    ):
        yield Path(name)


def image(release: str = "bookworm") -> Path:
    """Return the image of a release. Build it if this file has changed."""
    recipe = hashlib.sha256(Path(__file__).read_bytes()).hexdigest()[:12]
    path = cache_directory() / "tests" / f"debian-{release}-{recipe}.qcow2"
    with work_folder(path) as work:
        if not path.exists():
            build(release, work)
            for other_image in path.parent.glob("debian-*.qcow2"):
                if not other_image.stem.endswith(recipe):
                    other_image.unlink()
            (work / NAME).rename(path)
    return path


def build(release: str, work: Path) -> None:
    mmdebstrap(
        release,
        *("--variant=minbase", f"--include={','.join(PACKAGES)}"),
        f'--essential-hook=chroot "$1" sh -c {shlex.quote(BEFORE_PACKAGES)}',
        f'--customize-hook=chroot "$1" sh -c {shlex.quote(AFTER_PACKAGES)}',
        f'--customize-hook=chroot "$1" sh -c {shlex.quote(INSTALL_GRUB)}',
        cwd=work,
    )
    with (work / "disk").open("wb") as disk:
        disk.truncate(SECTORS * 512)
    run("sfdisk", "--quiet", "disk", cwd=work, stdin=PARTITIONS)
    script = (
        "umask 022; mkdir root && tar -xf root.tar -C root --numeric-owner && "
        "mke2fs -q -F -t ext4 -b 4096 -O ^metadata_csum_seed,^orphan_file "
        f"-U {FILE_SYSTEM} -E offset={ROOT_SECTOR * 512} -d root disk {ROOT_SECTORS // 8}"
    )
    run(*(["fakeroot"] if os.geteuid() else []), "sh", "-c", script, cwd=work)
    write_boot_loader(work / "disk", work / "root" / "boot" / "grub" / "i386-pc")
    run("qemu-img", "convert", "-O", "qcow2", "-c", "-o", "compat=1.1", "disk", NAME, cwd=work)


def write_boot_loader(disk: Path, grub: Path) -> None:
    """Write core.img to the BIOS boot partition. Each stage stores the sector of the next one."""
    boot, core = (bytearray((grub / name).read_bytes()) for name in ("boot.img", "core.img"))
    struct.pack_into("<Q", boot, 0x5C, CORE_SECTOR)
    struct.pack_into("<Q", core, 0x1F4, CORE_SECTOR + 1)
    with disk.open("r+b") as file:
        file.write(boot[:440])
        file.seek(CORE_SECTOR * 512)
        file.write(core)


def publish(folder: Path) -> None:
    """Put the image and its checksum into a mirror's folder. Building the image takes minutes."""
    latest = folder / "bookworm" / "latest"
    latest.mkdir(parents=True)
    (latest / NAME).symlink_to(image())
    with (latest / NAME).open("rb") as file:
        digest = hashlib.file_digest(file, "sha512").hexdigest()
    (latest / "SHA512SUMS").write_text(f"{digest}  {NAME}\n")


@contextlib.contextmanager
def mirror(folder: Path) -> Iterator[str]:
    """Serve a folder on the loopback interface, and yield its URL."""
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=str(folder))
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()

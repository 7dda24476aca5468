"""Run `make demo` on a plain Debian machine as an ordinary user.

    python -m tests.ordinary_machine

The machine is a QEMU VM made from Debian packages: systemd, cgroup v2, Debian's kernel, and a user
with sudo who is in no other group. The checkout's last commit is cloned in it.
"""

from __future__ import annotations

import os
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import click

from provision.machines.debian_sources import host_mirror
from provision.machines.proxies import apt_options
from provision.machines.vagrant.provider import kvm_works

PACKAGES = (
    "linux-image-amd64,systemd-sysv,systemd-resolved,udev,dbus,openssh-server,sudo,git,make,python3,"
    "iproute2,ca-certificates"
)
USER = "user"

# An emulated machine is slow. Its kernel must tolerate late timers, and systemd has to wait longer
# for services.
KERNEL_ARGUMENTS = "root=/dev/vda rw console=ttyS0 net.ifnames=0"
EMULATED_ARGUMENTS = (
    "no_timer_check tsc=reliable no5lvl mitigations=off systemd.default_timeout_start_sec=900"
)

SETUP = f"""
set -eu
useradd --create-home --shell /bin/bash --groups sudo {USER}
install -d -m 0700 -o {USER} -g {USER} /home/{USER}/.ssh
install -m 0600 -o {USER} -g {USER} /tmp/key.pub /home/{USER}/.ssh/authorized_keys
rm /tmp/key.pub
echo '%sudo ALL=(ALL:ALL) NOPASSWD: ALL' >/etc/sudoers.d/unattended
printf '[Match]\\nName=eth0\\n[Network]\\nDHCP=ipv4\\n' >/etc/systemd/network/eth0.network
systemctl enable systemd-networkd systemd-resolved ssh
echo ordinary >/etc/hostname
printf '127.0.0.1 localhost\\n127.0.1.1 ordinary\\n' >/etc/hosts
update-ca-certificates
"""

PRINT_FACTS = """
. /etc/os-release
echo "$PRETTY_NAME, kernel $(uname -r), $(stat -f -c %T /sys/fs/cgroup), $(python3 --version)"
id
"""

FIND_FOREIGN_FILE = f"find ~ ! -user {USER} -print -quit"


@dataclass(frozen=True)
class Guest:
    """A running VM.

    Parameters:
        folder: the folder with the SSH key and the console log.
        port: the local port that is forwarded to the VM's SSH server.
    """

    folder: Path
    port: int

    def command(self, script: str) -> list[str]:
        """Return the ssh command that runs a shell script as the ordinary user."""
        options = {
            "IdentityFile": str(self.folder / "key"),
            "UserKnownHostsFile": "/dev/null",
            "StrictHostKeyChecking": "no",
            "LogLevel": "ERROR",
            "ConnectTimeout": "20",
            "ServerAliveInterval": "60",
            "ServerAliveCountMax": "30",  # an emulated machine can pause for a long time
        }
        settings = [word for key, value in options.items() for word in ("-o", f"{key}={value}")]
        return ["ssh", *settings, "-p", str(self.port), f"{USER}@127.0.0.1", script]

    def run(self, script: str) -> str:
        """Run a shell script, show its output with the elapsed time, and return the output.

        Raises:
            ClickException: the script failed.
        """
        started = time.monotonic()
        click.secho(f"$ {script.strip()}", bold=True)
        lines = []
        with subprocess.Popen(
            self.command(script),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        ) as process:
            assert process.stdout is not None
            for line in process.stdout:
                lines.append(line)
                click.echo(f"[{format_duration(time.monotonic() - started)}] {line}", nl=False)
        if process.returncode:
            raise click.ClickException(f"exit code {process.returncode}: {script.strip()}")
        return "".join(lines)


def format_duration(seconds: float) -> str:
    """Format a duration as minutes and seconds."""
    return f"{int(seconds) // 60:02}:{int(seconds) % 60:02}"


def run_as_root(*command: str) -> None:
    """Run a command as root."""
    subprocess.run([*(["sudo"] if os.geteuid() else []), *command], check=True)


def make_disk(folder: Path, release: str) -> None:
    """Create a disk image with a Debian root file system, and copy its kernel next to it."""
    mirror = host_mirror(release)
    if mirror is None:
        raise click.ClickException("this machine's apt sources contain no Debian mirror")
    root, disk = folder / "root", folder / "disk.img"
    subprocess.run(
        ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key"], check=True
    )
    # Networks that inspect TLS need their own certificate authority and pip settings.
    copies = [("/usr/local/share/ca-certificates", "/usr/local/share"), ("/etc/pip.conf", "/etc")]
    run_as_root(
        "mmdebstrap",
        "--variant=minbase",
        f"--include={PACKAGES}",
        *(f"--aptopt={option}" for option in apt_options()),
        *([f"--keyring={mirror.keyring}"] if mirror.keyring else []),
        *(f"--customize-hook=copy-in {src} {dst}" for src, dst in copies if Path(src).exists()),
        f"--customize-hook=upload {shlex.quote(str(folder / 'key.pub'))} /tmp/key.pub",
        f'--customize-hook=chroot "$1" sh -c {shlex.quote(SETUP)}',
        release,
        str(root),
        *mirror.lines,
    )
    for name in ("vmlinuz", "initrd.img"):
        run_as_root("install", "-m", "0644", str(root / name), str(folder / name))
    run_as_root("mke2fs", "-q", "-t", "ext4", "-d", str(root), str(disk), "24G")
    run_as_root("rm", "-rf", str(root))
    run_as_root("chown", str(os.geteuid()), str(disk))


@contextmanager
def boot(folder: Path, memory: int) -> Iterator[Guest]:
    """Run the VM until the block ends."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    kvm = kvm_works()
    click.echo(f"booting with {'KVM' if kvm else 'emulation (expect an hour)'}, {memory} MiB")
    command = [
        "qemu-system-x86_64",
        *("-accel", "kvm" if kvm else "tcg,thread=multi", "-cpu", "max", "-smp", "2"),
        *("-m", str(memory), "-display", "none", "-serial", f"file:{folder / 'console.log'}"),
        *("-kernel", str(folder / "vmlinuz"), "-initrd", str(folder / "initrd.img")),
        *("-append", f"{KERNEL_ARGUMENTS} {'' if kvm else EMULATED_ARGUMENTS}"),
        *("-drive", f"file={folder / 'disk.img'},format=raw,if=virtio,cache=unsafe,discard=unmap"),
        *("-netdev", f"user,id=net,hostfwd=tcp:127.0.0.1:{port}-:22"),
        *("-device", "virtio-net-pci,netdev=net"),
    ]
    guest = Guest(folder, port)
    with subprocess.Popen(command, stdin=subprocess.DEVNULL) as machine:
        try:
            deadline = time.monotonic() + 900
            while subprocess.run(guest.command("true"), capture_output=True).returncode:
                if machine.poll() is not None or time.monotonic() > deadline:
                    console = (folder / "console.log").read_text(errors="replace")[-2000:]
                    raise click.ClickException(f"the VM does not answer SSH:\n{console}")
                time.sleep(2)
            yield guest
        finally:
            machine.terminate()


def clone(guest: Guest) -> None:
    """Clone the last commit of this checkout in the VM."""
    with subprocess.Popen(
        ["git", "bundle", "create", "--quiet", "-", "HEAD"], stdout=subprocess.PIPE
    ) as bundle:
        subprocess.run(guest.command("cat >provision.bundle"), stdin=bundle.stdout, check=True)
    options = "-c init.defaultBranch=main -c advice.detachedHead=false"
    guest.run(f"git {options} clone --quiet provision.bundle provision")


@click.command()
@click.option("--release", default="trixie", show_default=True, help="Debian release codename.")
@click.option("--memory", default=7000, show_default=True, help="VM memory in MiB.")
@click.option(
    "--command", default="make demo", show_default=True, help="Command to run in the clone."
)
def main(release: str, memory: int, command: str) -> None:
    """Run `make demo` on a plain Debian machine as an ordinary user with sudo."""
    tools = ("qemu-system-x86_64", "mmdebstrap")
    if missing_tools := [tool for tool in tools if shutil.which(tool) is None]:
        raise click.ClickException(
            f"{', '.join(missing_tools)} not found; apt-get install qemu-system-x86 mmdebstrap"
        )
    with tempfile.TemporaryDirectory(prefix="ordinary-", dir="/var/tmp") as name:
        folder = Path(name)
        make_disk(folder, release)
        with boot(folder, memory) as guest:
            facts = guest.run(PRINT_FACTS)
            clone(guest)
            started = time.monotonic()
            guest.run(f"cd provision && {command}")
            duration = format_duration(time.monotonic() - started)
            if foreign_file := guest.run(FIND_FOREIGN_FILE):
                raise click.ClickException(f"this file does not belong to {USER}: {foreign_file}")
    click.secho(f"`{command}` passed in {duration} on {facts.splitlines()[0]}", fg="green")


if __name__ == "__main__":
    sys.exit(main())

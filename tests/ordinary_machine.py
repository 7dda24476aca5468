"""Run `make demo` on a plain Debian machine as an ordinary user, on a terminal.

    python -m tests.ordinary_machine

The machine is a QEMU VM made from Debian packages: systemd, cgroup v2, Debian's kernel, AppArmor
with Debian's profiles, and a user with sudo who is in no other group. The checkout's last commit is
cloned in it.

Nodes are privileged there. A play on one of them tries to change the VM, whose state after `down`
has to equal that before `up`. Then a scenario runs on containers. After a failure, the VM keeps
running.
"""

import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import click

from provision.machines.debian_sources import host_mirror
from provision.machines.proxies import apt_options
from provision.machines.vagrant.provider import kvm_works

PACKAGES = (
    "linux-image-amd64,systemd-sysv,systemd-resolved,udev,dbus,openssh-server,sudo,git,make,python3,"
    "iproute2,ca-certificates,apparmor,apparmor-profiles"
)
USER = "user"
KEEP = "keep"  # this file marks the folder of a VM that keeps running

# A panic ends QEMU, so that ssh does not wait half an hour for the VM.
KERNEL_ARGUMENTS = "root=/dev/vda rw console=ttyS0 net.ifnames=0 panic=-1"
# An emulated machine is slow. Its kernel must tolerate late timers, and systemd has to wait longer
# for services. QEMU translates a program again whenever it is loaded at another address.
EMULATED_ARGUMENTS = (
    "no_timer_check tsc=reliable no5lvl mitigations=off norandmaps "
    "systemd.default_timeout_start_sec=900"
)
# Emulated nodes miss deadlines that Docker has built in, such as five seconds for a certificate.
# A kernel that assumes a CPU of 10 GHz has a clock that runs about four times slower.
SLOW_CLOCK = "tsc_early_khz=10000000"
HEAD_START = timedelta(hours=3)  # apt and TLS refuse anything that is newer than the clock

# The kernel patches its scheduler when the first CPU quota is set, and when the last one goes. QEMU
# 7.2 can run half-patched code on the other CPU, which is a panic. So one quota is always set.
SETUP = f"""
set -eu
useradd --create-home --shell /bin/bash --groups sudo {USER}
install -d -m 0700 -o {USER} -g {USER} /home/{USER}/.ssh
install -m 0600 -o {USER} -g {USER} /tmp/key.pub /home/{USER}/.ssh/authorized_keys
rm /tmp/key.pub
echo '%sudo ALL=(ALL:ALL) NOPASSWD: ALL' >/etc/sudoers.d/unattended
printf '[Match]\\nName=eth0\\n[Network]\\nDHCP=ipv4\\n' >/etc/systemd/network/eth0.network
mkdir /etc/systemd/system/systemd-resolved.service.d
printf '[Service]\\nCPUQuota=100%%\\n' >/etc/systemd/system/systemd-resolved.service.d/quota.conf
systemctl enable systemd-networkd systemd-resolved ssh apparmor
echo ordinary >/etc/hostname
printf '127.0.0.1 localhost\\n127.0.1.1 ordinary\\n' >/etc/hosts
update-ca-certificates
"""

PRINT_FACTS = """
. /etc/os-release
echo "$PRETTY_NAME, kernel $(uname -r), $(stat -f -c %T /sys/fs/cgroup), $(python3 --version)"
id
"""

# Debian's kernel turns AppArmor on, but without profiles it confines nothing.
REQUIRE_APPARMOR = """
set -e
systemctl is-active apparmor
sudo grep -c '(enforce)$' /sys/kernel/security/apparmor/profiles
"""

FIND_FOREIGN_FILE = f"find ~ ! -user {USER} -print -quit"

# The Engine creates some firewall chains on first use. The other commands give the host something
# to lose, including values that differ from those that a node's systemd would set.
PREPARE_HOST = """
set -e
sudo docker network rm "$(sudo docker network create first-use)"
echo ':ordinary:E::ordinary::/bin/true:' | sudo tee /proc/sys/fs/binfmt_misc/register
sudo modprobe minix
sudo sysctl kernel.pid_max=99999 kernel.core_pattern=ordinary fs.file-max=999999
"""

# Never run this outside the VM.
HARDENING = """
- hosts: all[0]
  become: true
  tasks:
    - name: Check the usual guard of roles
      assert:
        that: ansible_facts.virtualization_type == 'docker'
    - name: Change the node's own settings
      sysctl: {name: "{{ item }}", value: "4096", sysctl_set: true}
      loop: [net.ipv4.tcp_max_syn_backlog, kernel.msgmax]
    - name: Try to change the host's settings
      shell: "{{ item }}"
      failed_when: false
      loop:
        - sysctl -w vm.swappiness=7 kernel.kptr_restrict=2
        - sysctl -w net.netfilter.nf_conntrack_max=77777
        - echo fs.suid_dumpable=2 >/etc/sysctl.d/hardening.conf; systemctl restart systemd-sysctl
        - echo never >/sys/kernel/mm/transparent_hugepage/enabled
        - echo 64 >/sys/block/vda/queue/read_ahead_kb
        - systemctl restart systemd-binfmt
        - rmmod minix
        - date -s '+1 minute'
        - busybox hwclock -w -l
        - stty -F /dev/ttyS0 1200
        - chmod 0600 /dev/fuse /dev/vda
        - iptables -A INPUT -p tcp --dport 23 -j DROP
        - cd /var/lib/docker; head -c 1M /dev/zero >swap; mkswap swap; swapon swap
      environment: {TZ: EST5}
"""

# The VM may reach no registry, so the platforms use the node image without its entry point.
BUILD_PLATFORM_IMAGE = """
set -e
base=$(sudo docker images --format '{{.Repository}}:{{.Tag}}' provision-node | head -n 1)
container=$(sudo docker create --entrypoint= "$base" sh)
sudo docker commit --change 'ENTRYPOINT ["env"]' "$container" ordinary-platform
sudo docker rm --volumes "$container"
"""

SCENARIO = {
    "molecule.yml": """
driver: {name: docker}
platforms:
  - {name: plain, image: ordinary-platform, pre_build_image: true}
  - {name: booted, image: ordinary-platform, pre_build_image: true, command: /sbin/init,
     systemd: true, tmpfs: [/run]}
""",
    "converge.yml": """
- hosts: all
  tasks:
    - name: Use sudo, whose helper unix_chkpwd can get a profile of the host
      command: sudo -u provision sudo -n true
      changed_when: false
    - name: Start a service
      systemd: {name: cron, state: started}
      when: inventory_hostname == 'booted'
""",
    "verify.yml": """
- hosts: all
  vars:
    profiles: {plain: docker-default (enforce), booted: unconfined}
  tasks:
    - name: Check the container's AppArmor profile
      command: grep -F '{{ profiles[inventory_hostname] }}' /proc/1/attr/current
      changed_when: false
""",
}

DEMO = "make demo"
PRINT_STATE = "sudo python3 ~/host_state.py"
USE_AND_REMOVE_CLUSTER = (
    "cd provision && .venv/bin/provision --cluster swarm play ~/hardening.yml",
    # systemd also changes the kernel during an orderly shutdown.
    "sudo docker stop --time 600 swarm-node-1",
    "cd provision && make down",
)

ESCAPES = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]")


@dataclass(frozen=True)
class Guest:
    """A running VM.

    Parameters:
        folder: the folder with the SSH key and the console log.
        port: the local port that is forwarded to the VM's SSH server.
    """

    folder: Path
    port: int

    def command(self, script: str, *, terminal: bool = False) -> list[str]:
        """Return the ssh command that runs a shell script as the ordinary user."""
        options = {
            "IdentityFile": str(self.folder / "key"),
            "UserKnownHostsFile": "/dev/null",
            "StrictHostKeyChecking": "no",
            "RequestTTY": "force" if terminal else "auto",
            "LogLevel": "ERROR",
            "ConnectTimeout": "20",
            "ServerAliveInterval": "60",
            "ServerAliveCountMax": "30",  # an emulated machine can pause for a long time
        }
        settings = [word for key, value in options.items() for word in ("-o", f"{key}={value}")]
        return ["ssh", *settings, "-p", str(self.port), f"{USER}@127.0.0.1", script]

    def run(self, script: str, *, terminal: bool = False) -> str:
        """Run a shell script, show its output with the elapsed time, and return the output.

        Raises:
            ClickException: the script failed.
        """
        started = time.monotonic()
        click.secho(f"$ {script.strip()}", bold=True)
        setup = "export TERM=xterm; stty cols 120 rows 40; " if terminal else ""
        lines: list[str] = []
        recent_texts: deque[str] = deque(maxlen=20)
        with subprocess.Popen(
            self.command(setup + script, terminal=terminal),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        ) as process:
            assert process.stdout is not None
            for raw_line in process.stdout:
                line = ESCAPES.sub("", raw_line)
                lines.append(line)
                if line != raw_line:  # a live line is redrawn with another spinner and time
                    text = re.sub(r"(?<![\w-])[\d:.]+ ?[ms]?|\W", "", line)
                    if text in recent_texts:
                        continue
                    recent_texts.append(text)
                if not line.strip():
                    continue
                click.echo(f"[{format_duration(time.monotonic() - started)}] {line}", nl=False)
        if process.returncode:
            raise click.ClickException(f"exit code {process.returncode}: {script.strip()}")
        return "".join(lines)

    def write(self, name: str, text: str) -> None:
        """Write a file in the user's home."""
        subprocess.run(self.command(f"cat >{name}"), input=text, text=True, check=True)

    def lines(self, name: str) -> set[str]:
        """Return the lines of a file in the user's home."""
        output = subprocess.check_output(self.command(f"cat {name}"), input="", text=True)
        return set(output.splitlines())

    def hardware_clock_offset(self) -> int:
        """Return by how many hours the VM's hardware clock is ahead of the real time."""
        (seconds,) = self.lines("/sys/class/rtc/rtc0/since_epoch")
        return round((int(seconds) - time.time()) / 3600)


def undocumented_changes(before: set[str], after: set[str]) -> list[str]:
    """Return the differences between two states that docs/reference/drivers.md omits."""
    # A module that was loaded adds settings and devices. A changed value also removes a fact.
    documented = (
        r"\+ (module|device|setting (?!/proc/sys/fs/binfmt))|. setting \S+/max_user_instances"
    )
    changes = [f"- {fact}" for fact in before - after] + [f"+ {fact}" for fact in after - before]
    values = {fact.split()[1]: fact for fact in after if fact.startswith(("setting", "device"))}
    return [
        f"{change} (now: {values[name]})" if (name := change.split()[2]) in values else change
        for change in sorted(changes)
        if not re.match(documented, change)
    ]


def problems_of(guest: Guest, command: str) -> Iterator[str]:
    """Run the command, and yield all problems. Only the demo's cluster is examined and removed."""
    if command == DEMO:
        # The state has to be read after Docker was installed. One login runs both commands, so that
        # the demo starts without the group docker, as it does for a new user.
        guest.write("host_state.py", Path(__file__).with_name("host_state.py").read_text())
        guest.write("prepare.sh", PREPARE_HOST)
        guest.write("hardening.yml", HARDENING)
        offset_before = guest.hardware_clock_offset()
        preparation = f"make prerequisites && sh ~/prepare.sh && {PRINT_STATE} >~/before"
        guest.run(f"cd provision && {preparation} && {command}", terminal=True)
        for script in USE_AND_REMOVE_CLUSTER:
            try:
                guest.run(script)
            except click.ClickException as error:
                yield error.message
        guest.run(f"{PRINT_STATE} >after")
        changes = undocumented_changes(guest.lines("before"), guest.lines("after"))
        if hours := guest.hardware_clock_offset() - offset_before:
            changes.append(f"its hardware clock has moved by {hours} hours")
        yield from (f"the host has changed: {change}" for change in changes)
        try:
            run_scenario(guest)
        except click.ClickException as error:
            yield error.message
    else:
        guest.run(f"cd provision && {command}", terminal=True)
    if foreign_file := guest.run(FIND_FOREIGN_FILE):
        yield f"this file does not belong to {USER}: {foreign_file}"


def run_scenario(guest: Guest) -> None:
    """Test a scenario on a confined container, and on one that runs systemd."""
    guest.run(BUILD_PLATFORM_IMAGE)
    guest.run("mkdir -p role/molecule/default")
    for name, text in SCENARIO.items():
        guest.write(f"role/molecule/default/{name}", text)
    output = guest.run("cd role && ~/provision/.venv/bin/provision test molecule/default")
    if "used the real image" not in output:
        raise click.ClickException("the scenario ran on stand-ins instead of its platforms")


def format_duration(seconds: float) -> str:
    """Format a duration as minutes and seconds."""
    return f"{int(seconds) // 60:02}:{int(seconds) % 60:02}"


def run_as_root(*command: str) -> None:
    """Run a command as root."""
    subprocess.run([*(["sudo"] if os.geteuid() else []), *command], check=True)


def python_hooks() -> list[str]:
    """Return options of mmdebstrap that copy this Python, so that the VM downloads none."""
    if sys.base_prefix == "/usr":
        return []
    name = "python{}.{}".format(*sys.version_info)
    return [
        '--customize-hook=mkdir "$1/opt/python"',
        f"--customize-hook=sync-in {shlex.quote(os.path.realpath(sys.base_prefix))} /opt/python",
        f'--customize-hook=ln -s /opt/python/bin/{name} "$1/usr/local/bin"',
    ]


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
        *mirror.mmdebstrap_options,
        *(f"--customize-hook=copy-in {src} {dst}" for src, dst in copies if Path(src).exists()),
        *python_hooks(),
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
    """Run the VM until the block ends. If the block fails, leave the VM running."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    kvm = kvm_works()
    click.echo(f"booting with {'KVM' if kvm else 'emulation (up to two hours)'}, {memory} MiB")
    arguments = [KERNEL_ARGUMENTS, *([] if kvm else [EMULATED_ARGUMENTS, SLOW_CLOCK])]
    command = [
        "qemu-system-x86_64",
        "-no-reboot",
        *("-accel", "kvm" if kvm else "tcg,thread=multi", "-smp", "2"),
        *("-cpu", "max" if kvm else "qemu64"),  # newer instructions are slower to emulate
        *("-m", str(memory), "-display", "none", "-serial", f"file:{folder / 'console.log'}"),
        *("-kernel", str(folder / "vmlinuz"), "-initrd", str(folder / "initrd.img")),
        *("-append", " ".join(arguments)),
        *([] if kvm else ["-rtc", f"base={datetime.now(UTC) + HEAD_START:%Y-%m-%dT%H:%M:%S}"]),
        *("-drive", f"file={folder / 'disk.img'},format=raw,if=virtio,cache=unsafe,discard=unmap"),
        *("-netdev", f"user,id=net,hostfwd=tcp:127.0.0.1:{port}-:22"),
        *("-device", "virtio-net-pci,netdev=net"),
    ]
    guest = Guest(folder, port)
    log = folder / "qemu.log"
    with log.open("w") as output:
        machine = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True
        )
    try:
        deadline = time.monotonic() + 900
        while subprocess.run(guest.command("true"), input=b"", capture_output=True).returncode:
            if machine.poll() is not None or time.monotonic() > deadline:
                logs = [file.read_text(errors="replace")[-2000:] for file in folder.glob("*.log")]
                raise click.ClickException("\n".join(["the VM does not answer SSH:", *logs]))
            time.sleep(2)
        try:
            yield guest
        except Exception:
            if machine.poll() is not None:
                console = (folder / "console.log").read_text(errors="replace")
                click.echo(f"The VM has stopped. Its console ends with:\n{console[-6000:]}")
                raise
            (folder / KEEP).touch()
            click.echo(f"The VM keeps running. Log in: {shlex.join(guest.command('')[:-1])}")
            click.echo(f"Remove it: kill {machine.pid}; rm -r {folder}")
            raise
    finally:
        if not (folder / KEEP).exists():
            machine.terminate()
            machine.wait()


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
@click.option("--command", default=DEMO, show_default=True, help="Command to run in the clone.")
def main(release: str, memory: int, command: str) -> None:
    """Run `make demo` on a plain Debian machine as an ordinary user with sudo."""
    tools = ("qemu-system-x86_64", "mmdebstrap")
    if missing_tools := [tool for tool in tools if shutil.which(tool) is None]:
        raise click.ClickException(
            f"{', '.join(missing_tools)} not found; apt-get install qemu-system-x86 mmdebstrap"
        )
    folder = Path(tempfile.mkdtemp(prefix="ordinary-", dir="/var/tmp"))
    try:
        make_disk(folder, release)
        with boot(folder, memory) as guest:
            facts = guest.run(PRINT_FACTS)
            guest.run(REQUIRE_APPARMOR)
            clone(guest)
            started = time.monotonic()
            if problems := list(problems_of(guest, command)):
                raise click.ClickException("\n".join(problems))
            duration = format_duration(time.monotonic() - started)
    finally:
        if not (folder / KEEP).exists():
            shutil.rmtree(folder, ignore_errors=True)
    click.secho(f"`{command}` passed in {duration} on {facts.splitlines()[0]}", fg="green")


if __name__ == "__main__":
    sys.exit(main())

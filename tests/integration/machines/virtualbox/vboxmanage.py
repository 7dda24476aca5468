"""VBoxManage for a machine without VirtualBox's kernel module.

The real VBoxManage runs every command, except those that need the module:

- `startvm` boots the machine's own disks under QEMU, with its memory, adapters, forwarded ports
  and serial port. It gets one CPU, because emulated CPUs that wait for each other waste half of
  the host's time. `controlvm` stops it, and `showvminfo` reports its state.
- `controlvm savestate` keeps no memory, so the machine boots when it resumes. `clonevm` gives the
  clone the disks as QEMU has changed them.
- A host-only interface is the bridge of a Docker network, because Docker's firewall rules block the
  traffic on other bridges.
- `list hostinfo` reports hardware virtualization.
- `--version` reports 7.0, the last version that Debian's Vagrant accepts.

Environment:
    VBOX_PROGRAMS: a /usr folder that contains VirtualBox.
    VBOX_USER_HOME: the folder of VirtualBox's registry. This program's files are in it too.
    VBOX_NODE_IMAGE: a Docker image with the command `ip`, which users other than root need.
    VBOX_REAL: commands that the real VBoxManage runs nevertheless, separated by spaces.
    VBOX_KILL_DURING: a pattern for a command during which the test kills this program.
    VBOX_NO_SERVICE: commands that fail once, as they do while VBoxSVC starts or ends.
    VBOX_VERSION: another version to report.

Vagrant starts this program hundreds of times, so it runs with ``python -S`` and can import only the
standard library.
"""

import fcntl
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

HOME = Path(os.environ["VBOX_USER_HOME"])
INTERFACES = HOME / "interfaces"
ADAPTERS = {"virtio": "virtio-net-pci", "82540EM": "e1000", "82545EM": "e1000-82545em"}


def real_command(*arguments: str) -> list[str]:
    """Return a command that runs VBoxManage with its own libraries in place of this machine's."""
    script = 'mount --bind "$VBOX_PROGRAMS" /usr && exec /usr/lib/virtualbox/VBoxManage "$@"'
    user = ["--map-root-user"] if os.geteuid() else []
    return ["unshare", "--mount", *user, "sh", "-c", script, "VBoxManage", *arguments]


def run(*command: str) -> str:
    """Return the output of a command, or fail as it does."""
    result = subprocess.run(command, capture_output=True, text=True)
    if result.returncode:
        sys.stderr.write(result.stderr)
        sys.exit(result.returncode)
    return result.stdout


def real(*arguments: str) -> str:
    return run(*real_command(*arguments))


def as_root(script: str) -> None:
    """Run a script that changes this machine's network."""
    container = ["docker", "run", "--rm", "--network=host", "--cap-add=NET_ADMIN"]
    container += ["--device=/dev/net/tun", "--entrypoint=", os.environ["VBOX_NODE_IMAGE"]]
    run(*(container if os.geteuid() else []), "sh", "-c", script)


class Machine:
    """A registered machine, and the QEMU process that runs it."""

    def __init__(self, key: str) -> None:
        self.folder = HOME / "qemu" / Path(key).name
        if self.process_id():  # Vagrant asks several times per second while it waits
            self.description = (self.folder / "description").read_text()
        else:
            self.description = real("showvminfo", key, "--machinereadable")
        self.settings = dict(re.findall(r'^"?(.+?)"?="?(.*?)"?$', self.description, re.M))
        self.id = self.settings["UUID"]
        self.folder = HOME / "qemu" / self.id
        self.tap = f"vbox{self.id[:8]}"

    def process_id(self) -> int | None:
        """Return the ID of QEMU's process, which holds a lock on its PID file while it runs."""
        try:
            with (self.folder / "pid").open() as file:
                try:
                    fcntl.lockf(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
                except OSError:
                    return int(file.read())
        except FileNotFoundError, ValueError:
            pass
        return None

    def require_stopped(self) -> None:
        if self.process_id():
            sys.exit("VBoxManage: error: The machine is locked (VBOX_E_INVALID_OBJECT_STATE)")

    def start(self) -> None:
        self.require_stopped()
        self.folder.mkdir(parents=True, exist_ok=True)
        (self.folder / "description").write_text(self.description)
        serial = self.settings.get("uartmode1", "")
        run(
            *("qemu-system-x86_64", "-accel", "tcg", "-cpu", "qemu64"),
            *("-nodefaults", "-display", "none", "-daemonize", "-pidfile", f"{self.folder}/pid"),
            *("-m", self.settings["memory"], "-device", "VGA"),
            *(["-serial", serial.replace(",", ":", 1)] if serial.startswith("file,") else []),
            *self.disk_options(),
            *self.network_options(),
        )

    def disk_options(self) -> list[str]:
        """Copy the disks at the first start, because QEMU cannot read those of a linked clone."""
        assert self.settings["storagecontrollertype0"] == "IntelAhci"
        options = ["-device", "ahci,id=sata"]
        for port, medium in re.findall(r'ImageUUID-(\d+)-0"="(.+)"', self.description):
            disk = self.folder / f"{port}.vdi"
            if not disk.exists():
                real("clonemedium", "disk", medium, str(disk), "--format", "VDI")
                real("closemedium", "disk", str(disk))
            options += ["-drive", f"if=none,id=disk{port},format=vdi,cache=unsafe,file={disk}"]
            options += ["-device", f"ide-hd,bus=sata.{port},drive=disk{port},bootindex={port}"]
        return options

    def network_options(self) -> list[str]:
        rules = re.findall(
            r'^Forwarding\(\d+\)=".*?,(tcp),(.*),(\d+),,(\d+)"', self.description, re.M
        )
        forwarding = "".join(",hostfwd={}:{}:{}-:{}".format(*rule) for rule in rules)
        back_ends = {
            "nat": f"user{forwarding}",
            "hostonly": f"tap,ifname={self.tap},script=no,downscript=no",
        }
        options = []
        for slot, kind in re.findall(r'^nic(\d+)="(nat|hostonly)"', self.description, re.M):
            if kind == "hostonly":
                as_root(
                    f"ip tuntap add {self.tap} mode tap user {os.geteuid()}; "
                    f"ip link set {self.tap} up master {self.settings[f'hostonlyadapter{slot}']}"
                )
            mac = bytes.fromhex(self.settings[f"macaddress{slot}"]).hex(":")
            adapter = ADAPTERS[self.settings[f"nictype{slot}"]]
            options += ["-netdev", f"{back_ends[kind]},id=net{slot}"]
            options += ["-device", f"{adapter},netdev=net{slot},mac={mac},romfile="]
        return options

    def power_off(self) -> None:
        if (process_id := self.process_id()) is None:
            sys.exit("VBoxManage: error: Machine is not currently running")
        os.kill(process_id, signal.SIGTERM)
        while self.process_id():
            time.sleep(0.05)

    def clone(self, arguments: list[str]) -> None:
        """Clone the machine into a folder, with the changes of QEMU."""
        self.require_stopped()
        real(*arguments)
        options = dict(word.split("=", 1) for word in arguments[2:])
        settings = f"{options['--basefolder']}/{options['--name']}/{options['--name']}.vbox"
        real("registervm", settings)
        for port, medium in re.findall(r'ImageUUID-(\d+)-0"="(.+)"', Machine(settings).description):
            disk = str(self.folder / f"{port}.vdi")
            real("clonemedium", "disk", disk, medium, "--existing")
            real("closemedium", "disk", disk)
        real("unregistervm", settings)

    def remove_files(self) -> None:
        if self.folder.exists():
            as_root(f"ip link delete {self.tap} || true")
            shutil.rmtree(self.folder)


def create_interface() -> None:
    INTERFACES.mkdir(parents=True, exist_ok=True)
    name = f"vboxnet{os.getpid()}"  # other tests have their own registry, but share the interfaces
    (INTERFACES / name).write_text(json.dumps(["", ""]))
    print(f"Interface '{name}' was successfully created")


def configure_interface(name: str, address: str, netmask: str) -> None:
    import ipaddress

    subnet = ipaddress.IPv4Network(f"{address}/{netmask}", strict=False)
    bridge = f"--opt=com.docker.network.bridge.name={name}"
    run("docker", "network", "create", f"--gateway={address}", f"--subnet={subnet}", bridge, name)
    (INTERFACES / name).write_text(json.dumps([address, netmask]))


def list_interfaces() -> None:
    for file in sorted(INTERFACES.glob("*")):
        address, netmask = json.loads(file.read_text())
        print(f"Name:            {file.name}\nIPAddress:       {address}")
        print(f"NetworkMask:     {netmask}\nIPV6Address:     ")
        print("IPV6NetworkMaskPrefixLength: 0\nStatus:          Up\n")


def run_with_machine(arguments: list[str]) -> None:
    machine = Machine(arguments[1])
    match arguments:
        case ["showvminfo", _, "--machinereadable"]:
            state = "running" if machine.process_id() else "poweroff"
            print(machine.description.replace('VMState="poweroff"', f'VMState="{state}"'), end="")
        case ["startvm", _, "--type", "headless"]:
            machine.start()
            print(f'VM "{machine.id}" has been successfully started.')
        case ["controlvm", _, "poweroff" | "savestate"]:
            machine.power_off()
        case ["clonevm", *_]:
            machine.clone(arguments)
        case ["unregistervm", *_]:
            machine.require_stopped()
            real(*arguments)
            machine.remove_files()
        case _:
            sys.exit(f"VBoxManage: error: this needs the kernel module: {arguments}")


def start_and_await_kill(arguments: list[str]) -> None:
    """Tell the test which process group to kill as soon as VBoxSVC works on a command."""
    with subprocess.Popen(real_command(*arguments), stderr=subprocess.PIPE) as process:
        output = b""
        while b"0%" not in output:
            byte = process.stderr.read(1)
            assert byte, output
            output += byte
        (HOME / "group-to-kill").symlink_to(str(os.getpgrp()))
        signal.pause()


def main(arguments: list[str]) -> None:
    # The real VBoxSVC would inherit them, and it runs as long as any machine does.
    locks = [path for path in Path("/proc/self/fd").iterdir() if path.resolve().suffix == ".lock"]
    assert not locks, "VBoxManage has inherited a lock"
    if (pattern := os.environ.get("VBOX_KILL_DURING")) and re.match(pattern, " ".join(arguments)):
        start_and_await_kill(arguments)
    failed = HOME / f"failed-{arguments[0]}"
    if arguments[0] in os.environ.get("VBOX_NO_SERVICE", "").split() and not failed.exists():
        failed.touch()
        sys.exit("VBoxManage: error: Failed to create the VirtualBox object!")
    is_real = arguments[0] in os.environ.get("VBOX_REAL", "").split()
    match [] if is_real else arguments:
        case ["--version"]:
            print(os.environ.get("VBOX_VERSION", "7.0.26r168464"))
        case ["list", "hostinfo"]:
            print(real(*arguments).replace("HW virtualization: no", "HW virtualization: yes"))
        case ["list", "hostonlyifs"]:
            list_interfaces()
        case ["hostonlyif", "create"]:
            create_interface()
        case ["hostonlyif", "ipconfig", name, "--ip", address, "--netmask", netmask]:
            configure_interface(name, address, netmask)
        case ["hostonlyif", "remove", name]:
            run("docker", "network", "rm", name)
            (INTERFACES / name).unlink()
        case ["showvminfo", _, "--machinereadable"] | [
            "startvm" | "controlvm" | "unregistervm",
            *_,
        ]:
            run_with_machine(arguments)
        case ["clonevm", _, "--name=saved", *_]:
            run_with_machine(arguments)
        case _:
            os.execvp("unshare", real_command(*arguments))


if __name__ == "__main__":
    main(sys.argv[1:])

"""A stand-in for VirtualBox 7.0: the part of VBoxManage that Vagrant's VirtualBox provider uses.

VirtualBox needs a kernel module that test machines do not have. This program keeps a registry of
machines, media and host-only interfaces, as VirtualBox does. It refuses every unknown command and
option. Each machine is a system container behind the forwarded ports:

- Adapter 1 (NAT) is Docker's default bridge. vboxheadless.py forwards its ports from the host's
  loopback interface.
- A host-only interface is a Docker network whose bridge has the interface's name. The guest gets no
  address there, because Vagrant has to configure it, as on a real machine.

Environment:
    VBOX_USER_HOME: the folder of the registry, as for VirtualBox.
    VBOX_GUEST_IMAGE: the Docker image that machines run.
    VBOX_GUEST_CAPABILITIES: the Linux capabilities of machines, separated by spaces.

Vagrant starts this program hundreds of times, so it runs with ``python -S`` and can import only the
standard library.

Command reference: https://www.virtualbox.org/manual/ch08.html
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import re
import subprocess
import sys
import uuid
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, NoReturn

VERSION = "7.0.20r163906"

HOME = Path(os.environ["VBOX_USER_HOME"])
REGISTRY = HOME / "registry.json"
LABEL = "provision.test.virtualbox"
IMAGES = Path(__file__).parents[4] / "images"

# Options of `modifyvm` that this program stores as machine settings.
SETTINGS = {
    *("cpus", "memory", "name", "rtcuseutc", "natdnsproxy1", "natdnshostresolver1"),
    *("uart1", "uartmode1", "macaddress1"),
}

# Turn a container into a Vagrant box with the vagrant user, Vagrant's public key and networkd.
GUEST_SETUP = r"""
set -eu
until systemctl show --property=Version >/dev/null 2>&1; do sleep 0.1; done
id vagrant >/dev/null 2>&1 || {
    useradd --create-home --shell /bin/bash vagrant
    install -d -m 0700 -o vagrant -g vagrant /home/vagrant/.ssh
    echo "$KEY" > /home/vagrant/.ssh/authorized_keys
    chown vagrant:vagrant /home/vagrant/.ssh/authorized_keys
    echo 'vagrant ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/vagrant
}
ip address flush dev eth1
systemctl enable --now systemd-networkd
systemctl restart systemd-networkd
"""

Machine = dict[str, Any]


def fail(message: str, code: str = "") -> NoReturn:
    """Print an error as VBoxManage does, and exit. Vagrant looks for the code in the details."""
    print(f"VBoxManage: error: {message}", file=sys.stderr)
    if code:
        print(f"VBoxManage: error: Details: code {code}, component MachineWrap", file=sys.stderr)
    sys.exit(1)


@contextlib.contextmanager
def registry() -> Iterator[dict[str, Any]]:
    """Lock the registry and yield its content. Save it unless the command fails."""
    HOME.mkdir(parents=True, exist_ok=True)
    with (HOME / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        content: dict[str, Any] = {"machines": {}, "interfaces": {}, "media": {}}
        if REGISTRY.exists():
            content = json.loads(REGISTRY.read_text())
        yield content
        REGISTRY.write_text(json.dumps(content, indent=2))


def docker(*arguments: str, check: bool = True, environment: dict[str, str] | None = None) -> str:
    result = subprocess.run(
        ["docker", *arguments],
        capture_output=True,
        text=True,
        env={**os.environ, **(environment or {})},
        check=False,
    )
    if check and result.returncode:
        fail(f"docker {' '.join(arguments)}: {result.stderr.strip()}", "VBOX_E_VM_ERROR")
    return result.stdout.strip()


def find_machine(content: dict[str, Any], key: str) -> Machine:
    for object_id, machine in content["machines"].items():
        if key in (object_id, machine["settings"]["name"]):
            return machine
    fail(f"Could not find a registered machine named '{key}'", "VBOX_E_OBJECT_NOT_FOUND")


def parse_options(arguments: Sequence[str], flags: Sequence[str] = ()) -> list[tuple[str, str]]:
    """Return pairs of option and value, without dashes.

    Parameters:
        flags: options that take no value.
    """
    pairs = []
    remaining = iter(arguments)
    for option in remaining:
        if not option.startswith("-"):
            fail(f"Unexpected parameter '{option}'")
        name = option.lstrip("-")
        pairs.append((name, "" if name in flags else next(remaining, "")))
    return pairs


def machine_state(machine: Machine) -> str:
    status = docker("inspect", "-f", "{{.State.Status}}", machine["id"], check=False)
    return "running" if status == "running" else "poweroff"


def add_machine(content: dict[str, Any], name: str, disk: str, capacity: int) -> Machine:
    object_id, medium = str(uuid.uuid4()), str(uuid.uuid4())
    machine: Machine = {
        "id": object_id,
        "settings": {"name": name, "cpus": "1", "memory": "512", "macaddress1": "080027AABBCC"},
        "adapters": {"1": {"type": "nat"}},
        "forwarding": {},
        "extra": {},
        "snapshots": [],
        "disk": medium,
    }
    content["machines"][object_id] = machine
    add_medium(content, medium, disk, capacity)
    folder = HOME / "machines" / name
    folder.mkdir(parents=True, exist_ok=True)
    (folder / f"{name}.vbox").write_text("<VirtualBox/>")
    return machine


def add_medium(content: dict[str, Any], object_id: str, location: str, capacity: int) -> None:
    """Register a disk image. Its file name determines its format.

    Parameters:
        capacity: size in MiB.
    """
    file = Path(location)
    file.parent.mkdir(parents=True, exist_ok=True)
    file.touch()
    content["media"][object_id] = {
        "location": location,
        "capacity": capacity,
        "format": file.suffix.removeprefix(".").upper(),
    }


def find_medium(content: dict[str, Any], key: str) -> str:
    for object_id, medium in content["media"].items():
        if key in (object_id, medium["location"]):
            return str(object_id)
    fail(f"Could not find file for the medium '{key}'", "VBOX_E_FILE_ERROR")


def list_objects(content: dict[str, Any], arguments: list[str]) -> None:
    match arguments:
        case ["vms"]:
            for machine in content["machines"].values():
                print(f'"{machine["settings"]["name"]}" {{{machine["id"]}}}')
        case ["hostonlyifs"]:
            for name, interface in content["interfaces"].items():
                print(f"Name:            {name}")
                print(f"IPAddress:       {interface.get('ip', '')}")
                print(f"NetworkMask:     {interface.get('netmask', '')}")
                print("IPV6Address:     \nIPV6NetworkMaskPrefixLength: 0\nStatus:          Up\n")
        case ["hdds"]:
            for object_id, medium in content["media"].items():
                print(f"UUID:           {object_id}")
                print(f"Location:       {medium['location']}")
                print(f"Storage format: {medium['format']}")
                print(f"Capacity:       {medium['capacity']} MBytes\n")
        case ["systemproperties"]:
            print(f"Default machine folder:          {HOME / 'machines'}")
        case ["bridgedifs"] | ["dhcpservers"]:
            pass
        case _:
            fail(f"Invalid parameter '{' '.join(arguments)}'")


def showvminfo(content: dict[str, Any], arguments: list[str]) -> None:
    machine = find_machine(content, arguments[0])
    lines = {**machine["settings"], "UUID": machine["id"], "VMState": machine_state(machine)}
    name = machine["settings"]["name"]
    lines["CfgFile"] = str(HOME / "machines" / name / f"{name}.vbox")
    lines["storagecontrollername0"] = "SATA Controller"
    lines["storagecontrollertype0"] = "IntelAhci"
    lines["storagecontrollermaxportcount0"] = "30"
    if machine["disk"]:
        lines["SATA Controller-0-0"] = content["media"][machine["disk"]]["location"]
        lines["SATA Controller-ImageUUID-0-0"] = machine["disk"]
    for key, value in lines.items():
        print(f'{key}="{value}"')
    for slot, adapter in sorted(machine["adapters"].items()):
        print(f'nic{slot}="{adapter["type"]}"')
        if "interface" in adapter:
            print(f'hostonlyadapter{slot}="{adapter["interface"]}"')
        if slot == "1":
            for number, rule in enumerate(machine["forwarding"].values()):
                print(f'Forwarding({number})="{rule}"')


def import_appliance(content: dict[str, Any], arguments: list[str]) -> None:
    dry_run = bool({"-n", "--dry-run"} & set(arguments))
    ovf, *rest = [word for word in arguments if word not in ("-n", "--dry-run")]
    text = Path(ovf).read_text()
    name = re.search(r'VirtualSystem ovf:id="(.+?)"', text)
    disk = re.search(r'ovf:href="(.+?)"', text)
    capacity = re.search(r'ovf:capacity="(\d+)"', text)
    if not (name and disk and capacity and (Path(ovf).parent / disk[1]).exists()):
        fail(f"Appliance import of '{ovf}' failed", "VBOX_E_FILE_ERROR")
    if dry_run:
        folder = HOME / "machines" / name[1]
        print(f'Suggested VM name "{name[1]}"')
        print(f'Suggested VM settings file name "{folder / name[1]}.vbox"')
        print(f"10: Hard disk image: source image={disk[1]}, target path={disk[1]}, controller=0")
        return
    options = dict(parse_options(rest))
    if set(options) - {"vsys", "vmname", "unit", "disk"}:
        fail(f"Unknown option in: {rest}")
    add_machine(content, options["vmname"], options["disk"], int(capacity[1]) >> 20)


def snapshot(content: dict[str, Any], arguments: list[str]) -> None:
    match arguments:
        case [key, "list", "--machinereadable"]:
            names = find_machine(content, key)["snapshots"]
            if not names:
                fail("This machine does not have any snapshots")
            for number, name in enumerate(names):
                print(f'SnapshotName{f"-{number}" if number else ""}="{name}"')
        case [key, "take", name]:
            find_machine(content, key)["snapshots"].append(name)
        case _:
            fail(f"Invalid parameter '{' '.join(arguments)}'")


def clonevm(content: dict[str, Any], arguments: list[str]) -> None:
    master = find_machine(content, arguments[0])
    options = dict(parse_options(arguments[1:], flags=("register",)))
    if options.get("options") != "link" or options.get("snapshot") not in master["snapshots"]:
        fail(f"Only linked clones of a snapshot are supported: {arguments}")
    medium = content["media"][master["disk"]]
    clone = HOME / "machines" / options["name"] / "Snapshots" / "clone.vmdk"
    add_machine(content, options["name"], str(clone), medium["capacity"])


def modifyvm(content: dict[str, Any], arguments: list[str]) -> None:
    machine = find_machine(content, arguments[0])
    if machine_state(machine) != "poweroff":
        fail("The machine is already locked for a session", "VBOX_E_INVALID_OBJECT_STATE")
    remaining = iter(arguments[1:])
    for option in remaining:
        name = option.removeprefix("--")
        slot = re.fullmatch(r"(nic|hostonlyadapter|cableconnected|natpf)(\d)", name)
        if name in SETTINGS:
            value = next(remaining)
            if name == "uart1" and value != "off":
                value += f",{next(remaining)}"  # the I/O port and the interrupt
            elif name == "uartmode1" and value == "file":
                value += f",{next(remaining)}"
            elif name == "name":
                rename(content, machine, value)
            machine["settings"][name] = value
        elif slot is None:
            fail(f"Unknown option: {option}")
        elif slot[1] == "natpf":
            value = next(remaining)
            if value == "delete":
                del machine["forwarding"][next(remaining)]
            else:
                machine["forwarding"][value.split(",")[0]] = value
        else:
            adapter = machine["adapters"].setdefault(slot[2], {"type": "none"})
            value = next(remaining)
            if slot[1] == "nic":
                adapter["type"] = value
            elif slot[1] == "hostonlyadapter":
                if value not in content["interfaces"]:
                    fail(f"The host network interface named '{value}' could not be found")
                adapter["interface"] = value


def rename(content: dict[str, Any], machine: Machine, name: str) -> None:
    old = machine["settings"]["name"]
    others = [other for other in content["machines"].values() if other is not machine]
    if any(other["settings"]["name"] == name for other in others):
        fail(f"Machine settings file for '{name}' already exists (VERR_ALREADY_EXISTS)")
    if old != name:
        folder = (HOME / "machines" / old).rename(HOME / "machines" / name)
        (folder / f"{old}.vbox").rename(folder / f"{name}.vbox")
        for medium in content["media"].values():
            medium["location"] = medium["location"].replace(f"/{old}/", f"/{name}/")


def startvm(content: dict[str, Any], arguments: list[str]) -> None:
    machine = find_machine(content, arguments[0])
    object_id, settings = machine["id"], machine["settings"]
    if machine_state(machine) == "running":
        fail(f"The machine '{settings['name']}' is already locked", "VBOX_E_INVALID_OBJECT_STATE")
    if not docker("ps", "-aq", "--filter", f"name=^{object_id}$"):
        create_guest(machine)
    networks = [
        adapter["interface"]
        for slot, adapter in sorted(machine["adapters"].items())
        if adapter["type"] == "hostonly"
    ]
    for network in networks:
        docker("network", "disconnect", f"{LABEL}.{network}", object_id, check=False)
    docker("start", object_id)
    for network in networks:  # Connect after the start, so that the interface becomes eth1.
        docker("network", "connect", f"{LABEL}.{network}", object_id)
    key = (IMAGES / "box" / "vagrant.pub").read_text().strip()
    docker("exec", "-e", f"KEY={key}", object_id, "sh", "-c", GUEST_SETUP)
    address = docker("inspect", "-f", "{{.NetworkSettings.Networks.bridge.IPAddress}}", object_id)
    headless = Path(__file__).with_name("vboxheadless.py")
    with (HOME / "headless.log").open("a") as log:
        subprocess.Popen(
            [sys.executable, headless, object_id, address, *machine["forwarding"].values()],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
    print(f'VM "{settings["name"]}" has been successfully started.')


def create_guest(machine: Machine) -> None:
    """Create a container in which systemd and dockerd can run."""
    settings = machine["settings"]
    docker(
        *("create", "--name", machine["id"], "--hostname", "localhost", "--tty"),
        *("--label", f"{LABEL}={HOME}", "--network", "bridge", "--cgroupns", "private"),
        *("--stop-signal", "SIGRTMIN+3", "--tmpfs", "/run:exec", "--tmpfs", "/tmp:exec"),
        *("--memory", f"{settings['memory']}m", "--cpus", settings["cpus"]),
        *("--volume", "/var/lib/docker", "--volume", "/var/lib/containerd"),
        *(f"--cap-add={name}" for name in os.environ["VBOX_GUEST_CAPABILITIES"].split()),
        *("--security-opt", f"seccomp={IMAGES / 'seccomp.json'}"),
        *("--security-opt", "apparmor=unconfined", "--security-opt", "systempaths=unconfined"),
        *("--device-cgroup-rule", "a *:* rwm", os.environ["VBOX_GUEST_IMAGE"]),
    )


def controlvm(content: dict[str, Any], arguments: list[str]) -> None:
    match arguments:
        case [key, "poweroff"]:
            machine = find_machine(content, key)
            if machine_state(machine) != "running":
                fail("Machine is not currently running", "VBOX_E_INVALID_VM_STATE")
            docker("kill", machine["id"])
        case _:
            fail(f"Invalid parameter '{' '.join(arguments)}'")


def unregistervm(content: dict[str, Any], arguments: list[str]) -> None:
    machine = find_machine(content, arguments[0])
    if machine_state(machine) == "running":
        fail("Cannot unregister the machine while it is locked", "VBOX_E_INVALID_OBJECT_STATE")
    if arguments[1:] != ["--delete"]:
        fail(f"Only --delete is supported: {arguments}")
    docker("rm", "--force", "--volumes", machine["id"], check=False)
    del content["machines"][machine["id"]], content["media"][machine["disk"]]
    subprocess.run(["rm", "-rf", str(HOME / "machines" / machine["settings"]["name"])], check=True)


def clonemedium(content: dict[str, Any], arguments: list[str]) -> None:
    source, target, *rest = arguments
    medium = content["media"][find_medium(content, source)]
    if dict(parse_options(rest)) != {"format": Path(target).suffix.removeprefix(".").upper()}:
        fail(f"The format does not match the file name: {arguments}")
    add_medium(content, str(uuid.uuid4()), target, medium["capacity"])


def modifymedium(content: dict[str, Any], arguments: list[str]) -> None:
    key, *rest = arguments
    medium = content["media"][find_medium(content, key)]
    options = dict(parse_options(rest))
    if set(options) != {"resizebyte"}:
        fail(f"Only --resizebyte is supported: {arguments}")
    if medium["format"] != "VDI":
        fail("Resizing is not yet supported for medium", "VBOX_E_NOT_SUPPORTED")
    medium["capacity"] = int(options["resizebyte"]) >> 20


def storageattach(content: dict[str, Any], arguments: list[str]) -> None:
    machine = find_machine(content, arguments[0])
    options = dict(parse_options(arguments[1:]))
    if (options["storagectl"], options["port"], options["device"]) != ("SATA Controller", "0", "0"):
        fail(f"Only the first port is supported: {arguments}")
    medium = options["medium"]
    machine["disk"] = "" if medium == "none" else find_medium(content, medium)


def closemedium(content: dict[str, Any], arguments: list[str]) -> None:
    object_id = find_medium(content, arguments[0])
    if object_id in [machine["disk"] for machine in content["machines"].values()]:
        fail("The medium is attached to a machine", "VBOX_E_OBJECT_IN_USE")
    Path(content["media"].pop(object_id)["location"]).unlink(missing_ok=True)


def hostonlyif(content: dict[str, Any], arguments: list[str]) -> None:
    interfaces = content["interfaces"]
    match arguments:
        case ["create"]:
            name = next(
                f"vboxnet{number}" for number in range(100) if f"vboxnet{number}" not in interfaces
            )
            interfaces[name] = {}
            print(f"Interface '{name}' was successfully created")
        case ["ipconfig", name, "--ip", ip, "--netmask", netmask]:
            interfaces[name] = {"ip": ip, "netmask": netmask}
            docker(
                *("network", "create", "--label", f"{LABEL}={HOME}", "--gateway", ip),
                *("--subnet", f"{ip.rpartition('.')[0]}.0/24"),
                *("--opt", f"com.docker.network.bridge.name={name}", f"{LABEL}.{name}"),
            )
        case ["remove", name] if name in interfaces:
            docker("network", "rm", f"{LABEL}.{name}")
            del interfaces[name]
        case _:
            fail(f"Invalid parameter '{' '.join(arguments)}'")


def setextradata(content: dict[str, Any], arguments: list[str]) -> None:
    key, name, *value = arguments
    find_machine(content, key)["extra"][name] = "".join(value)


def getextradata(content: dict[str, Any], arguments: list[str]) -> None:
    key, name = arguments
    value = find_machine(content, key)["extra"].get(name)
    print("No value set!" if value is None else f"Value: {value}")


def dhcpserver(_content: dict[str, Any], _arguments: list[str]) -> None:
    fail("DHCP server does not exist")


COMMANDS: dict[str, Callable[[dict[str, Any], list[str]], None]] = {
    "list": list_objects,
    "showvminfo": showvminfo,
    "import": import_appliance,
    "snapshot": snapshot,
    "clonevm": clonevm,
    "modifyvm": modifyvm,
    "startvm": startvm,
    "controlvm": controlvm,
    "unregistervm": unregistervm,
    "clonemedium": clonemedium,
    "modifymedium": modifymedium,
    "storageattach": storageattach,
    "closemedium": closemedium,
    "hostonlyif": hostonlyif,
    "setextradata": setextradata,
    "getextradata": getextradata,
    "dhcpserver": dhcpserver,
}


def main(arguments: list[str]) -> None:
    match arguments:
        case ["--version"]:
            print(VERSION)
        case [command, *rest] if command in COMMANDS:
            with registry() as content:
                COMMANDS[command](content, rest)
        case _:
            fail(f"Invalid command '{' '.join(arguments)}'")


if __name__ == "__main__":
    main(sys.argv[1:])

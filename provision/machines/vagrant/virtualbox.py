"""Ask VirtualBox about this host and its host-only networks."""

import contextlib
import ipaddress
import platform
import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from provision.machines.driver import Problem
from provision.machines.vagrant import messages
from provision.machines.vagrant.image import host_cpu
from provision.machines.vagrant.programs import output_of, run, run_checked

# VirtualBox 6.1.28 and later allow other host-only networks only if networks.conf lists them:
# https://www.virtualbox.org/manual/ch06.html#network_hostonly
DEFAULT_RANGE = ipaddress.IPv4Network("192.168.56.0/21")
NETWORKS_FILE = Path("/etc/vbox/networks.conf")

_KVM_TAKES_CPU = Path("/sys/module/kvm/parameters/enable_virt_at_load")
_KVM_MODULES = ("kvm_intel", "kvm_amd")


@dataclass(frozen=True, slots=True)
class HostOnlyNetwork:
    """A network between the host and its VMs.

    Parameters:
        is_interface: False for the networks that replace host-only interfaces on macOS.
    """

    name: str
    subnet: ipaddress.IPv4Network
    is_interface: bool


def version() -> tuple[int, ...]:
    """Return VirtualBox's version, or an empty tuple if it does not answer."""
    return _numbers(output_of(["VBoxManage", "--version"]))


def cpu_problem() -> Problem | None:
    """Return why VirtualBox will probably not start a VM on this CPU, with the solution."""
    if host_cpu() != "x86_64":
        return None
    if "supports HW virtualization: no" in output_of(["VBoxManage", "list", "hostinfo"]):
        return Problem(
            "the CPU offers VirtualBox no virtualization", messages.ENABLE_VIRTUALIZATION
        )
    with contextlib.suppress(OSError):
        is_loaded = any((_KVM_TAKES_CPU.parents[2] / name).exists() for name in _KVM_MODULES)
        if is_loaded and _KVM_TAKES_CPU.read_text(encoding="ascii").strip() == "Y":
            # These versions ask KVM for the CPU instead of competing with it.
            shares_cpu = version() >= (7, 2, 2) and _numbers(platform.release()) >= (6, 16)
            if not shares_cpu:
                return Problem("KVM holds the CPU that VirtualBox needs", messages.RELEASE_KVM)
    return None


def allowed_ranges() -> list[ipaddress.IPv4Network]:
    """Return the ranges in which host-only networks can be."""
    try:
        lines = NETWORKS_FILE.read_text(encoding="utf-8", errors="replace").splitlines()
    except OSError:
        is_unrestricted = platform.system() == "Darwin" and version() >= (7,)
        return [ipaddress.IPv4Network("0.0.0.0/0") if is_unrestricted else DEFAULT_RANGE]
    ranges = []
    for line in lines:
        for word in line.strip()[1:].split() if line.strip().startswith("*") else ():
            with contextlib.suppress(ValueError):  # IPv6
                ranges.append(ipaddress.IPv4Network(word, strict=False))
    return ranges


def host_only_networks() -> list[HostOnlyNetwork]:
    """Return all host-only networks, including inactive ones, to which the host has no route."""
    networks = []
    for kind, address_key in (("hostonlyifs", "IPAddress"), ("hostonlynets", "LowerIP")):
        for fields in list_objects(kind):
            with contextlib.suppress(KeyError, ValueError):  # it has no IPv4 address
                mask = fields.get("NetworkMask", "24")
                subnet = ipaddress.IPv4Network(f"{fields[address_key]}/{mask}", strict=False)
                networks.append(HostOnlyNetwork(fields["Name"], subnet, kind == "hostonlyifs"))
    return networks


def remove_network(host_address: str, keep: Sequence[str]) -> None:
    """Remove the host-only network with an address, unless a VM may be connected to it.

    Parameters:
        keep: names of networks that existed before the cluster.

    Raises:
        MachineError: VirtualBox cannot remove it.
    """
    for network in host_only_networks():
        if network.name in keep or str(network.subnet.network_address + 1) != host_address:
            continue
        if not network.is_interface and not network.name.startswith("vagrantnet-"):
            continue  # `keep` of older clusters lists only interfaces
        machines = run(["VBoxManage", "list", "--long", "vms"])
        if machines is None or machines.returncode or f"'{network.name}'" in machines.stdout:
            continue
        if network.is_interface:
            run_checked(["VBoxManage", "hostonlyif", "remove", network.name])
        else:
            run_checked(["VBoxManage", "hostonlynet", "remove", "--name", network.name])


def list_objects(kind: str, first_field: str = "Name") -> list[dict[str, str]]:
    """Return the fields of each object that ``VBoxManage list`` prints."""
    objects: list[dict[str, str]] = []
    for line in output_of(["VBoxManage", "list", kind]).splitlines():
        key, _, value = line.partition(":")
        if key == first_field:
            objects.append({})
        if objects:
            objects[-1][key] = value.strip()
    return objects


def settings_of(machine: str) -> dict[str, str]:
    """Return the settings of a machine, or none if VirtualBox does not know it."""
    output = output_of(["VBoxManage", "showvminfo", machine, "--machinereadable"])
    return dict(re.findall(r'^(\w+)="(.*)"$', output, re.M))


def _numbers(text: str) -> tuple[int, ...]:
    match = re.search(r"^\d+(\.\d+)+", text, re.M)
    return tuple(map(int, match[0].split("."))) if match else ()

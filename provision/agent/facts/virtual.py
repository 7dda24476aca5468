"""Find out whether this is a container or virtual machine, and whether it is a hypervisor."""

from __future__ import annotations

import os
import re
from typing import Any, Dict, List, Sequence, Tuple

from provision.agent.facts import sources

DMI = "/sys/devices/virtual/dmi/id/"
_CONTAINERS = frozenset({"docker", "lxc", "podman", "openvz", "containerd"})
_HOSTING_VENDORS = (
    "QEMU",
    "oVirt",
    "Amazon EC2",
    "Google",
    "DigitalOcean",
    "Hetzner",
    "Linode",
    "Nutanix",
)

# To save 4 ms at each start of an agent, a pattern is only compiled if the substring in the first
# column occurs, and firmware names are compared as plain strings.
_CGROUPS = (
    ("/docker", r"/docker(/|-[0-9a-f]+\.scope)", "docker"),
    ("lxc", r"/lxc/|/machine\.slice/machine-lxc", "lxc"),
    ("containerd", r"/system\.slice/containerd\.service", "containerd"),
)
_FIRMWARE = (
    # Each row has a DMI file, exact values, prefixes, and the virtualization type.
    ("product_name", ("KVM", "KVM Server", "Bochs", "AHV"), (), "kvm"),
    ("product_name", ("RHEV Hypervisor",), (), "RHEV"),
    ("product_name", (), ("VMware",), "VMware"),
    ("product_name", (), ("OpenStack",), "openstack"),
    ("product_name", ("BHYVE",), (), "bhyve"),
    ("bios_vendor", ("Xen",), (), "xen"),
    ("bios_vendor", ("innotek GmbH",), (), "virtualbox"),
    ("bios_vendor", ("Amazon EC2", "DigitalOcean", "Hetzner", "Linode"), (), "kvm"),
    ("sys_vendor", ("Microsoft Corporation",), (), "VirtualPC"),
    ("sys_vendor", (), ("Parallels",), "parallels"),
    ("sys_vendor", (), _HOSTING_VENDORS, "kvm"),
    ("sys_vendor", ("OpenStack Foundation",), (), "openstack"),
    ("sys_vendor", ("innotek GmbH", "Oracle Corporation VirtualBox"), (), "virtualbox"),
)
_PROCESSORS = (
    ("QEMU Virtual CPU", r"^model name.*QEMU Virtual CPU", "kvm"),
    ("UML", r"^model name.*UML", "uml"),
    ("User Mode Linux", r"^vendor_id.*User Mode Linux", "uml"),
    ("CHRP IBM pSeries", r"^machine.*CHRP IBM pSeries \(emulated by qemu\)", "kvm"),
)


def collect() -> Dict[str, Any]:
    """Return the virtualization facts. The first technology detected determines the type."""
    guest = _containers()
    kind, role = (guest[0], "guest") if guest else ("NA", "NA")
    if _CONTAINERS.intersection(guest):
        guest.append("container")
    machines = _machines()
    guest += machines
    if kind == "NA" and machines:
        kind, role = machines[0], "guest"
    host = _hypervisors()
    if kind == "NA" and host:
        kind, role = host[0], "host"
    return {
        "virtualization_type": kind,
        "virtualization_role": role,
        "virtualization_tech_guest": sorted(set(guest)),
        "virtualization_tech_host": sorted(set(host)),
    }


def _containers() -> List[str]:
    types = []
    cgroups = sources.read_text("/proc/1/cgroup")
    types += _matching(_CGROUPS, cgroups)
    # A container manager sets $container for process 1. Only root can read that environment.
    for entry in sources.read_text("/proc/1/environ").split("\0"):
        name = entry[len("container=") :] if entry.startswith("container=") else ""
        if name:
            types += [name, "container"] if name in ("lxc", "podman") else ["container"]
    if os.path.exists("/.dockerenv") or os.path.exists("/.dockerinit"):
        types.append("docker")
    if os.path.exists("/proc/vz") and not os.path.exists("/proc/lve"):
        types.append("openvz")
    if os.path.exists("/run/.containerenv"):
        types.append("podman")
    manager = sources.read_text("/run/systemd/container")
    return [*types, manager] if manager else types


def _matching(signs: Sequence[Tuple[str, str, str]], text: str) -> List[str]:
    return [
        name
        for part, pattern, name in signs
        if part in text and re.search(pattern, text, re.MULTILINE)
    ]


def _machines() -> List[str]:
    if os.path.exists("/proc/xen"):
        return ["xen"]
    values = {
        file: sources.read_text(DMI + file)
        for file in ("product_name", "bios_vendor", "sys_vendor")
    }
    types = [
        name
        for file, exact_values, prefixes, name in _FIRMWARE
        if values[file] in exact_values or values[file].startswith(prefixes)
    ]
    types += _matching(_PROCESSORS, sources.read_text("/proc/cpuinfo")[:8192])
    modules = {line.split(" ", 1)[0] for line in sources.read_lines("/proc/modules")}
    return [*types, "kvm"] if "virtio" in modules and "kvm" not in types else types


def _hypervisors() -> List[str]:
    modules = {line.split(" ", 1)[0] for line in sources.read_lines("/proc/modules")}
    types = ["kvm"] if "kvm" in modules or os.path.exists("/dev/kvm") else []
    return [*types, "virtualbox"] if "vboxdrv" in modules else types

"""Check Vagrant's providers, and remove the machines and networks that Vagrant leaves behind."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from provision.errors import MachineError
from provision.machines.docker.engine import Engine
from provision.machines.driver import ClusterSpec
from provision.machines.vagrant.shape import mark, network_names

PROVIDERS = ("virtualbox", "libvirt", "docker")

_URI = "qemu:///system"
_POOL = "default"
_TIMEOUT = 60


def problems(provider: str) -> list[str]:
    """Return the problems that prevent Vagrant from using a provider, each with its solution."""
    if shutil.which("vagrant") is None:
        return ["Vagrant is not installed; run `apt-get install vagrant`, or see vagrantup.com"]
    return {"virtualbox": _virtualbox, "libvirt": _libvirt, "docker": _docker}[provider]()


def _virtualbox() -> list[str]:
    if shutil.which("VBoxManage") is None:
        return ["VirtualBox is not installed; install it from virtualbox.org"]
    completed = _run(["VBoxManage", "--version"])
    # Without the kernel module, VBoxManage prints its version below a warning.
    output = completed.stdout + completed.stderr if completed else ""
    if completed is None or completed.returncode or "WARNING" in output:
        return ["VirtualBox's kernel module is not loaded; run `sudo /sbin/vboxconfig`"]
    return []


def _libvirt() -> list[str]:
    problems = []
    if shutil.which("virsh") is None:
        problems.append(
            "libvirt is not installed; run `apt-get install libvirt-daemon-system libvirt-clients`"
        )
    elif not _succeeds(["virsh", "-c", _URI, "version"]):
        problems.append(
            "libvirt does not answer; run `systemctl start libvirtd`, and join the group libvirt"
        )
    if not any(shutil.which(f"qemu-system-{arch}") for arch in ("x86_64", "aarch64")):
        problems.append("QEMU is not installed; run `apt-get install qemu-system-x86 qemu-utils`")
    if shutil.which("dnsmasq", path=f"{os.environ.get('PATH', '')}:/usr/sbin") is None:
        problems.append("dnsmasq is not installed; run `apt-get install dnsmasq-base`")
    plugins = _run(["vagrant", "plugin", "list"])
    if plugins is None or "vagrant-libvirt" not in plugins.stdout:
        problems.append(
            "Vagrant's plugin for libvirt is not installed; run `apt-get install vagrant-libvirt`"
        )
    return problems


def _docker() -> list[str]:
    if shutil.which("docker") is None:
        return ["the docker command is not installed; run `apt-get install docker.io`"]
    problem = Engine().problem()
    return [problem] if problem else []


def kvm_works(cpuinfo: Path = Path("/proc/cpuinfo"), device: Path = Path("/dev/kvm")) -> bool:
    """Return whether KVM works. Without CPU support, /dev/kvm can exist, but VMs hang."""
    try:
        flags = cpuinfo.read_text(encoding="ascii", errors="replace")
    except OSError:
        return False
    supported = not {"vmx", "svm"}.isdisjoint(flags.split())
    return supported and device.exists()


def exists(provider: str, name: str) -> bool:
    """Return whether the provider already has a machine or a disk with this name."""
    if provider == "virtualbox":
        return _succeeds(["VBoxManage", "showvminfo", name, "--machinereadable"])
    if provider == "libvirt":
        return _succeeds([*_virsh(), "domstate", name]) or _has_volume(name)
    return _succeeds(["docker", "container", "inspect", name])


def remove_machine(provider: str, cluster: ClusterSpec, name: str) -> None:
    """Remove a machine that provision created and Vagrant no longer knows, including its disk.

    Raises:
        MachineError: the provider cannot remove it.
    """
    if provider == "virtualbox":
        owner = _run(["VBoxManage", "getextradata", name, "provision/cluster"])
        if owner and not owner.returncode and owner.stdout.strip() == f"Value: {cluster.name}":
            _run(["VBoxManage", "controlvm", name, "poweroff"])
            _run_checked(["VBoxManage", "unregistervm", name, "--delete"], name)
    elif provider == "libvirt":
        description = _run([*_virsh(), "desc", name])
        if description and not description.returncode:
            if description.stdout.strip() != mark(cluster):
                return
            _run([*_virsh(), "destroy", name])
            _run_checked(
                [*_virsh(), "undefine", name, "--managed-save", "--snapshots-metadata"], name
            )
        if _has_volume(name):
            _run_checked([*_virsh(), "vol-delete", "--pool", _POOL, f"{name}.img"], name)


def host_only_interfaces() -> dict[str, str]:
    """Return the addresses of VirtualBox's host-only interfaces."""
    listing = _run(["VBoxManage", "list", "hostonlyifs"])
    addresses: dict[str, str] = {}
    name = ""
    for line in listing.stdout.splitlines() if listing else ():
        key, _, value = line.partition(":")
        if key == "Name":
            name = value.strip()
        elif key == "IPAddress":
            addresses[name] = value.strip()
    return addresses


def remove_networks(
    provider: str, cluster: ClusterSpec, before: Sequence[str], host_address: str
) -> None:
    """Remove the networks of a cluster.

    Parameters:
        before: VirtualBox's host-only interfaces that existed before the cluster.
        host_address: address of the host in the cluster's subnet.

    Raises:
        MachineError: a network is still in use.
    """
    if provider == "virtualbox":
        for name, address in host_only_interfaces().items():
            if address == host_address and name not in before:
                _run_checked(["VBoxManage", "hostonlyif", "remove", name], "")
    elif provider == "libvirt":
        listing = _run([*_virsh(), "net-list", "--all", "--name"])
        existing = listing.stdout.split() if listing else []
        for name in network_names(cluster):
            if name in existing:
                _run([*_virsh(), "net-destroy", name])
                _run_checked([*_virsh(), "net-undefine", name], "")
    elif provider == "docker":
        _remove_docker_network(host_address)


def _remove_docker_network(host_address: str) -> None:
    """Remove the network that Vagrant's docker provider leaves behind, named after its subnet."""
    listing = _run(["docker", "network", "ls", "-q", "--filter", "name=vagrant_network_"])
    for network_id in listing.stdout.split() if listing else ():
        inspection = _run(["docker", "network", "inspect", network_id])
        if inspection is None or inspection.returncode:
            continue
        network = json.loads(inspection.stdout)[0]
        gateways = [config.get("Gateway") for config in network["IPAM"]["Config"]]
        if host_address in gateways and not network["Containers"]:
            _run_checked(["docker", "network", "rm", network_id], "")


def _has_volume(name: str) -> bool:
    return _succeeds([*_virsh(), "vol-info", "--pool", _POOL, f"{name}.img"])


def _virsh() -> list[str]:
    return ["virsh", "-q", "-c", _URI]


def _run(command: Sequence[str]) -> subprocess.CompletedProcess[str] | None:
    """Return the result of a command, or None if it cannot be run or times out."""
    try:
        return subprocess.run(
            command,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=_TIMEOUT,
            check=False,
            stdin=subprocess.DEVNULL,
            env={**os.environ, "LC_ALL": "C"},
        )
    except (OSError, subprocess.TimeoutExpired):
        return None


def _succeeds(command: Sequence[str]) -> bool:
    completed = _run(command)
    return completed is not None and completed.returncode == 0


def _run_checked(command: Sequence[str], name: str) -> None:
    """Run a command, and raise a MachineError if it fails."""
    completed = _run(command)
    if completed is None or completed.returncode:
        output = completed.stderr or completed.stdout if completed else "no answer"
        reason = " ".join(output.split())
        raise MachineError(f"`{' '.join(command)}` failed: {reason}", host=name or None)

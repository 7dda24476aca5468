"""Check Vagrant's providers, and remove the machines and networks that Vagrant leaves behind."""

import json
import os
import re
import shutil
from collections.abc import Sequence
from pathlib import Path

from provision.errors import MachineError
from provision.machines.docker.engine import Engine
from provision.machines.driver import ClusterSpec, Problem
from provision.machines.installing import how_to_install
from provision.machines.vagrant import messages, virtualbox
from provision.machines.vagrant.programs import output_of, run, run_checked, succeeds
from provision.machines.vagrant.shape import mark, network_names
from provision.machines.vagrant.work import vagrant_without_machines

_URI = "qemu:///system"
_POOL = "default"


def problems(provider: str) -> list[Problem]:
    """Return the problems that prevent Vagrant from using a provider, each with its solution."""
    if shutil.which("vagrant") is None:
        package = "vagrant-libvirt" if provider == "libvirt" else "vagrant"
        return [Problem("Vagrant is not installed", how_to_install(package))]
    return {"virtualbox": _virtualbox, "libvirt": _libvirt, "docker": _docker}[provider]()


def _virtualbox() -> list[Problem]:
    if shutil.which("VBoxManage") is None:
        return [Problem("VirtualBox is not installed", how_to_install("virtualbox"))]
    completed = run(["VBoxManage", "--version"])
    # Without the kernel module, VBoxManage prints its version below a warning.
    output = completed.stdout + completed.stderr if completed else ""
    if completed is None or completed.returncode or "WARNING" in output:
        return [Problem("VirtualBox's kernel module is not loaded", messages.LOAD_MODULE)]
    try:
        with vagrant_without_machines("virtualbox") as vagrant:
            vagrant.status()
    except MachineError as error:
        if re.search(messages.UNSUPPORTED_VERSION, error.message):
            vagrant_version = output_of(["vagrant", "--version"]).strip() or "Vagrant"
            version = ".".join(map(str, virtualbox.version()))
            return [Problem(f"{vagrant_version} does not support VirtualBox {version}", error.hint)]
        output = error.output if isinstance(error, messages.CommandFailed) else ""
        reason = output.replace(";", ",") or error.message
        hint = error.hint or "run `vagrant status --debug` in a Vagrant project to see why"
        return [Problem(f"Vagrant cannot use VirtualBox: {reason}", hint)]
    return []


def _libvirt() -> list[Problem]:
    problems = []
    if shutil.which("virsh") is None:
        problems.append(Problem("libvirt is not installed", how_to_install("libvirt")))
    elif not succeeds(["virsh", "-c", _URI, "version"]):
        fix = "run `sudo systemctl start libvirtd`, and join the group libvirt"
        problems.append(Problem("libvirt does not answer", fix))
    if not any(shutil.which(f"qemu-system-{arch}") for arch in ("x86_64", "aarch64")):
        problems.append(Problem("QEMU is not installed", how_to_install("qemu")))
    if shutil.which("dnsmasq", path=f"{os.environ.get('PATH', '')}:/usr/sbin") is None:
        problems.append(Problem("dnsmasq is not installed", how_to_install("dnsmasq")))
    if "vagrant-libvirt" not in output_of(["vagrant", "plugin", "list"]):
        fix = how_to_install("vagrant-libvirt")
        problems.append(Problem("Vagrant's plugin for libvirt is not installed", fix))
    return problems


def _docker() -> list[Problem]:
    if shutil.which("docker") is None:
        return [Problem("the docker command is not installed", how_to_install("docker-cli"))]
    problem = Engine().problem()
    return [problem] if problem else []


def kvm_works(cpuinfo: Path = Path("/proc/cpuinfo"), device: Path = Path("/dev/kvm")) -> bool:
    """Return whether KVM works. Without CPU support, /dev/kvm can exist, but VMs hang."""
    try:
        flags = cpuinfo.read_text(encoding="ascii", errors="replace")
    except OSError:
        return False
    # On ARM, Linux creates the device only if the CPU supports it, and lists no flag.
    supported = not {"vmx", "svm", "asimd"}.isdisjoint(flags.split())
    return supported and device.exists()


def exists(provider: str, name: str) -> bool:
    """Return whether the provider already has a machine or a disk with this name."""
    if provider == "virtualbox":
        # showvminfo locks the machine, so it can fail while Vagrant asks about the same one.
        return f'\n"{name}" {{' in "\n" + output_of(["VBoxManage", "list", "vms"])
    if provider == "libvirt":
        return succeeds([*virsh(), "domstate", name]) or _has_volume(name)
    return succeeds(["docker", "container", "inspect", name])


def remove_machine(provider: str, cluster: ClusterSpec, name: str) -> None:
    """Remove a machine that provision created and Vagrant no longer knows, including its disk.

    Raises:
        MachineError: the provider cannot remove it.
    """
    if provider == "virtualbox":
        owner = run(["VBoxManage", "getextradata", name, "provision/cluster"])
        if owner and not owner.returncode and owner.stdout.strip() == f"Value: {cluster.name}":
            run(["VBoxManage", "controlvm", name, "poweroff"])
            run_checked(["VBoxManage", "unregistervm", name, "--delete"], name)
    elif provider == "libvirt":
        description = run([*virsh(), "desc", name])
        if description and not description.returncode:
            if description.stdout.strip() != mark(cluster):
                return
            run([*virsh(), "destroy", name])
            run_checked(
                [*virsh(), "undefine", name, "--managed-save", "--snapshots-metadata"], name
            )
        for volume in (f"{name}_1", name):  # a cloud image's seed, and the disk
            if _has_volume(volume):
                run_checked([*virsh(), "vol-delete", "--pool", _POOL, f"{volume}.img"], name)


def remove_networks(
    provider: str, cluster: ClusterSpec, before: Sequence[str], host_address: str
) -> None:
    """Remove the networks of a cluster.

    Parameters:
        before: VirtualBox's host-only networks that existed before the cluster.
        host_address: address of the host in the cluster's subnet.

    Raises:
        MachineError: a network is still in use.
    """
    if provider == "virtualbox":
        virtualbox.remove_network(host_address, keep=before)
    elif provider == "libvirt":
        listing = run([*virsh(), "net-list", "--all", "--name"])
        existing = listing.stdout.split() if listing else []
        for name in network_names(cluster):
            if name in existing:
                run([*virsh(), "net-destroy", name])
                run_checked([*virsh(), "net-undefine", name])
    elif provider == "docker":
        _remove_docker_network(host_address)


def _remove_docker_network(host_address: str) -> None:
    """Remove the network that Vagrant's docker provider leaves behind, named after its subnet."""
    listing = run(["docker", "network", "ls", "-q", "--filter", "name=vagrant_network_"])
    for network_id in listing.stdout.split() if listing else ():
        inspection = run(["docker", "network", "inspect", network_id])
        if inspection is None or inspection.returncode:
            continue
        network = json.loads(inspection.stdout)[0]
        gateways = [config.get("Gateway") for config in network["IPAM"]["Config"]]
        if host_address in gateways and not network["Containers"]:
            run_checked(["docker", "network", "rm", network_id])


def _has_volume(name: str) -> bool:
    return succeeds([*virsh(), "vol-info", "--pool", _POOL, f"{name}.img"])


def virsh() -> list[str]:
    return ["virsh", "-q", "-c", _URI]

"""Checks of this machine's prerequisites, for ``provision doctor``."""

from __future__ import annotations

import os
import platform
import shutil
import subprocess
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from provision.agent import kernel
from provision.errors import MachineError
from provision.machines import capabilities, host_limits
from provision.machines.debian_sources import host_mirror
from provision.machines.docker.engine import Engine
from provision.machines.docker.engine_host import enforces_disk
from provision.machines.docker.node_image import base_image
from provision.machines.releases import DEFAULT_RELEASE

Status = Literal["ok", "warn", "fail"]


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """The result of one check.

    Parameters:
        status: ``fail`` if container nodes cannot run, ``warn`` if a feature is missing.
        finding: description of the result.
        fix: command or step that solves the problem; empty if there is none.
    """

    name: str
    status: Status
    finding: str
    fix: str = ""


def examine() -> list[Diagnosis]:
    """Run all checks, the most important ones first."""
    engine = Engine()
    checks = [docker_engine(engine)]
    if checks[0].status == "ok":
        checks += [
            privileges(engine),
            cgroups(engine),
            resources(engine),
            disk_limit(engine),
        ]
    checks += [image_source(), inotify(), ssh_client()]
    if checks[0].status != "ok" or _runs_here(engine):
        checks.append(kernel_features("kernel", kernel.missing_features()))
    checks += [hypervisor(*program) for program in HYPERVISORS]
    return checks


def _runs_here(engine: Engine) -> bool:
    """Return whether the Engine reports this machine's name and kernel."""
    this_machine = (platform.node(), platform.release())
    return (engine.info.get("Name"), engine.info.get("KernelVersion")) == this_machine


def docker_engine(engine: Engine) -> Diagnosis:
    name = "Docker Engine"
    problem = engine.problem()
    if problem is not None:
        finding, _, fix = problem.partition("; ")
        return Diagnosis(name, "fail", f"{finding}; only needed for container nodes", fix)
    version = engine.info.get("ServerVersion", "?")
    return Diagnosis(name, "ok", f"{version} at {engine.url}")


def privileges(engine: Engine) -> Diagnosis:
    """Check whether nodes can be privileged, or can at least run systemd and Docker."""
    name = "container privileges"
    mask = capabilities.engine_bounding_mask() if _runs_here(engine) else None
    if mask is None:
        return Diagnosis(name, "warn", "unknown until the first node starts")
    missing_capabilities = capabilities.missing(mask)
    if missing_required := [
        name for name in capabilities.REQUIRED_CAPABILITIES if name in missing_capabilities
    ]:
        return Diagnosis(
            name,
            "fail",
            f"the Docker Engine lacks {', '.join(missing_required)}",
            "run the Docker Engine outside of unprivileged containers",
        )
    if missing_capabilities:
        return Diagnosis(
            name,
            "ok",
            f"all except {', '.join(missing_capabilities)}; nodes run without --privileged",
        )
    rootless = any("rootless" in option for option in engine.info.get("SecurityOptions") or ())
    if rootless:
        return Diagnosis(
            name,
            "warn",
            "the Docker Engine is rootless: nodes may fail to boot",
            "run `apt-get install docker.io; unset DOCKER_HOST` to use the system's Docker Engine",
        )
    return Diagnosis(name, "ok", "complete; nodes are privileged")


def cgroups(engine: Engine) -> Diagnosis:
    name = "cgroups"
    version = str(engine.info.get("CgroupVersion", "1"))
    missing_limits = [
        name
        for key, name in (("MemoryLimit", "memory"), ("CpuCfsQuota", "cpu"), ("PidsLimit", "pids"))
        if not engine.info.get(key, True)
    ]
    if missing_limits:
        return Diagnosis(
            name,
            "warn",
            f"version {version}, without limits on {', '.join(missing_limits)}",
            "boot with the kernel parameters cgroup_enable=memory swapaccount=1",
        )
    return Diagnosis(name, "ok", f"version {version}, with limits on memory, cpu and pids")


def resources(engine: Engine) -> Diagnosis:
    memory, cpus = int(engine.info["MemTotal"]) >> 20, int(engine.info["NCPU"])
    finding, free_gib = f"{memory} MiB of memory, {cpus} CPUs", None
    if _runs_here(engine):
        root = Path(engine.info.get("DockerRootDir") or "/")
        free_gib = shutil.disk_usage(root if root.exists() else "/").free >> 30
        finding += f", {free_gib} GiB free in {root}"
    if memory < 3 * 1024 or (free_gib is not None and free_gib < 10):
        return Diagnosis(
            "resources",
            "warn",
            f"{finding}: may not be enough for three nodes",
            "run `provision up --memory 768`",
        )
    return Diagnosis("resources", "ok", finding)


def disk_limit(engine: Engine) -> Diagnosis:
    if enforces_disk(engine.info):
        return Diagnosis("disk limit", "ok", "--disk can limit the size of a node's file system")
    return Diagnosis(
        "disk limit",
        "warn",
        f"--disk has no effect with the storage driver {engine.info.get('Driver')}",
        "store Docker's data on XFS, mounted with pquota",
    )


def image_source(reachable: Callable[[], bool] | None = None) -> Diagnosis:
    """Check where the node image can come from.

    Parameters:
        reachable: returns whether a registry answers; by default, the Docker Engine is asked.
    """
    name = "node image"
    if shutil.which("mmdebstrap"):
        if host_mirror(DEFAULT_RELEASE):
            return Diagnosis(
                name, "ok", "mmdebstrap can build it from this machine's Debian mirror"
            )
        finding = "mmdebstrap is installed, but apt has no Debian mirror"
    else:
        finding = "mmdebstrap is not installed"
    if (reachable or _registry_answers)():
        return Diagnosis(name, "ok", f"a registry has {base_image(DEFAULT_RELEASE)} ({finding})")
    return Diagnosis(
        name,
        "warn",
        f"{finding}, and no registry has {base_image(DEFAULT_RELEASE)}",
        "run `apt-get install mmdebstrap`",
    )


def _registry_answers() -> bool:
    from provision.machines.docker.node_image import NodeImages

    try:
        return NodeImages(Engine()).base_answers(DEFAULT_RELEASE)
    except MachineError:
        return False


def inotify(file: Path = host_limits.INOTIFY) -> Diagnosis:
    name, required_limit = "inotify instances", host_limits.INOTIFY_NEEDED
    try:
        limit = int(file.read_text())
    except (OSError, ValueError):
        return Diagnosis(name, "warn", "the limit cannot be read")
    if limit >= required_limit:
        return Diagnosis(name, "ok", f"limit {limit}")
    if os.geteuid() == 0:
        return Diagnosis(name, "ok", f"limit {limit}; `provision up` raises it to {required_limit}")
    return Diagnosis(
        name,
        "warn",
        f"limit {limit}: too low for several nodes",
        f"run `sudo sysctl -w fs.inotify.max_user_instances={required_limit}`",
    )


def ssh_client() -> Diagnosis:
    if (path := shutil.which("ssh")) is None:
        return Diagnosis(
            "ssh client", "warn", "not installed", "run `apt-get install openssh-client`"
        )
    version = subprocess.run([path, "-V"], capture_output=True, text=True, check=False).stderr
    return Diagnosis("ssh client", "ok", version.split(",")[0].strip())


def kernel_features(name: str, lacking: Sequence[kernel.Feature]) -> Diagnosis:
    """Describe whether a kernel has all features that a cluster needs.

    Parameters:
        name: the check's name.
        lacking: features that the kernel does not have.
    """
    if not lacking:
        return Diagnosis(name, "ok", "supports everything that a cluster needs")
    names = ", ".join(feature.name for feature in lacking)
    alternatives = [feature.instead for feature in lacking if feature.instead]
    return Diagnosis(
        name,
        "warn",
        f"does not support {kernel.unsupported(lacking)} (missing: {names})",
        ", or ".join(["boot Debian's own kernel (linux-image-amd64)", *alternatives]),
    )


HYPERVISORS = (
    ("Vagrant", ("vagrant",), "run `apt-get install vagrant`"),
    ("VirtualBox", ("VBoxManage",), "install it from virtualbox.org; Debian has no package"),
    (
        "libvirt",
        ("virsh",),
        "run `apt-get install libvirt-daemon-system vagrant-libvirt dnsmasq-base`",
    ),
    (
        "QEMU",
        ("qemu-system-x86_64", "qemu-system-aarch64"),
        "run `apt-get install qemu-system-x86`",
    ),
)
"""Programs for virtual machines: name, commands, and how to install them."""


def hypervisor(name: str, commands: Iterable[str], fix: str) -> Diagnosis:
    for command in commands:
        if path := shutil.which(command):
            return Diagnosis(name, "ok", path)
    return Diagnosis(name, "warn", "not installed; only needed for VMs", fix)

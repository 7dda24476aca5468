"""Checks of this machine's prerequisites, for ``provision doctor``."""

import os
import platform
import shutil
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Literal

from provision import processes
from provision.agent.system import kernel
from provision.errors import MachineError, UsageError
from provision.machines import capabilities, host_limits, registry
from provision.machines.capacity import Capacity, Size, either
from provision.machines.debian_sources import host_mirror
from provision.machines.docker.engine import Engine
from provision.machines.docker.engine_host import enforces_disk
from provision.machines.docker.node_image import base_image
from provision.machines.installing import how_to_install
from provision.machines.releases import DEFAULT_RELEASE
from provision.machines.vagrant import provider as vagrant_provider
from provision.terminal import quantity
lazy from provision.machines.docker.node_image import NodeImages

Status = Literal["ok", "warn", "fail"]

_REGISTRY_TIMEOUT = 30
"""Seconds to wait for a registry that is the only source of the node image."""

_DEFAULT_CLUSTER = Size(count=3, cpus=2, memory=2048)
_DISK_GIB = 10

_NO_DRIVER = "none can create machines here"
_FIX_A_DRIVER = "apply the fixes above for Docker, or those for Vagrant and one of its providers"


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """The result of one check.

    Parameters:
        status: ``fail`` if no machines can be created, ``warn`` if a driver or feature is missing.
        finding: description of the result.
        fix: command or step that solves the problem; empty if there is none.
    """

    name: str
    status: Status
    finding: str
    fix: str = ""


def examine() -> list[Diagnosis]:
    """Run all checks. The last one names the driver that ``auto`` chooses.

    A check only fails if no driver can create machines.
    """
    containers, providers = _container_checks(), _provider_checks()
    checks = [
        *windows_subsystem(),
        *containers,
        ssh_client(),
        restic(),
        *_vm_programs(),
        *providers,
    ]
    has_containers = all(check.status != "fail" for check in containers)
    has_vms = any(check.status == "ok" for check in providers)
    checks.append(_automatic_driver(has_containers=has_containers, has_vms=has_vms))
    if checks[-1].status == "fail":
        return checks
    return [replace(check, status="warn") if check.status == "fail" else check for check in checks]


def _container_checks() -> list[Diagnosis]:
    engine = Engine()
    checks = [docker_engine(engine)]
    if checks[0].status == "ok":
        checks += [
            privileges(engine),
            cgroups(engine),
            resources(engine),
            disk_limit(engine),
            image_source(),
        ]
    # On other systems, containers run on the kernel of a VM.
    if platform.system() == "Linux":
        checks.append(inotify())
        if checks[0].status != "ok" or _runs_here(engine):
            checks.append(kernel_features("kernel", kernel.missing_features()))
    return checks


def _automatic_driver(*, has_containers: bool, has_vms: bool) -> Diagnosis:
    name = "driver"
    try:
        driver, reason = registry.choose_driver()
    except UsageError as error:
        # Only the error names later obstacles to VMs, such as a box that cannot be downloaded.
        finding = error.message if has_vms else _NO_DRIVER
        return Diagnosis(name, "fail", finding, _FIX_A_DRIVER)
    # The choice does not look at the Engine's privileges.
    if driver != "docker" or has_containers:
        return Diagnosis(name, "ok", f"auto chooses {driver}: {reason}")
    if has_vms:
        finding = "auto chooses docker, whose Engine cannot run nodes"
        return Diagnosis(name, "warn", finding, "run `provision up --driver vagrant`")
    return Diagnosis(name, "fail", _NO_DRIVER, _FIX_A_DRIVER)


def windows_subsystem() -> list[Diagnosis]:
    """Return what is supported under WSL, or nothing on other systems."""
    release = platform.release()
    if "microsoft" not in release.lower():
        return []
    # WSL 1 reports a release such as 4.4.0-19041-Microsoft. WSL 2 uses lower case.
    if "Microsoft" in release:
        finding = "WSL 1 is not supported, because it can run neither containers nor VMs"
        return [Diagnosis("WSL", "warn", finding, "run `wsl --set-version NAME 2` in Windows")]
    return [
        Diagnosis(
            "WSL",
            "warn",
            "under WSL 2, nodes can be containers or existing servers, which is untested; "
            "VMs in Windows' VirtualBox are not supported",
            "use Docker, and keep projects outside of /mnt, where ssh refuses the cluster's keys",
        )
    ]


def _runs_here(engine: Engine) -> bool:
    """Return whether the Engine reports this machine's name and kernel."""
    this_machine = (platform.node(), platform.release())
    return (engine.info.get("Name"), engine.info.get("KernelVersion")) == this_machine


def docker_engine(engine: Engine) -> Diagnosis:
    name = "Docker Engine"
    problem = engine.problem()
    if problem is not None:
        finding = f"{problem.reason}; only needed for container nodes"
        return Diagnosis(name, "fail", finding, problem.fix)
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
            f"{how_to_install('docker')}, and unset DOCKER_HOST to use the system's Docker Engine",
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
    """Check whether the default cluster fits on the Engine's host."""
    name, capacity = "resources", Capacity.of(engine.info)
    finding = f"{capacity.memory} MiB of memory, {quantity(capacity.cpus, 'CPU')}"
    fixes = []
    size = capacity.fitting(_DEFAULT_CLUSTER)
    if size != _DEFAULT_CLUSTER:
        memory = _DEFAULT_CLUSTER.count * _DEFAULT_CLUSTER.memory
        smaller = f"run `provision up {size.options}`" if size else "use a host with more memory"
        fixes.append(either(smaller, capacity.how_to_enlarge(_DEFAULT_CLUSTER.cpus, memory)))
    if _runs_here(engine):
        root = Path(engine.info.get("DockerRootDir") or "/")
        free_gib = shutil.disk_usage(root if root.exists() else "/").free >> 30
        finding += f", {free_gib} GiB free in {root}"
        if free_gib < _DISK_GIB:
            fixes.append(f"free {_DISK_GIB} GiB in {root}")
    if not fixes:
        return Diagnosis(name, "ok", finding)
    finding += ": too little for three nodes of the default size"
    return Diagnosis(name, "warn", finding, "; also ".join(fixes))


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
    fix = "give the Docker Engine access to Docker Hub, or set PROVISION_REGISTRY to a mirror"
    if not host_mirror(DEFAULT_RELEASE):
        finding = "this machine has no Debian mirror"
    elif shutil.which("mmdebstrap"):
        return Diagnosis(name, "ok", "mmdebstrap can build it from this machine's Debian mirror")
    else:
        finding, fix = "mmdebstrap is not installed", how_to_install("mmdebstrap")
    if (reachable or _registry_answers)():
        return Diagnosis(name, "ok", f"a registry has {base_image(DEFAULT_RELEASE)} ({finding})")
    return Diagnosis(
        name,
        "warn",
        f"{finding}, and no registry has {base_image(DEFAULT_RELEASE)}",
        fix,
    )


def _registry_answers() -> bool:
    try:
        return NodeImages(Engine()).base_answers(DEFAULT_RELEASE, _REGISTRY_TIMEOUT)
    except MachineError:
        return False


def inotify(file: Path = host_limits.INOTIFY) -> Diagnosis:
    name, required_limit = "inotify instances", host_limits.INOTIFY_NEEDED
    try:
        limit = int(file.read_text())
    except OSError, ValueError:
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
        return Diagnosis("ssh client", "warn", "not installed", how_to_install("ssh"))
    version = processes.run([path, "-V"], capture_output=True, text=True).stderr
    return Diagnosis("ssh client", "ok", version.split(",")[0].strip())


def restic() -> Diagnosis:
    if (path := shutil.which("restic")) is None:
        return Diagnosis(
            "restic", "warn", "not installed; backups need it", how_to_install("restic")
        )
    version = processes.run([path, "version"], capture_output=True, text=True).stdout
    return Diagnosis("restic", "ok", version.partition(" compiled")[0].strip())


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


def _vm_programs() -> list[Diagnosis]:
    checks = [hypervisor("Vagrant", ("vagrant",), how_to_install("vagrant"))]
    if platform.system() == "Linux":
        commands = ("qemu-system-x86_64", "qemu-system-aarch64")
        checks.append(hypervisor("QEMU", commands, how_to_install("qemu")))
    return checks


def _provider_checks() -> list[Diagnosis]:
    checks = provider_checks("VirtualBox", "VBoxManage")
    if platform.system() == "Linux":
        checks += provider_checks("libvirt", "virsh")
    return checks


def provider_checks(name: str, command: str) -> list[Diagnosis]:
    """Check whether Vagrant can use a provider, and return one result per problem.

    Parameters:
        command: the program that shows whether the provider is installed.
    """
    installed = hypervisor(name, (command,), how_to_install(name.lower()))
    if installed.status != "ok":
        return [installed]
    problems = vagrant_provider.problems(name.lower())
    return [Diagnosis(name, "warn", problem.reason, problem.fix) for problem in problems] or [
        Diagnosis(name, "ok", f"{installed.finding}; Vagrant can use it")
    ]


def hypervisor(name: str, commands: Iterable[str], fix: str) -> Diagnosis:
    for command in commands:
        if path := shutil.which(command):
            return Diagnosis(name, "ok", path)
    return Diagnosis(name, "warn", "not installed; only needed for VMs", fix)

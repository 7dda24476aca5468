"""Read the vagrant driver's options, and choose the provider and the networks of a new cluster."""

import re
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from provision.errors import UsageError, did_you_mean
from provision.machines import host_limits, subnets
from provision.machines.driver import ClusterSpec, MachineSpec, Problem, Progress
from provision.machines.vagrant import boxes, image, virtualbox
from provision.machines.vagrant import provider as vagrant_provider
from provision.machines.vagrant.networks import host_only_problem, pick_subnets
from provision.machines.vagrant.shape import mark, network_names
from provision.notices import Notice
lazy from provision.machines import capabilities
lazy from provision.machines.docker.engine import Engine
lazy from provision.machines.docker.node_image import NodeImages

PROVIDERS = ("auto", "virtualbox", "libvirt", "docker")
VIRTUALIZATIONS = ("auto", "kvm", "qemu")

_DIRECT_BOOT = ("kernel", "initrd", "cmdline")
_NAMES = ("provider", "virtualization", "boot-timeout", "login-timeout", *_DIRECT_BOOT)

_BOOT_TIMEOUT = 900


@dataclass(frozen=True, slots=True)
class Options:
    """The values of ``--driver-option NAME=VALUE``.

    Parameters:
        provider: ``auto`` selects VirtualBox if it works, otherwise libvirt.
        virtualization: for libvirt: ``kvm``, ``qemu`` (emulation), or ``auto``.
        boot_timeout: seconds to wait until a machine answers SSH.
        direct_boot: for libvirt: kernel, initrd and cmdline for a box that has no boot loader.
        login_timeout: seconds to wait for each step of a login; None for the default.
    """

    provider: str = "auto"
    virtualization: str = "auto"
    boot_timeout: int = _BOOT_TIMEOUT
    direct_boot: Mapping[str, str] = field(default_factory=dict)
    login_timeout: int | None = None

    @classmethod
    def parse(cls, options: Mapping[str, str]) -> Options:
        """Parse the options.

        Raises:
            UsageError: an option or its value is invalid.
        """
        for name in options:
            if name not in _NAMES:
                raise UsageError(
                    f"the vagrant driver has no option {name!r}",
                    hint=did_you_mean(name, _NAMES) or f"use one of: {', '.join(_NAMES)}",
                )
        for name, values in (("provider", PROVIDERS), ("virtualization", VIRTUALIZATIONS)):
            if options.get(name, "auto") not in values:
                raise UsageError(
                    f"invalid value {options[name]!r} of the vagrant driver's option {name}",
                    hint=f"use one of: {', '.join(values)}",
                )
        for name in ("boot-timeout", "login-timeout"):
            timeout = options.get(name, "1")
            if not timeout.isdecimal() or int(timeout) < 1:
                raise UsageError(
                    f"invalid value {timeout!r} of the vagrant driver's option {name}",
                    hint="use a number of seconds",
                )
        direct_boot = {name: options[name] for name in _DIRECT_BOOT if name in options}
        for name in ("kernel", "initrd"):
            if name in direct_boot:
                direct_boot[name] = str(Path(direct_boot[name]).absolute())
                if not Path(direct_boot[name]).is_file():
                    raise UsageError(
                        f"the file {direct_boot[name]} of the driver option {name} does not exist"
                    )
        return cls(
            provider=options.get("provider", "auto"),
            virtualization=options.get("virtualization", "auto"),
            boot_timeout=int(options.get("boot-timeout", _BOOT_TIMEOUT)),
            direct_boot=direct_boot,
            login_timeout=int(options.get("login-timeout", 0)) or None,
        )


def first_shape(
    cluster: ClusterSpec, options: Options, progress: Progress, specs: Sequence[MachineSpec] = ()
) -> dict[str, Any]:
    """Return the Vagrantfile's settings for a new cluster that has no machines yet.

    Raises:
        UsageError: the requested subnet cannot be used.
    """
    provider, reason = choose_provider(options, specs, cluster.subnet)
    progress("", f"vagrant provider {provider}: {reason}")
    if provider == "virtualbox" and (problem := virtualbox.cpu_problem()):
        progress("", Notice.warning(f"the machines will probably not start, because {problem}"))
    subnet, nat_subnet = pick_subnets(cluster, provider)
    network, nat_network = network_names(cluster)
    shape: dict[str, Any] = {
        "cluster": cluster.name,
        "provider": provider,
        "subnet": subnet,
        "netmask": str(subnets.parse(subnet).netmask),
        "network": network,
        "boot_timeout": options.boot_timeout,
        "machines": [],
    }
    if provider == "virtualbox":
        shape["interfaces_before"] = [network.name for network in virtualbox.host_only_networks()]
    if provider == "libvirt":
        virtualization = options.virtualization
        has_kvm = vagrant_provider.kvm_works()
        if virtualization == "auto":
            virtualization = "kvm" if has_kvm else "qemu"
        if virtualization == "qemu":
            is_explicit = options.virtualization == "qemu"
            cause = (
                "virtualization=qemu is set" if is_explicit else "VT-x and AMD-V are not available"
            )
            progress("", Notice.warning(f"machines are emulated and slow, because {cause}"))
        elif not has_kvm:
            progress(
                "", Notice.warning("KVM may hang, because the CPU supports neither VT-x nor AMD-V")
            )
        shape["libvirt"] = {
            "driver": virtualization,
            "mark": mark(cluster),
            "management_network": nat_network,
            "management_subnet": nat_subnet,
            **options.direct_boot,
        }
    return shape


def choose_provider(
    options: Options, specs: Sequence[MachineSpec] = (), subnet: str | None = None
) -> tuple[str, str]:
    """Return the provider of a new cluster, and the reason."""
    if options.provider != "auto":
        return options.provider, "as requested"
    if problems := vagrant_provider.problems("virtualbox"):
        return "libvirt", f"libvirt works; {problems[0].reason}"
    if (
        shutil.which("virsh")
        and (problem := obstacle("virtualbox", specs, subnet))
        and not vagrant_provider.problems("libvirt")
        and not obstacle("libvirt", specs)
    ):
        return "libvirt", f"libvirt works; {problem.reason}"
    return "virtualbox", "VirtualBox is installed"


def refuse_other_hypervisor(shape: Mapping[str, Any], options: Options) -> None:
    """Raise UsageError if the options ask for another hypervisor than the cluster has."""
    virtualization = shape.get("libvirt", {}).get("driver")
    for name, requested, present in (
        ("provider", options.provider, shape["provider"]),
        ("virtualization", options.virtualization, virtualization),
    ):
        if present and requested not in ("auto", present):
            raise UsageError(
                f"the cluster's machines have {name}={present}, and cannot change to {requested}",
                hint=f"use --driver-option {name}={present}, or give the new cluster another name "
                "with --cluster",
            )


def obstacle(
    provider: str, specs: Sequence[MachineSpec], subnet: str | None = None
) -> Problem | None:
    """Return what would stop a working provider from creating machines, with the solution."""
    if provider == "virtualbox" and (
        problem := virtualbox.cpu_problem() or host_only_problem(subnet)
    ):
        return problem
    if any(spec.cpus != int(spec.cpus) for spec in specs):
        return Problem("VMs cannot have a fraction of a CPU", "use a whole number")
    for text in dict.fromkeys([spec.image for spec in specs] or [None]):
        if text and re.fullmatch(r"[\w.:/-]+(:[\w.-]+|@sha256:\w+)", text):
            return Problem(
                f"{text} is a container image", "omit --image, or use a box or a cloud image"
            )
        if problem := boxes.problem(image.parse(text), provider):
            return problem
    return None


def docker_part(specs: Sequence[MachineSpec], progress: Progress) -> dict[str, Any]:
    """Return the settings with which Vagrant's docker provider runs the node image."""
    engine = Engine()
    mask = capabilities.engine_bounding_mask()
    arguments = ["--cgroupns=private", f"--security-opt=seccomp={capabilities.seccomp_profile()}"]
    if mask is None or not capabilities.missing(mask):
        arguments.append("--privileged")
    else:
        arguments += [
            *(f"--cap-add={name}" for name in capabilities.names(mask)),
            "--security-opt=apparmor=unconfined",
            "--security-opt=systempaths=unconfined",
            "--device-cgroup-rule=a *:* rwm",
        ]
    if Path("/lib/modules").is_dir():
        arguments.append("--volume=/lib/modules:/lib/modules:ro")
    requested = [spec.image for spec in specs] or [None]
    images = {name: NodeImages(engine).ensure(name, progress) for name in dict.fromkeys(requested)}
    return {
        "image": images[requested[0]],
        "images": {spec.name: images[spec.image] for spec in specs},
        "nameservers": " ".join(host_limits.nameservers()),
        "create_args": arguments,
    }

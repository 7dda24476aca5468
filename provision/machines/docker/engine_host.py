"""Inspect the host of a Docker Engine, and check that it has enough memory, CPUs and disk space."""

import re
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from provision.errors import MachineError, UsageError
from provision.grouping import FEW
from provision.machines import capabilities, host_limits
from provision.machines.capacity import MIN_MEMORY, Capacity, either
from provision.machines.docker.engine import Engine, docker_errors
from provision.machines.driver import DoesNotFit, MachineSpec

MODULES = Path("/lib/modules")

# In the Engine's PID namespace, process 1 has all capabilities that the Engine can grant. On the
# default network, Docker writes the host's own name servers into resolv.conf.
_SCRIPT = f"""
limit={host_limits.INOTIFY}
[ "$(cat $limit)" -ge {host_limits.INOTIFY_NEEDED} ] || echo {host_limits.INOTIFY_NEEDED} > $limit
echo "inotify $(cat $limit)"
grep CapBnd /proc/1/status
cat /etc/resolv.conf
"""
_RAISE_INOTIFY = f"`sudo sysctl -w fs.inotify.max_user_instances={host_limits.INOTIFY_NEEDED}`"


@dataclass(frozen=True, slots=True)
class EngineHost:
    """The properties of the Engine's host that affect nodes.

    Parameters:
        bounding_mask: Linux capabilities that the Engine can grant; None if unknown.
        nameservers: DNS servers for the nodes, instead of Docker's.
        modules: whether to mount the host's kernel modules.
        warning: why nodes may not work on this host, and the fix; empty if nothing is known.
    """

    bounding_mask: int | None
    nameservers: Sequence[str]
    modules: bool
    warning: str = ""

    @classmethod
    def local(cls) -> EngineHost:
        """Describe this machine."""
        mask = capabilities.engine_bounding_mask()
        return cls(mask, host_limits.nameservers(), MODULES.is_dir())

    @classmethod
    def remote(cls, engine: Engine, image: str) -> EngineHost:
        """Use a temporary container to inspect a remote host and raise its inotify limit.

        Parameters:
            image: a node image that the Engine has.
        """
        try:
            output = _run_script(engine, image)
            mask = capabilities.bounding_mask(output)
        except (MachineError, ValueError) as error:
            warning = (
                f"the limits and name servers of the Engine's host are unknown ({error}); if nodes "
                f"fail to boot, run {_RAISE_INOTIFY} there"
            )
            return cls(None, (), modules=True, warning=warning)
        nameservers = host_limits.reachable(output)
        return cls(mask, nameservers, modules=True, warning=_inotify_warning(output))


def _inotify_warning(output: str) -> str:
    limit = re.search(r"^inotify (\d+)$", output, re.MULTILINE)
    if limit is None or int(limit[1]) >= host_limits.INOTIFY_NEEDED:
        return ""
    return (
        f"fs.inotify.max_user_instances is {limit[1]} on the Engine's host, and a container cannot "
        f"raise it; nodes may fail to boot; run {_RAISE_INOTIFY} there"
    )


def _run_script(engine: Engine, image: str) -> str:
    api = engine.client.api
    with docker_errors("examine the Engine's host"):
        config = api.create_host_config(
            pid_mode="host",
            userns_mode="host",
            auto_remove=True,
            security_opt=["apparmor=unconfined"],  # Docker's profile forbids writes to /proc/sys/fs
        )
        config["ReadonlyPaths"] = []  # makes /proc/sys writable, for the inotify limit
        container = api.create_container(
            image, entrypoint=["sh", "-c", _SCRIPT], command=[], host_config=config
        )
        output = api.attach(container["Id"], stream=True, logs=False)
        api.start(container["Id"])
        return b"".join(output).decode(errors="replace")


MINIMUM_MEMORY = 256
"""The memory in MiB for systemd, sshd and Docker. Nodes of a cluster need more, for Consul."""

_IDLE_MEMORY = 64
"""MiB. A container with systemd and sshd uses about half of this."""

_LARGER_HOST = f"use a host with more memory, because a node needs {MIN_MEMORY} MiB"

# Storage drivers that can limit the size of a container's file system.
_DRIVERS_WITH_QUOTA = ("btrfs", "zfs", "devicemapper")


def check_shape(
    info: Mapping[str, Any], specs: Sequence[MachineSpec], idle: Collection[str] = ()
) -> None:
    """Check that the Engine's host has enough resources for the machines.

    Parameters:
        info: response of the Engine's ``GET /info``.
        idle: the containers that start no programs of their own. Their memory is only a limit.

    Raises:
        DoesNotFit: the host is too small. The message contains the available resources.
        UsageError: a size is too small for any machine.
    """
    for spec in specs:
        _check_minimum(spec)
    capacity = Capacity.of(info)
    specs = [replace(spec, memory=_IDLE_MEMORY) if spec.name in idle else spec for spec in specs]
    cpus = max((spec.cpus for spec in specs), default=0)
    memory = sum(spec.memory for spec in specs)
    if cpus > capacity.cpus:
        error = _too_few_cpus(specs, capacity.cpus)
    elif memory > capacity.memory:
        error = _too_little_memory(specs, capacity.memory)
    else:
        return
    error.capacity = capacity
    error.hint = either(error.hint or "", capacity.how_to_enlarge(cpus, memory))
    raise error


def _check_minimum(spec: MachineSpec) -> None:
    if spec.memory < MINIMUM_MEMORY:
        raise UsageError(
            f"{spec.name} would have {spec.memory} MiB of memory; "
            f"a node needs at least {MINIMUM_MEMORY} MiB",
            hint="use 2048 MiB or more",
        )
    if spec.cpus <= 0:
        raise UsageError(f"{spec.name} would have {spec.cpus:g} CPUs", hint="use 1, for example")
    if spec.disk is not None and spec.disk < 1:
        raise UsageError(f"{spec.name} would have {spec.disk} GiB of disk", hint="use 1 or more")


def _too_few_cpus(specs: Sequence[MachineSpec], host_cpus: int) -> DoesNotFit:
    spec = next(spec for spec in specs if spec.cpus > host_cpus)
    return DoesNotFit(
        f"{spec.name} would have {spec.cpus:g} CPUs; this host has {host_cpus}",
        hint=f"use at most {host_cpus} per machine, because the machines share them",
    )


def _too_little_memory(specs: Sequence[MachineSpec], host_memory: int) -> DoesNotFit:
    total = sum(spec.memory for spec in specs)
    if len(specs) == 1:
        return DoesNotFit(
            f"{specs[0].name} needs {total} MiB of memory; this host has {host_memory} MiB",
            hint=f"use at most {host_memory} MiB" if host_memory >= MIN_MEMORY else _LARGER_HOST,
        )
    counts = Counter(spec.memory for spec in specs)
    sizes = " + ".join(
        f"{count} x {size}" if count > FEW else " + ".join([str(size)] * count)
        for size, count in counts.items()
    )
    hint = f"use at most {host_memory // len(specs)} MiB each, or fewer machines"
    if host_memory < MIN_MEMORY:
        hint = _LARGER_HOST
    elif host_memory < MIN_MEMORY * len(specs):
        hint = (
            f"use fewer machines: this host holds {host_memory // MIN_MEMORY} of {MIN_MEMORY} MiB"
        )
    elif len(counts) > 1:
        largest = max(specs, key=lambda spec: spec.memory)
        hint = (
            f"use {total - host_memory} MiB less in total, or fewer machines; the largest is "
            f"{largest.name} with {largest.memory} MiB"
        )
    return DoesNotFit(
        f"{len(specs)} machines need {total} MiB of memory ({sizes}); "
        f"this host has {host_memory} MiB",
        hint=hint,
    )


def disk_note(info: Mapping[str, Any], specs: Sequence[MachineSpec]) -> str | None:
    """Return a message if ``disk`` is requested but has no effect, otherwise None."""
    if not any(spec.disk for spec in specs) or enforces_disk(info):
        return None
    return (
        f"--disk has no effect: the storage driver {info.get('Driver')} "
        f"on {_backing_file_system(info)} "
        "cannot limit a container's size (overlay2 on XFS with pquota can)"
    )


def enforces_disk(info: Mapping[str, Any]) -> bool:
    """Return whether the Engine can limit the size of a container's file system."""
    if info.get("Driver") in _DRIVERS_WITH_QUOTA:
        return True
    # On XFS this depends on a mount option, which can only be detected by creating a container.
    return info.get("Driver") == "overlay2" and _backing_file_system(info) == "xfs"


def _backing_file_system(info: Mapping[str, Any]) -> str:
    for key, value in info.get("DriverStatus") or ():
        if key == "Backing Filesystem":
            return str(value)
    return "this file system"

"""Check whether an Engine's host has enough memory and CPUs, and can limit disk sizes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from provision.errors import UsageError
from provision.machines.driver import MachineSpec

MINIMUM_MEMORY = 256
"""The minimum memory in MiB for systemd, sshd, Docker and Consul."""

_MIB = 1 << 20

# Storage drivers that can limit the size of a container's file system.
_DRIVERS_WITH_QUOTA = ("btrfs", "zfs", "devicemapper")


def check_shape(info: Mapping[str, Any], specs: Sequence[MachineSpec]) -> None:
    """Check that the Engine's host has enough resources for the machines.

    Parameters:
        info: response of the Engine's ``GET /info``.

    Raises:
        UsageError: the machines do not fit. The message contains the available resources.
    """
    host_memory = int(info["MemTotal"]) // _MIB
    host_cpus = int(info["NCPU"])
    for spec in specs:
        if spec.memory < MINIMUM_MEMORY:
            raise UsageError(
                f"{spec.name} would have {spec.memory} MiB of memory; "
                f"a node needs at least {MINIMUM_MEMORY} MiB",
                hint="use 2048 MiB or more",
            )
        if not 0 < spec.cpus <= host_cpus:
            raise UsageError(
                f"{spec.name} would have {spec.cpus:g} CPUs; this host has {host_cpus}",
                hint=f"use at most {host_cpus} per machine; the machines share them",
            )
        if spec.disk is not None and spec.disk < 1:
            raise UsageError(
                f"{spec.name} would have {spec.disk} GiB of disk", hint="use 1 or more"
            )
    total = sum(spec.memory for spec in specs)
    if total > host_memory:
        sizes = " + ".join(str(spec.memory) for spec in specs)
        raise UsageError(
            f"{len(specs)} machines need {total} MiB of memory ({sizes}); "
            f"this host has {host_memory} MiB",
            hint=f"use at most {host_memory // max(1, len(specs))} MiB each, or fewer machines",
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

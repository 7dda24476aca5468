"""Say how machines that exceed their host can fit: with a smaller size, or on a larger host.

Docker Desktop and similar products run the Engine in a VM, which is often much smaller than the
computer. The Engine's ``GET /info`` tells these products apart.
"""

import math
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

MIN_MEMORY = 512
"""The memory in MiB that systemd, dockerd and a Consul server need together."""

_MEMORY_STEP = 128
_KERNEL_SHARE = 0.1
"""A VM reports less memory than it was given, because its kernel keeps up to this share."""

_COLIMA = re.compile(r"colima(?:-([\w.-]+))?")


@dataclass(frozen=True, slots=True)
class Size:
    """A number of equal machines, with the CPUs and the MiB of memory of each one."""

    count: int
    cpus: float
    memory: int

    @property
    def options(self) -> str:
        """Return the options of `up` that request these machines."""
        return f"--nodes {self.count} --cpus {self.cpus:g} --memory {self.memory}"


@dataclass(frozen=True, slots=True)
class Capacity:
    """The CPUs and the MiB of memory of a host, and the names that its Docker Engine reports."""

    cpus: int
    memory: int
    name: str = ""
    system: str = ""
    kernel: str = ""

    @classmethod
    def of(cls, info: Mapping[str, Any]) -> Capacity:
        """Read the response of an Engine's ``GET /info``."""
        return cls(
            int(info["NCPU"]),
            int(info["MemTotal"]) >> 20,
            name=info.get("Name") or "",
            system=info.get("OperatingSystem") or "",
            kernel=info.get("KernelVersion") or "",
        )

    def fitting(self, wanted: Size) -> Size | None:
        """Return the nearest size that fits, or None if not even one node does.

        Machines get smaller first, and fewer only if they would have too little memory.
        """
        count = min(wanted.count, self.memory // MIN_MEMORY)
        if count == 0:
            return None
        share = self.memory // count
        memory = wanted.memory
        if memory > share:
            memory = share - share % _MEMORY_STEP
        return Size(count, min(wanted.cpus, self.cpus), memory)

    def how_to_enlarge(self, cpus: float, memory: int) -> str:
        """Return how the Engine's VM gets enough CPUs and MiB of memory, or "" for other hosts."""
        cpus = max(math.ceil(cpus), self.cpus)
        gib = math.ceil(memory / (1 - _KERNEL_SHARE) / 1024)
        gib = max(gib, math.ceil(self.memory / 1024))
        # With WSL 2, Docker Desktop and Rancher Desktop have no settings of their own for this.
        if "microsoft" in self.kernel.lower():
            return (
                f"enlarge WSL's VM: set memory={gib}GB and processors={cpus} under [wsl2] in "
                "%UserProfile%\\.wslconfig, and run `wsl --shutdown` in Windows"
            )
        if self.system == "Docker Desktop":
            return (
                f"enlarge Docker Desktop's VM: set {gib} GB of memory and {cpus} CPUs under "
                "Settings > Resources"
            )
        if self.system == "OrbStack":
            return (
                f"enlarge OrbStack's VM: `orb config set memory_mib {gib * 1024} && "
                f"orb config set cpu {cpus} && orb stop && orb start`"
            )
        if self.name == "lima-rancher-desktop":
            return (
                f"enlarge Rancher Desktop's VM: `rdctl set --virtual-machine.memory-in-gb {gib} "
                f"--virtual-machine.number-cpus {cpus}`"
            )
        if colima := _COLIMA.fullmatch(self.name):
            profile = f" --profile {colima[1]}" if colima[1] else ""
            return (
                f"enlarge Colima's VM: `colima stop{profile} && "
                f"colima start{profile} --cpu {cpus} --memory {gib}`"
            )
        return ""


def either(*fixes: str) -> str:
    """Join the fixes that are not empty into one hint."""
    return "; or ".join(fix for fix in fixes if fix)

"""Describe the machine on which a benchmark ran."""

import os
import platform
from pathlib import Path


def describe() -> str:
    """Return the cores, memory and distribution, such as ``2 cores, 24 GB, Debian 12``."""
    kib = next(
        int(line.split()[1])
        for line in Path("/proc/meminfo").read_text().splitlines()
        if line.startswith("MemTotal")
    )
    release = platform.freedesktop_os_release()
    system = f"{release.get('ID', 'linux').capitalize()} {release.get('VERSION_ID', '')}".strip()
    return f"{os.cpu_count()} cores, {round(kib / 1e6)} GB, {system}"


def cpu_seconds() -> float:
    """Return how long all CPUs have been busy since the boot, which includes container nodes."""
    ticks = Path("/proc/stat").read_text().split()[1:8]
    user, nice, system, _idle, _waiting, interrupts, soft_interrupts = map(int, ticks)
    return (user + nice + system + interrupts + soft_interrupts) / os.sysconf("SC_CLK_TCK")

"""Linux capabilities of nodes, and whether ``--privileged`` can work."""

from collections.abc import Iterable
from pathlib import Path

from provision.resources import resource

# In the kernel's order: bit n of a mask is the n-th name. See capabilities(7). PERFMON, BPF and
# CHECKPOINT_RESTORE are missing because Docker 20.10 does not know them. Nodes use SYS_ADMIN
# instead.
_NAMES = """
CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE
NET_BIND_SERVICE NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO
SYS_CHROOT SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME
SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG
WAKE_ALARM BLOCK_SUSPEND AUDIT_READ
"""
NAMES = tuple(_NAMES.split())

REQUIRED_CAPABILITIES = (
    "NET_ADMIN",
    "SYS_ADMIN",
    "SYS_CHROOT",
    "SETUID",
    "SETGID",
    "CHOWN",
    "DAC_OVERRIDE",
)
"""Nodes need these capabilities to run systemd and Docker."""

_WITHHELD_CAPABILITY = "SYS_TIME"
"""Clocks have no namespace: a node with this capability could change the host's clock."""

_DAEMON_PID_FILES = (Path("/run/docker.pid"), Path("/var/run/docker.pid"))


def names(mask: int) -> list[str]:
    """Return the names of the capabilities that a node gets from a mask, without ``CAP_``."""
    return [
        name for bit, name in enumerate(NAMES) if mask >> bit & 1 and name != _WITHHELD_CAPABILITY
    ]


def seccomp_profile() -> Path:
    """Return a seccomp profile that blocks system calls which set clocks.

    Privileged nodes have every capability, so they need this profile. See
    https://docs.docker.com/engine/security/seccomp/
    """
    return resource("images", "seccomp.json")


def missing(mask: int) -> list[str]:
    """Return the capabilities that a mask lacks. ``--privileged`` fails if any is missing."""
    return [name for bit, name in enumerate(NAMES) if not mask >> bit & 1]


def bounding_mask(status: str) -> int:
    """Return the bounding set from the content of a ``/proc/PID/status``.

    Raises:
        ValueError: the text has no CapBnd line.
    """
    for line in status.splitlines():
        if line.startswith("CapBnd:"):
            return int(line.split()[1], 16)
    raise ValueError("no CapBnd line")


def engine_bounding_mask(pid_files: Iterable[Path] = _DAEMON_PID_FILES) -> int | None:
    """Return the bounding set of the local Docker daemon, falling back to that of this process.

    Returns:
        None if neither can be read from /proc, as on macOS.
    """
    statuses = []
    for file in pid_files:
        try:
            statuses.append(Path("/proc", file.read_text().strip(), "status"))
        except OSError:
            continue
    for status in (*statuses, Path("/proc/self/status")):
        try:
            return bounding_mask(status.read_text())
        except OSError, ValueError:
            continue
    return None

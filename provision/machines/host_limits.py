"""Limits and settings of the host that nodes depend on."""

import os
import re
import subprocess
from collections.abc import Sequence
from pathlib import Path

from provision import processes
from provision.notices import Notice

INOTIFY = Path("/proc/sys/fs/inotify/max_user_instances")
INOTIFY_NEEDED = 1024
"""Each node's systemd and Docker use dozens of instances. The kernel's default is 128."""

_RESOLVERS = (Path("/etc/resolv.conf"), Path("/run/systemd/resolve/resolv.conf"))


def raise_inotify(file: Path = INOTIFY) -> str | None:
    """Raise the inotify limit if it is too low, with sudo if that needs no password.

    Returns:
        A message about what was changed or has to be changed; None if the limit is high enough.
    """
    try:
        current = int(file.read_text())
    except OSError, ValueError:
        return None
    if current >= INOTIFY_NEEDED:
        return None
    needs_sudo = os.geteuid() not in (0, file.stat().st_uid)
    try:
        processes.run(
            [*(["sudo", "-n"] if needs_sudo else []), "tee", str(file)],
            input=str(INOTIFY_NEEDED).encode(),
            capture_output=True,
            check=True,
        )
    except OSError, subprocess.CalledProcessError:
        return Notice.warning(
            f"fs.inotify.max_user_instances is {current}; nodes may fail to boot; "
            f"run `sudo sysctl -w fs.inotify.max_user_instances={INOTIFY_NEEDED}`"
        )
    return f"raised fs.inotify.max_user_instances from {current} to {INOTIFY_NEEDED}"


def size() -> dict[str, int]:
    """Return the host's memory in bytes and its CPU count, under the keys of Docker's API."""
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    return {"MemTotal": memory, "NCPU": os.cpu_count() or 1}


def nameservers(files: Sequence[Path] = _RESOLVERS) -> list[str]:
    """Return the host's name servers that a node can reach.

    With systemd-resolved, /etc/resolv.conf lists only 127.0.0.53, and the real servers are in
    another file.
    """
    for file in files:
        try:
            servers = reachable(file.read_text())
        except OSError:
            continue
        if servers:
            return servers
    return []


def reachable(resolv_conf: str) -> list[str]:
    """Return the name servers in a resolv.conf that are not on the loopback interface."""
    servers = re.findall(r"^nameserver\s+(\S+)", resolv_conf, re.MULTILINE)
    return [server for server in servers if not server.startswith(("127.", "::1", "fe80"))]

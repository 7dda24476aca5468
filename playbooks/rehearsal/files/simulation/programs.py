"""Stand-ins for programs that need a file server, a hardware clock, manual pages, or a boot."""

from __future__ import annotations

import getopt
import os
import subprocess
from datetime import datetime, timezone

import machine

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import NoReturn

_MOUNT_FAILED, _NO_PAGE = 32, 16


def mount_share(program: str, arguments: list[str]) -> int:
    """Mount an empty folder in memory. The file server may be a production server."""
    pairs, words = getopt.gnu_getopt(arguments, "fhnrsvVwo:t:N:")
    if len(words) != 2:
        return machine.fail(f"usage: {program} SHARE FOLDER [-o OPTIONS]")
    share, folder = words
    if not os.path.isdir(folder):
        return machine.fail(f"{program}: mount point {folder} does not exist", _MOUNT_FAILED)
    if "-f" in dict(pairs) or os.path.ismount(folder):
        return 0
    flags = machine.READ_ONLY if "ro" in dict(pairs).get("-o", "").split(",") else 0
    machine.mount(share, folder, flags, kind="tmpfs", options="mode=755")
    machine.note("empty mounts", folder)
    return 0


def chronyd(program: str, arguments: list[str]) -> NoReturn:
    """Start chronyd in the mode in which it only tracks the clock's error."""
    os.execv(machine.real(program), [program, "-x", *arguments])


def chronyc(program: str, arguments: list[str]) -> NoReturn:
    """Replace the step that such a chronyd refuses with another request that only root may send."""
    if arguments[-1:] == ["makestep"]:
        arguments[-1] = "online"
    os.execv(machine.real(program), [program, *arguments])


def hwclock(program: str, arguments: list[str]) -> int:
    if not machine.is_root():
        return machine.fail("hwclock: Cannot access the Hardware Clock via any known method.")
    changes = {"-w", "--systohc", "-s", "--hctosys", "--set", "--systz", "-a", "--adjust"}
    if changes.isdisjoint(arguments):
        print(datetime.now(timezone.utc).astimezone().isoformat(" "))
    machine.note("clock", program)
    return 0


def auditctl(program: str, arguments: list[str]) -> int:
    if not machine.is_root():
        return machine.fail("You must be root to run this program.", 4)
    if "-s" in arguments:
        print("enabled 1")
    if "-l" in arguments:
        lines = machine.read("/etc/audit/audit.rules").splitlines()
        print("\n".join(line for line in lines if line.startswith(("-a", "-w"))) or "No rules")
    machine.note("services", "auditd")
    return 0


def apparmor_parser(program: str, arguments: list[str]) -> int:
    """Check profiles without loading them, which would confine the host's programs too."""
    if machine.is_called_by_docker():
        return machine.run_real(program, arguments)
    if machine.is_root():
        machine.note("services", "apparmor")
    return machine.run_real(program, ["--skip-kernel-load", "--skip-cache", *arguments])


def update_grub(program: str, arguments: list[str]) -> int:
    """Read the settings as GRUB does, so that a mistake in them fails."""
    if not machine.is_root():
        return machine.fail("grub-mkconfig: You must run this as root")
    machine.note("boot", "update-grub")
    script = (
        'for f in /etc/default/grub /etc/default/grub.d/*.cfg; do [ ! -e "$f" ] || . "$f"; done'
    )
    return subprocess.call(["sh", "-ec", script])


def update_initramfs(program: str, arguments: list[str]) -> int:
    if not machine.is_root():
        return machine.fail("update-initramfs: Permission denied")
    machine.note("boot", program)
    return 0


def man(program: str, arguments: list[str]) -> int:
    """Confirm a page that dpkg has not unpacked. `systemd-analyze verify` asks for a unit's."""
    is_question = len(arguments) in (1, 2) and not any(word[:1] == "-" for word in arguments)
    if is_question and _has_page(*reversed(arguments)):
        print(f"A server has the page {arguments[-1]}, but a container does not show it.")
        return 0
    if os.path.exists(machine.real(program)):
        return machine.run_real(program, arguments)
    return machine.fail(f"No manual entry for {' '.join(arguments)}", _NO_PAGE)


def _has_page(name: str, section: str = "") -> bool:
    pattern = f"/usr/share/man/man*/{name}.{section}*"
    search = subprocess.run(["dpkg-query", "--search", pattern], capture_output=True, check=False)
    return search.returncode == 0

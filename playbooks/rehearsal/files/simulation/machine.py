"""The simulation's files, and the operations that all its parts need."""

from __future__ import annotations

import ctypes
import fcntl
import os
import re
import subprocess
import sys
from collections import namedtuple
from contextlib import contextmanager
from pathlib import Path

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

MAIN = "/usr/lib/provision-simulation/main.py"
RUN = Path("/run/provision-simulation")
"""The state of the simulated kernel. A restart clears it, as on a server."""
NOTES = Path("/var/lib/provision-simulation/notes")
FSTAB = Path("/etc/fstab")
CGROUPS = Path("/proc/self/cgroup")


# typing.NamedTuple would slow down the start of each stand-in.
class Program(namedtuple("Program", "function package folders", defaults=("", ("sbin",)))):
    __slots__ = ()
    function: str
    package: str
    """The stand-in exists only while this package or the real program is installed."""
    folders: tuple[str, ...]


PROGRAMS = {
    "swapon": Program("swap.swapon"),
    "swapoff": Program("swap.swapoff"),
    "modprobe": Program("modules.modprobe"),
    "insmod": Program("modules.insmod"),
    "rmmod": Program("modules.rmmod"),
    "lsmod": Program("modules.lsmod", folders=("sbin", "bin")),
    "systemd-modules-load": Program("modules.load_configured", folders=("lib/systemd",)),
    "mount.nfs": Program("programs.mount_share", "nfs-common"),
    "mount.nfs4": Program("programs.mount_share", "nfs-common"),
    "mount.cifs": Program("programs.mount_share", "cifs-utils"),
    "chronyd": Program("programs.chronyd", "chrony"),
    "chronyc": Program("programs.chronyc", "chrony", ("bin",)),
    "hwclock": Program("programs.hwclock", "util-linux-extra"),
    "auditctl": Program("programs.auditctl", "auditd"),
    "apparmor_parser": Program("programs.apparmor_parser", "apparmor"),
    "update-grub": Program("programs.update_grub"),
    "update-grub2": Program("programs.update_grub"),
    "update-initramfs": Program("programs.update_initramfs"),
    "man": Program("programs.man", folders=("bin",)),
}
DIVERTED = ".distrib"

# From <sys/mount.h>.
READ_ONLY, REMOUNT, BIND, RECURSIVE, PRIVATE = 1, 32, 1 << 12, 1 << 14, 1 << 18
_DETACH = 2
_libc = ctypes.CDLL(None, use_errno=True)


def call(function: str, *arguments: str | Path | int | ctypes.c_ulong | None) -> int:
    """Call a function of the C library. Raise OSError if it fails."""
    values = [os.fsencode(a) if isinstance(a, (str, Path)) else a for a in arguments]
    result: int = getattr(_libc, function)(*values)
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{function}{arguments}: {os.strerror(number)}")
    return result


def mount(
    source: str | Path | None,
    target: str | Path,
    flags: int = 0,
    kind: str | None = None,
    options: str | None = None,
) -> None:
    call("mount", source, target, kind, ctypes.c_ulong(flags), options)


def detach(target: Path) -> None:
    call("umount2", target, _DETACH)


def cover(target: str | Path, source: Path) -> None:
    """Show a file or folder in place of one of the kernel's, if the kernel has it."""
    if os.path.exists(target) and not os.path.samefile(source, target):
        mount(source, target, BIND)


def overwrite(path: Path, text: str) -> None:
    """Change a file in place, because it is mounted, and so that no reader finds it empty."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT, 0o444)
    try:
        os.ftruncate(descriptor, os.write(descriptor, os.fsencode(text)))
    finally:
        os.close(descriptor)


def read(path: str | Path) -> str:
    """Return the text of a file, or "" if it cannot be read."""
    try:
        return os.fsdecode(Path(path).read_bytes())
    except OSError:
        return ""


@contextmanager
def locked() -> Iterator[None]:
    descriptor = os.open(RUN, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def note(kind: str, name: str) -> None:
    """Remember for the verdict that something was only simulated."""
    line = "{}\t{}".format(kind, " ".join(name.split()))
    if line not in read(NOTES).splitlines():
        with open(NOTES, "ab") as file:
            file.write(os.fsencode(line + "\n"))


def notes() -> dict[str, list[str]]:
    """Return the names of what was simulated, by kind."""
    names: dict[str, list[str]] = {}
    for line in read(NOTES).splitlines():
        kind, _, name = line.partition("\t")
        names.setdefault(kind, []).append(name)
    return names


def places(name: str) -> list[str]:
    """Return the paths of a program. Packages use both spellings, also where /usr is merged."""
    folders = PROGRAMS[name].folders
    return [f"{prefix}/{folder}/{name}" for folder in folders for prefix in ("/usr", "")]


def real(name: str) -> str:
    """Return the path of the program that a stand-in replaces."""
    paths = [place + DIVERTED for place in places(name)]
    return next(filter(os.path.exists, paths), paths[0])


def run_real(name: str, arguments: list[str]) -> int:
    return subprocess.call([name, *arguments], executable=real(name))


def fail(message: str, status: int = 1) -> int:
    print(message, file=sys.stderr)
    return status


def is_root() -> bool:
    return os.geteuid() == 0


def is_called_by_docker() -> bool:
    return bool(re.search(r"(?m)/system\.slice/(docker|containerd)\.service$", read(CGROUPS)))


def has_booted() -> bool:
    state = subprocess.run(["systemctl", "is-system-running"], capture_output=True, check=False)
    return state.stdout.strip() in (b"running", b"degraded")


class Entry(namedtuple("Entry", "source target kind options")):
    __slots__ = ()
    source: str
    target: str
    kind: str
    options: list[str]


def fstab() -> list[Entry]:
    rows = (line.split() for line in read(FSTAB).splitlines())
    return [
        Entry(row[0].replace("\\040", " "), row[1], row[2], "".join(row[3:4]).split(","))
        for row in rows
        if len(row) >= 3 and not row[0].startswith("#")
    ]

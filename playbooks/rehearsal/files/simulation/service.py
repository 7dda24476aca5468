"""Boot the simulated kernel, and then watch its settings.

Nothing waits for this process after the boot. Without it, settings still keep what is written.
"""

from __future__ import annotations

import os
import select
import signal
import socket
import struct
import subprocess
import uuid
from contextlib import suppress
from pathlib import Path

import machine
import modules
import settings
import swap

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

_CLOSED_AFTER_WRITING = 8
_EVENT = struct.Struct("iIII")
_INTERVAL = 2
_MOUNTED_BY_DOCKER = ("/proc", "/dev/shm", "/run", "/tmp")
_SET_BY_SWARM = {
    "net/ipv4/neigh/default/gc_thresh1": "8192",
    "net/ipv4/neigh/default/gc_thresh2": "49152",
    "net/ipv4/neigh/default/gc_thresh3": "65536",
}


def serve() -> None:
    signal.signal(signal.SIGIO, signal.SIG_IGN)  # It announces a process that waits for a lease.
    os.umask(0o022)
    machine.RUN.mkdir(exist_ok=True)
    started = machine.RUN / "started"
    if not started.exists():
        boot()
        started.touch()
    watcher = Watcher()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.sendto(b"READY=1", os.environ["NOTIFY_SOCKET"].replace("@", "\0", 1))
    while True:
        watcher.settle(_INTERVAL)
        with machine.locked():
            swap.update_memory()


def boot() -> None:
    # Ansible's reboot waits for a new ID. A running journald would keep the old one.
    has_journal = os.path.lexists("/run/systemd/units/invocation:systemd-journald.service")
    settings.start(None if has_journal else str(uuid.uuid4()))
    modules.start()
    swap.start()
    _hide_loop_devices()
    for entry in machine.fstab():
        if entry.target in _MOUNTED_BY_DOCKER:
            subprocess.call(["mount", "-o", "remount", entry.target])


def _hide_loop_devices() -> None:
    """Remove the host's loop devices, which would stay attached after the machine is gone."""
    mounts = [line.split()[1:3] for line in machine.read("/proc/self/mounts").splitlines()]
    kinds = [kind for target, kind in mounts if target == "/dev"]
    if kinds[-1:] == ["tmpfs"]:  # Otherwise, these are the host's own files.
        for device in Path("/dev").glob("loop*"):
            if not device.is_dir():
                device.unlink()


class Watcher:
    """Notes each setting that is written, and gives its value the form that a kernel shows."""

    def __init__(self) -> None:
        self._names = dict(settings.simulated_files())
        self._values = {path: machine.read(path) for path in self._names}
        defaults = {**settings.distribution_settings(), **_SET_BY_SWARM}
        self._defaults = {settings.TREE / key: value.split() for key, value in defaults.items()}
        self._written: set[Path] = set()
        self._events = machine.call("inotify_init1", os.O_CLOEXEC)
        self._folders = {
            machine.call("inotify_add_watch", self._events, folder, _CLOSED_AFTER_WRITING): folder
            for folder in {path.parent for path in self._names}
        }

    def settle(self, timeout: float) -> None:
        """Wait for writes, and handle them."""
        if select.select([self._events], [], [], 0.01 if self._written else timeout)[0]:
            self._written.update(path for path in self._read_events() if path in self._names)
        for path in sorted(self._written):
            with suppress(BlockingIOError):
                self._settle(path)
                self._written.remove(path)

    def _read_events(self) -> Iterator[Path]:
        data = os.read(self._events, 1 << 16)
        while data:
            watch, _, _, length = _EVENT.unpack_from(data)
            name, data = data[_EVENT.size : _EVENT.size + length], data[_EVENT.size + length :]
            if watch in self._folders:
                yield self._folders[watch] / os.fsdecode(name.rstrip(b"\0"))

    def _settle(self, path: Path) -> None:
        self._values[path], is_valid = settings.settle(path, self._values[path])
        if not is_valid:
            machine.note("refused", self._names[path])
        elif self._values[path].split() != self._defaults.get(path):
            machine.note("kernel settings", self._names[path])

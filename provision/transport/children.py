"""Start ssh processes that end with this process, even if it is killed.

Each child has its own session, so it cannot prompt on the terminal, and Ctrl-C does not break a
connection that the cleanup still needs. A small shell process waits for the end of a pipe from
this process. It then terminates the remaining children, and removes their private folder.
"""

from __future__ import annotations

import atexit
import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Any

MAX_FOLDER_LENGTH = 50
"""The path of a socket is limited to 104 bytes, and ssh appends 17 while it creates one."""
GRACE = 1.0
"""Seconds that a child gets to end before it is killed."""

# Each line lists all process groups that are running.
_WATCHDOG = 'groups=$(tail -n 1); [ -z "$groups" ] || kill -s TERM -- $groups; rm -rf -- "$0"'

Child = subprocess.Popen[bytes]


class _Watchdog:
    def __init__(self) -> None:
        parent = tempfile.gettempdir()
        is_usable = len(os.fsencode(parent)) <= MAX_FOLDER_LENGTH and "$" not in parent
        self.folder = Path(
            tempfile.mkdtemp(prefix="provision-", dir=parent if is_usable else "/tmp")
        )  # nosec B108
        self.children: set[Child] = set()
        reading, self.pipe = os.pipe()
        self.process = subprocess.Popen(
            ["/bin/sh", "-c", _WATCHDOG, self.folder],
            stdin=reading,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            cwd="/",
            env={"PATH": f"{os.defpath}:{os.environ.get('PATH', '')}"},
            start_new_session=True,
        )
        os.close(reading)

    def update(self) -> None:
        line = " ".join(f"-{child.pid}" for child in self.children) + "\n"
        with contextlib.suppress(BrokenPipeError):
            os.write(self.pipe, line.encode())


_lock = threading.Lock()
_watchdog: _Watchdog | None = None


def _running_watchdog() -> _Watchdog:
    global _watchdog
    if _watchdog is None:
        _watchdog = _Watchdog()
    return _watchdog


def private_path() -> Path:
    """Return a short, unused path in a folder that only this user can access."""
    with _lock:
        folder = _running_watchdog().folder
    return folder / os.urandom(6).hex()


def start(argv: Sequence[str], **streams: Any) -> Child:
    """Start a program. The caller must pass it to ``stop``. Raises OSError."""
    with _lock:
        watchdog = _running_watchdog()
    child = subprocess.Popen(argv, start_new_session=True, **streams)
    with _lock:
        watchdog.children.add(child)
        watchdog.update()
    return child


def stop(child: Child) -> None:
    """End a program and the programs that it has started, such as a ProxyCommand."""
    for number in (signal.SIGTERM, signal.SIGKILL):
        if child.poll() is None:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(child.pid, number)
            with contextlib.suppress(subprocess.TimeoutExpired):
                child.wait(GRACE)
    with _lock:
        if _watchdog is not None and child in _watchdog.children:
            _watchdog.children.remove(child)
            _watchdog.update()


@atexit.register
def _remove_folder() -> None:
    """Remove the folder before the exit, because the watchdog only does so after it."""
    if _watchdog is not None:
        shutil.rmtree(_watchdog.folder, ignore_errors=True)


def _forget_after_fork() -> None:
    global _lock, _watchdog
    if _watchdog is not None:
        os.close(_watchdog.pipe)
    _lock, _watchdog = threading.Lock(), None


os.register_at_fork(after_in_child=_forget_after_fork)

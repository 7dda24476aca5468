"""Start and stop other programs. All child processes of the controller start here.

A program has no input unless its caller passes ``stdin``, so it cannot consume what the user types,
or the rest of a script that is piped into a shell. Its mode decides about the terminal:

foreground  shares this process's group. It can prompt on the terminal, and Ctrl-C reaches it.
background  has its own session without a terminal, and ends with this process, even if that is
            killed: a small shell process waits for the end of a pipe, and then terminates it.
            Only SIGKILL in the instant before ``start`` returns leaves a program running.
detached    has its own session too, but can outlive this process.

No mode gives a program its own group within this session, because the kernel stops such a group
as soon as it touches the terminal.
"""

import atexit
import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Literal

MAX_FOLDER_LENGTH = 50
"""The path of a socket is limited to 104 bytes, and ssh appends 17 while it creates one."""
GRACE = 1.0
"""Seconds that a child gets to end before it is killed."""

# Each line lists all process groups that are running.
_WATCHDOG = 'groups=$(tail -n 1); [ -z "$groups" ] || kill -s TERM -- $groups; rm -rf -- "$0"'

INHERIT = None
"""As ``stdin``, gives a program in the foreground the input of this process."""

Child = subprocess.Popen[Any]
Mode = Literal["foreground", "background", "detached"]


def folder_for_sockets() -> str:
    """Return a temporary folder whose path ssh accepts as the beginning of a socket's."""
    folder = tempfile.gettempdir()
    is_usable = len(os.fsencode(folder)) <= MAX_FOLDER_LENGTH and "$" not in folder
    return folder if is_usable else "/tmp"  # nosec B108


class _Watchdog:
    def __init__(self) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="provision-", dir=folder_for_sockets()))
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
        self.process.returncode = 0  # It has to outlive this process, so Python must not warn.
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


def start(argv: Sequence[str], *, mode: Mode = "foreground", **options: Any) -> Child:
    """Start a program. In the background, the caller must pass it to ``stop``. Raises OSError.

    Parameters:
        options: arguments of ``subprocess.Popen``.
    """
    options.setdefault("stdin", subprocess.DEVNULL)
    if mode != "background":
        return subprocess.Popen(argv, start_new_session=mode == "detached", **options)
    with _lock:
        watchdog = _running_watchdog()
    child = subprocess.Popen(argv, start_new_session=True, **options)
    with _lock:
        watchdog.children.add(child)
        watchdog.update()
    return child


def stop(child: Child, stop_signal: int = signal.SIGTERM, grace: float = GRACE) -> None:
    """End a program. Outside the foreground, this includes the programs that it has started.

    Parameters:
        grace: seconds between ``stop_signal`` and SIGKILL.
    """
    for number in (stop_signal, signal.SIGKILL):
        if child.poll() is None:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                has_group = os.getpgid(child.pid) == child.pid
                os.kill(-child.pid if has_group else child.pid, number)
            with contextlib.suppress(subprocess.TimeoutExpired):
                child.wait(grace)
    with _lock:
        if _watchdog is not None and child in _watchdog.children:
            _watchdog.children.remove(child)
            _watchdog.update()


@contextlib.contextmanager
def running(
    argv: Sequence[str],
    *,
    mode: Mode = "foreground",
    stop_signal: int = signal.SIGTERM,
    grace: float = GRACE,
    **options: Any,
) -> Iterator[Child]:
    """Run a program during a block, and stop it if the block ends first. Raises OSError."""
    with start(argv, mode=mode, **options) as child:
        try:
            yield child
        except KeyboardInterrupt:
            # The program has got the same Ctrl-C. A second signal would cancel its cleanup.
            if mode == "foreground" and _owns_terminal():
                with contextlib.suppress(subprocess.TimeoutExpired):
                    child.wait(grace)
            raise
        finally:
            stop(child, stop_signal, grace)


def run(
    argv: Sequence[str],
    *,
    input: str | bytes | None = None,
    capture_output: bool = False,
    timeout: float | None = None,
    check: bool = False,
    **options: Any,
) -> subprocess.CompletedProcess[Any]:
    """Run a program like ``subprocess.run``, with the options of ``running``."""
    if input is not None:
        options["stdin"] = subprocess.PIPE
    if capture_output:
        options |= {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with running(argv, **options) as child:
        output = child.communicate(input, timeout)
    result = subprocess.CompletedProcess(argv, child.returncode, *output)
    if check:
        result.check_returncode()
    return result


def _owns_terminal() -> bool:
    """Return whether this process's group is the one that a terminal sends Ctrl-C to."""
    try:
        with Path("/dev/tty").open("rb", buffering=0) as terminal:
            return os.tcgetpgrp(terminal.fileno()) == os.getpgrp()
    except OSError:
        return False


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

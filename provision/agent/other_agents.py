"""Have the idle agents of other users ended before a program changes an account.

userdel and usermod refuse to work while the user has a process, and any script may run them. While
a task's program runs, the agent therefore holds a lease on both files; see fcntl(2). The kernel
reports a process that opens one, and delays that process until the lease ends.
"""

from __future__ import annotations

import _thread
import contextlib
import os
import re
import signal
import threading
from typing import Callable, Iterable, Iterator, List, Optional

from provision.agent import login_state

PROGRAMS = ("/usr/sbin/userdel", "/usr/sbin/usermod")
_F_SETLEASE = 1024
"""Python names this constant only on Linux."""

_end_agents: Optional[Callable[[], None]] = None
_lock = threading.Lock()


@contextlib.contextmanager
def present(end_agents: Callable[[], None]) -> Iterator[None]:
    """Run a request while other users have agents. ``end_agents`` is called at most once."""
    global _end_agents
    _end_agents = end_agents
    # On many systems, only root can see that a file in this folder has changed.
    rules = login_state.versions([login_state.SUDO_RULES])
    try:
        yield
        if rules != login_state.versions([login_state.SUDO_RULES]):
            end()
    finally:
        _end_agents = None


def end() -> None:
    """End the idle agents of other users, and wait until they are gone."""
    global _end_agents
    with _lock:
        end_agents, _end_agents = _end_agents, None
        if end_agents is not None:
            end_agents()


@contextlib.contextmanager
def ended_on_demand(command: str = "", candidates: Iterable[str] = ()) -> Iterator[None]:
    """Run a program that may change an account.

    Parameters:
        candidates: the paths at which the program is looked for.
    """
    if _end_agents is None or os.geteuid() != 0:  # Only root gets these leases.
        if _end_agents is not None and re.search(r"\b(sudo|su|doas)\b", command):
            end()
        yield
        return
    import fcntl  # few agents need it

    leases: List[int] = []

    def release() -> None:
        with _lock:
            while leases:
                descriptor = leases.pop()
                with contextlib.suppress(OSError):  # Closing is not enough after a fork.
                    fcntl.fcntl(descriptor, _F_SETLEASE, fcntl.F_UNLCK)
                os.close(descriptor)

    def end_and_release() -> None:
        end()
        release()

    # The handler uses a thread, because the code that it interrupts may hold any lock.
    signal.signal(signal.SIGIO, lambda *_: _thread.start_new_thread(end_and_release, ()))
    try:
        try:
            with _lock:
                for path in filter(os.path.exists, PROGRAMS):
                    leases.append(os.open(path, os.O_RDONLY | os.O_NONBLOCK))
                    fcntl.fcntl(leases[-1], _F_SETLEASE, fcntl.F_WRLCK)
                leased = [os.fstat(descriptor) for descriptor in leases]
            # Python stops all threads until its own child has opened the program.
            for path in filter(os.path.exists, candidates):
                if any(os.path.samestat(os.stat(path), info) for info in leased):
                    end_and_release()
        except OSError:  # The file is in use, or its file system has no leases.
            end_and_release()
        yield
    finally:
        release()

"""An exclusive file lock that is released when its process ends."""

import fcntl
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def file_lock(path: Path, on_busy: Callable[[str], None]) -> Iterator[int]:
    """Hold an exclusive ``flock`` on a file.

    Yields the file descriptor. A child process that inherits it keeps the lock if its parent dies.

    Parameters:
        path: the lock file. This function creates it if necessary, and never removes it.
        on_busy: called with the process ID of the holder if the file is locked. If the callback
            returns instead of raising an exception, this function waits for the lock.
    """
    descriptor = _lock(path, on_busy)
    try:
        os.ftruncate(descriptor, 0)
        os.pwrite(descriptor, f"{os.getpid()}\n".encode(), 0)
        yield descriptor
    finally:
        # Closing the descriptor does not release the lock while a child process also has it.
        fcntl.flock(descriptor, fcntl.LOCK_UN)
        os.close(descriptor)


def _lock(path: Path, on_busy: Callable[[str], None]) -> int:
    while True:
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                on_busy(os.pread(descriptor, 32, 0).decode(errors="replace").strip() or "unknown")
                fcntl.flock(descriptor, fcntl.LOCK_EX)
            if _is_same_file(path, descriptor):
                return descriptor
        except BaseException:
            os.close(descriptor)
            raise
        # The previous holder has removed the file, so this lock protects nothing.
        os.close(descriptor)


def _is_same_file(path: Path, descriptor: int) -> bool:
    try:
        return os.path.samestat(path.stat(), os.fstat(descriptor))
    except FileNotFoundError:
        return False

"""Temporary files that are removed when the agent ends, even on a signal such as SIGTERM."""

from __future__ import annotations

import contextlib
import os
from typing import Iterator, Set, Tuple

_paths: Set[str] = set()


@contextlib.contextmanager
def temporary(folder: str, suffix: str) -> Iterator[Tuple[int, str]]:
    """Create a file, yield its descriptor and path, and remove it unless it has been moved."""
    path = os.path.join(folder, ".provision-" + os.urandom(8).hex() + suffix)
    # The path is recorded before the file exists: a signal may end the agent at any moment.
    _paths.add(path)
    try:
        yield os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600), path
    finally:
        _remove(path)
        _paths.discard(path)


def remove_all() -> None:
    """Remove all files that are still in use. The agent calls this before it exits."""
    for path in list(_paths):
        _remove(path)


def _remove(path: str) -> None:
    with contextlib.suppress(OSError):
        os.unlink(path)

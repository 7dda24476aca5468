"""Record what templates read, so that a run can tell which tasks have used a secret."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any


class Reads:
    """What the templates of one task have read.

    Attributes:
        variables: each name with the ``Scope`` in which it was looked up.
        lookups: the results of lookups.
        has_secret: whether one of them is known to be secret, such as an encrypted file.
    """

    __slots__ = ("has_secret", "lookups", "variables")

    def __init__(self) -> None:
        self.variables: set[tuple[Any, str]] = set()
        self.lookups: list[Any] = []
        self.has_secret = False


class _Current(threading.local):
    reads: Reads | None = None


current = _Current()


@contextmanager
def recording(reads: Reads | None) -> Iterator[None]:
    """Record what this thread reads in the block. With None, record nothing."""
    previous, current.reads = current.reads, reads
    try:
        yield
    finally:
        current.reads = previous


def note_secret() -> None:
    """Record that this thread has read an encrypted file or a stored password."""
    if current.reads is not None:
        current.reads.has_secret = True

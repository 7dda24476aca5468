"""Content that a module processes while it is still arriving.

A large file is hashed and written as it arrives, and is never completely in memory.
"""

from __future__ import annotations

import io
import queue
from typing import Any, Callable, Iterator

STREAMED_SIZE = 4 << 20
"""The size in bytes above which a module starts before all of its content has arrived."""
CHUNK = 1 << 20
MAX_WAITING_CHUNKS = 8
"""How many chunks may wait for the module. The channel's window then stops the sender."""
STALL_SECONDS = 5.0
"""Seconds without progress after which ``feed`` calls ``waiting``."""


class IncomingContent:
    """A stream from the thread that reads the channel to the module.

    It uses SimpleQueue because that is implemented in C: a task's timeout, which a signal can raise
    anywhere in the module's thread, cannot leave it locked. A Condition could stay locked.

    Parameters:
        size: the total number of bytes.
    """

    def __init__(self, size: int) -> None:
        self.size = size
        self._remaining_bytes = size
        self._chunks: queue.SimpleQueue[Any] = queue.SimpleQueue()
        self._free_slots: queue.SimpleQueue[Any] = queue.SimpleQueue()
        for _ in range(MAX_WAITING_CHUNKS):
            self._free_slots.put(None)
        self._dropped = False

    def feed(self, chunk: bytes, waiting: Callable[[], None], quiet: float = STALL_SECONDS) -> None:
        """Add the next bytes. Block while too many chunks are waiting.

        Parameters:
            waiting: called every ``quiet`` seconds while this call blocks.
        """
        while not self._dropped:
            try:
                self._free_slots.get(timeout=quiet)
            except queue.Empty:
                waiting()
            else:
                break
        if not self._dropped:
            self._chunks.put(chunk)

    def drop(self) -> None:
        """Discard the unread content after the module has ended."""
        self._dropped = True
        self._free_slots.put(None)
        self._chunks = queue.SimpleQueue()

    def __iter__(self) -> Iterator[bytes]:
        while self._remaining_bytes:
            chunk = self._chunks.get()
            self._free_slots.put(None)
            self._remaining_bytes -= len(chunk)
            yield chunk

    def whole(self) -> bytes:
        """Return everything that has not been read yet."""
        file = io.BytesIO()  # joining the chunks would need twice the memory
        for chunk in self:
            file.write(chunk)
        return file.getvalue()

"""The interface of connections: start programs, and exchange data with them."""

import contextlib
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Protocol


@contextlib.contextmanager
def limited(seconds: float, close: Callable[[], object]) -> Iterator[threading.Event]:
    """Close a connection if the ``with`` block takes too long, so that it cannot hang forever.

    Paramiko has no timeout for some calls, and sending blocks while the other side accepts no
    data.

    Yields:
        An event that is set when the timeout expires.
    """
    timed_out = threading.Event()

    def end() -> None:
        timed_out.set()
        close()

    timer = threading.Timer(seconds, end)
    timer.daemon = True
    timer.start()
    try:
        yield timed_out
    finally:
        timer.cancel()


class Channel(Protocol):
    """A program's stdin and its combined stdout and stderr."""

    def recv(self, timeout: float) -> bytes:
        """Return some bytes, or ``b""`` at EOF. Raises TimeoutError if nothing arrives in time."""
        ...

    def send(self, data: bytes | memoryview) -> None:
        """Send all data. Raises OSError if the other side has closed the connection."""
        ...

    def exit_status(self, timeout: float) -> int | None:
        """Return the exit status (negative for a signal), or None if it is not known."""
        ...

    def close(self) -> None:
        """End the program. Never blocks for long, and can be called repeatedly from any thread."""
        ...


class Connection(Protocol):
    """A way to start programs on one host as the user who logged in."""

    @property
    def user(self) -> str: ...

    @property
    def where(self) -> str:
        """``user@address:port`` for messages."""
        ...

    @property
    def alive(self) -> bool: ...

    def start(self, argv: Sequence[str]) -> Channel:
        """Start a program. Raises Unreachable."""
        ...

    def close(self) -> None: ...


class InvokeConnection(Connection, Protocol):
    """A connection on which Invoke or Fabric can run shell commands without the agent."""

    def runner(self) -> object:
        """Return an object with Invoke's ``run``."""
        ...

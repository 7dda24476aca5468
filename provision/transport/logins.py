"""Limit how many logins run at the same time, and how long each may take."""

import contextlib
import threading
import time
from collections.abc import Iterator

from provision.errors import Unreachable

MAX_HANDSHAKES = 32
"""How many handshakes may run at the same time. They need this machine's CPU, so 200 parallel
handshakes would all finish late and exceed their timeouts."""
MAX_LOGINS_PER_SERVER = 8
"""How many logins to one server may run at the same time. By default, sshd refuses connections
while ten other logins are in progress (MaxStartups)."""


class Server:
    """The state that all logins to one server share."""

    def __init__(self) -> None:
        self.turns = threading.BoundedSemaphore(MAX_LOGINS_PER_SERVER)
        self._silent_at = 0.0
        self._reason: Unreachable | None = None

    def silent(self, reason: Unreachable) -> None:
        """Record that the server did not answer in time, so that waiting logins need not try."""
        self._silent_at, self._reason = time.monotonic(), reason

    def refuse_if_silent(self, began: float, host: str) -> None:
        """Raise Unreachable if another login has failed to reach the server since ``began``."""
        if self._reason is not None and self._silent_at >= began:
            raise Unreachable(self._reason.message, hint=self._reason.hint, host=host)


_all = threading.BoundedSemaphore(MAX_HANDSHAKES)
_servers: dict[tuple[str, int], Server] = {}
_lock = threading.Lock()


class Deadline:
    """The deadline of a login. Time spent waiting for other logins does not count."""

    def __init__(self, seconds: float) -> None:
        self._end = time.monotonic() + seconds

    @property
    def left(self) -> float:
        """The remaining seconds, for use as a timeout."""
        return max(0.1, self._end - time.monotonic())

    @property
    def over(self) -> bool:
        return time.monotonic() >= self._end

    def extend(self, seconds: float) -> None:
        """Postpone the deadline."""
        self._end += seconds

    def turn(self) -> contextlib.AbstractContextManager[None]:
        """Wait until fewer than ``MAX_HANDSHAKES`` handshakes are running."""
        return self._waiting(_all)

    @contextlib.contextmanager
    def turn_at(self, address: str, port: int, host: str) -> Iterator[Server]:
        """Wait until fewer than ``MAX_LOGINS_PER_SERVER`` logins to this server are running.

        Parameters:
            host: the host that the login is for.

        Raises:
            Unreachable: another login failed to reach the server while this one was waiting.
        """
        with _lock:
            server = _servers.setdefault((address, port), Server())
        began = time.monotonic()
        with self._waiting(server.turns):
            server.refuse_if_silent(began, host)
            yield server

    @contextlib.contextmanager
    def _waiting(self, turns: threading.BoundedSemaphore) -> Iterator[None]:
        began = time.monotonic()
        with turns:
            self.extend(time.monotonic() - began)
            yield

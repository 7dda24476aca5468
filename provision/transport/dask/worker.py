"""The code that runs in a Dask worker and holds the sessions of its hosts.

Dask's ``Client.run`` calls the functions at the end of this file. The file does not import Dask.
"""

import asyncio
import contextlib
import platform
import queue
import threading
import time
from collections import deque
from concurrent.futures import Future
from typing import Any

from provision import __version__
from provision.errors import ProvisionError, Unreachable
from provision.transport.channel import Connection
from provision.transport.dask.messages import (
    Call,
    Envelope,
    HostAccess,
    Open,
    Opened,
    Order,
    Raw,
    Reset,
    Update,
    from_json,
    with_access_files,
)
from provision.transport.payload import payload
from provision.transport.pool import SessionPool
from provision.transport.session import Reply, Session
from provision.transport.target import Target
lazy from provision.transport.ssh import SshConnection

CONTROLLER_TIMEOUT = 60.0
"""Seconds without a request for updates after which a controller counts as dead."""


class Run:
    """One controller's sessions on this worker."""

    def __init__(self, number: str) -> None:
        self._number = number
        self._pool = SessionPool(self._connect)
        self._access: dict[Target, HostAccess] = {}
        self._lanes: dict[int, queue.SimpleQueue[Order | None]] = {}
        self._updates: deque[tuple[int, Update]] = deque()
        self._last_update_number = 0
        self._lock = threading.Lock()
        self._waiting: tuple[asyncio.AbstractEventLoop, asyncio.Event] | None = None
        self._last_contact = time.monotonic()
        self._ended = threading.Event()
        threading.Thread(target=self._watch, name="provision orphans", daemon=True).start()

    def take(self, orders: list[Order]) -> None:
        """Start running orders. Orders in the same lane run one after another."""
        self._last_contact = time.monotonic()
        for order in orders:
            lane = self._lanes.get(order.lane)
            if lane is None:
                lane = self._lanes[order.lane] = queue.SimpleQueue()
                threading.Thread(target=self._serve, args=(lane,), daemon=True).start()
            lane.put(order)

    async def updates(self, after: int, wait_seconds: float) -> list[tuple[int, Update]]:
        """Return the updates newer than ``after``. Wait up to ``wait_seconds`` for the first."""
        event = asyncio.Event()
        with self._lock:
            self._last_contact = time.monotonic()
            while self._updates and self._updates[0][0] <= after:
                self._updates.popleft()
            if self._updates:
                return list(self._updates)
            self._waiting = (asyncio.get_running_loop(), event)
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(event.wait(), wait_seconds)
        with self._lock:
            self._last_contact = time.monotonic()
            return list(self._updates)

    def end(self) -> None:
        self._ended.set()
        for lane in self._lanes.values():
            lane.put(None)
        self._access.clear()
        self._pool.close()

    def _publish(self, number: int, content: Any) -> None:
        with self._lock:
            self._last_update_number += 1
            self._updates.append((self._last_update_number, Update(number, content)))
            waiting, self._waiting = self._waiting, None
        if waiting is not None:
            loop, event = waiting
            loop.call_soon_threadsafe(event.set)

    def _serve(self, lane: queue.SimpleQueue[Order | None]) -> None:
        session: Session | None = None
        while (order := lane.get()) is not None:
            try:
                match order:
                    case Open():
                        self._access[order.access.target] = order.access
                        session = self._pool.get(order.access.target, order.become)
                        user = self._pool.user(order.access.target)
                        self._publish(order.number, Opened(session.facts, user))
                    case Call():
                        if session is None:
                            raise Unreachable("the request has no open session")
                        self._call(session, order)
                    case Raw():
                        target = order.access.target
                        self._access[target] = order.access
                        result = self._pool.raw(target, order.command, order.become, order.timeout)
                        self._publish(order.number, result)
                    case Reset():
                        self._pool.reset(order.target)
                        self._publish(order.number, None)
            except Exception as error:  # noqa: BLE001 - raised again on the controller
                self._publish(order.number, _portable(error))
            if isinstance(order, Raw | Reset):
                del self._lanes[order.lane]
                return

    def _call(self, session: Session, order: Call) -> None:
        number = order.number

        def publish_result(future: Future[Reply]) -> None:
            error = future.exception()
            self._publish(number, _portable(error) if error else future.result())

        listener = (lambda text: self._publish(number, text)) if order.stream else None
        request = from_json(order.request, order.blob, listener)
        session.submit(request).add_done_callback(publish_result)

    def _connect(self, target: Target) -> Connection:
        with with_access_files(self._access[target]) as hops:
            return SshConnection(target, hops)

    def _watch(self) -> None:
        while not self._ended.wait(CONTROLLER_TIMEOUT / 6):
            if time.monotonic() - self._last_contact > CONTROLLER_TIMEOUT:
                self._pool.hang_up()  # Nobody has asked to stop the running tasks.
                end(self._number)


def _portable(error: BaseException) -> Exception:
    """Return an error that can be raised in another process."""
    if isinstance(error, ProvisionError):
        return error
    return RuntimeError(f"{type(error).__name__}: {error}")


_runs: dict[str, Run] = {}


def identify() -> dict[str, str]:
    """Return the versions that must be the same on the controller and all workers."""
    python = ".".join(platform.python_version_tuple()[:2])
    return {"provision": __version__, "python": python, "agent": payload().name}


def begin(number: str) -> None:
    _runs[number] = Run(number)


async def take(number: str, orders: list[Envelope]) -> bool:
    """Queue orders. Return False if this worker does not know the run."""
    run = _runs.get(number)
    if run is not None:
        run.take([order.open() for order in orders])
    return run is not None


async def updates(number: str, after: int, wait_seconds: float) -> Envelope | None:
    """Return new updates, or None if this worker does not know the run."""
    run = _runs.get(number)
    return Envelope(await run.updates(after, wait_seconds)) if run is not None else None


def end(number: str) -> None:
    run = _runs.pop(number, None)
    if run is not None:
        run.end()

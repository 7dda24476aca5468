"""The controller's connection to one Dask worker. Messages keep their order."""

import contextlib
import itertools
import threading
import time
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any, Protocol

from provision.errors import Unreachable
from provision.transport.dask import worker
from provision.transport.dask.messages import Envelope, Order, Update

LONG_POLL_SECONDS = 10.0
"""Seconds that a worker waits for updates before it returns an empty list."""
WORKER_TIMEOUT = 45.0
"""Seconds without an answer after which a worker counts as dead."""


class NotSent(Exception):
    """The worker was lost before the order was sent, so another worker can run it."""


class Client(Protocol):
    """The part of ``distributed.Client`` that is used here."""

    def run(
        self, function: Callable[..., Any], *args: Any, workers: list[str], **options: Any
    ) -> Mapping[str, Any]: ...


@dataclass(slots=True)
class _Pending:
    lane: int
    future: Future[Any]
    on_output: Callable[[str], None] | None
    sent: bool = field(default=False)


class WorkerLink:
    """Sends orders to one worker, and receives their results.

    Parameters:
        run: the run's ID on the workers.
    """

    def __init__(self, client: Client, address: str, run: str) -> None:
        self.address = address
        self._client = client
        self._run = run
        self._numbers = itertools.count(1)
        self._pending: dict[int, _Pending] = {}
        self._outbox: list[tuple[int, Envelope]] = []
        self._changed = threading.Condition()
        self._last_answer_at = time.monotonic()
        self._failure_reason: str | None = None
        client.run(worker.begin, run, workers=[address])
        for task in (self._send, self._listen, self._watch):
            threading.Thread(target=task, name=f"{task.__name__} {address}", daemon=True).start()

    @property
    def alive(self) -> bool:
        return self._failure_reason is None

    def order(
        self,
        lane: int,
        make: Callable[[int], Order],
        on_output: Callable[[str], None] | None = None,
    ) -> Future[Any]:
        """Send an order.

        Parameters:
            make: creates the order from its number.

        Returns:
            A future with the result. It fails with NotSent or Unreachable if the worker is gone.
        """
        future: Future[Any] = Future()
        future.set_running_or_notify_cancel()
        with self._changed:
            if self._failure_reason is None:
                number = next(self._numbers)
                self._outbox.append((number, Envelope(make(number))))
                self._pending[number] = _Pending(lane, future, on_output)
                self._changed.notify_all()
                return future
        future.set_exception(NotSent())
        return future

    def close(self) -> None:
        """End the run on the worker."""
        if self._failure_reason is None:
            self.give_up("the run is over")
            # A worker that does not receive this ends the run after CONTROLLER_TIMEOUT.
            with contextlib.suppress(Exception):
                self._client.run(worker.end, self._run, workers=[self.address])

    def give_up(self, reason: str) -> None:
        """Stop using this worker, and report the reason to all waiting threads."""
        with self._changed:
            if self._failure_reason is not None:
                return
            self._failure_reason = reason
            pending, self._pending = self._pending, {}
            self._outbox.clear()
            self._changed.notify_all()
        # Later orders must not overtake one that may still be running on the same host.
        started_lanes = {entry.lane for entry in pending.values() if entry.sent}
        for entry in pending.values():
            may_have_run = entry.lane in started_lanes
            entry.future.set_exception(self._connection_lost(reason) if may_have_run else NotSent())

    def _connection_lost(self, reason: str) -> Unreachable:
        return Unreachable(
            f"the connection to the Dask worker {self.address} was lost ({reason}); its last task "
            "may have been completed",
            hint="check the host, then run the playbook again; other workers replace this one",
        )

    def _send(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._outbox or self._failure_reason is not None)
                if self._failure_reason is not None:
                    return
                batch, self._outbox = self._outbox, []
                for number, _ in batch:
                    self._pending[number].sent = True
            self._call_worker(worker.take, [envelope for _, envelope in batch])

    def _listen(self) -> None:
        after = 0
        while self._failure_reason is None:
            envelope = self._call_worker(worker.updates, after, LONG_POLL_SECONDS)
            if envelope is None:
                return
            try:
                for number, update in envelope.open():
                    after = max(after, number)
                    self._settle(update)
            except Exception as error:  # noqa: BLE001 - raised in the threads that wait for results
                self.give_up(f"its answer cannot be read: {type(error).__name__}: {error}")

    def _watch(self) -> None:
        """Stop using a worker that hangs without closing its connection."""
        with self._changed:
            while self._failure_reason is None:
                self._changed.wait(WORKER_TIMEOUT / 9)
                if time.monotonic() - self._last_answer_at > WORKER_TIMEOUT:
                    break
        self.give_up(f"it did not respond for {WORKER_TIMEOUT:g} s")

    def _call_worker(self, function: Callable[..., Any], *args: Any) -> Any:
        """Call a function on the worker and return its result. Stop using a worker that fails."""
        try:
            answers = self._client.run(function, self._run, *args, workers=[self.address])
        except Exception as error:  # noqa: BLE001 - the worker cannot be used after any error
            self.give_up(type(error).__name__)
            return None
        self._last_answer_at = time.monotonic()
        answer = answers.get(self.address)
        if not answer:
            self.give_up("it was restarted")
        return answer or None

    def _settle(self, update: Update) -> None:
        with self._changed:
            pending = self._pending.get(update.number)
            if pending is not None and not isinstance(update.content, str):
                del self._pending[update.number]
        if pending is None:
            return
        if isinstance(update.content, Exception):
            pending.future.set_exception(update.content)
        elif not isinstance(update.content, str):
            pending.future.set_result(update.content)
        elif pending.on_output is not None:
            try:
                pending.on_output(update.content)
            except Exception as error:  # noqa: BLE001 - raised in the thread that sent the order
                with self._changed:
                    self._pending.pop(update.number, None)
                pending.future.set_exception(error)

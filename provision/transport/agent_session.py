"""A session with an agent. Several requests can be in progress at once."""

import contextlib
import math
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any

from provision.agent import protocol
from provision.errors import Unreachable
from provision.transport.channel import Channel
from provision.transport.session import Reply, Request
from provision.transport.startup import Inbox
from provision.transport.target import Target

PING_AFTER_SECONDS = 10.0
"""Seconds of silence before the agent is pinged, if a request is waiting for its reply."""
MAX_SILENT_PERIODS = 3
"""The session ends after this many consecutive periods of ``PING_AFTER_SECONDS`` without data."""
TIMEOUT_GRACE = 30.0
"""Seconds that the node gets after a request's timeout to stop the module and reply."""
REQUESTS_PER_PACKET = 8
"""The maximum number of requests per packet. Sending them one by one takes 10% more of the
controller's CPU time, and with larger packets the node would start later."""
CHUNK_SIZE = 1 << 18
"""Larger content is sent in chunks of this size, and not copied into the packet of its request."""
END_TIMEOUT = 10.0
"""Seconds to wait for an idle agent to exit."""
STOP_TIMEOUT = 2.0
"""Seconds to wait for an agent to stop its running module and exit."""


class Outdated(Exception):
    """The agent has not run a request, because a new one would differ from it."""


@dataclass(eq=False, repr=False)
class _Pending:
    """A request that is waiting for its reply. To save memory, its content is not kept.

    Parameters:
        timeout: seconds that its module may run, or None for no limit.
        since: the earliest monotonic time at which the node could start the request. The node runs
            one request at a time.
        outlives_connection: see ``Request``.
    """

    on_output: Callable[[str], None] | None
    future: Future[Reply]
    timeout: float | None
    since: float
    outlives_connection: bool
    has_ended_others: bool = False


class AgentSession:
    """Implements ``session.Session`` over any channel.

    Parameters:
        facts: the facts in the agent's hello.
        inbox: the data that has arrived after the hello.
        where: ``user@address:port`` for messages.
        hang_up: closes the underlying connection. It is called when the node does not answer, so
            that a new session does not reuse the connection.
        fields: returns more fields for a request; see ``protocol``.
        end_others: ends the idle agents of other users on the node.
        is_replaceable: the caller handles ``Outdated``.
    """

    def __init__(
        self,
        target: Target,
        channel: Channel,
        facts: dict[str, Any],
        inbox: Inbox,
        where: str,
        hang_up: Callable[[], None],
        *,
        fields: Callable[[], dict[str, Any]] = dict,
        end_others: Callable[[], None] = lambda: None,
        is_replaceable: bool = False,
    ) -> None:
        self._is_replaceable = is_replaceable
        self._fields = fields
        self._end_others = end_others
        self._target = target
        self._channel = channel
        self._facts = facts
        self._inbox = inbox
        self._where = where
        self._hang_up = hang_up
        self._state_lock = threading.Lock()
        self._send_lock = threading.Lock()
        self._batching_thread: int | None = None
        self._unsent_frames: list[bytes] = []
        self._pending: dict[int, _Pending] = {}
        self._last_number = 0
        self._silent_periods = 0
        self._broken: Unreachable | None = None
        self._is_ending = False
        self._receiver = threading.Thread(
            target=self._receive, name=f"session {where}", daemon=True
        )
        self._receiver.start()

    @property
    def target(self) -> Target:
        return self._target

    @property
    def facts(self) -> dict[str, Any]:
        return self._facts

    @property
    def alive(self) -> bool:
        return self._broken is None

    def submit(self, request: Request) -> Future[Reply]:
        future: Future[Reply] = Future()
        future.set_running_or_notify_cancel()
        with self._state_lock:
            if self._broken is not None:
                future.set_exception(self._broken)
                return future
            self._last_number += 1
            number = self._last_number
            self._pending[number] = _Pending(
                request.on_output,
                future,
                request.timeout,
                time.monotonic(),
                request.outlives_connection,
            )
        try:
            self._send(request_head(number, request, **self._fields()), request.blob)
        except protocol.FrameError as error:
            self._settle(number, Reply(failure_of(f"the request cannot be sent: {error}")))
        except OSError as error:
            self._break(f"the connection broke: {error}")
        return future

    def call(self, request: Request) -> Reply:
        future = self.submit(request)
        self.flush()
        return future.result()

    @contextlib.contextmanager
    def together(self) -> Iterator[None]:
        with self._send_lock:
            self._batching_thread = threading.get_ident()
        try:
            yield
        finally:
            with self._send_lock:
                self._batching_thread = None
            self.flush()

    def close(self) -> None:
        self._break("the session was closed", stops_module=True)

    def end(self) -> None:
        """Let the agent answer its requests, and wait until its process is gone."""
        if self.alive:
            self._is_ending = True
            self._tell({"last": True})
            self._receiver.join(END_TIMEOUT)
            self.close()

    def _tell(self, message: dict[str, Any]) -> None:
        with self._send_lock:
            self._unsent_frames.append(protocol.encode(message))
        self.flush()

    def _send(self, head: bytes, blob: bytes) -> None:
        """Send a request, or queue it for the next packet if ``together`` is active."""
        with self._send_lock:
            if len(blob) >= CHUNK_SIZE:
                self._unsent_frames.append(head)
                self._send_packet()
                for start in range(0, len(blob), CHUNK_SIZE):
                    self._channel.send(memoryview(blob)[start : start + CHUNK_SIZE])
                    self._silent_periods = 0  # the node accepts data
                return
            self._unsent_frames.append(head + blob)
            if (
                self._batching_thread != threading.get_ident()
                or len(self._unsent_frames) >= REQUESTS_PER_PACKET
            ):
                self._send_packet()

    def flush(self) -> None:
        """Send the requests that ``together`` has queued."""
        try:
            with self._send_lock:
                self._send_packet()
        except OSError as error:
            self._break(f"the connection broke: {error}")

    def _send_packet(self) -> None:
        frames, self._unsent_frames = self._unsent_frames, []
        if frames:
            self._channel.send(b"".join(frames))

    def _receive(self) -> None:
        try:
            while True:
                message, blob = protocol.decode(self._read_exactly)
                self._dispatch(message, blob)
        except EOFError:
            if self._is_ending:
                self._channel.exit_status(END_TIMEOUT)
            self._break(
                "the connection was closed from the other side",
                "the node was rebooted or stopped, or the agent was killed",
            )
        except _TimeoutExceeded as error:
            self._break(
                f"the task did not end within its timeout of {error.timeout:g} s",
                "the node does not enforce the timeout: it is badly overloaded or compromised",
                hang_up=True,
            )
        except TimeoutError:
            self._break(
                f"the node has not answered for {PING_AFTER_SECONDS * MAX_SILENT_PERIODS:g} s",
                "the node is down, unreachable or badly overloaded",
                hang_up=True,
            )
        except protocol.FrameError as error:
            self._break(f"the agent's answer is invalid: {error}")
        except OSError as error:
            self._break(f"the connection broke: {error}")
        except Exception as error:  # noqa: BLE001 - raised in the threads that wait for replies
            self._break(f"the agent's answer cannot be read: {type(error).__name__}: {error}")

    def _read_exactly(self, size: int) -> bytes:
        while len(self._inbox.buffer) < size:
            remaining = self._time_left()
            try:
                if not self._inbox.fill(min(PING_AFTER_SECONDS, remaining)):
                    raise EOFError
                self._silent_periods = 0
            except TimeoutError:
                if remaining > PING_AFTER_SECONDS:
                    self._count_silence()
        return self._inbox.take(size)

    def _time_left(self) -> float:
        """Return the seconds until the current request times out. Raises _TimeoutExceeded."""
        with self._state_lock:
            current = next(iter(self._pending.values()), None)
        if current is None or current.timeout is None:
            return math.inf
        remaining = current.since + current.timeout + TIMEOUT_GRACE - time.monotonic()
        if remaining <= 0:
            raise _TimeoutExceeded(current.timeout)
        return remaining

    def _count_silence(self) -> None:
        with self._state_lock:
            is_reply_due = bool(self._pending)
        self._silent_periods = self._silent_periods + 1 if is_reply_due else 0
        if self._silent_periods >= MAX_SILENT_PERIODS:
            raise TimeoutError
        if self._silent_periods == 1:
            # Use another thread, because a node that accepts no data would block this one.
            threading.Thread(target=self._ping, daemon=True).start()

    def _ping(self) -> None:
        # If a sender is already waiting for the node, a ping would not help.
        if self._send_lock.acquire(blocking=False):
            try:
                self._channel.send(protocol.encode({"ping": self._last_number}))
            except OSError as error:
                self._break(f"the connection broke: {error}")
            finally:
                self._send_lock.release()

    def _dispatch(self, message: dict[str, Any], blob: bytes) -> None:
        if "pong" in message:
            return
        number = _field(message, "id", int)
        if "end_others" in message:
            self._begin_ending_others(number)
            return
        if "outdated" in message and self._is_replaceable:
            self._settle(number, Outdated())
            return
        if "output" not in message:
            self._settle(number, reply_of(message, blob))
            return
        output = _field(message, "output", str)
        with self._state_lock:
            pending = self._pending.get(number)
        if pending is None or pending.on_output is None:
            return
        try:
            pending.on_output(output)
        except Exception as error:  # noqa: BLE001 - raised in the thread that sent the request
            self._settle(number, error)

    def _begin_ending_others(self, number: int) -> None:
        def end_others() -> None:
            self._end_others()
            self._tell({"others_ended": True})

        with self._state_lock:
            pending = self._pending.get(number)
        if pending is not None and not pending.has_ended_others:
            pending.has_ended_others = True
            threading.Thread(target=end_others, daemon=True).start()

    def _settle(self, number: int, outcome: Reply | Exception) -> None:
        with self._state_lock:
            pending = self._pending.pop(number, None)
            next_pending = next(iter(self._pending.values()), None)
            if pending is not None and next_pending is not None:
                next_pending.since = max(next_pending.since, time.monotonic())
        if pending is None:
            return
        if isinstance(outcome, Reply):
            pending.future.set_result(outcome)
        else:
            pending.future.set_exception(outcome)

    def _break(
        self,
        problem: str,
        hint: str | None = None,
        *,
        hang_up: bool = False,
        stops_module: bool = False,
    ) -> None:
        """End the session, and report the first reason to all waiting threads.

        Parameters:
            hang_up: also close the underlying connection.
            stops_module: also stop a module that would outlive a lost connection.
        """
        with self._state_lock:
            has_outliving_request = any(p.outlives_connection for p in self._pending.values())
            if has_outliving_request and not stops_module:
                hint = "; ".join(filter(None, [hint, "the task may still be running there"]))
            if self._broken is None:
                self._broken = Unreachable(
                    f"{self._where}: {problem}", hint=hint, host=self._target.name
                )
            pending, self._pending = self._pending, {}
            reason = self._broken
        # Do this before closing, which may wait for a node that accepts no data.
        for entry in pending.values():
            entry.future.set_exception(reason)
        if stops_module and has_outliving_request:
            self._stop_module()
        if hang_up:
            self._hang_up()
        self._channel.close()

    def _stop_module(self) -> None:
        """Tell the agent to stop, and keep the channel open until the message has arrived."""

        def tell() -> None:
            with contextlib.suppress(OSError), self._send_lock:
                self._unsent_frames = [protocol.encode({"stop": True})]
                self._send_packet()

        # Use another thread, because a node that accepts no data would block this one.
        threading.Thread(target=tell, daemon=True).start()
        if threading.current_thread() is not self._receiver:
            self._receiver.join(STOP_TIMEOUT)


class _TimeoutExceeded(Exception):
    """The node has worked on a request for longer than its timeout."""

    def __init__(self, timeout: float) -> None:
        super().__init__(timeout)
        self.timeout = timeout


def request_head(number: int, request: Request, *, is_last: bool = False, **fields: Any) -> bytes:
    """Return the request's frame without its blob.

    Parameters:
        is_last: end the agent after its answer.
    """
    message = {
        "id": number,
        "module": request.module,
        "args": dict(request.args),
        "check": request.check,
        "diff": request.diff,
        "timeout": request.timeout,
        "env": dict(request.env),
        "stream": request.on_output is not None,
        **fields,
    }
    if request.chain is not None:
        message["chain"] = request.chain
    if request.job_directory is not None:
        message["job_directory"] = request.job_directory
    if request.as_ansible:
        message["as_ansible"] = True
    if request.nothing_pending:
        message["nothing_pending"] = True
    if request.as_new_login:
        message["as_new_login"] = True
    if request.outlives_connection:
        message["outlives_connection"] = True
    if is_last:
        message["last"] = True
    return protocol.head(message, len(request.blob))


def reply_of(message: dict[str, Any], blob: bytes) -> Reply:
    """Return a node's answer. Raises FrameError if it is invalid."""
    if "dropped" in message:
        return Reply({}, dropped=True)
    seconds = float(_field(message, "seconds", (int, float), 0.0))
    if "error" not in message:
        result = {"changed": False, **_field(message, "result", dict)}
        return Reply(result, blob, seconds=seconds)
    error = _field(message, "error", dict)
    failure = failure_of(_field(error, "message", str))
    result = {"changed": False, **_field(error, "result", dict, {}), **failure}
    return Reply(result, blob, _field(error, "traceback", str, "") or None, seconds=seconds)


def _field(message: dict[str, Any], name: str, kind: Any, default: Any = None) -> Any:
    """Return a field of a node's message. Raises FrameError if it has another type."""
    value = message.get(name, default)
    if not isinstance(value, kind) or isinstance(value, bool):
        raise protocol.FrameError(f"'{name}' is missing or has the wrong type")
    return value


def failure_of(message: str) -> dict[str, Any]:
    return {"failed": True, "msg": message}

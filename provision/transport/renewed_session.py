"""Sessions with the same results as if each request had its own process."""

import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import AbstractContextManager
from typing import Any

from provision.errors import Unreachable
from provision.transport.agent_session import AgentSession, Outdated
from provision.transport.channel import Connection
from provision.transport.session import Reply, Request
from provision.transport.target import Target


class RenewedSession:
    """Implements ``session.Session`` with an agent that is replaced when it is outdated.

    An outdated agent refuses all further requests, so its successor gets them in the same order.

    Parameters:
        start: starts an agent. If sudo refuses a later one, requests fail with TaskFailed.
    """

    def __init__(self, connection: Connection, start: Callable[[], AgentSession]) -> None:
        self._connection = connection
        self._start = start
        self._agent = start()
        self._has_ended = False
        self._is_closed = False
        # Senders block while they hold this lock, so threads that receive must never take it.
        self._lock = threading.Lock()
        self._unanswered: dict[Future[Reply], Request] = {}

    @property
    def target(self) -> Target:
        return self._agent.target

    @property
    def facts(self) -> dict[str, Any]:
        return self._agent.facts

    @property
    def alive(self) -> bool:
        return not self._is_closed and (self._connection if self._has_ended else self._agent).alive

    @property
    def occupies_account(self) -> bool:
        """Return whether the agent would make userdel fail. Root always has other processes."""
        return self._agent.alive and self.facts.get("user_uid") != 0

    def submit(self, request: Request) -> Future[Reply]:
        future: Future[Reply] = Future()
        future.set_running_or_notify_cancel()
        with self._lock:
            self._unanswered[future] = request
            if self._has_ended:
                self._restart()
            else:
                self._send(future, request)
        return future

    def call(self, request: Request) -> Reply:
        future = self.submit(request)
        self._agent.flush()
        return future.result()

    def together(self) -> AbstractContextManager[None]:
        return self._agent.together()

    def end_idle_agent(self) -> None:
        """End the agent unless it has work. The next request starts another one."""
        if self._unanswered:
            return
        with self._lock:
            if not self._unanswered:
                self._end()

    def close(self) -> None:
        self._is_closed = True
        self._agent.close()

    def _send(self, future: Future[Reply], request: Request) -> None:
        agent = self._agent

        def forward(answer: Future[Reply]) -> None:
            error = answer.exception()
            if isinstance(error, Outdated):
                threading.Thread(target=self._replace, args=(agent,), daemon=True).start()
            else:
                self._settle(future, error or answer.result())

        agent.submit(request).add_done_callback(forward)

    def _settle(self, future: Future[Reply], outcome: Reply | BaseException) -> None:
        if self._unanswered.pop(future, None) is None:
            return
        if isinstance(outcome, Reply):
            future.set_result(outcome)
        else:
            future.set_exception(outcome)

    def _replace(self, agent: AgentSession) -> None:
        with self._lock:
            if agent is self._agent and not self._has_ended:
                self._end()
                self._restart()

    def _end(self) -> None:
        self._has_ended = True
        self._agent.end()

    def _restart(self) -> None:
        try:
            if not self.alive:
                raise Unreachable("the session was closed", host=self.target.name)
            self._agent = self._start()
        except Exception as error:  # noqa: BLE001 - raised in the threads that wait for replies
            for future in self._unanswered.copy():
                self._settle(future, error)
            return
        self._has_ended = False
        if self._is_closed:
            self._agent.close()
        for future, request in self._unanswered.copy().items():
            self._send(future, request)

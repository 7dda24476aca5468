"""Implement ``session.Sessions`` with the workers of a Dask cluster."""

import contextlib
import itertools
import threading
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import Future
from typing import Any, Self

from provision.errors import Unreachable
from provision.transport.dask.link import NotSent, WorkerLink
from provision.transport.dask.messages import Call, Open, Opened, Raw, Reset, as_json, read_access
from provision.transport.pool import SessionPool, Shelf
from provision.transport.session import Reply, Request, Session
from provision.transport.target import Become, Target


class RemoteSession:
    """Implements ``session.Session`` for a session on a worker."""

    def __init__(
        self, sessions: DaskSessions, link: WorkerLink, lane: int, target: Target, opened: Opened
    ) -> None:
        self.link = link
        self.user = opened.user
        self._sessions = sessions
        self._lane = lane
        self._target = target
        self._facts = dict(opened.facts)
        self._broken = False
        self.become: Become | None = None

    @property
    def target(self) -> Target:
        return self._target

    @property
    def facts(self) -> dict[str, Any]:
        return self._facts

    @property
    def alive(self) -> bool:
        return not self._broken and self.link.alive

    def submit(self, request: Request) -> Future[Reply]:
        outer: Future[Reply] = Future()
        outer.set_running_or_notify_cancel()
        text = as_json(request)
        stream = request.on_output is not None
        inner = self.link.order(
            self._lane,
            lambda number: Call(number, self._lane, text, request.blob, stream),
            request.on_output,
        )

        def forward_result(inner: Future[Any]) -> None:
            error = inner.exception()
            if error is None:
                outer.set_result(inner.result())
            elif isinstance(error, NotSent):
                # Use another thread, because this one belongs to the dead worker or to the sender.
                threading.Thread(
                    target=self._send_elsewhere, args=(request, outer), daemon=True
                ).start()
            else:
                self._broken = self._broken or isinstance(error, Unreachable)
                outer.set_exception(self._with_host(error))

        inner.add_done_callback(forward_result)
        return outer

    def call(self, request: Request) -> Reply:
        return self.submit(request).result()

    def together(self) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext()

    def close(self) -> None:
        self._broken = True

    def _send_elsewhere(self, request: Request, outer: Future[Reply]) -> None:
        """Send a request to another worker. This is safe, because the request was never sent."""
        try:
            outer.set_result(self._sessions.get(self._target, self.become).call(request))
        except Exception as error:  # noqa: BLE001 - raised in the thread that waits for the reply
            outer.set_exception(error)

    def _with_host(self, error: BaseException) -> BaseException:
        if isinstance(error, Unreachable) and error.host is None:
            error.host = self._target.name
        return error


class DaskSessions:
    """Implements ``session.Sessions``. A host keeps its worker until that worker is lost.

    Parameters:
        links: one link per worker.
        on_close: called after all sessions are closed.
    """

    def __init__(self, links: Sequence[WorkerLink], on_close: Any) -> None:
        self._links = list(links)
        self._on_close = on_close
        self._local = SessionPool()  # the controller opens non-SSH connections itself
        self._remote: Shelf[RemoteSession] = Shelf()
        self._workers: dict[str, WorkerLink] = {}
        self._lanes = itertools.count(1)
        self._lock = threading.Lock()

    def get(self, target: Target, become: Become | None = None) -> Session:
        if target.connection != "ssh":
            return self._local.get(target, become)
        session = self._remote.get((target, become), lambda: self._open(target, become))
        if become is not None and session.user == become.user:
            return self._remote.get((target, None), lambda: self._open(target, None))
        return session

    def raw(
        self,
        target: Target,
        command: str,
        become: Become | None = None,
        timeout: float | None = None,
    ) -> tuple[int, str, str]:
        if target.connection != "ssh":
            return self._local.raw(target, command, become, timeout)
        access, lane = read_access(target), next(self._lanes)
        _, result = self._order(
            target, lane, lambda number: Raw(number, lane, access, command, become, timeout)
        )
        status, stdout, stderr = result
        return status, stdout, stderr

    def reset(self, target: Target) -> None:
        if target.connection != "ssh":
            self._local.reset(target)
            return
        self._remote.take(lambda key: key[0] == target)  # type: ignore[index]
        lane = next(self._lanes)
        self._order(target, lane, lambda number: Reset(number, lane, target))

    def close(self) -> None:
        self._remote.take_all()
        closers = [threading.Thread(target=link.close, daemon=True) for link in self._links]
        for thread in closers:
            thread.start()
        self._local.close()
        for thread in closers:
            thread.join(5.0)
        self._on_close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def _open(self, target: Target, become: Become | None) -> RemoteSession:
        access, lane = read_access(target), next(self._lanes)
        link, opened = self._order(target, lane, lambda number: Open(number, lane, access, become))
        session = RemoteSession(self, link, lane, target, opened)
        session.become = become
        return session

    def _order(self, target: Target, lane: int, make: Any) -> tuple[WorkerLink, Any]:
        """Send an order to a host's worker, and retry on another worker if it was not sent.

        Raises:
            Unreachable: the worker was lost while it ran the order, or no worker is left.
        """
        while True:
            link = self._worker_for(target.name)
            try:
                return link, link.order(lane, make).result()
            except NotSent:
                continue

    def _worker_for(self, host: str) -> WorkerLink:
        with self._lock:
            link = self._workers.get(host)
            if link is not None and link.alive:
                return link
            live_links = [link for link in self._links if link.alive]
            if not live_links:
                raise Unreachable(
                    "all Dask workers have been lost",
                    host=host,
                    hint="start workers, then run the playbook again",
                )
            hosts_per_worker = Counter(link.address for link in self._workers.values())
            link = min(live_links, key=lambda link: hosts_per_worker[link.address])
            self._workers[host] = link
            return link

"""Shared sessions: one connection per host, and one agent per user on it."""

import contextlib
import threading
import time
from collections.abc import Callable, Hashable, Iterator
from concurrent.futures import Future
from dataclasses import replace
from typing import Any, Protocol, Self

from provision.agent.guard import active as guard
from provision.errors import Unreachable, UsageError
from provision.transport import docker_exec, kept_login, openssh
from provision.transport.agent_session import AgentSession
from provision.transport.become import (
    TerminalRequired,
    asks_on_terminal,
    elevate,
    reads_profiles,
    with_answering_terminal,
    with_terminal,
    without_marker,
)
from provision.transport.channel import Channel, Connection
from provision.transport.local import LocalConnection
from provision.transport.multiplexing import KeyFileIsOpen, OpenSshConnection
from provision.transport.payload import payload
from provision.transport.raw import run_raw
from provision.transport.renewed_session import RenewedSession
from provision.transport.startup import Inbox, StartUp
from provision.transport.target import Become, Target
lazy from provision.transport.one_shot import OneShotSession, elevated_command
lazy from provision.transport.ssh import SshConnection

CLOSE_TIMEOUT = 3.0
"""The maximum number of seconds that close() waits."""


class _Closable(Protocol):
    @property
    def alive(self) -> bool: ...

    def close(self) -> None: ...


class Shelf[T: _Closable]:
    """A thread-safe cache that opens one object per key, and reopens it if it has died."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._items: dict[Hashable, Future[T]] = {}
        self._closed = False

    def get(self, key: Hashable, open_: Callable[[], T]) -> T:
        with self._lock:
            if self._closed:
                raise Unreachable("cannot open a session, because the run is over")
            future = self._items.get(key)
            if future is not None and future.done() and not future.result().alive:
                future = None
            is_opener = future is None
            if future is None:
                future = self._items[key] = Future()
        if is_opener:
            self._open(key, future, open_)
        return future.result()

    def _open(self, key: Hashable, future: Future[T], open_: Callable[[], T]) -> None:
        try:
            item = open_()
        except BaseException as error:  # noqa: BLE001 - raised in every thread that waits
            with self._lock:
                if self._items.get(key) is future:
                    del self._items[key]
            future.set_exception(error)
            return
        with self._lock:
            closed = self._closed
        if closed:
            item.close()
        future.set_result(item)

    def peek(self, key: Hashable) -> T | None:
        """Return an object if it is open and alive."""
        with self._lock:
            future = self._items.get(key)
            return future.result() if future and future.done() and future.result().alive else None

    def take(self, matches: Callable[[Hashable], bool]) -> list[T]:
        """Remove and return the objects whose keys match."""
        with self._lock:
            keys = [k for k, f in self._items.items() if matches(k) and f.done()]
            return [self._items.pop(key).result() for key in keys]

    def take_all(self) -> list[T]:
        with self._lock:
            self._closed = True
        return self.take(lambda key: True)


class _Gate:
    """Delays installing the agent on nodes until the installation is allowed or denied."""

    def __init__(self) -> None:
        self._decided = threading.Event()
        self._refused = False

    def decide(self, refused: bool) -> None:
        self._refused = refused
        self._decided.set()

    def wait(self) -> None:
        """Wait for permission. Raises Unreachable if it is denied."""
        self._decided.wait()
        if self._refused:
            raise Unreachable("the run was canceled before its first task")


class SessionPool:
    """Implements ``session.Sessions``.

    Parameters:
        connect: opens the connection to a target.
        keep_logins: obey the user's ControlPersist. Commands that change a cluster leave this off,
            because they have to notice that a new login would fail.
    """

    def __init__(
        self, connect: Callable[[Target], Connection] | None = None, *, keep_logins: bool = False
    ) -> None:
        self._keep_logins = keep_logins
        self._connect = connect
        self._reached: set[Target] = set()
        self._gate = _Gate()
        self._gate.decide(refused=False)
        self._connections: Shelf[Connection] = Shelf()
        self._sessions: Shelf[RenewedSession | OneShotSession] = Shelf()
        self._become_sessions: dict[str, dict[tuple[Target, Become], RenewedSession]] = {}

    def get(self, target: Target, become: Become | None = None) -> RenewedSession | OneShotSession:
        """Return the session for this target and user.

        Raises:
            Unreachable: the host cannot be reached.
            TaskFailed: the host answers, but sudo or su refuses.
            UsageError: the connection or become method is not supported.
        """
        if target.plugin is not None:
            session = self._sessions.get((target, None), lambda: self._open_one_shot(target, None))
            if become is None or become.user == session.facts.get("user_id"):
                return session
            return self._sessions.get((target, become), lambda: self._open_one_shot(target, become))
        connection = self._connection(target)
        if become is not None and become.user == connection.user:
            become = None
        return self._sessions.get((target, become), lambda: self._open(connection, target, become))

    def _open(
        self, connection: Connection, target: Target, become: Become | None
    ) -> RenewedSession:
        on_node = self._on_node(connection)
        own_fields = {"become": {"profiles": reads_profiles(become)}} if become else {}
        session: RenewedSession | None = None

        def fields() -> dict[str, Any]:
            others = (other for other in on_node.copy().values() if other is not session)
            has_others = any(other.occupies_account for other in others)
            more: dict[str, Any] = {"others": True} if has_others else {}
            if guard.table and isinstance(connection, LocalConnection):
                more["guard"] = guard.table.encoded
            return {**own_fields, **more}

        def start() -> AgentSession:
            return AgentSession(
                target,
                *_start_agent(connection, target, become, self._gate.wait),
                connection.where,
                connection.close,
                fields=fields,
                end_others=lambda: self._end_idle_agents(connection),
                is_replaceable=True,
            )

        session = RenewedSession(connection, start)
        if become is not None:
            on_node[target, become] = session
        return session

    def _on_node(self, connection: Connection) -> dict[tuple[Target, Become], RenewedSession]:
        """Return the sessions through sudo or su of all hosts and logins with this address."""
        return self._become_sessions.setdefault(connection.where.partition("@")[2], {})

    def _end_idle_agents(self, connection: Connection) -> None:
        for session in self._on_node(connection).copy().values():
            if session.occupies_account:
                session.end_idle_agent()

    def _open_one_shot(self, target: Target, become: Become | None) -> OneShotSession:
        assert target.plugin is not None
        return OneShotSession(target, target.plugin, become, self._gate.wait)

    @contextlib.contextmanager
    def changing_nothing(self) -> Iterator[None]:
        """Allow sessions to open during the ``with`` block, but delay installing the agent.

        If the block raises an exception, sessions that need an installation fail.
        """
        gate = self._gate = _Gate()
        try:
            yield
        except BaseException:
            gate.decide(refused=True)
            raise
        gate.decide(refused=False)

    def raw(
        self,
        target: Target,
        command: str,
        become: Become | None = None,
        timeout: float | None = None,
    ) -> tuple[int, str, str]:
        """Run a shell command without the agent. Raises Unreachable, TaskFailed."""
        if target.plugin is not None:
            line, password = elevated_command(["/bin/sh", "-c", command], become)
            rc, stdout, stderr = target.plugin.run(line, password)
            output, errors = stdout.decode("utf-8", "replace"), stderr.decode("utf-8", "replace")
        else:
            connection = self._connection(target)
            self._end_idle_agents(connection)  # No agent would notice that this runs userdel.
            rc, output, errors = run_raw(connection, target, command, become, timeout)
        return rc, without_marker(become, output), errors

    def user(self, target: Target) -> str:
        """Return the user that logs in. Raises Unreachable."""
        return self._connection(target).user

    def shared_login(self, target: Target) -> list[str]:
        """Return options with which another ssh process shares a login, if there is one."""
        connection = self._connections.peek(target)
        return connection.control_path() if isinstance(connection, OpenSshConnection) else []

    def has_reached(self, name: str) -> bool:
        """Return whether a login to this host has succeeded."""
        return any(target.name == name for target in self._reached.copy())

    def with_own_agents(self) -> SessionPool:
        """Return a pool that uses the open logins of this one, and closes them when it closes."""
        return SessionPool(lambda target: self._connections.peek(target) or self._log_in(target))

    def reset(self, target: Target) -> None:
        _close_all(self._sessions.take(lambda key: key[0] == target))  # type: ignore[index]
        connections = self._connections.take(lambda key: key == target)
        _close_all(connections)
        if self._keep_logins and not connections:
            _end_kept_login(target)

    def close(self) -> None:
        """Close all sessions in parallel. An agent ends when its channel closes."""
        _close_all(self._sessions.take_all())
        connections = self._connections.take_all()
        for connection in connections:
            if isinstance(connection, OpenSshConnection):
                connection.leave()
        _close_all(connections)

    def hang_up(self) -> None:
        """Close the connections first, so that the nodes take that for a lost connection."""
        _close_all(self._connections.take_all())
        self.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def _connection(self, target: Target) -> Connection:
        return self._connections.get(target, lambda: (self._connect or self._log_in)(target))

    def _log_in(self, target: Target) -> Connection:
        connection = _connect(
            target, is_repeated=target in self._reached, may_keep=self._keep_logins
        )
        self._reached.add(target)
        return connection


def _end_kept_login(target: Target) -> None:
    with contextlib.suppress(Unreachable, UsageError):  # The next task on the host reports it.
        has_ssh = target.connection == "ssh" and openssh.is_used(target)
        if has_ssh and (kept := kept_login.find(target, openssh.settings(target))):
            kept.end()


def _connect(target: Target, *, is_repeated: bool = False, may_keep: bool = False) -> Connection:
    if target.connection == "local":
        return LocalConnection(target)
    if target.connection == docker_exec.NAME:
        return docker_exec.DockerConnection(target)
    if target.connection != "ssh":
        raise UsageError(
            f"the connection '{target.connection}' is not supported",
            hint="use ssh or local",
            host=target.name,
        )
    if openssh.is_used(target):
        try:
            return OpenSshConnection(target, is_repeated=is_repeated, may_keep=may_keep)
        except KeyFileIsOpen as error:
            if target.client != "auto":
                raise
            # Inventories may name keys from a Git checkout, which Paramiko accepts.
            with contextlib.suppress(Unreachable):
                return _connect(replace(target, client="paramiko"))
            raise error from None
    return SshConnection(target)


def _start_agent(
    connection: Connection,
    target: Target,
    become: Become | None,
    may_install: Callable[[], None],
    *,
    terminal: bool = False,
) -> tuple[Channel, dict[str, Any], Inbox]:
    if isinstance(connection, docker_exec.DockerConnection):
        target = replace(target, python=connection.python())
    argv, prompt = payload().command(target.python), None
    if become is not None:
        elevated = elevate(become, argv)
        argv, prompt = elevated.argv, elevated.prompt
    if become is not None and asks_on_terminal(become, prompt):
        argv = with_answering_terminal(target.python, argv)
    elif terminal:
        argv = with_terminal(target.python, argv)
    channel = connection.start(argv)
    try:
        facts, inbox = StartUp(channel, target, connection.where, may_install, become, prompt).run()
    except BaseException as error:
        channel.close()
        if not terminal and isinstance(error, TerminalRequired):
            return _start_agent(connection, target, become, may_install, terminal=True)
        raise
    return channel, facts, inbox


def _close_all[T: _Closable](items: list[T]) -> None:
    threads = [threading.Thread(target=item.close, daemon=True) for item in items]
    for thread in threads:
        thread.start()
    deadline = time.monotonic() + CLOSE_TIMEOUT
    for thread in threads:
        thread.join(max(0.0, deadline - time.monotonic()))

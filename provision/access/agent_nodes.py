"""Run commands and HTTP requests on a cluster's nodes, through agent sessions."""

import json
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from functools import cache
from typing import Any

from provision.access.nodes import UNREACHABLE, Answer, HttpRequest, HttpResponse
from provision.agent.web.http_request import TIMED_OUT
from provision.errors import (
    LoginRefused,
    PasswordMissing,
    PasswordWrong,
    TaskFailed,
    Unreachable,
    UsageError,
)
from provision.transport.session import Request, Session, Sessions
from provision.transport.target import Become, Target

COMMAND_TIMEOUT = 60.0
"""Timeout in seconds for one command."""

RETRY_INTERVAL = 10.0
"""Seconds until an unreachable node is tried again, because it may be reachable by then."""

EXTRA_SESSION_AFTER = 2.0
"""Seconds without progress after which another session is opened to a node."""

SLOW_NODE_FACTOR = 5
"""The duration of a node's first login, multiplied by this factor, is the node's grace period."""

MAX_GRACE_PERIOD = 60.0
"""The longest grace period in seconds, because a hostile node could delay its login on purpose."""


class PasswordRefused(UsageError):
    """sudo or su needs a password that is missing or wrong.

    Such a node must not count as unreachable, because commands would treat it as lost.
    """


class UnreachableNodes:
    """Remember which nodes cannot be reached, so that only the first request waits for them.

    Parameters:
        retry: seconds until a node is tried again.
        clock: returns monotonic seconds.

    Attributes:
        refused: the nodes that answer, but have refused the login.
    """

    def __init__(
        self, retry: float = RETRY_INTERVAL, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._retry = retry
        self._clock = clock
        self.refused: set[str] = set()
        self._reasons: dict[str, tuple[float, str]] = {}

    def note(self, node: str, reason: str) -> None:
        """Record that a node cannot be reached now."""
        self._reasons[node] = (self._clock(), reason)

    def reason(self, node: str) -> str | None:
        """Return why a node cannot be reached, or None if it should be tried."""
        noted_at, reason = self._reasons.get(node, (0.0, None))
        return reason if self._clock() - noted_at < self._retry else None


class NodeSessions:
    """Ensure that only one thread at a time uses a session to a node.

    An agent handles one request at a time, and a Docker Engine without a quorum takes 20 seconds to
    answer. This class therefore opens another session if no request finishes for a while. It waits
    longer for a slow node, which further sessions would only overload.

    Parameters:
        first: sessions to use first.
        open_more: returns additional sessions.
    """

    def __init__(self, first: Sessions, open_more: Callable[[], Sessions]) -> None:
        self._open_more = open_more
        self._idle = [first]
        self._changed = threading.Condition()
        self._has_connected = False
        self._last_progress = 0.0
        self._grace_period = 0.0  # the minimum delay and login timeout of further sessions

    @contextmanager
    def borrowed(self) -> Iterator[Sessions]:
        """Yield sessions, and prevent other threads from using them for this node."""
        with self._changed:
            while not self._idle:
                delay = max(EXTRA_SESSION_AFTER, self._grace_period)
                if not self._has_connected:
                    self._changed.wait()
                elif (remaining := self._last_progress + delay - time.monotonic()) > 0:
                    self._changed.wait(remaining)
                else:
                    self._last_progress = time.monotonic()
                    self._idle.append(self._open_more())
            sessions = self._idle.pop()
        try:
            yield sessions
        finally:
            with self._changed:
                self._idle.append(sessions)
                self._last_progress = time.monotonic()
                self._changed.notify()

    def connect(self, sessions: Sessions, target: Target, become: Become | None = None) -> Session:
        """Return a session to the node, and time the first login. Raises Unreachable."""
        began = time.monotonic()
        timeout = max(target.connect_timeout, self._grace_period)
        session = sessions.get(replace(target, connect_timeout=timeout), become or Become())
        with self._changed:
            if not self._has_connected:
                self._has_connected = True
                self._last_progress = time.monotonic()
                login_time = self._last_progress - began
                self._grace_period = min(SLOW_NODE_FACTOR * login_time, MAX_GRACE_PERIOD)
                self._changed.notify_all()
        return session


class AgentNodes:
    """Implement ``nodes.Nodes``. Everything runs as root.

    Parameters:
        targets: connection details of each node, by name.
        sessions: sessions to the nodes; the caller closes them.
        unreachable: nodes that are known to be unreachable.
        more_sessions: opens more sessions (see NodeSessions), which the caller closes. With None,
            each request waits for the previous one.
        become: returns how to become root on a node.

    All methods raise PasswordRefused.
    """

    def __init__(
        self,
        targets: Mapping[str, Target],
        sessions: Sessions,
        unreachable: UnreachableNodes | None = None,
        more_sessions: Callable[[], Sessions] | None = None,
        become: Callable[[str], Become] = lambda node: Become(),
    ) -> None:
        self._targets = targets
        self._become = cache(become)
        self._refusals: dict[str, PasswordRefused] = {}
        self._sessions = sessions
        self._unreachable = unreachable or UnreachableNodes()
        self._sessions_by_node = (
            {node: NodeSessions(sessions, more_sessions) for node in targets}
            if more_sessions
            else {}
        )
        self._shared_results: dict[tuple[str, str], tuple[float, dict[str, Any]]] = {}

    def run(self, node: str, command: str, stdin: str = "") -> Answer:
        arguments = {
            "cmd": command,
            "stdin": stdin,
            "stdin_add_newline": False,
            "strip_empty_ends": False,
        }
        try:
            result = self._call(node, "shell", arguments, COMMAND_TIMEOUT)
        except Unreachable as error:
            return Answer(UNREACHABLE, "", error.message)
        status = result.get("rc")
        if not isinstance(status, int):  # the command did not end in time, or was not started
            return Answer(1, "", str(result.get("msg", "")))
        return Answer(status, str(result.get("stdout", "")), str(result.get("stderr", "")))

    def probe(self, node: str, function: str, arguments: Sequence[Any]) -> Answer:
        request = {"function": function, "arguments": list(arguments)}
        try:
            result = self._call(node, "probe", request, COMMAND_TIMEOUT)
        except Unreachable as error:
            return Answer(UNREACHABLE, "", error.message)
        if result.get("failed"):
            return Answer(1, "", str(result.get("msg", "")))
        return Answer(0, json.dumps(result.get("answer")), "")

    def request(self, node: str, request: HttpRequest) -> HttpResponse:
        arguments = {
            "url": request.url,
            "method": request.method,
            "body": request.body,
            "body_format": "raw" if isinstance(request.body, str) else "json",
            "headers": dict(request.headers),
            "unix_socket": request.socket,
            "timeout": request.timeout,
            "status_code": [200, -1],  # With -1, the result has the cause of a missing response.
            "return_content": True,
            "follow_redirects": "none",
            "use_proxy": False,
            "use_netrc": False,
        }
        try:
            shared = request.method == "GET"
            result = self._call(node, "uri", arguments, request.timeout + 5.0, shared=shared)
        except Unreachable as error:
            return HttpResponse(0, error=error.message, unreachable=True)
        status = result.get("status")
        if isinstance(status, int) and status > 0:
            return HttpResponse(status, str(result.get("content", "")))
        cause = TIMED_OUT if "timedout" in result else result.get("cause")
        return HttpResponse(0, error=str(cause or result.get("msg", "")))

    def _call(
        self,
        node: str,
        module: str,
        arguments: Mapping[str, Any],
        timeout: float,
        *,
        shared: bool = False,
    ) -> dict[str, Any]:
        """Run a module on a node and return its result. Raises Unreachable.

        Parameters:
            shared: accept the result of an identical call that began while this one waited for
                the session. Parallel checks often ask the same question.
        """
        asked_at, key = time.monotonic(), (node, repr(arguments))
        node_sessions = self._sessions_by_node.get(node)
        with node_sessions.borrowed() if node_sessions else nullcontext(self._sessions) as sessions:
            if refusal := self._refusals.get(node):  # More attempts could lock the account.
                raise refusal
            if reason := self._unreachable.reason(node):
                raise Unreachable(reason, host=node)
            began, result = self._shared_results.get(key, (asked_at, {}))
            if began > asked_at:
                return result
            target, become = self._targets[node], self._become(node)
            try:
                if node_sessions:
                    session = node_sessions.connect(sessions, target, become)
                else:
                    session = sessions.get(target, become)
                began = time.monotonic()
                result = session.call(Request(module, arguments, timeout=timeout)).result
            except (Unreachable, TaskFailed) as error:  # TaskFailed: sudo is not allowed
                if isinstance(error, TaskFailed) and (refusal := _refusal(error, node, become)):
                    self._refusals[node] = refusal
                    raise refusal from None
                if isinstance(error, LoginRefused):
                    self._unreachable.refused.add(node)
                self._unreachable.note(node, error.message)
                raise Unreachable(error.message, host=node) from None
            if shared:
                self._shared_results[key] = (began, result)
            return result


def _refusal(error: TaskFailed, node: str, become: Become) -> PasswordRefused | None:
    """Return the error for a missing or wrong password, or None if there is another cause."""
    if isinstance(error, PasswordMissing):
        hint = (
            "add --ask-become-pass (-K) or --become-password-file FILE, or set "
            "ansible_become_password in the inventory and run `provision up INVENTORY`"
        )
    elif isinstance(error, PasswordWrong):
        owner = "root" if become.method == "su" else "the user who logs in"
        hint = (
            f"give the password of {owner} with --ask-become-pass (-K); if the inventory or -e "
            "sets ansible_become_password, correct that, because it has priority"
        )
    else:
        return None
    return PasswordRefused(error.message, host=node, hint=hint)

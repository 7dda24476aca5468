"""Test how checks run commands on nodes, including slow and unreachable ones."""

import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from typing import Any

import pytest

from provision.access.agent_nodes import AgentNodes, UnreachableNodes
from provision.access.nodes import HttpResponse
from provision.errors import Unreachable
from provision.transport.pool import SessionPool
from provision.transport.session import Reply, Request
from provision.transport.target import Target
from provision.verify.checks.base import CONNECTION_REFUSED, TIMED_OUT, Answer, HttpRequest


class FailingSessions:
    """Sessions to a machine that cannot be reached."""

    def __init__(self) -> None:
        self.attempts = 0

    def get(self, target: Target, become: Any = None) -> Any:
        self.attempts += 1
        raise Unreachable("no answer", host=target.name)


class FakeSessions:
    """Sessions to a machine whose modules return the given result."""

    def __init__(self, result: dict[str, Any]) -> None:
        self._result = result

    def get(self, target: Target, become: Any = None) -> Any:
        return self

    def call(self, request: Request) -> Reply:
        return Reply(self._result)


def test_an_unreachable_node_is_retried_only_after_a_delay() -> None:
    clock = [0.0]
    sessions: Any = FailingSessions()
    nodes = AgentNodes({"n1": Target("n1")}, sessions, UnreachableNodes(10, lambda: clock[0]))
    answers = [nodes.run("n1", "true") for _ in range(3)]
    assert answers == [Answer(255, "", "no answer")] * 3
    assert nodes.request("n1", HttpRequest("http://localhost/")).unreachable
    assert sessions.attempts == 1
    clock[0] = 11.0
    nodes.run("n1", "true")
    assert sessions.attempts == 2


def test_other_nodes_are_not_affected_by_an_unreachable_one() -> None:
    unreachable = UnreachableNodes()
    unreachable.note("n1", "stopped")
    assert unreachable.reason("n1") == "stopped"
    assert unreachable.reason("n2") is None


def test_a_real_agent_tells_why_there_is_no_response(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)  # The path of a socket has to be short.
    with SessionPool() as pool, socket.socket(socket.AF_UNIX) as server:
        session = pool.get(Target("n1", connection="local"))
        sessions: Any = SimpleNamespace(get=lambda target, become: session)
        nodes = AgentNodes({"n1": Target("n1")}, sessions)

        def ask(timeout: int = 30) -> HttpResponse:
            return nodes.request("n1", HttpRequest("http://x/", socket="socket", timeout=timeout))

        def answered(text: bytes) -> HttpResponse:
            with ThreadPoolExecutor(1) as threads:
                response = threads.submit(ask)
                with server.accept()[0] as connection:
                    connection.recv(4096)
                    connection.sendall(text)
                return response.result()

        assert ask() == HttpResponse(0, error=CONNECTION_REFUSED)
        server.bind("socket")
        assert ask() == HttpResponse(0, error=CONNECTION_REFUSED)
        server.listen()
        server.settimeout(30)
        assert answered(b"HTTP/1.0 200 OK\r\n\r\nyes") == HttpResponse(200, "yes")
        assert answered(b"HTTP/1.0 503 Busy\r\n\r\nno") == HttpResponse(503, "no")
        assert answered(b"").error == "it closes the connection without an answer"
        assert answered(b"no answer within").error == "no answer within"
        assert ask(timeout=1).error == TIMED_OUT


def test_a_request_that_the_agent_has_ended_has_timed_out() -> None:
    sessions: Any = FakeSessions({"failed": True, "timedout": {"period": 35}, "msg": "ended"})
    response = AgentNodes({"n1": Target("n1")}, sessions).request("n1", HttpRequest("http://x/"))
    assert response == HttpResponse(0, error=TIMED_OUT)


def test_a_busy_session_does_not_delay_other_commands() -> None:
    """A Docker Engine without a quorum takes 20 seconds to answer."""
    call_started, may_reply = threading.Event(), threading.Event()

    class BusySessions(FakeSessions):
        def call(self, request: Request) -> Reply:
            call_started.set()
            assert may_reply.wait(30)
            return super().call(request)

    busy_sessions: Any = BusySessions({"rc": 0, "stdout": "slow"})
    free_sessions: Any = FakeSessions({"rc": 0, "stdout": "fast"})
    nodes = AgentNodes({"n1": Target("n1")}, busy_sessions, more_sessions=lambda: free_sessions)
    slow_answers: list[Answer] = []
    thread = threading.Thread(target=lambda: slow_answers.append(nodes.run("n1", "first")))
    thread.start()
    assert call_started.wait(30)
    assert nodes.run("n1", "second").stdout == "fast"
    may_reply.set()
    thread.join()
    assert slow_answers[0].stdout == "slow"


def test_extra_sessions_to_a_slow_node_start_later_and_have_a_longer_timeout(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """More sessions would overload the node, and their timeouts would make it look unreachable."""
    monkeypatch.setattr("provision.access.agent_nodes.MAX_GRACE_PERIOD", 0.8)
    monkeypatch.setattr("provision.access.agent_nodes.EXTRA_SESSION_AFTER", 0.01)
    failures = [Unreachable("no SSH session")]
    may_reply = threading.Event()
    delays: list[float] = []
    timeouts: list[float] = []

    class SlowSessions(FakeSessions):
        def get(self, target: Target, become: Any = None) -> Any:
            if failures:
                raise failures.pop()
            time.sleep(0.2)
            return self

        def call(self, request: Request) -> Reply:
            assert may_reply.wait(30)
            return super().call(request)

    class ExtraSessions(FakeSessions):
        def get(self, target: Target, become: Any = None) -> Any:
            delays.append(time.monotonic() - start_time)
            timeouts.append(target.connect_timeout)
            may_reply.set()
            return self

    slow_sessions: Any = SlowSessions({"rc": 0})
    extra_sessions: Any = ExtraSessions({"rc": 0})
    targets = {"n1": Target("n1", connect_timeout=0.1)}
    nodes = AgentNodes(
        targets, slow_sessions, UnreachableNodes(retry=0), more_sessions=lambda: extra_sessions
    )
    assert nodes.run("n1", "true").rc == 255  # a slow node's first login often fails
    start_time = time.monotonic()
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda command: nodes.run("n1", command), ["first", "second"]))
    assert delays[0] >= 0.8
    assert timeouts == [0.8]


@pytest.mark.parametrize("method", ["GET", "PUT"])
def test_only_reads_share_responses_and_no_response_is_stale(method: str) -> None:
    calls: list[Request] = []

    class CountingSessions(FakeSessions):
        def call(self, request: Request) -> Reply:
            calls.append(request)
            number = len(calls)
            time.sleep(0.05)
            return Reply({"status": 200, "content": number})

    sessions: Any = CountingSessions({})
    nodes = AgentNodes({"n1": Target("n1")}, sessions, more_sessions=lambda: sessions)

    def is_current(_: int) -> bool:
        earlier_calls = len(calls)
        return int(nodes.request("n1", HttpRequest("http://a/", method)).body) > earlier_calls

    with ThreadPoolExecutor(8) as pool:
        assert all(pool.map(is_current, range(16)))
    assert (len(calls) == 16) == (method == "PUT")

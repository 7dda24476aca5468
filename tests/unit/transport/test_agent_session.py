import threading
from collections.abc import Callable

import pytest

from provision.agent import protocol
from provision.errors import Unreachable
from provision.transport import agent_session
from provision.transport.agent_session import AgentSession
from provision.transport.session import Request
from provision.transport.startup import Inbox
from provision.transport.target import Target
from tests.unit.transport.fakes import FakeChannel


def session(channel: FakeChannel, hang_up: Callable[[], None] = lambda: None) -> AgentSession:
    inbox = Inbox(channel, bytearray())
    return AgentSession(Target("node"), channel, {}, inbox, "root@node:22", hang_up)


def reply(number: int, **message: object) -> bytes:
    return protocol.encode({"id": number, **message})


def test_replies_can_arrive_in_any_order() -> None:
    channel = FakeChannel(ends=False)
    agent = session(channel)
    futures = [agent.submit(Request("ping", {"n": n})) for n in range(3)]
    for number in (3, 1, 2):
        channel.arrive(reply(number, result={"number": number}))
    assert [f.result(5).result["number"] for f in futures] == [1, 2, 3]
    assert futures[0].result().result == {"changed": False, "number": 1}


def sent_request_ids(channel: FakeChannel) -> list[list[int]]:
    """Return the IDs of the requests in each packet."""
    packets = []
    for data in channel.sent:
        read = _reader(data)
        numbers: list[int] = []
        while len(numbers) < data.count(b'"module"'):
            numbers.append(protocol.decode(read)[0]["id"])
        packets.append(numbers)
    return packets


def test_requests_submitted_together_share_packets() -> None:
    channel = FakeChannel(ends=False)
    agent = session(channel)
    with agent.together():
        for _ in range(agent_session.REQUESTS_PER_PACKET + 2):
            agent.submit(Request("ping", {}))
        assert sent_request_ids(channel) == [[1, 2, 3, 4, 5, 6, 7, 8]]
    assert sent_request_ids(channel) == [[1, 2, 3, 4, 5, 6, 7, 8], [9, 10]]
    agent.submit(Request("ping", {}))
    assert sent_request_ids(channel)[2:] == [[11]]


def test_a_call_sends_the_collected_requests_at_once() -> None:
    class Answering(FakeChannel):
        def send(self, data: bytes | memoryview) -> None:
            super().send(data)
            self.arrive(reply(2, result={"pong": 1}))

    channel = Answering(ends=False)
    agent = session(channel)
    with agent.together():
        agent.submit(Request("ping", {}))
        assert agent.call(Request("ping", {})).result["pong"] == 1
        assert sent_request_ids(channel) == [[1, 2]]


def test_requests_of_other_threads_are_sent_at_once() -> None:
    channel = FakeChannel(ends=False)
    agent = session(channel)
    with agent.together():
        agent.submit(Request("ping", {}))
        other_thread = threading.Thread(target=lambda: agent.submit(Request("ping", {})))
        other_thread.start()
        other_thread.join()
        assert sent_request_ids(channel) == [[1, 2]]


def test_a_packet_that_cannot_be_sent_fails_all_its_requests() -> None:
    channel = FakeChannel(ends=False)
    agent = session(channel)
    with agent.together():
        futures = [agent.submit(Request("ping", {})) for _ in range(3)]
        channel.close()
    for future in futures:
        with pytest.raises(Unreachable):
            future.result(5)


def test_large_content_is_not_copied_into_a_packet() -> None:
    channel = FakeChannel(ends=False)
    agent = session(channel)
    large_blob = bytes(2 * agent_session.CHUNK_SIZE + 1)
    with agent.together():
        agent.submit(Request("ping", {}))
        agent.submit(Request("copy", {}, blob=large_blob))
        agent.submit(Request("ping", {}, blob=b"small"))
    assert [len(data) for data in channel.sent[1:4]] == [agent_session.CHUNK_SIZE] * 2 + [1]
    read = _reader(b"".join(channel.sent))
    frames = [protocol.decode(read) for _ in range(3)]
    assert [message["id"] for message, _ in frames] == [1, 2, 3]
    assert [blob for _, blob in frames] == [b"", large_blob, b"small"]


def test_a_reply_contains_its_blob() -> None:
    channel = FakeChannel(ends=False)
    future = session(channel).submit(Request("slurp", {}))
    channel.arrive(protocol.encode({"id": 1, "result": {}}, b"bytes"))
    assert future.result(5).blob == b"bytes"


@pytest.mark.parametrize("kind", ["failed", "timeout", "arguments", "crash"])
def test_module_errors_become_failed_results(kind: str) -> None:
    channel = FakeChannel(ends=False)
    future = session(channel).submit(Request("x", {}))
    error = {"kind": kind, "message": "no", "result": {"rc": 3}, "traceback": "tb"}
    channel.arrive(reply(1, error=error))
    answer = future.result(5)
    assert answer.result == {"failed": True, "msg": "no", "rc": 3, "changed": False}
    assert answer.crash == "tb"


def test_output_is_passed_to_the_callback_of_its_request() -> None:
    channel = FakeChannel(ends=False)
    output: list[str] = []
    agent = session(channel)
    future = agent.submit(Request("x", {}, on_output=output.append))
    future_without_callback = agent.submit(Request("x", {}))
    for number in (1, 2):
        channel.arrive(reply(number, output=f"from {number}"))
        channel.arrive(reply(number, result={}))
    assert future.result(5)
    assert future_without_callback.result(5)
    assert output == ["from 1"]
    assert [protocol.decode(_reader(data))[0]["stream"] for data in channel.sent] == [True, False]


def test_an_error_in_a_callback_only_fails_its_own_request() -> None:
    channel = FakeChannel(ends=False)
    agent = session(channel)

    def failing_callback(text: str) -> None:
        raise KeyError(text)

    future = agent.submit(Request("x", {}, on_output=failing_callback))
    channel.arrive(reply(1, output="boom"))
    channel.arrive(reply(1, result={}))
    with pytest.raises(KeyError, match="boom"):
        future.result(5)
    next_future = agent.submit(Request("x", {}))
    channel.arrive(reply(2, result={}))
    assert next_future.result(5)


@pytest.mark.parametrize(
    ("arriving", "says"),
    [(b"", "closed from the other side"), (b"\xff" * 9, "invalid"), (b"\0\0\0\4", "closed from")],
)
def test_a_broken_connection_fails_current_and_later_requests(arriving: bytes, says: str) -> None:
    channel = FakeChannel(ends=False)
    agent = session(channel)
    futures = [agent.submit(Request("x", {})) for _ in range(3)]
    channel.arrive(arriving)
    channel.arrive(b"")
    for future in futures:
        with pytest.raises(Unreachable, match=says):
            future.result(5)
    assert not agent.alive
    assert channel.closed
    with pytest.raises(Unreachable, match=says):
        agent.call(Request("x", {}))


@pytest.mark.parametrize(
    "message",
    [
        {"result": {}},
        {"id": "1", "result": {}},
        {"id": [1], "result": {}},
        {"id": 1},
        {"id": 1, "result": ["no", "mapping"]},
        {"id": 1, "result": {}, "seconds": "long"},
        {"id": 1, "error": "text"},
        {"id": 1, "error": {"message": ["text"]}},
        {"id": 1, "error": {"message": "text", "result": 3}},
        {"id": 1, "output": {"no": "text"}},
    ],
    ids=str,
)
def test_an_invalid_reply_ends_the_session_and_fails_all_requests(
    message: dict[str, object],
) -> None:
    channel = FakeChannel(ends=False)
    agent = session(channel)
    futures = [agent.submit(Request("x", {}, on_output=lambda text: None)) for _ in range(3)]
    channel.arrive(protocol.encode(message))
    for future in futures:
        with pytest.raises(Unreachable, match="the agent's answer is invalid"):
            future.result(5)
    assert channel.closed


def test_a_reply_that_is_too_large_is_refused_before_it_is_read() -> None:
    channel = FakeChannel(ends=False)
    future = session(channel).submit(Request("slurp", {}))
    channel.arrive(protocol.head({"id": 1, "result": {}}, protocol.MAX_REPLY_BLOB + 1))
    with pytest.raises(Unreachable, match="content of 536870913 bytes is too large"):
        future.result(5)


@pytest.mark.parametrize(
    "message", [{"pong": 1}, {"id": 1, "output": "still busy\n"}, {"id": 99, "result": {}}, None]
)
def test_a_node_that_ignores_a_timeout_does_not_block_the_run(
    monkeypatch: pytest.MonkeyPatch, message: dict[str, object] | None
) -> None:
    monkeypatch.setattr(agent_session, "TIMEOUT_GRACE", 0.2)
    monkeypatch.setattr(agent_session, "PING_AFTER_SECONDS", 0.2)
    channel = FakeChannel(ends=False)
    hung_up = threading.Event()
    agent = session(channel, hung_up.set)
    future = agent.submit(Request("x", {}, timeout=0.1))
    next_future = agent.submit(Request("x", {}))
    stop = threading.Event()

    def keep_sending() -> None:
        while not stop.wait(0.01):
            if message is not None:
                channel.arrive(protocol.encode(message))

    threading.Thread(target=keep_sending, daemon=True).start()
    for pending_future in (future, next_future):
        with pytest.raises(Unreachable, match=r"did not end within its timeout of 0\.1 s"):
            pending_future.result(5)
    stop.set()
    assert hung_up.wait(5)


def test_a_timeout_starts_after_the_previous_reply(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(agent_session, "TIMEOUT_GRACE", 0.5)
    channel = FakeChannel(ends=False)
    agent = session(channel)
    first, second = agent.submit(Request("x", {})), agent.submit(Request("x", {}, timeout=0.5))
    threading.Event().wait(1.2)  # longer than the second request may take
    channel.arrive(reply(1, result={}))
    assert first.result(5)
    channel.arrive(reply(2, result={}))
    assert second.result(5)


def test_a_node_that_accepts_no_data_does_not_block_the_session(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(agent_session, "PING_AFTER_SECONDS", 0.05)
    closed = threading.Event()

    class Full(FakeChannel):
        def send(self, data: bytes | memoryview) -> None:
            if self.sent:
                closed.wait()
                raise OSError("closed")
            super().send(data)

    future = session(Full(ends=False), closed.set).submit(Request("x", {}))
    with pytest.raises(Unreachable, match="the node has not answered"):
        future.result(5)
    assert closed.wait(5)


def test_close_fails_requests_in_progress() -> None:
    agent = session(FakeChannel(ends=False))
    future = agent.submit(Request("x", {}))
    agent.close()
    agent.close()
    with pytest.raises(Unreachable, match="the session was closed"):
        future.result(5)


@pytest.mark.parametrize("is_lost", [False, True])
def test_only_close_stops_a_module_that_outlives_its_connection(is_lost: bool) -> None:
    channel = FakeChannel(ends=False)
    agent = session(channel)
    future = agent.submit(Request("x", {}, outlives_connection=True))
    if is_lost:
        channel.arrive(b"\xff" * 9)
        future.exception(5)
    agent.close()
    assert ("may still be running" in (future.exception(5).hint or "")) == is_lost
    assert (protocol.encode({"stop": True}) in channel.sent) != is_lost


def test_a_silent_node_is_pinged_before_the_session_ends(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(agent_session, "PING_AFTER_SECONDS", 0.05)
    channel = FakeChannel(ends=False)
    hung_up = threading.Event()
    future = session(channel, hung_up.set).submit(Request("x", {}))
    with pytest.raises(Unreachable, match="the node has not answered"):
        future.result(5)
    assert hung_up.wait(5)
    assert "ping" in protocol.decode(_reader(channel.sent[1]))[0]


def test_a_node_that_answers_pings_keeps_its_session(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agent_session, "PING_AFTER_SECONDS", 0.1)
    channel = FakeChannel(ends=False)
    future = session(channel).submit(Request("x", {}))
    stop = threading.Event()

    def answer() -> None:
        while not stop.wait(0.1):
            channel.arrive(protocol.encode({"pong": 1}))

    threading.Thread(target=answer, daemon=True).start()
    with pytest.raises(TimeoutError):
        future.result(1)
    channel.arrive(reply(1, result={}))
    assert future.result(5)
    stop.set()


def test_a_node_that_receives_content_slowly_keeps_its_session(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(agent_session, "PING_AFTER_SECONDS", 0.1)
    monkeypatch.setattr(agent_session, "CHUNK_SIZE", 1000)

    class Slow(FakeChannel):
        def send(self, data: bytes | memoryview) -> None:
            threading.Event().wait(len(data) / 10_000)
            super().send(data)

    channel = Slow(ends=False)
    agent = session(channel)
    future = agent.submit(Request("copy", {}, blob=bytes(10 * agent_session.CHUNK_SIZE)))
    channel.arrive(reply(1, result={}))
    assert future.result(5)
    assert agent.alive


def test_an_idle_session_is_not_pinged(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agent_session, "PING_AFTER_SECONDS", 0.02)
    channel = FakeChannel(ends=False)
    agent = session(channel)
    assert not threading.Event().wait(0.2)
    assert agent.alive
    assert channel.sent == []


def test_a_request_that_is_too_large_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(protocol, "MAX_MESSAGE", 500)
    agent = session(FakeChannel(ends=False))
    assert "too large" in agent.call(Request("x", {"content": "y" * 1000})).result["msg"]
    assert agent.alive


def _reader(data: bytes) -> Callable[[int], bytes]:
    import io

    return protocol.reader(io.BytesIO(data))

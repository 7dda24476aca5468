"""A request ends with a reply or with Unreachable, even if the node sends invalid data."""

from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from provision.agent import protocol
from provision.agent.loader import MAGIC
from provision.errors import TaskFailed, Unreachable
from provision.transport.agent_session import AgentSession
from provision.transport.session import Reply, Request
from provision.transport.startup import Inbox, StartUp
from provision.transport.target import Become, Target
from tests.examples import examples
from tests.unit.transport.fakes import FakeChannel

FIELDS = st.sampled_from(
    ["id", "result", "error", "message", "output", "dropped", "pong", "seconds", "traceback"]
)
JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=5),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(FIELDS, inner, max_size=3),
    max_leaves=8,
)
NUMBERS = st.integers(0, 4) | JSON
MESSAGES = st.dictionaries(FIELDS, JSON, max_size=4) | st.fixed_dictionaries(
    {"id": NUMBERS}, optional={"result": JSON, "output": JSON, "error": JSON, "seconds": JSON}
)
FRAMES = st.builds(protocol.encode, MESSAGES, st.binary(max_size=9))


@st.composite
def streams(draw: st.DrawFn) -> list[bytes]:
    """Return frames in pieces of any size. Some frames are damaged."""
    data = b"".join(draw(st.lists(FRAMES | st.binary(max_size=20), max_size=6)))
    if data and draw(st.booleans()):
        position = draw(st.integers(0, len(data) - 1))
        data = data[:position] + draw(st.binary(max_size=9)) + data[position + 1 :]
    size = draw(st.integers(1, 50))
    return [data[start : start + size] for start in range(0, len(data), size)]


@examples(300)
@given(streams())
def test_every_request_ends_for_any_data_from_the_agent(pieces: list[bytes]) -> None:
    channel = FakeChannel(ends=False)
    inbox = Inbox(channel, bytearray())
    session = AgentSession(Target("node"), channel, {}, inbox, "root@node:22", lambda: None)
    output: list[str] = []
    futures = [session.submit(Request("x", {}, on_output=output.append)) for _ in range(3)]
    for piece in [*pieces, b""]:
        channel.arrive(piece)
    for future in futures:
        error = future.exception(10)
        if error is None:
            assert isinstance(future.result(), Reply)
            assert isinstance(future.result().result, dict)
        else:
            assert isinstance(error, Unreachable)
            assert error.render()
    assert all(isinstance(text, str) for text in output)


@examples(300)
@given(
    st.lists(
        st.sampled_from(["have", "need", "old 3.5", "fail x", "fail", ""]).map(
            lambda status: f"{MAGIC} {status}\n".encode()
        )
        | FRAMES
        | st.builds(lambda facts: protocol.encode({"hello": facts}), JSON)
        | st.binary(max_size=30),
        max_size=5,
    ),
    st.sampled_from([None, Become("app", password="s3cret")]),
)
def test_a_session_begins_with_facts_or_an_error(pieces: list[bytes], become: Any) -> None:
    channel = FakeChannel(*pieces)
    start = StartUp(channel, Target("node"), "root@node:22", lambda: None, become, b"Password:")
    try:
        facts, _ = start.run()
    except (TaskFailed, Unreachable) as error:
        assert error.render()
    else:
        assert isinstance(facts, dict)

"""The outbox batches frames that can wait, and sends them within a short time."""

import os
import threading
from collections.abc import Iterator

import pytest

from provision.agent import main
from provision.agent.main import Outbox


@pytest.fixture
def pipe() -> Iterator[tuple[int, int]]:
    ends = os.pipe()
    yield ends
    for end in ends:
        os.close(end)


@pytest.fixture
def closed() -> threading.Event:
    return threading.Event()


@pytest.fixture
def long_hold(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the flush delay so long that it does not expire during a test."""
    monkeypatch.setattr(main, "FLUSH_DELAY", 60.0)


@pytest.mark.usefixtures("long_hold")
def test_waiting_frames_are_sent_with_the_next_frame(
    pipe: tuple[int, int], closed: threading.Event
) -> None:
    os.set_blocking(pipe[0], False)
    box = Outbox(pipe[1], closed.set)
    box.send(b"one ", more=True)
    box.send(b"two ", more=True)
    with pytest.raises(BlockingIOError):
        os.read(pipe[0], 100)
    box.send(b"three")
    assert os.read(pipe[0], 100) == b"one two three"


@pytest.mark.usefixtures("long_hold")
def test_large_frames_are_sent_immediately_and_in_order(
    pipe: tuple[int, int], closed: threading.Event
) -> None:
    box = Outbox(pipe[1], closed.set)
    box.send(b"before", more=True)
    box.send(bytes(main.FLUSH_SIZE), more=True)
    assert os.read(pipe[0], 2 * main.FLUSH_SIZE) == b"before" + bytes(main.FLUSH_SIZE)


def test_waiting_frames_are_sent_after_a_short_time(
    pipe: tuple[int, int], closed: threading.Event
) -> None:
    box = Outbox(pipe[1], closed.set)
    for _ in range(3):
        box.send(b"alone", more=True)
        assert os.read(pipe[0], 100) == b"alone"


def test_a_closed_channel_is_reported(closed: threading.Event) -> None:
    read_end, write_end = os.pipe()
    os.close(read_end)
    box = Outbox(write_end, closed.set)
    box.send(b"frame", more=True)
    assert closed.wait(30)
    os.close(write_end)

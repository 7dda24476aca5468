"""The number of parallel logins is limited, and each login has a deadline."""

import threading
import time
from collections.abc import Callable
from contextlib import AbstractContextManager

import pytest

from provision.errors import Unreachable
from provision.transport.logins import MAX_HANDSHAKES, MAX_LOGINS_PER_SERVER, Deadline
from tests.waiting import replace_clock

Turn = Callable[[Deadline], AbstractContextManager[object]]


def at_server(deadline: Deadline) -> AbstractContextManager[object]:
    return deadline.turn_at("jump.example", 22, "h1")


@pytest.mark.parametrize(
    ("turn", "limit"), [(Deadline.turn, MAX_HANDSHAKES), (at_server, MAX_LOGINS_PER_SERVER)]
)
def test_the_number_of_parallel_logins_is_limited(turn: Turn, limit: int) -> None:
    active_logins: list[int] = []
    limit_reached, may_finish, lock = threading.Event(), threading.Event(), threading.Lock()
    peak_logins = 0

    def log_in(number: int) -> None:
        nonlocal peak_logins
        with turn(Deadline(10)):
            with lock:
                active_logins.append(number)
                peak_logins = max(peak_logins, len(active_logins))
                if len(active_logins) == limit:
                    limit_reached.set()
            may_finish.wait(10)
            with lock:
                active_logins.remove(number)

    threads = [threading.Thread(target=log_in, args=(n,)) for n in range(limit + 5)]
    for thread in threads:
        thread.start()
    assert limit_reached.wait(10)
    may_finish.set()
    for thread in threads:
        thread.join(10)
    assert peak_logins == limit
    assert active_logins == []


def test_logins_to_other_servers_do_not_wait() -> None:
    entered = threading.Event()

    def log_in_to_other_servers() -> None:
        with Deadline(10).turn_at("b.example", 22, "h"), Deadline(10).turn_at("a.example", 23, "h"):
            entered.set()

    deadline = Deadline(10)
    turns = [deadline.turn_at("a.example", 22, "h") for _ in range(MAX_LOGINS_PER_SERVER)]
    for turn in turns:
        turn.__enter__()
    threading.Thread(target=log_in_to_other_servers, daemon=True).start()
    assert entered.wait(10)
    for turn in turns:
        turn.__exit__(None, None, None)


def test_waiting_for_a_turn_does_not_count_toward_the_deadline(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    now = 100.0
    replace_clock(monkeypatch, "provision.transport.logins", monotonic=lambda: now)
    deadline = Deadline(10)
    now = 104.0
    assert deadline.left == 6

    class Slow:
        def __enter__(self) -> None:
            nonlocal now
            now += 50

        def __exit__(self, *error: object) -> None:
            pass

    monkeypatch.setattr("provision.transport.logins._all", Slow())
    with deadline.turn():
        assert deadline.left == 6
        assert not deadline.over
    now += 6
    assert deadline.over
    assert deadline.left == 0.1


def test_logins_that_waited_for_a_silent_server_fail_without_an_attempt() -> None:
    errors: list[Unreachable] = []
    turns = [Deadline(10).turn_at("silent.example", 22, "h1") for _ in range(MAX_LOGINS_PER_SERVER)]
    servers = [turn.__enter__() for turn in turns]

    def wait() -> None:
        try:
            with Deadline(10).turn_at("silent.example", 22, "h2"):
                pass
        except Unreachable as error:
            errors.append(error)

    waiting_thread = threading.Thread(target=wait)
    waiting_thread.start()
    time.sleep(0.2)  # the thread is now waiting for its turn
    servers[0].silent(Unreachable("no answer", hint="is it up?", host="h1"))
    for turn in turns:
        turn.__exit__(None, None, None)
    waiting_thread.join(10)
    assert [(error.message, error.host) for error in errors] == [("no answer", "h2")]
    with Deadline(10).turn_at("silent.example", 22, "h3"):
        pass  # later logins try again

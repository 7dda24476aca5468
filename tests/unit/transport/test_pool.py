"""Test the session pool with local connections, which run real agents on this machine."""

import getpass
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from provision.errors import TaskFailed, Unreachable, UsageError
from provision.transport import pool as pool_module
from provision.transport import raw
from provision.transport.pool import SessionPool
from provision.transport.session import Request
from provision.transport.target import Become, Target

LOCAL = Target("here", connection="local")


@pytest.fixture
def pool():
    with SessionPool() as pool:
        yield pool


def test_a_module_runs_on_this_machine(pool: SessionPool) -> None:
    assert pool.get(LOCAL).call(Request("ping", {"data": "x"})).result["ping"] == "x"
    assert pool.get(LOCAL).facts["user_id"] == getpass.getuser()


def test_many_threads_share_one_session(pool: SessionPool) -> None:
    with ThreadPoolExecutor(8) as threads:
        sessions = list(threads.map(lambda _: pool.get(LOCAL), range(16)))
        assert len({id(session) for session in sessions}) == 1
        calls = [
            threads.submit(sessions[0].call, Request("ping", {"data": str(n)})) for n in range(200)
        ]
        assert [call.result().result["ping"] for call in calls] == [str(n) for n in range(200)]


def test_becoming_the_current_user_uses_the_plain_session(pool: SessionPool) -> None:
    assert pool.get(LOCAL, Become(getpass.getuser())) is pool.get(LOCAL)


def test_a_dead_session_is_replaced(pool: SessionPool) -> None:
    first = pool.get(LOCAL)
    first.close()
    assert pool.get(LOCAL) is not first
    assert pool.get(LOCAL).call(Request("ping", {})).result["ping"] == "pong"


def test_reset_closes_the_session(pool: SessionPool) -> None:
    first = pool.get(LOCAL)
    pool.reset(LOCAL)
    assert not first.alive
    assert pool.get(LOCAL).alive


def test_close_stops_the_agent_and_refuses_new_sessions(pool: SessionPool, tmp_path: Path) -> None:
    children = Path(f"/proc/{os.getpid()}/task/{os.getpid()}/children")
    children_before = children.read_text()
    pool.get(LOCAL)
    pool.close()
    assert children.read_text() == children_before
    with pytest.raises(Unreachable, match="the run is over"):
        pool.get(LOCAL)


def test_a_failed_connection_fails_all_waiting_threads_and_is_retried_later(
    pool: SessionPool, monkeypatch: pytest.MonkeyPatch
) -> None:
    attempts: list[int] = []
    barrier = threading.Barrier(4)

    def connect(target: Target, **options: object) -> None:
        attempts.append(1)
        raise Unreachable("refused")

    monkeypatch.setattr(pool_module, "_connect", connect)

    def get_session() -> str:
        barrier.wait(10)
        with pytest.raises(Unreachable, match="refused"):
            pool.get(LOCAL)
        return "done"

    with ThreadPoolExecutor(4) as threads:
        assert [f.result() for f in [threads.submit(get_session) for _ in range(4)]] == ["done"] * 4
    earlier_attempts = len(attempts)
    with pytest.raises(Unreachable):
        pool.get(LOCAL)
    assert len(attempts) == earlier_attempts + 1


def test_a_raw_command_with_too_much_output_fails(
    pool: SessionPool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(raw, "OUTPUT_LIMIT", 10_000)
    with pytest.raises(TaskFailed, match="wrote more than"):
        pool.raw(LOCAL, "yes")


def test_a_raw_command_returns_status_and_output(pool: SessionPool) -> None:
    assert pool.raw(LOCAL, "echo out; echo err >&2; exit 3") == (3, "out\n", "err\n")
    with pytest.raises(TaskFailed, match=r"Timed out after 0\.3 second"):
        pool.raw(LOCAL, "sleep 60", timeout=0.3)


def test_a_missing_python_is_reported(pool: SessionPool) -> None:
    target = Target("here", connection="local", python="/nonexistent/python3")
    with pytest.raises(Unreachable, match="interpreter '/nonexistent/python3' was not found"):
        pool.get(target)


def test_unsupported_connections_are_refused(pool: SessionPool) -> None:
    with pytest.raises(UsageError, match="'winrm' is not supported"):
        pool.get(Target("here", connection="winrm"))

"""Test orders to Dask workers and their results, with a fake Dask client."""

import asyncio
import inspect
import threading
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from provision.errors import Unreachable, UsageError
from provision.transport.dask import worker
from provision.transport.dask.link import NotSent, WorkerLink
from provision.transport.dask.messages import (
    Envelope,
    HostAccess,
    Order,
    Raw,
    Reset,
    as_json,
    from_json,
    read_access,
    with_access_files,
)
from provision.transport.dask.scheduler import Scheduler, dask_sessions
from provision.transport.session import Request
from provision.transport.target import Become, Target

WORKER = "tcp://127.0.0.1:1"


class InProcess:
    """A Dask client whose only worker is this process. It can be blocked and killed."""

    def __init__(self) -> None:
        self.gate = threading.Event()
        self.gate.set()
        self.dead = threading.Event()
        self.took = 0

    def run(
        self, function: Callable[..., Any], *args: Any, workers: list[str], **options: Any
    ) -> Mapping[str, Any]:
        if function is worker.take:
            self.gate.wait(5)
            self.took += 1
        if self.dead.is_set():
            raise OSError("connection reset")
        if function is worker.updates:
            args = (*args[:2], 0.05)
        result: Any = function(*args)
        return {WORKER: asyncio.run(result) if inspect.iscoroutine(result) else result}


@pytest.fixture
def client() -> InProcess:
    return InProcess()


def unreachable_order(lane: int) -> Callable[[int], Order]:
    """Return a function that creates an order for an unreachable host."""
    access = read_access(Target("h", address="127.0.0.1", port=9, user="nobody"))
    return lambda number: Raw(number, lane, access, "true")


def reset(number: int) -> Order:
    return Reset(number, 1, Target("h"))


def test_errors_on_the_worker_are_raised_on_the_controller(client: InProcess) -> None:
    link = WorkerLink(client, WORKER, "a")
    with pytest.raises(Unreachable, match=r"127\.0\.0\.1:9"):
        link.order(7, unreachable_order(7)).result(5)
    assert link.order(1, reset).result(5) is None
    link.close()
    assert "a" not in worker._runs


def test_a_lost_worker_only_fails_orders_that_may_have_started(client: InProcess) -> None:
    link = WorkerLink(client, WORKER, "b")
    client.gate.clear()
    started_order = link.order(1, reset)
    while not any(entry.sent for entry in link._pending.values()):
        time.sleep(0.01)
    same_lane_order, other_lane_order = link.order(1, reset), link.order(2, unreachable_order(2))
    client.dead.set()
    client.gate.set()
    with pytest.raises(
        Unreachable,
        match=f"the connection to the Dask worker {WORKER} was lost .* may have been completed",
    ):
        started_order.result(5)
    # The next order in the same lane must not run before the started order ends.
    with pytest.raises(Unreachable):
        same_lane_order.result(5)
    with pytest.raises(NotSent):
        other_lane_order.result(5)
    assert not link.alive
    with pytest.raises(NotSent):
        link.order(3, reset).result(5)


def test_a_restarted_worker_is_not_used_again(client: InProcess) -> None:
    link = WorkerLink(client, WORKER, "c")
    worker.end("c")
    with pytest.raises((Unreachable, NotSent)):
        link.order(1, reset).result(5)


def test_a_worker_with_an_invalid_answer_is_not_used_again(client: InProcess) -> None:
    link = WorkerLink(client, WORKER, "e")
    worker._runs["e"]._updates.append((1, "no updates"))  # type: ignore[arg-type]
    with pytest.raises((Unreachable, NotSent)):
        link.order(1, reset).result(5)
    assert not link.alive


def test_sessions_of_a_dead_controller_end(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(worker, "CONTROLLER_TIMEOUT", 0.1)
    worker.begin("d")
    deadline = time.monotonic() + 5
    while "d" in worker._runs and time.monotonic() < deadline:
        time.sleep(0.02)
    assert "d" not in worker._runs


def test_a_request_survives_conversion_to_json() -> None:
    request = Request(
        "copy", {"a": [1]}, check=True, timeout=2.0, env={"A": "b"}, blob=b"x", chain=3
    )
    assert from_json(as_json(request), b"x", None) == request
    with pytest.raises(TypeError):
        as_json(Request("copy", {"a": object()}))


def test_the_representation_of_orders_hides_secrets() -> None:
    access = HostAccess(Target("h", password="hunter2"), (), {"/key": b"hunter2"})
    order = Raw(1, 1, access, "echo hunter2", Become(password="hunter2"))
    assert "hunter2" not in repr(Envelope(order)) + repr(order)


def test_copied_keys_are_removed_after_the_connection(tmp_path: Path) -> None:
    key = tmp_path / "key"
    key.write_bytes(b"private")
    target = Target(
        "h", address="192.0.2.1", key_files=(str(key), "/absent/key"), known_hosts="/absent/hosts"
    )
    access = read_access(target)
    assert access.files == {str(key): b"private"}
    with pytest.raises(Unreachable) as caught, with_access_files(access) as hops:
        [copied_key, missing_key] = hops[-1].key_files
        assert copied_key.read_bytes() == b"private"
        assert copied_key.stat().st_mode & 0o777 == 0o600
        assert not missing_key.exists()
        assert not hops[-1].use_agent
        raise Unreachable(
            f"tried {copied_key}, {missing_key}", hint=f"see {hops[-1].known_hosts[0]}"
        )
    # Errors contain the paths on the controller.
    assert caught.value.message == f"tried {key}, /absent/key"
    assert caught.value.hint == "see /absent/hosts"
    assert not copied_key.exists()


@pytest.mark.parametrize("address", ["127.0.0.1:8786", "tcp://host", "ucx://host:1", "tcp://h:x"])
def test_an_address_needs_a_protocol_and_a_port(address: str) -> None:
    with pytest.raises(UsageError, match="is not the address of a scheduler"):
        dask_sessions(Scheduler(address))


def test_certificates_need_three_files_and_tls(tmp_path: Path) -> None:
    file = tmp_path / "any.pem"
    file.touch()
    with pytest.raises(UsageError, match="needs three files"):
        dask_sessions(Scheduler("tls://h:1", ca="ca.pem"))
    with pytest.raises(UsageError, match="there is no file"):
        dask_sessions(Scheduler("tls://h:1", "absent.pem", str(file), str(file)))
    with pytest.raises(UsageError, match="is not encrypted"):
        dask_sessions(Scheduler("tcp://h:1", *[str(file)] * 3))


def test_unencrypted_connections_to_other_machines_are_refused(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    from provision.transport.dask import scheduler

    def refuse(*args: object) -> None:
        raise UsageError("not here")

    monkeypatch.setattr(scheduler, "_connect", refuse)
    for address in ("tcp://127.0.0.1:1", "tcp://localhost:1", "tls://192.0.2.1:1"):
        with pytest.raises(UsageError, match="not here"):
            dask_sessions(Scheduler(address))
    with pytest.raises(UsageError, match=r"scheduler at .* is not encrypted"):
        dask_sessions(Scheduler("tcp://192.0.2.1:1"))


def test_a_scheduler_on_loopback_does_not_excuse_unencrypted_workers(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    dask = Mock()
    dask.scheduler_info.return_value = {"workers": {WORKER: {}, "tcp://192.0.2.1:1": {}}}
    monkeypatch.setattr("provision.transport.dask.scheduler._connect", lambda *args: dask)
    with pytest.raises(UsageError, match=r"worker at tcp://192\.0\.2\.1:1 is not encrypted"):
        dask_sessions(Scheduler("tcp://127.0.0.1:1"))
    dask.run.assert_not_called()
    dask.close.assert_called_once()

"""Checks run in parallel, slow ones first, and end when their results are no longer needed."""

import threading
from collections.abc import Iterator
from dataclasses import replace
from types import SimpleNamespace

import pytest

from provision.verify.checks import network_agents
from provision.verify.checks.base import Check, ClusterView, Finding
from provision.verify.parallel import CHECKS_AT_ONCE, ParallelChecks
from tests.unit.fake_nodes import FakeNodes

FINDING = Finding("n1", "fails")


@pytest.fixture
def view() -> ClusterView:
    return ClusterView((), FakeNodes())


def test_checks_run_at_the_same_time(view: ClusterView) -> None:
    barrier = threading.Barrier(CHECKS_AT_ONCE, timeout=30)

    def find(_: ClusterView) -> list[Finding]:
        barrier.wait()
        return []

    checks = [Check(f"a.p{number}", "all meet", find) for number in range(CHECKS_AT_ONCE)]
    parallel = ParallelChecks(view, 30)
    parallel.start(checks)
    assert [parallel.findings(check) for check in checks] == [[]] * CHECKS_AT_ONCE
    parallel.stop(30)


def test_a_check_that_occupies_the_nodes_starts_after_all_others(
    view: ClusterView, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("provision.verify.parallel.CHECKS_AT_ONCE", 1)
    kinds = {"last": {"slow": True, "occupies_nodes": True}, "quick": {}, "slow": {"slow": True}}
    order = []
    checks = [
        Check(name, "it works", lambda _, name=name: order.append(name) or [], **kind)
        for name, kind in kinds.items()
    ]
    parallel = ParallelChecks(view, 30)
    parallel.start(checks)
    assert [parallel.findings(check) for check in checks] == [[]] * 3
    assert order == ["slow", "quick", "last"]


def test_only_repeated_attempts_lengthen_the_pause_of_a_check(view, monkeypatch):
    clock = SimpleNamespace(now=0.0, monotonic=lambda: clock.now)
    monkeypatch.setattr("provision.verify.checks.base.time", clock)
    pauses = []
    monkeypatch.setattr(view.given_up, "wait", pauses.append)

    def find(_):
        clock.now += 1
        return [FINDING] if clock.now < 4 else []

    assert Check("a.late", "it works", find).settle(view, 30, 0.1) == []
    assert pauses == [0.1, 1, 1]


def test_a_check_that_was_not_started_runs_when_its_findings_are_needed(view: ClusterView) -> None:
    check = Check("a.late", "it works", lambda _: [FINDING])
    assert ParallelChecks(view, 0).findings(check) == [FINDING]


@pytest.mark.parametrize(
    ("settle", "seconds_apart", "findings"), [(30, 62, []), (30, 90, [FINDING]), (5, 62, [FINDING])]
)
def test_network_agents_get_the_minute_that_docker_needs(
    view, monkeypatch, settle, seconds_apart, findings
):
    clock = SimpleNamespace(now=0.0, monotonic=lambda: clock.now)
    monkeypatch.setattr("provision.verify.parallel.time", clock)
    monkeypatch.setattr("provision.verify.checks.base.time", clock)
    monkeypatch.setattr(view.given_up, "wait", lambda seconds: False)

    def find(_):
        clock.now += 1
        return [FINDING] if clock.now < seconds_apart else []

    check = replace(network_agents.gossip, find=find, repair=None)
    assert ParallelChecks(view, settle).findings(check) == findings


def test_an_exception_of_a_check_is_raised_where_its_findings_are_needed(view: ClusterView) -> None:
    def find(_: ClusterView) -> list[Finding]:
        raise ZeroDivisionError

    parallel = ParallelChecks(view, 30)
    check = Check("a.broken", "it works", find)
    parallel.start([check])
    with pytest.raises(ZeroDivisionError):
        parallel.findings(check)


@pytest.mark.timeout(60)
def test_stop_ends_the_wait_for_failed_checks(view: ClusterView) -> None:
    started = threading.Event()

    def find(_: ClusterView) -> Iterator[Finding]:
        started.set()
        yield FINDING

    parallel = ParallelChecks(view, 600)
    check = Check("a.never", "it works", find)
    parallel.start([check])
    assert started.wait(30)
    parallel.stop(30)
    assert parallel.findings(check) == [FINDING]


@pytest.mark.timeout(60)
def test_stop_gives_up_waiting_for_a_check_that_hangs(view: ClusterView) -> None:
    end = threading.Event()

    def find(_: ClusterView) -> list[Finding]:
        end.wait(300)
        return []

    parallel = ParallelChecks(view, 600)
    check = Check("a.frozen", "it works", find)
    parallel.start([check])
    parallel.stop(0.1)
    end.set()
    assert parallel.findings(check) == []


def test_a_slow_check_runs_once_after_the_preparation(view: ClusterView) -> None:
    calls: list[str] = []

    def prepare() -> list[Finding]:
        calls.append("prepare")
        return []

    def find(_: ClusterView) -> list[Finding]:
        calls.append("check")
        return [FINDING]

    parallel = ParallelChecks(view, 600, prepare)
    assert parallel.findings(Check("a.slow", "it works", find, slow=True)) == [FINDING]
    assert calls == ["prepare", "check"]


def test_a_slow_check_does_not_run_if_its_preparation_fails(view: ClusterView) -> None:
    def find(_: ClusterView) -> list[Finding]:
        raise AssertionError("it runs")

    parallel = ParallelChecks(view, 600, prepare=lambda: [FINDING])
    assert parallel.findings(Check("a.slow", "it works", find, slow=True)) == [FINDING]

"""Crash loops are recognized at every moment of their cycle, and only while they last."""

from datetime import UTC, datetime

import pytest

from provision.access import task_history


def history(starts, error="task: non-zero exit (1)", version=1):
    tasks = [
        {
            "CreatedAt": datetime.fromtimestamp(start, UTC).isoformat(),
            "Status": {"Err": error},
            "DesiredState": "shutdown",
            "Spec": 1,
        }
        for start in reversed(starts)
    ]
    tasks[0].update(Status={}, DesiredState="running", Spec=version)
    return tasks


@pytest.mark.parametrize("now", [51, 60, 68])
def test_a_loop_is_found_while_its_task_runs(now):
    assert len(task_history.crashes(history([0, 17, 34, 51]), now)) == 3


@pytest.mark.parametrize(
    ("tasks", "now"),
    [
        pytest.param(history([0, 17, 34]), 35, id="two crashes"),
        pytest.param(history([0, 6, 12, 18]), 31, id="has recovered"),
        pytest.param(history([0, 6, 12, 18], version=2), 19, id="new version"),
        pytest.param(history([0, 6, 12, 18], error=""), 19, id="exits with 0"),
        pytest.param(history([0, 9000, 18000, 27000]), 27001, id="hours apart"),
    ],
)
def test_other_histories_are_no_loop(tasks, now):
    assert not task_history.crashes(tasks, now)


@pytest.mark.parametrize(
    ("error", "is_stopped", "expected"),
    [
        ("task: non-zero exit (1)", True, True),
        ("task: non-zero exit (1)", False, False),
        ("task: non-zero exit (1)", None, False),
        ("task: non-zero exit (137): dockerexec: unhealthy container", True, False),
    ],
)
def test_a_stop_is_no_crash_unless_the_task_was_unhealthy(monkeypatch, error, is_stopped, expected):
    monkeypatch.setattr(task_history, "_was_told_to_stop", lambda view, task: is_stopped)
    assert task_history.failed_when_stopped(None, {"Status": {"Err": error}}) is expected

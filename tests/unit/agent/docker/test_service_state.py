"""One function judges recorded task histories, and the monitoring role uses the same code."""

import filecmp
import runpy
import sys

import pytest

from provision.agent.docker import service_state
from provision.agent.docker.service_state import (
    State,
    assess,
    is_finished,
    is_healthy,
    needed_retry,
)
from provision.resources import resource
from tests.unit.task_histories import nodes_of, recorded

NO_RETRY, RERUN = ("", False), ("failed", True)


@pytest.mark.parametrize(
    ("name", "state", "retry"),
    [
        ("server", State.RUNNING, NO_RETRY),
        ("scaled down", State.RUNNING, NO_RETRY),
        ("server, updating", State.UPDATING, NO_RETRY),
        ("periodic", State.BETWEEN_RUNS, NO_RETRY),
        ("periodic, global", State.BETWEEN_RUNS, NO_RETRY),
        ("periodic, updated", State.BETWEEN_RUNS, NO_RETRY),
        ("periodic, partly updated", State.UPDATING, ("paused", False)),
        ("periodic, failed", State.FAILING, RERUN),
        ("periodic, update failed", State.FAILING, RERUN),
        ("worker", State.BETWEEN_RUNS, NO_RETRY),
        ("tight loop", State.FAILING, NO_RETRY),
        ("global, crashing", State.FAILING, NO_RETRY),
        ("job", State.FINISHED, NO_RETRY),
        ("global job", State.FINISHED, NO_RETRY),
        ("job, failed", State.FAILING, RERUN),
        ("one-shot", State.FINISHED, NO_RETRY),
    ],
)
def test_a_history_has_one_state(name, state, retry):
    service, tasks = recorded(name)
    assert assess(service, tasks[::-1], nodes_of(tasks)).state is state
    assert needed_retry(service, tasks) == retry
    assert is_finished(service, tasks) == (state is State.FINISHED)
    assert is_healthy(service, tasks) == (state not in (State.UPDATING, State.FAILING))


@pytest.mark.parametrize("name", ["periodic", "worker", "one-shot"])
def test_an_exit_is_no_success_after_a_stop_or_with_a_published_port(name):
    service, tasks = recorded(name)
    assert assess(service, tasks).exited == tasks[:1]
    assert assess(service, tasks, stopped={tasks[0]["ID"]: True}).state is State.FAILING
    service["Spec"]["EndpointSpec"]["Ports"] = [{"TargetPort": 80}]
    assert assess(service, tasks).state is State.FAILING


@pytest.mark.parametrize(
    ("name", "missing"), [("server", 2), ("periodic", 1), ("one-shot", 0), ("global, crashing", 0)]
)
def test_tasks_on_a_node_that_is_down_do_not_count(name, missing):
    service, tasks = recorded(name)
    assert assess(service, tasks, nodes_of(tasks, "down")).missing == missing


def test_a_next_run_that_fits_on_no_node_fails_or_waits_for_data():
    service, tasks = recorded("periodic")
    tasks[-1]["Status"].update(State="pending", Err="no suitable node")
    assert assess(service, tasks).state is State.FAILING
    assert assess(service, tasks, lacks_data=True).state is State.WAITING_FOR_DATA


@pytest.mark.parametrize("name", ["periodic", "one-shot", "job", "global job"])
def test_the_success_of_an_earlier_version_does_not_count(name):
    service, tasks = recorded(name)
    service["Spec"]["TaskTemplate"]["ForceUpdate"] = 1
    service["JobStatus"] = {"JobIteration": {"Index": 999}}
    assert assess(service, tasks).state is State.UPDATING


def test_a_task_that_was_replaced_while_it_waited_is_no_failed_run():
    service, (run, waiting) = recorded("periodic")
    _, (_, skipped, _, successor) = recorded("periodic, updated")
    assert is_healthy(service, [run, skipped, successor | {"Spec": waiting["Spec"]}])


def test_a_periodic_service_is_healthy_in_a_swarm_that_keeps_no_ended_tasks():
    service, tasks = recorded("periodic, updated")
    assert is_healthy(service, tasks[-1:])


@pytest.mark.parametrize(
    ("name", "missing"),
    [("periodic", 0), ("worker", 0), ("periodic, failed", 1), ("tight loop", 1)],
)
def test_the_metric_counts_the_same_missing_replicas(name, missing, monkeypatch):
    files = resource("playbooks", "roles", "monitoring", "files")
    assert filecmp.cmp(files / "service_state.py", service_state.__file__, shallow=False)
    assert b"from provision." not in (files / "service_state.py").read_bytes().split(b'"""', 2)[2]
    monkeypatch.setitem(sys.modules, "service_state", service_state)
    monkeypatch.setattr(sys, "path", list(sys.path))
    samples = runpy.run_path(str(files / "swarm-metrics"))["of_service"](*recorded(name), [])
    assert {metric: value for metric, _, value in samples}["service_missing_replicas"] == missing

"""A service that runs too few tasks is reported, along with the reason that the swarm gives."""

import pytest

from provision.access import task_history
from provision.access.view import ClusterView
from provision.verify.checks import published, services
from tests.unit.task_histories import recorded, view_of


@pytest.fixture(autouse=True)
def undisturbed_node(monkeypatch):
    monkeypatch.setattr(task_history, "was_stopped", lambda view, task: False)
    monkeypatch.setattr(ClusterView, "call", lambda *_, action: 0)


def findings(*rows):
    return services.replicas.findings(view_of(*rows))


def test_a_service_with_too_few_replicas_is_named_with_the_latest_error() -> None:
    service, tasks = recorded("global, crashing")
    tasks[-2]["Status"]["Err"] = "no such image"
    assert list(map(str, findings(service, tasks))) == [
        "service gloop runs 0 of 1 replicas: no such image; run `provision docker service ps gloop`"
    ]


def test_without_an_error_the_state_of_the_latest_task_is_the_reason() -> None:
    service, tasks = recorded("server")
    tasks[-1]["Status"]["State"] = "preparing"
    (finding,) = findings(service, tasks)
    assert "1 of 2 replicas: preparing;" in str(finding)


@pytest.mark.parametrize(
    "name", ["server", "job, failed", "one-shot", "periodic", "periodic, updated", "worker"]
)
def test_healthy_services_and_jobs_are_not_reported(name) -> None:
    assert findings(*recorded(name)) == []


@pytest.mark.parametrize(
    "settings", [{"Labels": {"provision.probe": "1"}}, {"Mode": {"Replicated": {"Replicas": 0}}}]
)
def test_probes_and_services_without_replicas_are_not_reported(settings) -> None:
    service, tasks = recorded("tight loop")
    service["Spec"] |= settings
    assert findings(service, tasks) == []


def test_a_service_that_keeps_exiting_after_restarts_is_a_finding() -> None:
    (finding,) = findings(*recorded("tight loop"))
    assert "0 of 1 replicas: its containers exit with status 0;" in str(finding)


def test_a_failed_run_is_repeated_unasked_only_if_it_ended_with_its_engine(monkeypatch) -> None:
    service, tasks = recorded("periodic, failed")
    (finding,) = findings(service, tasks)
    assert finding.reason == "task: non-zero exit (3), and its restart delay is 3600 s"
    assert (finding.is_final, finding.repair) == (True, None)

    started = task_history.seconds(tasks[0]["Status"]["Timestamp"]) - 1
    monkeypatch.setattr(ClusterView, "call", lambda *_, action: started)
    (finding,) = findings(service, tasks)
    assert finding.repair == services.start_again("broken")


@pytest.mark.parametrize("releases", [[], [{"ID": "c1"}]])
def test_a_rollback_is_advised_only_for_a_stack_with_a_release(releases) -> None:
    service, tasks = recorded("periodic, update failed")
    service["Spec"]["Labels"] = {"com.docker.stack.namespace": "shop"}
    (finding,) = findings(service, tasks, releases)
    assert ("deploy rollback shop" in finding.choices[0].line) == bool(releases)


@pytest.mark.parametrize(("constraints", "is_advised"), [([], True), (["node.id==a"], False)])
def test_swarm_rolls_back_only_to_a_version_with_the_same_constraints(constraints, is_advised):
    service, tasks = recorded("periodic, update failed")
    service["PreviousSpec"]["TaskTemplate"]["Placement"] = {"Constraints": constraints}
    (finding,) = findings(service, tasks)
    assert ("docker service rollback" in finding.choices[0].line) == is_advised


def test_the_list_of_services_counts_replicas_between_runs() -> None:
    (listed,) = published.list_services(view_of(*recorded("periodic, global")))
    assert (listed.running, listed.between_runs, listed.desired) == (0, 1, 1)

"""A service that runs too few tasks is reported, along with the reason that the swarm gives."""

from __future__ import annotations

from typing import Any

import pytest

from provision.verify.checks import services
from provision.verify.checks.base import ClusterView, Node
from tests.unit.fake_nodes import FakeNodes

NODE = Node("n1", "10.0.0.1", "manager", "server")


def service(running: int, desired: int, **spec: Any) -> dict[str, Any]:
    return {
        "ID": "s1",
        "Spec": {"Name": "web", "Mode": {"Replicated": {}}, "TaskTemplate": {}, **spec},
        "ServiceStatus": {"RunningTasks": running, "DesiredTasks": desired},
    }


def findings(service_entry: dict[str, Any], *tasks: tuple[str, str, str]) -> list[str]:
    """Return the findings about a service. Each task is a creation time, a state and an error."""
    nodes = FakeNodes(
        {
            "/info": {"Swarm": {"ControlAvailable": True}},
            "/services": [service_entry],
            "/tasks": [
                {"CreatedAt": created, "Status": {"State": state, "Err": error}}
                for created, state, error in tasks
            ],
        }
    )
    return list(map(str, services.replicas.findings(ClusterView([NODE], nodes))))


def test_a_service_with_too_few_replicas_is_named_with_the_latest_error() -> None:
    tasks = [
        ("2026-01-01", "failed", "exit 1"),
        ("2026-01-03", "running", ""),
        ("2026-01-02", "rejected", "no such image"),
    ]
    assert findings(service(1, 3), *tasks) == [
        "service web runs 1 of 3 replicas: no such image; run `provision docker service ps web`"
    ]


def test_without_an_error_the_state_of_the_latest_task_is_the_reason() -> None:
    (finding,) = findings(service(0, 1), ("2026-01-01", "preparing", ""))
    assert "0 of 1 replicas: preparing;" in finding


@pytest.mark.parametrize(
    "listed",
    [
        service(3, 3),
        service(0, 0),
        service(0, 1, Mode={"ReplicatedJob": {}}),
        service(0, 1, Labels={"provision.probe": "1"}),
        service(0, 1, TaskTemplate={"RestartPolicy": {"Condition": "on-failure"}}),
    ],
    ids=["complete", "scaled to 0", "job", "of a check", "has ended"],
)
def test_complete_services_jobs_and_probes_are_not_reported(listed: dict[str, Any]) -> None:
    assert findings(listed, ("2026-01-01", "complete", "")) == []


def test_a_service_that_keeps_exiting_after_restarts_is_a_finding() -> None:
    tasks = [("2026-01-02", "ready", ""), ("2026-01-01", "complete", "")]
    (finding,) = findings(service(0, 1), *tasks)
    assert "0 of 1 replicas: its containers exit with status 0;" in finding

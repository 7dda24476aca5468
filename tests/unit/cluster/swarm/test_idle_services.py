"""Pins and homes do not take a service for down while it has nothing to do."""

from types import SimpleNamespace

import pytest

from provision.access.homes import label
from provision.access.view import ClusterView
from provision.cluster.placement import pins, rejoin, rules
from provision.cluster.placement.rules import at_home
from provision.data.steps.waiting import wait_until_running
from tests.unit.fake_nodes import FakeNodes
from tests.unit.task_histories import NODE, nodes_of, recorded

LOST_LABEL = "assigned node no longer meets constraints"


def operation_on(service, tasks, folder=None):
    nodes, lines = nodes_of(tasks), []
    nodes[0]["Spec"]["Labels"] = {label(service["Spec"]["Name"]): "true"}
    answers = {
        "/info": {"Swarm": {"ControlAvailable": True}},
        "/services/": {**service, "Version": {"Index": 1}},
        "/services": [service],
        "/tasks": tasks,
        "/nodes": nodes,
        "/configs": [],
    }
    cluster = SimpleNamespace(
        store=SimpleNamespace(directory=folder), declaration=SimpleNamespace(nodes=[])
    )
    view = ClusterView([NODE], FakeNodes(answers))
    return SimpleNamespace(view=view, cluster=cluster, progress=lines.append, lines=lines)


@pytest.mark.parametrize(
    ("name", "was_stopped", "stays_pinned"),
    [
        ("server", False, False),
        ("periodic", False, False),
        ("one-shot", False, False),
        ("one-shot", True, True),
        ("worker", False, True),
        ("periodic, failed", False, True),
    ],
)
def test_a_pin_lasts_while_a_task_is_due(name, was_stopped, stays_pinned, tmp_path, monkeypatch):
    monkeypatch.setattr(pins, "was_stopped", lambda view, task: was_stopped)
    service, tasks = recorded(name)
    service["Spec"] = rules.pinned(service["Spec"], {"n1": 1}, {"n1", "n2"})
    (tmp_path / "pinned").touch()
    operation = operation_on(service, tasks, tmp_path)
    pins.release(operation, 0)
    assert pins.exist(operation) == stays_pinned


@pytest.mark.parametrize(
    "name", ["server", "periodic", "one-shot", "periodic, failed", "tight loop"]
)
def test_a_move_warns_only_of_a_failing_service(name):
    service, tasks = recorded(name)
    service["Spec"] = at_home(service["Spec"])
    operation = operation_on(service, tasks)
    wait_until_running(operation, service["Spec"]["Name"], 0)
    warnings = ["does not run yet" in line for line in operation.lines]
    assert warnings == [True] * (name in ("periodic, failed", "tight loop"))


@pytest.mark.parametrize(
    ("name", "error", "successor", "is_replaced"),
    [
        ("one-shot", LOST_LABEL, {}, True),
        ("periodic", LOST_LABEL, {}, True),
        ("periodic", LOST_LABEL, {"State": "pending", "Err": "no suitable node"}, True),
        ("periodic", "No such image", {}, False),
        ("worker", LOST_LABEL, {}, False),
    ],
)
def test_a_task_that_lost_its_label_is_replaced_unless_swarm_does_so_soon(
    name, error, successor, is_replaced, monkeypatch
):
    (service, tasks), replaced = recorded(name), []
    tasks[0]["Status"].update(State="rejected", Err=error)
    tasks[-1]["Status"].update(successor)
    monkeypatch.setattr(rejoin, "replace_tasks", lambda engine, name: replaced.append(name))
    engine = SimpleNamespace(get=lambda path, *_: tasks if path == "/tasks" else service)
    rejoin._replace_rejected_task(SimpleNamespace(engine=engine), "app")
    assert replaced == ["app"] * is_replaced

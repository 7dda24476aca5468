"""What a restart of Docker does to tasks and containers, and what it waits for."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from provision.access.view import ClusterView, Node
from provision.cluster.survey.model import Container, NodeSurvey, Service, Survey, Volume
from provision.cluster.survey.restart import fates, of_restart, services_with_data
from provision.cluster.survey.tasks import Schedule, Task
from provision.cluster.swarm.drain import Slot, pending_moves
from tests.unit.fake_nodes import FakeNodes
from tests.unit.task_histories import NODE, recorded, view_of

WEB = Task("t1", "web", "s1", "a")
DB = Task("t2", "db", "s2", "a")
DB_CONTAINER = Container("db.1", "n1", service="db", task="t2", volumes=("data",))


def row(identity: str, availability: str = "active", state: str = "ready") -> dict[str, Any]:
    return {
        "ID": identity,
        "Spec": {"Role": "worker", "Availability": availability},
        "Status": {"State": state},
        "Description": {"Hostname": identity, "Resources": {"NanoCPUs": 10, "MemoryBytes": 10}},
    }


def survey(
    *tasks: Task,
    containers: Sequence[Container] = (),
    others: Sequence[dict[str, Any]] = (row("b"),),
    services: Sequence[Service] = (),
) -> Survey:
    node = NodeSurvey(
        "n1",
        swarm={"NodeID": "a"},
        containers=tuple(containers),
        volumes=(Volume("data", "n1"), Volume("nfs", "n1", is_local=False)),
        services=tuple(services),
        schedule=Schedule(tasks, [row("a"), *others]),
    )
    return Survey({"n1": node})


@pytest.mark.parametrize(
    ("mounts", "verb"),
    [
        ({"volumes": ("data",)}, "restart"),
        ({"volumes": ("f" * 64,)}, "restart"),
        ({"binds": ("/srv/db",)}, "restart"),
        ({"binds": ("/runner",)}, "restart"),
        ({"volumes": ("nfs",)}, "move"),
        ({"binds": ("/var/run/docker.sock", "/dev/fuse", "/proc")}, "move"),
    ],
)
def test_only_tasks_with_local_data_stay(mounts: dict[str, Any], verb: str) -> None:
    container = Container("db.1", "n1", service="db", task=DB.id, **mounts)
    nodes = survey(DB, containers=[container])
    (fate,) = fates(nodes, "n1")
    assert (fate.verb, bool(fate.rivals)) == (verb, verb == "restart")
    assert services_with_data(nodes.nodes["n1"]) == (["db"] if verb == "restart" else [])


def test_a_task_without_a_container_has_the_data_that_its_service_declares() -> None:
    (fate,) = fates(survey(DB, services=[Service("db", volumes=("data",))]), "n1")
    assert fate.data == ("data",)


def test_every_node_that_meets_the_constraints_is_a_rival_even_if_it_is_down() -> None:
    task = replace(DB, constraints=("node.hostname!=b",))
    others = [row("b"), row("c", state="down")]
    (fate,) = fates(survey(task, containers=[DB_CONTAINER], others=others), "n1")
    assert fate.rivals == {"c"}


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"constraints": ("node.id==a",)}, "constraints"),
        ({"host_ports": frozenset({"80/tcp"})}, "port 80/tcp"),
        ({"max_per_node": 1}, "maximum"),
        ({"cpus": 6}, "resources"),
        ({"memory": 6}, "resources"),
    ],
)
def test_a_task_without_room_elsewhere_stays(settings: dict[str, Any], reason: str) -> None:
    task = replace(WEB, **settings)
    (fate,) = fates(survey(task, replace(task, id="t9", slot=2, node="b")), "n1")
    assert (fate.verb, fate.has_room, fate.rivals) == ("restart", False, frozenset())
    assert reason in fate.reason


def test_moving_tasks_use_up_the_room() -> None:
    task = replace(WEB, memory=6)
    plan = fates(survey(task, replace(task, id="t9", slot=2)), "n1")
    assert [fate.verb for fate in plan] == ["move", "restart"]


@pytest.mark.parametrize("settings", [{"restart": "on-failure"}, {"max_attempts": 3}])
def test_a_task_that_only_a_drain_can_move_stays_beside_local_data(
    settings: dict[str, Any],
) -> None:
    task = replace(WEB, **settings)
    assert fates(survey(task), "n1")[0].verb == "move"
    assert fates(survey(task, DB, containers=[DB_CONTAINER]), "n1")[1].verb == "restart"


def test_the_plan_names_every_task_and_running_container() -> None:
    tasks = [
        WEB,
        DB,
        Task("t3", "agent", "s3", "a", slot=0, mode="Global"),
        Task("t4", "once", "s4", "a", restart="none"),
    ]
    containers = [
        DB_CONTAINER,
        Container("plain", "n1"),
        Container("scratch", "n1", is_temporary=True),
        Container("stopped", "n1", is_running=False),
    ]
    assert list(map(str, of_restart(survey(*tasks, containers=containers), ["n1", "n2"]))) == [
        "will restart: service agent on n1 (it is a global service)",
        "will restart: service db on n1 (stays with data)",
        "will stop: service once on n1 (its restart condition is 'none')",
        "will move: service web on n1 (it will be down while its only replica moves)",
        "will restart: container plain on n1",
        "will be deleted: container scratch on n1 (it was started with --rm)",
    ]


def task(slot: int, node: str, state: str, error: str = "") -> dict[str, Any]:
    return {
        "ID": f"{slot}{node}",
        "CreatedAt": "1" if node == "a" else "2",
        "Spec": {},
        "ServiceID": "s1",
        "Slot": slot,
        "NodeID": node,
        "DesiredState": "shutdown" if node == "a" else "running",
        "Status": {"State": state, "Err": error},
    }


def moves(*tasks: dict[str, Any], state: str = "ready") -> tuple[list[str], bool]:
    manager = Node("n1", "10.0.0.1", "manager", "server")
    view = ClusterView(
        [manager],
        FakeNodes(
            {"n1/services": [], "n1/tasks": list(tasks), "n1/nodes": [row("b", state=state)]}
        ),
    )
    return pending_moves(view, manager, "a", [Slot("web", "s1", 1), Slot("web", "s1", 2)], True)


def test_a_drain_waits_until_replicas_run_on_other_nodes() -> None:
    moved = task(1, "b", "running")
    assert moves(moved, task(2, "a", "running"), task(2, "b", "ready")) == (
        ["1 task still on the node", "1 of 2 replicas of web run elsewhere"],
        False,
    )
    assert moves(moved, task(2, "a", "shutdown"), task(2, "b", "running")) == ([], False)
    assert moves() == ([], False), "the service was removed"


def test_waiting_is_hopeless_once_swarm_finds_no_node_and_all_nodes_have_reported() -> None:
    tasks = task(1, "b", "running"), task(2, "", "pending", "no suitable node")
    assert moves(*tasks) == (["1 of 2 replicas of web run elsewhere (no suitable node)"], True)
    assert not moves(*tasks, state="unknown")[1]


@pytest.mark.parametrize(
    ("name", "waits"), [("periodic", False), ("periodic, failed", False), ("worker", True)]
)
@pytest.mark.parametrize("has_moved", [False, True])
def test_a_drain_does_not_wait_for_the_next_run_of_a_periodic_service(name, waits, has_moved):
    service, tasks = recorded(name)
    drained = "another node" if has_moved else tasks[0]["NodeID"]
    slots = [Slot(name, service["ID"], 1)]
    reasons, _ = pending_moves(view_of(service, tasks), NODE, drained, slots, True)
    assert bool(reasons) == waits


@pytest.mark.parametrize(
    ("places", "settings", "others", "verb", "outage", "first"),
    [
        ("ab", {}, "b", "move", "", 0),
        ("aaaa", {}, "b", "move", "", 2),
        ("a", {}, "b", "move", "only replica", 0),
        ("aa", {}, "", "restart", "until the node is back", 0),
        ("aa", {"restart": "on-failure"}, "b", "move", "restart policy", 0),
        ("aa", {"delay": 3600}, "b", "move", "restart policy", 0),
        ("ab", {"restart": "on-failure"}, "b", "restart", "", 0),
        ("ab", {"restart": "on-failure"}, "bc", "move", "", 0),
    ],
)
def test_a_service_keeps_a_replica_or_is_said_to_be_down(
    places, settings, others, verb, outage, first
):
    tasks = [
        replace(WEB, id=f"t{n}", slot=n, node=node, **settings) for n, node in enumerate(places, 1)
    ]
    plan = fates(survey(*tasks, others=list(map(row, others))), "n1")
    assert {fate.verb for fate in plan} == {verb}
    assert outage in plan[0].outage if outage else not plan[0].outage
    assert sum(fate.goes_first for fate in plan) == first


def test_the_newest_replica_that_has_room_goes_first():
    tasks = [replace(WEB, id=f"t{n}", slot=n, created=f"202{n}") for n in (1, 2)]
    assert [fate.goes_first for fate in fates(survey(*tasks), "n1")] == [False, True]
    large = [replace(task, memory=6) for task in tasks]
    assert [fate.goes_first for fate in fates(survey(*large), "n1")] == [True, False]

"""Finding the nodes with a service's data, and pinning the service to them."""

from collections import Counter
from datetime import UTC, datetime
from typing import Any

import pytest

from provision.cluster.placement.restored import warnings
from provision.cluster.placement.rules import (
    candidates,
    choose_homes,
    constrained,
    last_places,
    pinned,
    unpinned,
)
from tests.unit.plain_swarm import PlainSwarm, port, spec

HOSTS = {"a", "b", "c"}
SPEC = {
    "Name": "db",
    "Labels": {"team": "shop"},
    "TaskTemplate": {"Placement": {"Constraints": ["node.hostname!=c"], "MaxReplicas": 5}},
}


def test_a_pin_excludes_the_other_nodes_and_is_undone_exactly() -> None:
    spec = pinned(SPEC, {"a": 1}, HOSTS)
    constraints = spec["TaskTemplate"]["Placement"]["Constraints"]
    assert constraints == ["node.hostname!=c", "node.hostname!=b"]
    assert pinned(spec, {"b": 1}, HOSTS) == spec
    assert unpinned(spec) == unpinned(SPEC) == SPEC


def test_a_replica_cannot_move_to_the_volume_of_another_replica() -> None:
    spec = pinned(SPEC, {"a": 1, "b": 1}, HOSTS)
    assert spec["TaskTemplate"]["Placement"]["MaxReplicas"] == 1
    assert unpinned(spec) == SPEC


def task(slot: int, node: str, minute: int, desired: str = "shutdown") -> dict[str, Any]:
    created = f"2020-01-01T00:{minute:02}:00.123456789Z"
    return {"Slot": slot, "NodeID": node, "CreatedAt": created, "DesiredState": desired}


def test_tasks_that_started_after_the_backup_do_not_show_where_the_data_is() -> None:
    tasks = [task(1, "c", 50), task(1, "b", 20), task(1, "a", 10), task(1, "", 25)]
    tasks += [task(2, "a", 10, "remove"), task(3, "a", 40)]
    moment = datetime(2020, 1, 1, 0, 30, tzinfo=UTC)
    assert last_places(tasks, {name: name for name in HOSTS}, moment) == {"b": 1, "a": 1}


@pytest.mark.parametrize(
    ("places", "holders", "homes", "warning"),
    [
        ("a", "a", "a", ""),
        ("ab", "ab", "ab", ""),
        ("a", "c", "c", ""),
        ("", "c", "c", ""),
        ("a", "", "", "service db starts without the data that it had in data on a"),
        ("ab", "a", "a", "starts without the data that it had in data on b"),
        ("a", "ab", "a", "returns to a, but b also has data in data, which may be newer"),
        ("a", "bc", "", "may start on any node, and b, c have data in data"),
    ],
)
def test_a_service_returns_to_its_data_or_is_named(
    places: str, holders: str, homes: str, warning: str
) -> None:
    chosen = choose_homes(Counter(places), list(holders))
    assert chosen == Counter(homes)
    text = "\n".join(warnings("db", ["data"], Counter(places), chosen, list(holders)))
    assert warning in text
    assert bool(text) == bool(warning)


def test_replicas_with_a_volume_per_slot_are_named() -> None:
    (line,) = warnings("db", ["d{{.Task.Slot}}"], Counter("ab"), Counter("ab"), ["a", "b"])
    assert "may swap nodes" in line


def test_only_a_pin_to_several_nodes_limits_and_warns_of_replicas() -> None:
    assert pinned(SPEC, {"a": 2}, HOSTS | {""})["TaskTemplate"]["Placement"] == {
        "Constraints": ["node.hostname!=c", "node.hostname!=b"],
        "MaxReplicas": 5,
    }
    assert not list(warnings("db", ["d{{.Task.Slot}}"], Counter("a"), Counter("a"), ["a"]))
    (line,) = warnings("db", ["data"], Counter("ab"), Counter("a"), ["a"])
    assert line.endswith("in data on b")


def test_a_new_home_goes_to_an_available_node_with_room() -> None:
    reserving = {"Resources": {"Reservations": {"MemoryBytes": 2}}}
    swarm = (
        PlainSwarm()
        .run(spec("st_web", task=reserving), "a")
        .run(spec("st_old", task=reserving), "c", "shutdown")
    )
    swarm.run(spec("st_proxy"), "b").tasks[-1]["Status"]["PortStatus"] = {"Ports": [port(80)]}
    swarm.tasks[-1]["Endpoint"] = {"Spec": {"Ports": [port(80)]}, "Ports": [port(80)]}
    for node in swarm.nodes.values():
        node["Description"]["Resources"] = {"MemoryBytes": 3}

    def ranking(**options: Any) -> str:
        return "".join(candidates(swarm.layout, swarm.tasks, [spec("st_db", **options)]))

    assert ranking() == ranking(ports=[port(81)]) == "abc"
    assert (ranking(task=reserving), ranking(ports=[port(80)])) == ("bca", "acb")
    swarm.drain("a").nodes["b"]["Status"]["State"] = "down"
    assert ranking() == "c"


def test_a_pin_leaves_no_trace_and_keeps_other_settings() -> None:
    plain = {"Labels": {}, "TaskTemplate": {"Placement": {"Preferences": ["spread"]}}}
    assert unpinned(pinned(plain, {"a": 1, "b": 1}, HOSTS)) == plain
    changed = constrained(SPEC, added=["x"], removed=["node.hostname!=c"])
    assert changed["TaskTemplate"]["Placement"]["Constraints"] == ["x"]


def test_a_replica_that_was_scaled_away_has_no_place() -> None:
    tasks = [task(1, "a", 10), task(1, "a", 20, "remove")]
    assert not last_places(tasks, {"a": "a"}, datetime(2020, 1, 1, 0, 30, tzinfo=UTC))

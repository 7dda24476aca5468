"""Which files the final look reports as out of every task's sight."""

import pytest

from provision.stacks.final_look import Sight, abandoned, ignored, out_of_reach, without_leaving
from provision.stacks.snapshot import Mount
from tests.unit.plain_swarm import ANONYMOUS, DISPOSABLE, PlainSwarm, spec


def sight(swarm):
    return Sight(swarm.containers, swarm.copies, swarm.specs)


def unseen(before, after):
    return [(row.node, row.source) for row in abandoned(sight(before), sight(after), ["st_db"])]


def running(*mounts, name="st_db", node="a", state="running", **options):
    swarm = PlainSwarm().put("a", "v", inode="1").put("a", "w", inode="2")
    return swarm.run(spec(name, *mounts, **options), node, state)


@pytest.mark.parametrize(
    ("after", "is_seen"),
    [
        (running("v:/other"), True),
        (running("v:/d:ro"), True),
        (running("w:/d"), False),
        (running("v:/d", node="b"), False),
        (running("w:/d").run(spec("st_web", "v:/d"), "a"), True),
        (running("w:/d").run(spec("st_web", "v:/d:ro"), "a"), False),
        (running("v:/d:ro", name="st_new"), True),
        (running("w:/d", name="st_new"), False),
        (running("w:/d").put("a", "w", inode="1"), True),
        (running("w:/d").put("a", "w", inode="1", is_empty=True), False),
        (running("/volumes:/d").put("a", "/volumes"), True),
        (running("/volumes:/d").put("a", "/volumes", is_local=False), False),
        (running("/proc:/d").put("a", "/proc", path="/volumes"), False),
        (running("missing:/d"), False),
        (running("w:/d", labels=DISPOSABLE), True),
        (running("w:/d").silence("a"), True),
        (running("w:/d", node=""), True),
        (running("w:/d", state="shutdown"), True),
        (running("v:/d", state="shutdown").run(spec("st_db", "w:/d"), "a"), False),
        (running("w:/d", state="shutdown").run(spec("st_db", "w:/d"), "a", "complete"), False),
    ],
)
def test_files_are_abandoned_unless_a_task_on_their_node_still_sees_them(after, is_seen):
    assert unseen(running("v:/d"), after) == ([] if is_seen else [("a", "v")])


def test_only_files_that_matter_to_the_changed_services_count():
    before = (
        running("v:/tmp", ":/run", "empty:/e", "/proc:/p").put("a", ANONYMOUS).put("a", "/proc")
    )
    assert unseen(before.run(spec("st_web", "w:/d"), "a"), running()) == [("a", "v")]
    assert unseen(running(":/d").put("a", ANONYMOUS), running()) == [("a", ANONYMOUS)]
    assert unseen(running("v:/d", labels=DISPOSABLE), running()) == []


@pytest.mark.parametrize(
    ("before", "labels", "is_reported"),
    [
        (running(), {}, True),
        (running(), DISPOSABLE, False),
        (running("far:/d"), {}, False),
        (running().put("a", "far"), {}, False),
    ],
)
def test_a_new_empty_volume_is_reported_if_a_silent_node_has_its_files(before, labels, is_reported):
    after = running("far:/d", labels=labels)
    found = out_of_reach(sight(before), sight(after), ["st_db"], {"far": ["c"]})
    assert [row.node for row in found] == ["c"] * is_reported


@pytest.mark.parametrize(
    ("after", "is_reported"),
    [
        (running("w:/d"), True),
        (running("v:/d"), False),
        (running("w:/d", node="b"), False),
        (running("w:/d", state="complete"), False),
        (running("w:/d").put("a", "v", is_empty=True), False),
    ],
)
def test_restored_files_are_reported_if_a_task_on_their_node_mounts_others(after, is_reported):
    assert any(ignored(sight(after), "a", {"st_db": [Mount("v", "/d", True)]})) == is_reported


def test_a_container_that_swarm_is_stopping_does_not_count():
    swarm = running(state="shutdown").run(spec("st_db"), "ab")
    swarm.tasks[1]["DesiredState"] = "remove"
    assert [c.id for c in without_leaving(swarm.containers, swarm.tasks)] == ["task0", "task2"]


def test_the_same_path_on_another_node_is_not_the_same_files():
    assert unseen(running("v:/d"), running("v:/d", node="b").put("b", "v")) == [("a", "v")]

"""Which files a plan names because its tasks may no longer see them."""

import pytest

from provision.access.homes import constraint
from provision.access.usage import Usage
from provision.stacks.planning import usage
from provision.stacks.planning.left_behind import Outcome, name_unseen_files, name_unused_data
from provision.stacks.planning.volumes import kept_name
from provision.stacks.snapshot import AskFiles, AskIsEmpty, AskIsUntouched
from tests.unit.plain_swarm import ANONYMOUS, DISPOSABLE, FOLDERS, PlainSwarm, spec

ONCE = {"RestartPolicy": {"Condition": "none"}}


def db(*mounts, **options):
    return spec("st_db", *mounts, **options)


def running(mounted="v:/d", state="running", **options):
    source = mounted.partition(":")[0] or ANONYMOUS
    return PlainSwarm().run(db(mounted, **options), "a", state).put("a", source)


def by_name(specs):
    return {spec["Name"]: spec for spec in specs}


def lines(plan):
    return [*plan.notes, *(f"loss: {problem}" for problem in plan.losses)]


def unused(swarm, *specs, replaced=(), answers=()):
    plan, after = swarm.plan(answers=dict(answers)), by_name(specs)
    name_unused_data(plan, Outcome(after, {}, dict.fromkeys(after, "a"), {}), replaced)
    return plan


NO_LONGER = "loss: service st_db no longer has v on a at /d"


@pytest.mark.parametrize(
    ("swarm", "after", "note", "is_left"),
    [
        (running(), [db("v:/d")], "", False),
        (running(), [], "note: v of service st_db stays behind on a,", True),
        (running(), [spec("st_web")], "warning: v of service st_db stays behind on a,", True),
        (running(), [db("w:/d")], NO_LONGER, True),
        (running(), [db("w:/d", labels=DISPOSABLE)], "warning: v of service st_db stays", True),
        (running(), [db("v:/x")], NO_LONGER, True),
        (running(), [db(), spec("st_web", "v:/d:ro")], NO_LONGER, True),
        (running(), [db("v:/d", "w:/d/in")], "loss: service st_db no longer sees what v", False),
        (running(), [db("v:/d", "w:/d/in:ro")], "warning: service st_db no longer sees", False),
        (running(), [db("v:/d", "w:/d/new")], "", False),
        (running(), [db("v:/d", "x:/x")], "", False),
        (running(), [db("v:/d", f"{kept_name('st_db', '/d/in')}:/d/in")], "", False),
        (running("v:/d:ro"), [db("v:/x")], "", False),
        (running().put("a", "v", is_empty=True), [db("v:/x")], "", False),
        (running().put("a", "v", is_empty=True), [db()], "", False),
        (running().silence("a"), [db()], NO_LONGER, True),
        (running().silence("c"), [db()], NO_LONGER, True),
    ],
)
def test_data_that_a_service_no_longer_finds_is_a_loss(swarm, after, note, is_left):
    plan = unused(swarm, *after, answers={AskIsEmpty("a", "/volumes/v/new"): True})
    assert [note in line for line in lines(plan)] == [True] * bool(note)
    assert plan.left_behind == ({("a", "v")} if is_left else set())


def removed():
    return PlainSwarm().record("old_db", "a", "old_v")


@pytest.mark.parametrize(
    ("swarm", "source", "kind"),
    [
        (removed(), "st_v", "loss"),
        (removed().run(spec("old_db", "old_v:/d", replicas=0)), "st_v", "loss"),
        (removed().run(spec("old_db", "old_v:/d")), "st_v", "note"),
        (removed().record("old_mail", "a", "old_mail"), "st_v", "note"),
        (PlainSwarm().record("old_db", "a", f"{FOLDERS}/old/d"), f"{FOLDERS}/st/d", "loss"),
        (removed().put("b", "st_v"), "st_v", ""),
        (PlainSwarm().record("old_db", "a", "old_v", is_empty=True), "st_v", ""),
        (PlainSwarm().record("old_db", "a", "old_w").put("a", "old_v"), "st_v", ""),
        (PlainSwarm().record("old", "a", "old_v"), "st_v", ""),
    ],
)
def test_a_new_stack_loses_the_data_of_an_ended_one_with_the_same_services(swarm, source, kind):
    start = f"{kind}: service st_db starts with an empty"
    told = lines(unused(swarm, db(f"{source}:/d")))
    assert [line.startswith(start) for line in told] == [True] * bool(kind)


@pytest.mark.parametrize(
    ("mounted", "is_loss"), [(["w:/d"], True), (["v:/d"], False), (["v:/d", "w:/w"], False)]
)
def test_a_removed_service_does_not_return_with_a_new_volume_in_place_of_its_own(mounted, is_loss):
    assert bool(unused(PlainSwarm().record("st_db", "a", "v"), db(*mounted)).losses) == is_loss


@pytest.mark.parametrize(
    ("new", "is_loss"),
    [
        (spec("st_new", "w:/d"), True),
        (spec("st_new", "w:/d", Image="other"), False),
        (spec("st_new", "w:/x"), False),
        (spec("st_new", "w:/d", "v:/old"), False),
    ],
)
def test_a_service_that_is_renamed_together_with_its_volume_is_a_loss(new, is_loss):
    assert bool(unused(running(), new, replaced=["st_db"]).losses) == is_loss


def unseen(swarm, *specs, nodes=None, restarted=("st_db",), rescued=(), named=()):
    plan = swarm.plan()
    plan.left_behind.update(named)
    plan.diff = dict.fromkeys(restarted, ())
    next_nodes = {spec["Name"]: nodes for spec in specs if nodes}
    name_unseen_files(plan, Outcome(by_name(specs), {}, next_nodes, dict(rescued), (), restarted))
    assert plan.left_behind or not lines(plan)
    return "\n".join(lines(plan))


UNCHANGED = {"restarted": ()}
START_FIRST = {"UpdateConfig": {"Order": "start-first"}}
SCALED_TO_ZERO = PlainSwarm().run(db("v:/d", replicas=0)).put("a", "v")


@pytest.mark.parametrize(
    ("swarm", "after", "options", "warning"),
    [
        (running(), [db("v:/d")], {"nodes": "a"}, ""),
        (running(), [db("v:/d")], {"nodes": "ab"}, "loss: the next tasks of service st_db may"),
        (running(), [db("v:/d", replicas=2)], {"nodes": "ab"}, ""),
        (running(), [db("v:/d", replicas=2)], {"nodes": "abc"}, "loss: the next tasks"),
        (running(), [db("v:/d", replicas=2, top=START_FIRST)], {"nodes": "ab"}, "loss: the next"),
        (running(), [db("v:/d", replicas=0)], {"nodes": "ab"}, ""),
        (SCALED_TO_ZERO, [db("v:/d", replicas=2)], {"nodes": "abc"}, "loss: the next tasks"),
        (SCALED_TO_ZERO, [db("v:/d", replicas=2)], {"nodes": "ab"}, ""),
        (running(), [db("v:/d")], {"nodes": "b"}, "loss: service st_db starts without the files"),
        (running(), [db("v:/d")], {"nodes": "b", **UNCHANGED}, "warning: service st_db starts"),
        (running(), [db("v:/d")], {"nodes": "ab", **UNCHANGED}, ""),
        (running(), [db("v:/d")], UNCHANGED, ""),
        (running(state="complete", task=ONCE), [db("v:/d")], {"nodes": "b", **UNCHANGED}, ""),
        (running(state="failed"), [db("v:/d")], {"nodes": "b", **UNCHANGED}, "may no longer run"),
        (running().run(db("w:/d")), [db("w:/d")], {"nodes": "a", **UNCHANGED}, "no longer has"),
        (running(), [db("v:/d", replicas="Global")], {"nodes": "ab"}, ""),
        (running(), [db("v:/d", replicas="ReplicatedJob")], {"nodes": "ab"}, "may start without"),
        (running(), [db("v:/d", labels=DISPOSABLE)], {"nodes": "b"}, ""),
        (running(labels=DISPOSABLE), [db("v:/d")], {"nodes": "b"}, ""),
        (running().put("a", "v", is_empty=True), [], {}, ""),
        (running(), [], {}, "stay behind, because service st_db is removed"),
        (running(), [], {"named": [("a", "v")]}, ""),
        (running(), [], {"named": [("b", "v")]}, "is removed"),
        (running(), [spec("st_web", "v:/d:ro")], {"nodes": "a"}, ""),
        (running(), [spec("st_web", "v:/d", replicas=0)], {"nodes": "a"}, "is removed"),
        (running(), [db(), spec("st_web", "v:/d")], {"nodes": "a"}, "loss: service st_db no"),
        (running().run(spec("st_web", "v:/d:ro"), "a"), [spec("st_web", "v:/d:ro")], {}, ""),
        (
            running().run(spec("st_web", "v:/d:ro"), "b"),
            [spec("st_web", "v:/d:ro")],
            {},
            "is removed",
        ),
        (running(":/tmp"), [], {}, ""),
        (running("v:/tmp"), [], {}, "is removed"),
        (running(":/d"), [db(":/d")], {"nodes": "a"}, "loss: the files that service st_db has"),
        (running(f"{ANONYMOUS}:/d"), [], {}, "is removed"),
        (running(":/d"), [db("k:/d")], {"nodes": "a", "rescued": {ANONYMOUS: "k"}}, ""),
        (running(":/d"), [], {"rescued": {ANONYMOUS: "k"}}, "the files that k has on a stay"),
    ],
)
def test_files_are_named_unless_a_task_is_certain_to_see_them(swarm, after, options, warning):
    notes = unseen(swarm, *after, **options)
    assert warning in notes and bool(notes) == bool(warning)


@pytest.mark.parametrize(
    ("is_filled", "is_untouched"), [(True, True), (True, False), (True, None), (False, True)]
)
def test_the_untouched_files_of_an_image_are_no_loss(is_filled, is_untouched):
    answers = {
        AskFiles("id", "/d"): is_filled,
        AskIsUntouched("a", "task0", ANONYMOUS): is_untouched,
    }
    plan = running(":/d").plan(answers=answers)
    plan.diff["st_db"] = {}
    name_unseen_files(plan, Outcome(by_name([db(":/d")]), {}, {}, {}, restarted=["st_db"]))
    assert bool(plan.losses) != bool(is_filled and is_untouched)


def test_a_source_inside_a_named_one_is_expected_by_the_final_look_too():
    plan = running("/srv/d/in:/d").plan()
    plan.left_behind.add(("a", "/srv/d"))
    name_unseen_files(plan, Outcome({}, {}, {}, {}))
    assert (plan.notes, len(plan.left_behind)) == ([], 2)


def test_a_service_that_begins_to_use_the_data_of_a_silent_node_is_named():
    def swarm():
        return PlainSwarm().remember(Usage("st", {"v": ["c"]})).silence("c")

    housed = db("v:/d", where=[constraint("st_db")])
    assert "v has on c, which does not answer" in unseen(swarm(), housed, nodes="a")
    assert "v has on c" in unseen(swarm().run(db(), "c"), db("v:/d"), nodes="a")
    assert unseen(swarm().run(db(), "c"), housed, nodes="c") == ""
    assert unseen(swarm(), db("v:/d"), nodes="a", **UNCHANGED) == ""
    assert unseen(swarm().run(db("v:/d"), "a"), db("v:/d"), nodes="a") == ""
    assert unseen(swarm(), db("w:/d"), nodes="a") == ""


def test_the_record_of_usage_has_the_nodes_that_may_have_files_without_a_home():
    earlier = Usage("st", {"old": ["a", "b", "c", "gone"], "emptied": ["a"]}, {"st_gone": ["x"]})
    swarm = PlainSwarm().remember(earlier).put("a", "old").run(db("ran:/d"), "c").silence("c")
    specs = by_name(
        [db("v:/d"), spec("st_web"), spec("st_home", "h:/d", where=[constraint("st_home")])]
    )
    outcome = Outcome(specs, {}, dict.fromkeys(specs, "bc"), {})
    (step,) = usage.record(swarm.for_stack(), outcome, ["c.yml"])
    assert step.usage.nodes == {"old": ["a", "c"], "ran": ["c"], "v": ["b"]}
    assert step.usage.files == {"st_db": ["c.yml"], "st_home": ["c.yml"]}
    assert not list(usage.record(swarm.remember(step.usage).put("b", "v").for_stack(), outcome, []))

"""What the revision does in each run, or has broken already, is no effect of the edit."""

import pytest

from provision.rehearsal.changes import attribution
from provision.rehearsal.changes.record import Record, State, of_clusters
from provision.rehearsal.health import Problem
from tests.unit.changes.records import FOLDER, RUNNING, machine, shown, sides, text


def caused(first, second, after, fresh=None):
    result = attribution.of_machine(sides(second, after), [first, second], fresh)
    return [
        shown(part)
        for part in (result.effects, result.repeated, result.left_behind, result.missing)
    ]


def stamped(run, rest="workers 2", **fields):
    content = f"run {run}\n{rest}"
    unit = {"cron.service": RUNNING | {"start": str(run)}}
    return machine({"/etc/a": text(content, **{"outline": content, **fields})}, unit=unit)


def test_a_stamp_and_a_restart_of_each_run_are_neither_effects_nor_leftovers():
    repeated = ["~ /etc/a", "- run 2", "+ run 3", "! cron.service restarts"]
    assert caused(stamped(1), stamped(2), stamped(3), stamped(9)) == [[], repeated, [], []]


def test_the_edit_of_a_file_with_a_stamp_shows_only_its_own_lines():
    effects, repeated, *_ = caused(stamped(1), stamped(2), stamped(3, "workers 8"))
    assert effects == ["~ /etc/a", "- workers 2", "+ workers 8"]
    assert repeated == ["! cron.service restarts"]


def test_a_new_mode_of_a_file_with_a_stamp_counts():
    effects, *_ = caused(stamped(1), stamped(2), stamped(3, mode="-rw-rw-rw-"))
    assert effects[0] == "~ /etc/a (-rw-r--r-- becomes -rw-rw-rw-)"


@pytest.mark.parametrize(("outline", "counts"), [("same", False), ("other", True)])
def test_the_edit_of_a_private_file_with_a_stamp_is_seen_in_its_outline(outline, counts):
    runs = [
        stamped(n, outline=own, is_private=True) for n, own in enumerate(["same", "same", outline])
    ]
    assert bool(caused(*runs)[0]) == counts


def test_one_new_folder_of_each_run_stands_for_only_one():
    def releases(*numbers):
        return machine({f"/opt/release{number}": FOLDER for number in numbers})

    effects, repeated, *_ = caused(releases(1), releases(1, 2), releases(1, 2, 3, 4))
    assert (effects, repeated) == (["+ /opt/release4/"], ["+ /opt/release3/"])
    assert caused(releases(1), releases(1, 2), releases(1, 2, 3), releases(9))[2:] == [[], []]


def test_a_file_is_no_repeat_of_one_with_a_similar_name():
    def files(first, second):
        return machine({"/etc/a1": text(first), "/etc/a2": text(second)})

    assert caused(files("1", "1"), files("2", "1"), files("2", "5"))[0][0] == "~ /etc/a2"


def test_the_file_of_a_deleted_task_with_a_stamp_is_left_behind():
    fresh = machine({"/etc/b": text("")}, unit={"cron.service": RUNNING})
    *_, left_behind, missing = caused(stamped(1), stamped(2), stamped(2), fresh)
    assert (left_behind[0], missing) == ("+ /etc/a", ["- /etc/b"])


def test_what_only_the_second_run_of_the_revision_adds_is_no_leftover():
    late = machine({"/etc/late": text("a")})
    assert caused(machine(), late, late, machine()) == [[], [], [], []]


def test_everything_is_an_effect_on_a_new_host():
    result = attribution.of_machine(sides(machine(), stamped(1)), [], None)
    assert len(result.effects) == 2 and not result.repeated


def problems(*names):
    return [Problem("web", "unit", name, f"{name} fails", ["a line"]) for name in names]


def test_a_problem_is_known_only_if_the_revision_has_it_in_the_same_situation():
    old = Record([State({}, problems("at first", "always")), State({}, problems("always", "late"))])
    fresh = Record([State({}, problems("always", "at first", "late", "new"))])
    breakage = attribution.of_problems(problems("always", "edited"), old, fresh)
    assert [problem.name for problem in breakage.known] == ["always", "at first"]
    assert [problem.text for problem in breakage.new] == [
        "edited fails",
        "late fails, but only on new machines",
        "new fails, but only on new machines",
    ]
    assert attribution.of_problems(problems("at first"), old, None).new


@pytest.mark.parametrize(
    ("text", "is_known"),
    [("fails (exit code 1)", True), ("keeps failing", True), ("fails (exit code 203)", False)],
)
def test_another_exit_code_is_another_problem(text, is_known):
    old = Record([State({}, [Problem("web", "unit", "a", "a fails (exit code 1)")])] * 2)
    assert (
        bool(attribution.of_problems([Problem("web", "unit", "a", text)], old, None).known)
        == is_known
    )


def test_without_a_revision_each_problem_is_new():
    (change,) = attribution.by_host(attribution.of_problems(problems("a"), None, None).new)["web"]
    assert (change.text, change.lines) == ("a fails", ("  a line",))


def test_the_members_of_one_swarm_share_a_record_and_two_swarms_keep_apart():
    def member(identity, **sections):
        return {"swarm": [identity, sections]}

    web = {"web": {"image": "a"}}
    one = {"m1": member("x", service=web), "w1": member("x", volume={"data": {}}), "db": {}}
    assert of_clusters(one).sections == {"service": web, "volume": {"data": {}}}
    silent = member("", unread={"service": {"reason": "timed out"}})
    assert of_clusters(one | {"m2": silent}).unread == {"service": "timed out"}
    assert of_clusters(one | {"m2": silent}).sections["service"] == web
    two = of_clusters(one | {"m2": member("y", service=web)})
    assert [*two.sections["service"], *two.sections["volume"]] == [
        *("web at m1", "web at m2", "data at m1")
    ]

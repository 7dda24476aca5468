"""Which service continues which one, and which services may write to the same data."""

import pytest

from provision.access.usage import Usage
from provision.cluster.placement.rules import allowed
from provision.errors import UsageError
from provision.stacks.planning import writers
from provision.stacks.planning.renames import find_renames
from provision.stacks.planning.volumes import kept_name
from provision.stacks.snapshot import AskIsGone, AskOpenFiles
from tests.unit.plain_swarm import ANONYMOUS, DISPOSABLE, PlainSwarm, mount, spec

SHARED = {"provision.data": "shared"}
NFS = {"DriverConfig": {"Options": {"type": "nfs"}}}
ONCE = {"RestartPolicy": {"Condition": "none"}}
QUESTION = AskOpenFiles("a", "task0", ("/d",))


def old(*mounts, name="st_old", **options):
    return spec(name, *(mounts or ["v:/d"]), **options)


def new(*mounts, **options):
    return old(*mounts, name="st_new", **options)


def running(service, state="running"):
    return PlainSwarm().run(service, "a", state)


def test_a_service_writes_to_local_and_remote_volumes_but_not_to_memory():
    memory = mount("m:/m", DriverConfig={"Options": {"type": "tmpfs"}})
    service = new("v:/v", "r:/r:ro", ":/a", mount("n:/n", **NFS), mount("o:/o:ro", **NFS), memory)
    assert writers.written(service) == {"v", "n"}
    assert writers.data_targets(service) == {"/v": "v", "/a": "", "/n": "n"}


def test_builds_that_are_named_after_their_services_count_as_the_same_image():
    assert writers.has_same_image(old(Image="st-old"), new(Image="st_new:2"))
    assert not writers.has_same_image(old(Image="st-old"), new(Image="nginx"))
    assert not writers.has_same_image(old(Image="redis"), new(Image="nginx"))


def test_open_files_are_asked_of_the_running_tasks_that_mount_the_data():
    swarm = running(old("v:/d", "w:/w")).run(old("v:/d", "w:/w"), "b", "shutdown")
    plan = swarm.plan(answers={QUESTION: ["/d/file"]})
    assert writers.open_files(plan, old(), ["v"]) == ["/d/file"]
    assert writers.open_files(plan, old(), ["other"]) == []
    assert writers.open_files(plan, old(), ["w"]) is None
    silent = running(old(), "shutdown").silence("a").plan()
    assert writers.open_files(silent, old(), ["v"]) is None
    assert writers.open_files(silent, old(replicas=0), ["v"]) == []


def outcome(swarm, service, *others, leaving=(), named=(), nodes=None):
    """Return how a plan deals with the other writers of a service's data."""
    plan = swarm.plan()
    specs = {spec["Name"]: spec for spec in (service, *others)}
    nodes = allowed(plan.snapshot.layout, service) if nodes is None else nodes
    try:
        stopping = writers.in_the_way(plan, service, specs, leaving, named, nodes)
    except UsageError as error:
        return f"refused: {error.message}"
    return f"stops {stopping}" if stopping else "".join(plan.notes) or "allowed"


@pytest.mark.parametrize(
    ("swarm", "services", "options", "expected"),
    [
        (running(old()), [new()], {}, "refused"),
        (running(old()), [new(Image="other")], {}, "refused"),
        (running(old()), [new("v:/x")], {}, "refused"),
        (running(old()), [new("v:/x", Image="other")], {}, "refused"),
        (PlainSwarm().house(old(), "a").silence("a"), [new(Args=["worker"])], {}, "refused"),
        (running(old(where=["node.id==a"])).silence("a"), [new(Args=["worker"])], {}, "refused"),
        (running(old()), [new("w:/d")], {}, "allowed"),
        (running(old()), [new(replicas=0)], {}, "allowed"),
        (running(old(replicas=0)), [new()], {}, "allowed"),
        (running(old(task=ONCE), "complete"), [new()], {}, "allowed"),
        (running(old()), [new(labels=SHARED)], {}, "allowed"),
        (running(old(labels=SHARED)), [new()], {}, "allowed"),
        (running(old()), [new(mount("v:/d", Labels=SHARED))], {}, "allowed"),
        (running(old(labels=DISPOSABLE)), [new(labels=DISPOSABLE)], {}, "allowed"),
        (running(old()), [new(labels=DISPOSABLE)], {}, "refused"),
        (running(old(name="other_job", task=ONCE), "complete"), [new()], {}, "allowed"),
        (PlainSwarm().start("tool", "a", "v:/d"), [new()], {"nodes": "b"}, "allowed"),
        (PlainSwarm().start("tool", "a", "v:/d"), [new(labels=SHARED)], {}, "allowed"),
        (running(old()), [new(), old()], {}, "allowed"),
        (running(old()), [new()], {"named": ["st_old"]}, "allowed"),
        (running(old()).run(new()), [new()], {}, "allowed"),
        (running(old()).run(new(replicas=0)), [new()], {}, "refused"),
        (running(old()), [new()], {"leaving": ["st_old"]}, "stops ['st_old']"),
        (running(old()), [new(), old("w:/d")], {}, "stops ['st_old']"),
        (running(old()), [new(), old(replicas=0)], {}, "stops ['st_old']"),
        (running(old()).silence("a"), [new()], {"leaving": ["st_old"]}, "refused"),
        (PlainSwarm().house(old(), "a"), [new()], {"nodes": "b"}, "allowed"),
        (PlainSwarm().house(old(), "a"), [new(where=["node.id==b"])], {}, "allowed"),
        (
            running(old(mount("v:/d", **NFS), where=["node.id==a"])),
            [new(mount("v:/d", **NFS))],
            {"nodes": "b"},
            "refused",
        ),
        (running(old(name="other_db")), [new()], {}, "refused"),
        (running(old(name="other_db")), [new("v:/x")], {}, "refused"),
        (running(old(name="other_db")), [new(Image="other")], {}, "refused"),
        (running(old(name="other_db", replicas=2)), [new()], {}, "refused"),
        (PlainSwarm().start("tool", "a", "v:/d"), [new()], {}, "refused"),
        (PlainSwarm().start("tool", "a", "v:/d", is_running=False), [new()], {}, "allowed"),
        (PlainSwarm().start("tool", "a", "w:/d"), [new()], {}, "allowed"),
    ],
)
def test_a_second_writer_from_outside_the_files_is_refused(swarm, services, options, expected):
    assert outcome(swarm, *services, **options).startswith(expected)


def test_a_new_writer_waits_only_for_the_tasks_that_are_leaving_its_data():
    swarm = PlainSwarm().run(old(replicas=2), "ab").run(spec("st_updated", "v:/d"), "a")
    swarm.run(spec("st_ended", "v:/d"), "a", "shutdown").start("plain", "a", "v:/d")
    swarm.start("removed", "a", "v:/d", service="st_removed")
    swarm.start("apart", "a", "w:/d", "/proc:/p", service="st_removed")
    swarm.start("unknown", "a", "v:/d", service="st_old")
    swarm.tasks[0]["DesiredState"] = "shutdown"
    (step,) = writers.handover(swarm.for_stack(), new(), [], ["st_updated"], 1)
    assert step.stopping == {"task0": "st_old", "task2": "st_updated", "removed": "st_removed"}
    assert writers.handover(swarm.for_stack(), new("x:/d"), [], [], 1) == []
    assert writers.handover(swarm.for_stack(), new("x:/d"), ["st_old"], [], 1)[0].gone == ["st_old"]


def renames(swarm, *specs, prune=False, files=(), is_gone=True):
    answers = {QUESTION: files, AskIsGone("other.yml"): is_gone}
    plan, orphans = swarm.plan(answers=answers), list(swarm.specs)
    wanted = {spec["Name"]: spec for spec in specs}
    return find_renames(plan, wanted, orphans, orphans if prune else [], ["compose.yml"])


@pytest.mark.parametrize(
    ("before", "after", "options", "is_rename"),
    [
        (old(), new(), {}, True),
        (old(), new("v:/x"), {}, True),
        (old(":/d"), new(":/d"), {}, True),
        (old(f"{kept_name('st_old', '/d')}:/d"), spec("st_new"), {}, True),
        (old(), new("w:/d"), {}, False),
        (old(), new(labels=SHARED), {}, False),
        (old(), new(Image="other"), {}, False),
        (old(), new(Args=["worker"]), {"files": ["/d/file"]}, False),
        (old(), new(Env=["A=1"]), {}, False),
        (old(), new(Env=["A=1"]), {"files": ["/d/file"]}, True),
        (old(":/d"), new(":/d", Env=["A=1"]), {"files": ["/d/file"]}, False),
        (old(), new(Image="other"), {"prune": True}, True),
        (old(), new("v:/x", Args=["worker"]), {"prune": True}, True),
        (old(), new("w:/d"), {"prune": True}, False),
        (old(), new("v:/x", Image="other"), {"prune": True}, False),
        (old(":/d"), new(":/d", Image="other"), {"prune": True}, False),
    ],
)
def test_a_new_service_continues_one_with_its_image_and_its_data(before, after, options, is_rename):
    assert bool(renames(running(before), after, **options)) == is_rename


def test_a_service_of_other_files_is_renamed_only_if_nothing_tells_the_two_apart():
    usage = Usage("st", {}, {"st_old": ["other.yml"]})
    assert renames(running(old()).remember(usage), new())
    assert not renames(running(old()).remember(usage), new(), is_gone=False)
    assert not renames(running(old()).remember(usage), new(User="other"))
    assert not renames(running(old(task=ONCE), "complete").remember(usage), new(task=ONCE))


def test_the_service_with_more_named_volumes_in_common_is_the_former_one():
    swarm = running(old(":/a", ":/b")).run(spec("st_first", "v:/d"))
    assert renames(swarm, new(":/a", ":/b", "v:/d")) == {"st_new": "st_first"}


@pytest.mark.parametrize(
    ("mounted", "filled", "silent", "is_refused"),
    [
        ("v:/d", "v", "c", False),
        (":/d", "other", "", False),
        (":/d", "other", "c", True),
        (":/d", ANONYMOUS, "", True),
        (f"{kept_name('st_old', '/d')}:/d", kept_name("st_old", "/d"), "", True),
    ],
)
def test_a_tie_is_refused_only_if_an_anonymous_volume_may_have_files(
    mounted, filled, silent, is_refused
):
    swarm = running(old(mounted)).put("a", filled).silence(silent)
    twins = new(mounted), spec("st_twin", mounted)
    if is_refused:
        with pytest.raises(UsageError, match="unclear whether"):
            renames(swarm, *twins)
    else:
        assert list(renames(swarm, *twins).values()) == ["st_old"]


def test_several_services_are_renamed_at_once_and_a_clear_choice_is_no_tie():
    swarm = running(old(":/d")).put("a", ANONYMOUS).run(spec("st_first", "w:/w"))
    wanted = new(":/d"), spec("st_less", ":/d", User="other"), spec("st_second", "w:/w")
    assert renames(swarm, *wanted) == {"st_new": "st_old", "st_second": "st_first"}

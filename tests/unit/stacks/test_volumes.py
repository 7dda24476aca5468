"""Which anonymous volumes a deployment keeps, and which options an existing volume has."""

import pytest

from provision.access.homes import KEPT_SOURCES, kept_sources
from provision.errors import UsageError
from provision.stacks.planning import volume_options
from provision.stacks.planning.earlier_releases.carry_over import LABEL, READING
from provision.stacks.planning.images import Images
from provision.stacks.planning.volumes import Volumes, holds_data, inherit, is_above_data, kept_name
from provision.stacks.snapshot import AskFiles, Image
from provision.stacks.specs import mounts
from tests.unit.plain_swarm import (
    ANONYMOUS,
    DISPOSABLE,
    OF_STACK,
    PlainSwarm,
    bound,
    mount,
    request,
    spec,
)

TODAY = {LABEL: READING}
TMPFS = {"Type": "tmpfs", "Target": "/d/in"}
KEPT = kept_name("st_db", "/d")


@pytest.mark.parametrize(
    ("mounted", "is_above"),
    [
        (["v:/d/in"], True),
        ([":/d/in"], True),
        (["v:/d/in", "w:/d"], False),
        (["v:/other"], False),
        (["v:/d/in:ro"], False),
        ([TMPFS], False),
        (["v:/d/node_modules"], False),
        ([mount("v:/d/in", Labels=DISPOSABLE)], False),
        (["/proc:/d/in"], False),
    ],
)
def test_a_folder_of_an_image_is_above_data_only_with_a_written_mount_inside(mounted, is_above):
    assert is_above_data(spec("st_db", *mounted), "/d") == is_above


@pytest.mark.parametrize(
    ("service", "target", "is_data"),
    [
        (spec("st_db", ":/d"), "/d", True),
        (spec("st_db", ":/d", labels=TODAY), "/d", False),
        (spec("st_db", ":/tmp"), "/tmp", False),
        (spec("st_db", "v:/d"), "/d/in", True),
        (spec("st_db", "v:/d"), "/other", False),
        (spec("st_db", "v:/d:ro"), "/d/in", False),
        (spec("st_db", "v:/d", TMPFS), "/d/in/most", False),
        (spec("st_db", mount("v:/d", Labels=DISPOSABLE)), "/d/in", False),
    ],
)
def test_an_anonymous_volume_holds_data_if_it_is_declared_or_inside_data(service, target, is_data):
    assert holds_data(service, target) == is_data


@pytest.mark.parametrize(
    ("mounted", "source"),
    [
        (":/d/in", "kept"),
        ("v:/d", "kept"),
        ("v:/d/in/most", "kept"),
        ("v:/d/in", "v"),
        ("v:/x", None),
    ],
)
def test_a_service_inherits_a_kept_volume_while_it_needs_it(mounted, source):
    kept, new = kept_name("st_old", "/d/in"), spec("st_db", mounted)
    inherit(new, spec("st_old", f"{kept}:/d/in"))
    assert mounts(new).get("/d/in", {}).get("Source") == (kept if source == "kept" else source)


def keep(swarm, new, *others, declared=(), with_files=(), is_leaving=False):
    """Return the sources by target, the names of the rescued volumes, and the notes."""
    swarm.images["db:1"] = {"a": Image("id", "content", volumes=declared)}
    plan = swarm.plan(answers={AskFiles("db:1", folder): True for folder in with_files})
    volumes = Volumes(plan, Images(plan, request()), [new, *others])
    volumes.keep(new, new["Name"], is_leaving=is_leaving)
    lines = [*plan.notes, *(f"loss: {problem}" for problem in plan.losses)]
    sources = {target: row.get("Source") for target, row in mounts(new).items()}
    return sources, [move.name for move in volumes.all_moves()], "\n".join(lines)


@pytest.mark.parametrize(
    ("mounted", "target", "declared", "has_files", "is_kept"),
    [
        (":/d", "/d", False, False, True),
        (":/d", "/d", False, True, False),
        (":/d", "/d", True, True, True),
        (mount(":/d", NoCopy=True), "/d", False, True, True),
        (":/d:ro", "/d", False, False, False),
        (":/tmp", "/tmp", False, False, False),
        ("v:/d", "/d/in", True, True, True),
        ("v:/d", "/d/node_modules", True, False, False),
        ("v:/d/in", "/d", True, False, True),
        ("v:/d/in", "/d", True, True, False),
        ("v:/other", "/d", True, False, True),
        ("v:/other:ro", "/d", True, False, True),
        ("v:/other", "/d", True, True, False),
        ("v:/other", "/tmp", True, False, False),
        ("v:/d:ro", "/d/in", True, False, False),
    ],
)
def test_an_anonymous_volume_is_kept_unless_it_is_scratch_or_shows_the_image(
    mounted, target, declared, has_files, is_kept
):
    sources, _, notes = keep(
        PlainSwarm(),
        spec("st_db", mounted),
        declared=[target] * declared,
        with_files=[target] * has_files,
    )
    assert (sources.get(target) == kept_name("st_db", target)) == is_kept
    assert (f"keeps {target} in volume" in notes) == is_kept


@pytest.mark.parametrize(
    ("old", "is_kept"),
    [(None, False), (spec("st_db"), True), (spec("st_db", replicas=2), False), ("home", True)],
)
def test_several_replicas_keep_a_volume_only_if_their_data_was_on_one_node(old, is_kept):
    swarm = PlainSwarm()
    if old == "home":
        swarm.house(spec("st_db", "v:/v", replicas=2), "a")
    elif old:
        swarm.run(old)
    sources, _, notes = keep(swarm, spec("st_db", ":/d", replicas=2))
    assert (sources["/d"] == KEPT, "starts with an empty /d" in notes) == (is_kept, not is_kept)


def test_a_kept_volume_never_gets_the_name_of_another_services_volume():
    second, new = kept_name("st_db-2", "/d"), spec("st_db", ":/d")
    swarm = PlainSwarm().record("st_db", "a", "v", KEPT)
    assert keep(swarm, new, spec("st_new", f"{KEPT}:/d"))[0] == {"/d": second}
    swarm.record("st_db", "a", "v", second).run(spec("st_db", f"{second}:/d"))
    assert keep(swarm, spec("st_db", ":/d", replicas=2))[0] == {"/d": second}


@pytest.mark.parametrize(
    ("former", "state", "shared", "outcome"),
    [
        ("st_old", "removed", "v", "taken"),
        ("st_old", "removed", "other", "named"),
        ("st_old", "empty", "v", ""),
        ("st_old", "running", "v", ""),
        ("st_old", "planned", "v", ""),
        ("other_old", "removed", "v", ""),
    ],
)
def test_a_new_service_gets_the_volume_of_a_removed_one_only_beside_the_same_data(
    former, state, shared, outcome
):
    theirs = kept_name(former, "/d")
    swarm = PlainSwarm().record(former, "a", shared, theirs, is_empty=state == "empty")
    if state == "running":
        swarm.run(spec(former))
    others = [spec(former)] if state == "planned" else []
    sources, _, notes = keep(swarm, spec("st_db", "v:/v", ":/d"), *others)
    assert sources["/d"] == (theirs if outcome == "taken" else KEPT)
    assert ("loss: service st_db does not get" in notes) == (outcome == "named")


def test_a_running_service_does_not_take_the_volume_of_a_removed_one():
    swarm = PlainSwarm().record("st_old", "a", "v", kept_name("st_old", "/d")).run(spec("st_db"))
    assert keep(swarm, spec("st_db", "v:/v", ":/d"))[0]["/d"] == KEPT
    sources, _, notes = keep(PlainSwarm().record("st_old", "a", KEPT), spec("st_db", ":/d"))
    assert sources["/d"] == KEPT and "removed service" not in notes


SEPARATE = kept_name("st_db-aaaaaaaa", "/d/in")


@pytest.mark.parametrize(
    ("old", "new", "rescued"),
    [
        (spec("st_db", ":/d/in"), spec("st_db", "new:/d/in"), ["new"]),
        (spec("st_db", ":/d/in"), spec("st_db", "full:/d/in"), [SEPARATE]),
        (spec("st_db", ":/d/in"), spec("st_db", "/srv/new:/d/in"), [SEPARATE]),
        (spec("st_db", ":/d/in"), spec("st_db", "new:/d/in:ro"), [SEPARATE]),
        (spec("st_db", ":/d/in"), spec("st_db"), [SEPARATE]),
        (spec("st_db", ":/d/in"), spec("st_db", labels=DISPOSABLE), []),
        (spec("st_db", ":/d/in"), spec("st_db", f"{ANONYMOUS}:/d/in"), []),
        (spec("st_db", f"{ANONYMOUS}:/d/in"), spec("st_db", "new:/d/in"), []),
        (spec("st_db", "full:/d/in"), spec("st_db", "new:/d/in"), []),
        (spec("st_db", ":/d/in", replicas=2), spec("st_db", ":/d/in", replicas=2), []),
        (spec("st_db", "v:/d"), spec("st_db"), [SEPARATE]),
        (spec("st_db"), spec("st_db", labels=TODAY), [SEPARATE]),
        (spec("st_db", replicas=2), spec("st_db", labels=TODAY), []),
        (spec("st_db", labels=TODAY), spec("st_db", labels=TODAY), []),
        (spec("st_db"), spec("st_db"), []),
    ],
)
def test_the_files_of_an_anonymous_volume_go_to_its_new_volume_or_to_a_separate_one(
    old, new, rescued
):
    of_image = [] if "/d/in" in mounts(old) else [":/d/in"]
    swarm = PlainSwarm().run(old, "a", also=[*of_image, ":/tmp"]).put("a", "full")
    assert keep(swarm, new)[1] == []  # It is still empty.
    _, names, notes = keep(swarm.put("a", ANONYMOUS), new)
    assert (names, "loss: the files in /d/in" in notes) == (rescued, SEPARATE in rescued)


@pytest.mark.parametrize(
    ("old", "new", "is_refused"),
    [
        (":/d", ":/d", True),
        (":/d", "v:/d", True),
        ("v:/v", f"{KEPT}:/d", True),
        (f"{KEPT}:/d", f"{KEPT}:/d", False),
        (":/tmp", ":/tmp", False),
        ("v:/d", "w:/d", False),
    ],
)
def test_an_anonymous_volume_is_not_replaced_while_its_node_is_silent(old, new, is_refused):
    swarm = PlainSwarm().run(spec("st_db", old), "b").silence("b")
    assert keep(swarm, spec("st_db", new), is_leaving=True)[1:] == ([], "")
    if is_refused:
        with pytest.raises(UsageError, match="may have data in /d on b"):
            keep(swarm, spec("st_db", new))
    else:
        assert keep(swarm, spec("st_db", new))[1] == []


def test_a_node_whose_engine_answers_but_whose_disk_does_not_counts_as_silent():
    plan = PlainSwarm().run(spec("st_db", ":/d"), "b").silence("b").plan(engines="abc")
    new = spec("st_db", "v:/d:ro")
    with pytest.raises(UsageError, match="may have data in /d on b"):
        Volumes(plan, Images(plan, request()), [new]).keep(new, "st_db")


def volume(folder="", driver="local"):
    options = {"o": "bind", "device": folder} if folder else None
    return {"v": {"Name": "v", "Driver": driver, "Options": options}}


def options_of(swarm, mounted, volumes, **options):
    """Return where a service's volume really is, and whether the plan warns of that."""
    plan, new = swarm.plan(volumes=volumes), spec("st_db", mounted, **options)
    volume_options.keep_options(plan, new, "st_db")
    return kept_sources(new).get("v"), "keeps its options" in "".join(plan.notes)


@pytest.mark.parametrize(
    ("mounted", "volumes", "expected"),
    [
        (bound("v:/d", "/new"), {"a": volume("/new")}, (None, False)),
        (bound("v:/d", "/new"), {"a": volume("/old")}, ("/old", True)),
        (bound("v:/d", "/new"), {"a": volume()}, ("v", True)),
        (bound("v:/d", "/new"), {"a": volume("/new/")}, (None, True)),
        (bound("v:/d", "/new"), {"a": volume("/old"), "b": volume("/other")}, (None, True)),
        (mount("v:/d"), {"a": volume("/old")}, (None, False)),
        (mount("v:/d", Labels=OF_STACK), {"a": volume(driver="plugin")}, ("", True)),
        (mount("v:/d", DriverConfig={"Name": "nfs"}), {"a": volume(driver="nfs:1")}, (None, False)),
        (mount("v:/d", DriverConfig={"Name": "nfs"}), {"a": volume()}, ("v", True)),
    ],
)
def test_an_existing_volume_keeps_its_options(mounted, volumes, expected):
    assert options_of(PlainSwarm(), mounted, volumes) == expected


def test_the_volume_that_counts_is_at_the_home_or_has_files_or_can_be_reached():
    mounted, volumes = bound("v:/d", "/new"), {"a": volume("/old"), "b": volume("/other")}
    assert (
        options_of(PlainSwarm().house(spec("st_db", "v:/d"), "b"), mounted, volumes)[0] == "/other"
    )
    assert options_of(PlainSwarm().put("a", "/old"), mounted, volumes)[0] == "/old"
    assert options_of(PlainSwarm(), mounted, volumes, where=["node.id==b"])[0] == "/other"


def test_the_label_of_a_kept_source_stays_while_a_node_may_still_have_that_volume():
    mounted, label = bound("v:/d", "/new"), {KEPT_SOURCES: '{"v": "/old"}'}
    swarm = PlainSwarm().run(spec("st_db", mounted, labels=label), "a")
    assert options_of(swarm, mounted, {"a": volume("/old"), "b": volume("/new")})[0] == "/old"
    assert options_of(swarm, mounted, {"a": volume("/new")}, labels=label)[0] is None
    assert options_of(swarm.silence("a"), mounted, {})[0] == "/old"


def test_an_external_volume_has_to_exist_where_its_service_can_run():
    def check(swarm, nodes, **volumes):
        new = spec("st_db", "v:/v", mount("own:/o", Labels=OF_STACK))
        volume_options.refuse_missing_externals(swarm.for_stack(volumes=volumes), new, nodes)

    swarm = PlainSwarm().run(spec("st_db"), "b")
    check(swarm, "ab", a=volume(), b={})
    with pytest.raises(UsageError, match="volume v of service st_db does not exist"):
        check(swarm, "ab", a={}, b={})
    with pytest.raises(UsageError, match="is only on a"):
        check(swarm, "b", a=volume(), b={})
    check(swarm.silence("b"), "ab", a={})

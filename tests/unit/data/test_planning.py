"""Where a move or a restore puts data, and which services stop for it."""

from dataclasses import asdict

import pytest

from provision.access.homes import constraint
from provision.cluster.placement.rules import PIN
from provision.data.contents import Backup, Entry, Item, Part, Result
from provision.data.planning.move import plan_evacuation, plan_home, similar_name
from provision.data.planning.placement import Group
from provision.data.planning.restore import RestoreRequest, gaps, plan_restore, select
from provision.data.snapshot import Image
from provision.data.steps.looking import LookAgain
from provision.data.steps.placing import (
    CreateVolumes,
    Follow,
    Reserve,
    SetHomes,
    Start,
    Stop,
    Switch,
    Tie,
    Transfer,
    Unpack,
)
from provision.data.steps.waiting import AwaitServices
from provision.errors import UsageError
from provision.stacks.steps.data import KeepVolume
from tests.unit.plain_swarm import (
    ANONYMOUS,
    DISPOSABLE,
    FOLDERS,
    PlainSwarm,
    bound,
    only,
    spec,
)

NFS, TMPFS = {"is_local": False, "path": "nfs"}, {"is_local": False, "path": "tmpfs"}
START_FIRST = {"UpdateConfig": {"Order": "start-first"}}


@pytest.fixture
def swarm():
    """Return a swarm in which st_db has its volume v on a."""
    return PlainSwarm().house(spec("st_db", "v:/d"), "a")


def group_of(swarm, **facts):
    snapshot = swarm.for_data(**facts)
    return Group.of(snapshot, snapshot.places["st_db"])


def home(swarm, node, service="st_db", *, move=False, empty=False, **facts):
    return plan_home(swarm.for_data(**facts), service, node, with_data=move, empty=empty).steps


def effects(steps):
    return [(e.verb, e.name, e.node, e.details) for step in steps for e in step.expected]


def volume(name, device=""):
    return {"Name": name, "Driver": "local", "Options": device and {"o": "bind", "device": device}}


def test_services_move_together_if_they_share_files_on_one_node_even_through_a_third(swarm):
    swarm.house(spec("st_a-far", "w:/w", "x:/x"), "a").house(spec("st_link", "v:/v", "w:/w"), "a")
    swarm.house(spec("st_apart", "y:/y"), "a").house(spec("st_elsewhere", "v:/v"), "b")
    swarm.record("st_removed", "a", "v")
    group = group_of(swarm)
    assert [home.service for home in group.members] == [
        "st_db",
        "st_link",
        "st_removed",
        "st_a-far",
    ]
    assert (group.names, group.sources) == ("st_db, st_link, st_a-far", ["v", "w", "x"])


def test_a_group_has_the_local_mounts_that_it_writes_to_inside_its_data():
    mounts = ("/srv/d:/d", "/srv/d/wal:/w", "/srv/d/conf:/c:ro", "/srv/d/nfs:/n", "/proc:/p")
    swarm = PlainSwarm().house(spec("st_db", *mounts), "a").put("a", "/srv/d/nfs", **NFS)
    swarm.specs["st_db"] = spec("st_db", *mounts, "new:/x", where=[constraint("st_db")])
    assert group_of(swarm).sources == ["/srv/d", "/srv/d/wal", "new"]


@pytest.mark.parametrize(
    ("nodes", "copy", "sources"),
    [("a", NFS, []), ("b", NFS, ["v"]), ("bc", NFS, []), ("bc", TMPFS, ["v"])],
)
def test_data_stays_if_it_is_remote_or_if_its_node_serves_it_to_all_others(
    swarm, nodes, copy, sources
):
    assert group_of(swarm.put(nodes, "v", **copy)).sources == sources
    assert group_of(swarm.silence("bc")).sources == ([] if nodes == "a" else ["v"])


def test_a_node_cannot_take_data_that_it_has_remotely_or_for_another_service(swarm):
    swarm.house(spec("st_other", "v:/d"), "b").house(spec("st_apart", "w:/d"), "c")
    assert group_of(swarm).obstacle("b", []) == "has data of service st_other under the same name"
    assert [group_of(swarm).obstacle(node, []) for node in "ac"] == ["", ""]
    assert "on its own disk" in group_of(swarm.put("c", "v", **NFS)).obstacle("c", [])
    del swarm.nodes["c"]
    assert "not in the swarm" in group_of(swarm).obstacle("c", [])
    assert "does not answer" in group_of(swarm.silence("b")).obstacle("b", [])


@pytest.mark.parametrize(
    ("holders", "provided", "source", "is_refused"),
    [
        ("a", (), "conf", True),
        ("ab", (), "conf", False),
        ("", (), "conf", False),
        ("a", ["conf"], "conf", False),
        ("a", (), "v", False),
    ],
)
def test_a_node_needs_the_read_only_files_that_are_not_copied(
    swarm, holders, provided, source, is_refused
):
    group = group_of(swarm.put(holders, "conf"))
    obstacle = group.obstacle("b", [spec("st_db", f"{source}:/c:ro")], provided)
    assert obstacle.startswith("lacks conf") if is_refused else obstacle == ""


@pytest.mark.parametrize(
    ("holders", "digest", "is_refused"),
    [("a", "", True), ("ab", "", False), ("c", "", False), ("a", "sha256:1", False)],
)
def test_a_node_needs_an_image_that_it_cannot_pull(swarm, holders, digest, is_refused):
    swarm.images["db:1"] = dict.fromkeys(holders, Image("id", "content", digest))
    assert ("lacks the image" in group_of(swarm).obstacle("b", [spec("st_db")])) == is_refused


def test_a_move_creates_the_missing_volumes_that_bind_its_folder():
    swarm = PlainSwarm().house(spec("st_db", bound("v:/d", "/srv/d"), "plain:/p"), "a")
    volumes = {"v": volume("v", "/srv/d"), "w": volume("w", "/srv/w"), "plain": volume("plain")}

    def created(present):
        steps = home(swarm, "b", move=True, engine_volumes={"a": volumes, "b": present})
        return [row["Name"] for step in only(steps, CreateVolumes) for row in step.volumes]

    assert created({"plain": volume("plain", "/srv/other")}) == ["v"]
    assert created({}) == ["v"]
    assert created({"v": volumes["v"]}) == []
    with pytest.raises(UsageError, match="has a volume v that does not lead to /srv/d"):
        created({"v": volume("v")})


def test_the_destination_is_the_present_home_unless_it_has_to_be_left(swarm):
    swarm.house(spec("st_other", "w:/d"), "b")
    assert group_of(swarm).destination(None) == "a"
    assert group_of(swarm).destination(None, leaving=True) == "c"
    assert group_of(swarm).destination(None, leaving=True, planned="cc") == "b"


@pytest.mark.parametrize(
    ("named", "leaving", "hint"),
    [("b", True, "name another"), (None, True, "add or activate"), (None, False, "name another")],
)
def test_a_refused_destination_says_what_each_node_lacks(swarm, named, leaving, hint):
    with pytest.raises(UsageError, match="b does not answer") as refusal:
        group_of(swarm.silence("abc")).destination(named, leaving=leaving)
    assert refusal.value.hint.startswith(hint)


def test_a_move_stops_copies_and_starts_and_names_what_it_does(swarm):
    steps = home(swarm.put("b", "v"), "b", move=True)
    order = [Stop, Transfer, Switch, SetHomes, Start, AwaitServices, LookAgain]
    assert list(map(type, steps)) == order
    assert effects(steps) == [
        ("move", "st_db", "a", "it is down during the copy"),
        ("move", "v", "a", "to b"),
        ("keep", "v", "b", "its present files are renamed"),
    ]
    assert steps[3].outdated == {"a": ["v"]}
    assert steps[-1].named == {("a", "v"), ("b", "v")}


def test_a_home_on_another_copy_names_the_files_that_get_out_of_use(swarm):
    restart = ("restart", "st_db", "a", "it then runs on b")
    assert effects(home(swarm.put("b", "v"), "b")) == [
        restart,
        ("keep", "v", "a", "no longer used"),
    ]
    steps = home(swarm.silence("a"), "b")
    assert "its files may be newer" in effects(steps)[1][3]
    assert only(steps, SetHomes)[0].outdated == {}


def test_a_home_without_a_move_needs_files_or_its_current_copy(swarm):
    with pytest.raises(UsageError, match="b does not have v"):
        home(swarm, "b")
    with pytest.raises(UsageError, match="v on b has no files"):
        home(swarm.put("b", "v", is_empty=True), "b")
    swarm.record("st_db", "a", "v", is_empty=True)
    assert list(map(type, home(swarm, "a", move=True))) == [SetHomes, Start]
    with pytest.raises(UsageError, match="v on a has no files"):
        home(swarm.put("a", "v", is_empty=True), "a")
    with pytest.raises(UsageError, match="cannot be moved"):
        home(swarm, "b", move=True)
    assert effects(home(swarm, "a", empty=True)) == [("restart", "st_db", "a", "")]


def test_a_node_is_reserved_only_for_a_service_that_a_stack_can_still_deploy(swarm):
    swarm.run(spec("st_web", replicas=2)).run(spec("st_pair", "w:/d", replicas=2))
    swarm.run(spec("st_all", "w:/d", replicas="Global")).record("st_reserved", "a")
    for service in ("st_new", "st_reserved"):
        assert home(swarm, "b", service) == [Reserve(service, "b")]
    for service, node, options in [
        ("st_new", None, {}),
        ("st_new", "b", {"move": True}),
        ("st_new", "b", {"empty": True}),
        ("nostack", "b", {}),
        ("st_web", "b", {}),
        ("st_all", "b", {}),
        ("st_pair", "b", {}),
    ]:
        with pytest.raises(UsageError, match="there is no service") as refusal:
            home(swarm, node, service, **options)
        assert ("scale" in refusal.value.hint) == (service == "st_pair")


def test_a_name_without_its_stack_or_with_a_typo_gets_a_suggestion():
    assert similar_name("db", ["a_db", "b_db", "a_web"]) == "did you mean 'a_db' or 'b_db'?"
    assert "shop_web" in similar_name("shop_wep", ["shop_web"])


def test_a_drain_moves_each_group_of_its_node_once_and_spreads_them(swarm):
    swarm.house(spec("st_twin", "v:/d"), "a").house(spec("st_web", "w:/d"), "a")
    swarm.house(spec("st_nfs", "n:/d"), "a", **NFS).record("st_removed", "a", "old")
    swarm.house(spec("st_b", "b:/d"), "b").house(spec("st_c", "c:/d"), "c")
    steps = plan_evacuation(swarm.for_data(), "a", 0).steps
    moves = [(list(step.sources), step.node) for step in only(steps, Transfer)]
    assert moves == [(["v"], "b"), (["w"], "c")]
    assert not only(steps, AwaitServices)


def test_a_reader_follows_its_data(swarm):
    steps = home(swarm.run(spec("st_web", "v:/d:ro"), "a"), "b", move=True)
    assert only(steps, Follow) == [Follow(["st_web"], "st_db")]
    assert only(steps, AwaitServices)[0].services == ["st_db", "st_web"]


@pytest.mark.parametrize(
    ("reader", "nodes"),
    [
        (spec("st_web", "v:/d:ro", replicas="Global"), "a"),
        (spec("st_web", "v:/d:ro", "own:/o"), "a"),
        (spec("st_web", "v:/d:ro", replicas=2), "ac"),
        (spec("st_web", "v:/d:ro", where=["node.id!=b"]), "a"),
        (spec("st_web", "v:/d:ro", "conf:/c:ro"), "a"),
    ],
)
def test_a_reader_that_cannot_follow_is_not_left_with_an_outdated_copy(swarm, reader, nodes):
    swarm.run(reader, nodes).put("a", "conf")
    with pytest.raises(UsageError, match="outdated copy on a: service st_web") as refusal:
        home(swarm, "b", move=True)
    assert refusal.value.hint.startswith("keep such a service away")
    assert "container" not in refusal.value.hint
    (set_homes,) = only(home(swarm.drain("a"), "b", move=True), SetHomes)
    assert [(effect.verb, effect.name) for effect in set_homes.expected] == [("stop", "st_web")]


def test_a_container_that_reads_blocks_a_move_unless_its_node_is_destroyed_or_has_no_files(swarm):
    swarm.start("tool", "a", "v:/d:ro")
    with pytest.raises(UsageError, match="container tool") as refusal:
        plan_evacuation(swarm.for_data(), "a", 0)
    assert refusal.value.hint == "stop such a container, and run the same command again"
    steps = plan_evacuation(swarm.for_data(), "a", 0, destroyed=True).steps
    assert not only(steps, SetHomes)[0].expected
    assert only(home(swarm.record("st_db", "a", "v", is_empty=True), "b", move=True), Transfer)


def test_the_task_of_a_removed_service_cannot_follow(swarm):
    with pytest.raises(UsageError, match="service st_removed"):
        home(swarm.start("task", "a", "v:/d:ro", service="st_removed"), "b", move=True)


def test_another_writer_blocks_a_move_and_one_that_cannot_restart_blocks_any_change(swarm):
    swarm.run(spec("st_all", "v:/d", replicas="Global"), "a")
    with pytest.raises(UsageError, match="other containers on a write to v: st_all"):
        home(swarm, "b", move=True)
    assert only(home(swarm, "a", empty=True), Stop)[0].others == ["st_all"]
    swarm.run(spec("st_job", "v:/d", replicas="GlobalJob"), "a").start("tool", "a", "v:/d")
    with pytest.raises(UsageError, match=r"write to v: st_job\S+, tool$"):
        home(swarm, "a", empty=True)


def test_the_users_of_replaced_files_restart_on_their_nodes(swarm):
    swarm.run(spec("st_pair", "v:/d:ro", replicas=2), "ab")
    swarm.run(spec("st_eager", "v:/d:ro", top=START_FIRST), "a")
    swarm.run(spec("st_all", "v:/d:ro", replicas="Global", top=START_FIRST), "a")
    swarm.run(spec("st_pinned", "v:/d:ro", labels={PIN: "{}"}), "a")
    swarm.run(spec("st_housed", "v:/d:ro", where=[constraint("st_other")]), "a")
    swarm.run(spec("st_tied", "v:/d:ro", where=[constraint("st_db")]), "a")
    swarm.run(spec("st_job", replicas="ReplicatedJob", where=[constraint("st_db")]))
    swarm.start("tool", "a", "v:/d:ro")
    tie, stop, *_, awaited, _ = home(swarm, "a", empty=True)
    assert tie == Tie([], {"st_eager": {"a": 1}, "st_pair": {"a": 1, "b": 1}}, {})
    assert stop.others == ["st_eager"]
    services = ["st_db", "st_tied", "st_all", "st_eager", "st_housed", "st_pair", "st_pinned"]
    assert [effect.name for effect in stop.expected] == [*services, "tool"]
    assert (awaited.services, awaited.pinned) == (services, {"st_eager": 1, "st_pair": 2})
    assert len(awaited.replaced) == len(services) and awaited.timeout > 0


def test_a_job_runs_again_when_its_data_moves(swarm):
    swarm.run(spec("st_job", replicas="ReplicatedJob", where=[constraint("st_db")]))
    assert effects(home(swarm, "b", move=True))[1][:2] == ("restart", "st_job")


def test_a_service_gets_its_home_and_its_volumes_before_it_stops(swarm):
    unnamed = {name: [KeepVolume("a", ANONYMOUS, "k", {}, "/k")] for name in ("st_db", "st_other")}
    assert home(swarm, "b", move=True, unnamed=unnamed)[0] == Tie(
        [], {}, {"st_db": unnamed["st_db"]}
    )
    loose = PlainSwarm().run(spec("st_db", "v:/d"), "a").put("a", "v")
    assert [home.service for home in home(loose, "b", move=True)[0].homes] == ["st_db"]


def test_the_home_of_a_removed_service_moves_but_starts_only_if_it_is_alone(swarm):
    (start,) = only(home(swarm.record("st_removed", "a", "v"), "b", move=True), Start)
    assert [home.service for home in start.homes] == ["st_db"]
    *_, start = home(swarm.record("st_alone", "a", "w"), "b", "st_alone", move=True)
    assert [home.service for home in start.homes] == ["st_alone"]


@pytest.mark.parametrize(
    ("mounts", "also", "options", "is_named"),
    [
        ([":/lost"], [], {}, True),
        ([], [":/lost"], {}, True),
        ([":/tmp"], [], {}, False),
        ([f"{ANONYMOUS}:/lost"], [], {}, False),
        ([], ["/srv/other:/lost"], {}, False),
        (
            [{"Type": "volume", "Target": "/lost", "VolumeOptions": {"Labels": DISPOSABLE}}],
            [],
            {},
            False,
        ),
        ([":/lost"], [], {"is_empty": True}, False),
        ([":/lost"], [], {"state": "shutdown"}, False),
    ],
)
def test_a_restart_loses_anonymous_volumes_whose_files_matter(mounts, also, options, is_named):
    state = options.get("state", "running")
    swarm = PlainSwarm().house(spec("st_db", "v:/d", *mounts), "a", state, also)
    swarm.run(spec("st_other", ":/lost"), "b").put("b", ANONYMOUS).put("a", "/srv/other")
    swarm.put("a", ANONYMOUS, is_empty="is_empty" in options)
    (stop,) = only(home(swarm, "a", empty=True), Stop)
    assert [effect.name for effect in stop.effects() if effect.loses_data] == ["/lost"] * is_named


def backup_of(*parts, items=()):
    manifest = {"parts": list(map(asdict, parts)), "items": list(map(asdict, items))}
    return Backup(None, Entry("1", "today", "lab", "", [], True), None, manifest)


def part(node, service, *sources, is_home=True, read_only=()):
    return Part(
        "data",
        f"{service}.tar",
        node,
        paths={source: source for source in (*sources, *read_only)},
        services={service: [*sources, *read_only]},
        homes={service: sources} if is_home else {},
        read_only=read_only,
    )


def restore(swarm, *parts, **request):
    """Return the origin, node and sources of each archive that a restore unpacks."""
    steps = plan_restore(swarm.for_data(), backup_of(*parts), RestoreRequest(**request)).steps
    return [(step.part.node, step.node, *step.sources) for step in only(steps, Unpack)]


@pytest.mark.parametrize(
    ("request_fields", "selected"),
    [
        ({"service": "st_db"}, {"a": ["v"], "b": ["v"]}),
        ({"service": "st_db", "origin": "b"}, {"b": ["v"]}),
        ({"service": "st_db", "volume": "conf"}, {"a": ["conf"]}),
        ({"service": "st_web"}, {"c": ["site"]}),
        ({"service": "st_renamed"}, {"c": ["old"]}),
        ({"volume": "./d"}, {"c": [f"{FOLDERS}/st/d"]}),
        ({"volume": "d"}, {}),
    ],
)
def test_a_restore_selects_only_what_was_asked_for(swarm, request_fields, selected):
    swarm.run(spec("st_web", "site:/s:ro")).run(spec("st_renamed", "old:/o", "v:/v"))
    backup = backup_of(
        part("a", "st_db", "v", read_only=["conf"]),
        part("b", "st_db", "v", is_home=False),
        part("c", "st_web", read_only=["site", "v"], is_home=False),
        part("c", "st_former", "old", f"{FOLDERS}/st/d"),
    )
    assert select(swarm.for_data(), backup, RestoreRequest(**request_fields)) == selected


@pytest.mark.parametrize(
    ("request_fields", "missing"),
    [
        ({}, ["v from a", "w from b", "x from b"]),
        ({"volume": "w"}, ["w from b"]),
        ({"origin": "a"}, ["v from a"]),
        ({"service": "st_db"}, ["v from a"]),
        ({"service": "st_log"}, ["w from b"]),
    ],
)
def test_a_restore_names_the_requested_data_that_its_backup_has_missed(
    swarm, request_fields, missing
):
    items = [
        Item("volume", "v", "a", {}, Result.MISSING),
        Item("volume", "w", "b", {"st_log": True}, Result.MISSING),
        Item("volume", "x", "b", {"st_log": False}, Result.MISSING),
        Item("volume", "v", "c", {}, Result.SAVED),
        Item("folder", "/label", "", {"st_db": True}, Result.MISSING),
        Item("dump", "v", "a", {}, Result.MISSING),
    ]
    assert (
        gaps(swarm.for_data(), backup_of(items=items), RestoreRequest(**request_fields)) == missing
    )


def test_a_restore_takes_the_copy_that_was_the_home_or_else_that_of_the_present_one(swarm):
    copies = [part(node, "st_db", "v", is_home=False) for node in "ca"]
    assert restore(swarm, *copies, part("b", "st_db", "v"), service="st_db") == [("b", "a", "v")]
    assert restore(swarm, *copies, service="st_db") == [("a", "a", "v")]
    assert restore(swarm, copies[0], volume="v") == [("c", "a", "v")]
    with pytest.raises(UsageError, match="from several nodes"):
        restore(swarm, copies[0], part("b", "st_db", "v", is_home=False), service="st_db")


def test_a_volume_that_several_homes_or_stacks_have_needs_a_closer_name(swarm):
    swarm.house(spec("st_other", "v:/d"), "b").house(spec("st_apart", "w:/d"), "c")
    parts = part("a", "st_db", "v"), part("b", "st_other", "v")
    with pytest.raises(UsageError, match="several services have a volume v") as refusal:
        restore(swarm, *parts, volume="v")
    assert refusal.value.hint.endswith("of: st_db, st_other")
    assert restore(swarm, *parts, volume="v", service="st_other") == [("b", "b", "v")]
    folders = [part("a", f"{stack}_x", f"{FOLDERS}/{stack}/d") for stack in ("one", "two")]
    with pytest.raises(UsageError, match="for several stacks"):
        restore(swarm, *folders, volume="./d")


def test_a_volume_is_restored_for_the_service_that_exists_before_a_removed_one(swarm):
    swarm.record("st_a-removed", "a", "v")
    plan = plan_restore(
        swarm.for_data(), backup_of(part("a", "st_db", "v")), RestoreRequest(volume="v")
    )
    assert only(plan.steps, Stop)[0].homes == ["st_db", "st_a-removed"]
    assert plan.question == "Return v to the state of today?"


def test_the_home_of_an_absent_service_is_restored_on_its_reserved_node():
    swarm, saved = PlainSwarm().record("st_db", "c"), part("b", "st_db", "v")
    assert restore(swarm, saved, service="st_db") == [("b", "c", "v")]
    assert restore(swarm, saved, volume="v") == [("b", "c", "v")]
    spread = PlainSwarm().run(spec("st_db", "v:/d", replicas="Global"), "abc")
    assert restore(spread, saved, service="st_db") == [("b", "b", "v")]


def test_a_service_never_silently_starts_without_a_part_of_its_data():
    swarm = PlainSwarm().house(spec("st_db", "v:/v", "w:/w"), "a")
    both, one = part("a", "st_db", "v", "w"), part("a", "st_db", "v")
    assert restore(swarm, both, volume="v") == [("a", "a", "v")]
    with pytest.raises(UsageError, match="needs w on b"):
        restore(swarm, both, volume="v", node="b")
    with pytest.raises(UsageError, match="needs v, w on a"):
        restore(swarm, part("a", "st_db", "other"), service="st_db")
    for node, switches in {"a": [["v"]], "b": [["w"], ["v"]]}.items():
        plan = plan_restore(swarm.for_data(), backup_of(one), RestoreRequest("st_db", node=node))
        assert [step.sources for step in only(plan.steps, Switch)] == switches
        assert ("starts without w" in plan.notes[-1]) == (node == "b")
    with pytest.raises(UsageError, match="needs w on a"):
        restore(swarm.put("a", "w"), both, volume="v")


def test_a_folder_is_not_emptied_around_or_inside_restored_files():
    swarm = PlainSwarm().house(spec("st_db", "/srv/d:/d", "/srv/d/wal:/w"), "a")
    for source in ("/srv/d", "/srv/d/wal"):
        backup = backup_of(part("a", "st_db", source))
        plan = plan_restore(swarm.for_data(), backup, RestoreRequest("st_db", node="b"))
        assert [step.sources for step in only(plan.steps, Switch)] == [[source]]


def test_a_restore_brings_only_the_read_only_mounts_that_its_node_lacks():
    swarm = PlainSwarm().house(spec("st_db", "v:/v", "conf:/c:ro"), "a").put("a", "conf")
    parts = part("a", "st_db", "v"), part("a", "st_db", read_only=["conf", "unmounted"])
    assert restore(swarm, *parts, service="st_db") == [("a", "a", "v")]
    assert restore(swarm, *parts, service="st_db", node="b") == [
        ("a", "b", "v"),
        ("a", "b", "conf"),
    ]


def test_each_node_gets_its_own_files_back_unless_one_is_named():
    swarm = PlainSwarm().run(spec("st_log", "v:/d", replicas="Global"), "a")
    parts = [part(node, "st_log", "v", is_home=False) for node in "ab"]
    assert restore(swarm, *parts, service="st_log") == [("a", "a", "v"), ("b", "b", "v")]
    assert restore(swarm, *parts, service="st_log", node="b") == [("b", "b", "v")]
    assert restore(swarm, *parts, volume="v", origin="a", node="c") == [("a", "c", "v")]
    for request, notes in [
        (RestoreRequest("st_log"), ["note: no task of st_log uses v on b now"]),
        (RestoreRequest(volume="v"), []),
    ]:
        plan = plan_restore(swarm.for_data(), backup_of(*parts), request)
        assert plan.notes[1:] == notes and not only(plan.steps, SetHomes)
    with pytest.raises(UsageError, match="v is no longer on the disk of b"):
        restore(swarm.put("b", "v", **NFS), *parts, service="st_log")
    with pytest.raises(UsageError, match="b does not answer"):
        restore(swarm.silence("b"), *parts, service="st_log")


def test_a_home_whose_files_another_service_restores_is_marked_again():
    swarm = PlainSwarm().run(spec("st_log", "v:/d", replicas="Global"))
    swarm.house(spec("st_db", "v:/v", "w:/w"), "a").house(spec("st_apart", "x:/d"), "a")
    swarm.house(spec("st_far", "v:/v"), "b")
    backup = backup_of(part("a", "st_log", "v", is_home=False))
    (step,) = only(plan_restore(swarm.for_data(), backup, RestoreRequest("st_log")).steps, SetHomes)
    assert [home.service for home in step.homes] == ["st_db"]
    with pytest.raises(UsageError, match="st_db shares this data, and lacks other data"):
        plan_restore(swarm.put("a", "w").for_data(), backup, RestoreRequest("st_log"))


def test_a_restore_needs_the_data_from_one_origin_and_names_only_files_that_it_renames():
    swarm = PlainSwarm().house(spec("st_db", "v:/v", "w:/w"), "a")
    with pytest.raises(UsageError, match="needs w on c"):
        restore(swarm, part("a", "st_db", "v"), part("b", "st_db", "w"), volume="v", node="c")
    (switch,) = only(home(swarm.put("a", "w", is_empty=True), "a", empty=True), Switch)
    assert [effect.name for effect in switch.expected] == ["v"]

"""What a backup saves, leaves out or misses, and which backups expire."""

from types import SimpleNamespace

import pytest

from provision.data.contents import Item, Part, Result
from provision.data.inventory import retention
from provision.data.inventory.images import LABEL, account_images
from provision.data.inventory.mounts import READ_ONLY, account
from provision.data.inventory.retention import Key
from provision.data.planning.backup import inventory, plan_backup
from provision.data.snapshot import Image
from provision.data.steps.saving import SaveData, SaveImages
from provision.stacks.steps.data import KeepVolume
from tests.unit.plain_swarm import (
    ANONYMOUS,
    DISPOSABLE,
    FOLDERS,
    OF_STACK,
    PlainSwarm,
    only,
    spec,
)

INCLUDED = {"provision.backup": "/d"}
SHARED = {"provision.data": "shared"}
UNREADABLE = {"is_local": False, "path": "unreadable: denied"}
NFS, TMPFS = {"is_local": False, "path": "nfs"}, {"is_local": False, "path": "tmpfs"}
EMPTY = {"is_empty": True}


def table(swarm, **facts):
    items = account(swarm.for_data(**facts))
    return {(item.node, item.name): f"{item.result}: {item.reason}" for item in items}


@pytest.mark.parametrize(
    ("mounted", "labels", "copy", "verdict"),
    [
        ("v:/d", {}, {}, "saved: "),
        ("v:/d", {}, EMPTY, "saved: "),
        ("v:/d", {}, None, "missing: it no longer exists"),
        ("v:/d:ro", {}, None, "skipped: it no longer exists"),
        ("v:/d", DISPOSABLE, {}, "disposable: "),
        ("v:/d", DISPOSABLE | INCLUDED, {}, "saved: "),
        ("v:/d:ro", DISPOSABLE, {}, "saved: read-only"),
        ("v:/d", {}, UNREADABLE, "missing: unreadable: denied"),
        ("v:/d", {}, NFS, "not saved: not on the node's disk (nfs)"),
        ("v:/d", {}, TMPFS, "skipped: it is only in memory"),
        ("v:/d", SHARED, NFS, "skipped: not on the node's disk (nfs), and labeled"),
        ("v:/d", {"provision.dump": "x"}, NFS, "skipped: not on the node's disk (nfs); the dump"),
        ("v:/d", INCLUDED, NFS, "missing: not on the node's disk"),
        ("v:/d:ro", {}, EMPTY, "skipped: empty"),
        ("/srv/d:/d:ro", {}, EMPTY, "saved: read-only"),
        ("v:/d:ro", {}, {"size": 1 << 30}, "saved: read-only"),
        ("v:/d:ro", {}, {"size": 2 << 30}, "not saved: read-only and larger"),
        ("v:/d:ro", INCLUDED, {"size": 2 << 30}, "saved: "),
        ("/proc:/d", {}, {}, "skipped: the host's own system"),
        ("/proc:/d", INCLUDED, {}, "missing: the host's own system"),
        ("/srv/socket:/d", {}, {"path": "special file"}, "skipped: the host's own system"),
        ("/var/log/app:/d", {}, {}, "skipped: the host's own system"),
        ("/var/log/app:/d", INCLUDED, {}, "saved: "),
        ("/usr/share/site:/d", {}, {}, "not saved: it also has files of the host's"),
        ("/usr/share/site:/d", {}, EMPTY, "skipped: the host's own system"),
        ("/usr/share/zoneinfo:/d", {}, {}, "skipped: the host's own system"),
        ("/etc/ssl/certs:/d", {}, {}, "skipped: the host's own system"),
        ("/home/ann:/d", {}, {}, "not saved: it also has files of the host's"),
        ("/usr/share/site:/d:ro", {}, {}, "skipped: the host's own system"),
        (":/d", {}, {}, "not saved: each task gets a new one"),
        (":/d", {}, EMPTY, "skipped: each task gets a new one"),
        (":/tmp", {}, {}, "skipped: each task gets a new one"),
        (":/d", INCLUDED, EMPTY, "missing: each task gets a new one"),
        (":/d:ro", {}, {}, "saved: read-only"),
        (f"{ANONYMOUS}:/d", {}, {}, "saved: "),
    ],
)
def test_each_mount_of_a_service_is_saved_or_has_a_reason(mounted, labels, copy, verdict):
    source = mounted.partition(":")[0] or ANONYMOUS
    swarm = PlainSwarm().run(spec("st_app", mounted, replicas="Global", labels=labels), "a")
    swarm.run(spec("st_other", "unrelated:/u"))
    if copy is not None:
        swarm.put("a", source, **copy)
    assert table(swarm)["a", source].startswith(verdict)


@pytest.mark.parametrize(
    ("labels", "copy", "verdict"),
    [
        ({}, {}, "saved: no service uses it here"),
        ({}, TMPFS, "skipped: it is only in memory"),
        ({}, NFS, "not saved: not on the node's disk"),
        ({}, UNREADABLE, "not saved: unreadable"),
        (OF_STACK, {}, "saved: no service uses it here"),
        (OF_STACK, EMPTY, "skipped: empty"),
        (OF_STACK | DISPOSABLE, {}, "disposable: "),
        ({"provision.backup": "true"}, {}, "saved: "),
    ],
)
def test_an_unused_volume_is_judged_by_its_labels(labels, copy, verdict):
    swarm = PlainSwarm().put("a", "v", **copy).put("a", ANONYMOUS)
    ((place, result),) = table(swarm, volumes={"a": {"v": labels}}).items()
    assert place == ("a", "v") and result.startswith(verdict)


def test_unused_data_is_saved_if_a_project_a_release_or_a_home_of_its_node_knows_it():
    swarm = PlainSwarm().put("a", f"{FOLDERS}/st/d").put("a", "/released")
    swarm.record("st_gone", "b", "/recorded").put("bc", "/recorded")  # Its mark is lost.
    assert table(swarm, earlier=[spec("st_old", "/released:/d")]) == {
        ("a", f"{FOLDERS}/st/d"): "saved: no service uses it here",
        ("a", "/released"): "saved: no service uses it here",
        ("b", "/recorded"): "saved: no service uses it here",
        ("c", "/recorded"): "skipped: unused, and of no stack",
    }


@pytest.mark.parametrize(
    ("token", "is_outdated", "is_mounted", "verdict"),
    [
        ("token", True, False, "outdated: the home is a"),
        ("", True, False, "saved: no service uses it here"),
        ("token", False, False, "saved: no service uses it here"),
        ("token", True, True, "saved: "),
    ],
)
def test_a_copy_beside_a_home_is_left_out_only_if_it_is_proven_to_be_outdated(
    token, is_outdated, is_mounted, verdict
):
    swarm = PlainSwarm().house(spec("st_other", "w:/d"), "c")
    swarm.house(spec("st_db", "v:/d"), "a", token=token).put("b", "v", is_outdated=is_outdated)
    if is_mounted:
        swarm.start("tool", "b", "v:/d")
    assert table(swarm)["b", "v"] == verdict
    assert table(swarm.put("a", "v"))["b", "v"].startswith("saved: ")


def test_the_home_of_a_removed_service_is_saved_even_while_it_is_empty():
    swarm = PlainSwarm().record("st_gone", "a", "v", **EMPTY).put("b", "v", **EMPTY)
    assert table(swarm) == {("a", "v"): "saved: it has no files", ("b", "v"): "skipped: empty"}


def test_plain_containers_count_as_writers_only_where_no_service_writes():
    swarm = PlainSwarm().run(spec("st_cache", "cache:/d", labels=DISPOSABLE), "a")
    swarm.start("tool", "a", "cache:/d").start("stopped", "a", "own:/d", is_running=False)
    swarm.start("scratch", "a", "tmp:/d", labels=DISPOSABLE).start("reader", "a", "tmp:/d:ro")
    swarm.start("wanted", "a", "kept:/d", labels=INCLUDED).start("idle", "a", "/srv/empty:/d")
    swarm.start("old-task", "a", "left:/d", service="st_cache", is_running=False)
    for source in ("cache", "own", "tmp", "kept", "left"):
        swarm.put("a", source)
    items = account(swarm.put("a", "/srv/empty", **EMPTY).for_data())
    assert {item.name: (item.result, item.users) for item in items} == {
        "cache": (Result.DISPOSABLE, {"st_cache": True, "tool": True}),
        "own": (Result.SAVED, {"stopped": True}),
        "tmp": (Result.DISPOSABLE, {"reader": False, "scratch": True}),
        "kept": (Result.SAVED, {"wanted": True}),
        "left": (Result.SAVED, {}),
        "/srv/empty": (Result.SAVED, {"idle": True}),
    }


def test_a_service_without_a_task_uses_the_copies_that_its_next_task_would_get():
    swarm = PlainSwarm().house(spec("st_db", "v:/d", "r:/r:ro"), "a", state="")
    swarm.run(spec("st_log", "log-{{.Node.ID}}:/d", replicas="Global", where=["node.id==b"]))
    swarm.put("b", "v").put("ab", "r").put("bc", "log-1")
    assert {(i.node, i.name): list(i.users) for i in account(swarm.for_data()) if i.users} == {
        ("a", "v"): ["st_db"],
        ("a", "r"): ["st_db"],
        ("b", "r"): ["st_db"],
        ("b", "log-1"): ["st_log"],
    }


def test_data_is_missing_where_a_home_has_lost_it_or_a_node_that_may_have_it_is_silent():
    swarm = PlainSwarm().house(spec("st_db", "kept:/1", "lost:/2", "nfs:/3"), "a")
    swarm.put("a", "lost").put("a", "nfs", **NFS).record("st_gone", "b", "old")
    swarm.record("st_deleted", "a", "deleted").run(spec("st_new", "new:/d"))
    swarm.run(spec("st_log", "log:/d", replicas="Global"))
    swarm.run(spec("st_near", "near:/d", replicas="Global", where=["node.id==a"]))
    del swarm.copies["a"]["deleted"]
    items = account(swarm.drain("c").silence("bc").for_data())
    missing = [item for item in items if item.result == Result.MISSING]
    assert sorted((i.node, i.name, i.reason) for i in missing if i.kind != "node") == [
        (
            "a",
            "lost",
            "that node no longer has it, but other files, as after an interrupted restore",
        ),
        ("b", "log", "that node does not answer"),
        ("b", "old", "that node does not answer"),
    ]
    assert [item.name for item in missing if item.kind == "node"] == ["b", "c"]
    assert [item.name for item in items].count("lost") == 1


def test_a_label_that_names_no_mount_of_a_running_task_fails_the_backup():
    swarm = PlainSwarm().run(spec("st_typo", labels=INCLUDED), "a")
    swarm.run(spec("st_right", "v:/d", labels=INCLUDED), "a").put("a", "v")
    swarm.run(spec("st_off", replicas=0, labels=INCLUDED), "a", "shutdown")
    missing = [item for item in account(swarm.for_data()) if item.result == Result.MISSING]
    assert [(item.name, item.users) for item in missing] == [("/d", {"st_typo": True})]


def test_images_are_saved_from_a_manager_or_from_each_worker_unless_a_public_registry_has_them():
    swarm, image = PlainSwarm(), Image("id", "content")
    for name in ("public", "everywhere", "workers", "lost", ""):
        swarm.run(spec(f"st_{name}", Image=name))
    swarm.run(spec("st_probe", Image="probe", labels={LABEL: "true"}))
    swarm.run(spec("st_built", Image="app:1-0123456789ab"))
    swarm.run(spec("st_unnamed", Image="tool:1-0123456789ab"))
    for name, nodes in {"everywhere": "cab", "workers": "bc", "old": "a", "app:1": "a"}.items():
        swarm.images[name] = dict.fromkeys(nodes, image)
    earlier = [spec("st_x", Image="old"), spec("st_x", Image="pruned")]
    items = account_images(swarm.for_data(earlier=earlier, registries={"public": "public"}))
    assert [(item.name, item.node, item.result, item.reason) for item in items] == [
        ("app:1", "a", Result.SAVED, "for deployments"),
        ("app:1-0123456789ab", "", Result.UNPROTECTED, "no node that answers has it"),
        ("everywhere", "a", Result.SAVED, ""),
        ("lost", "", Result.UNPROTECTED, "no node that answers has it"),
        ("old", "a", Result.SAVED, "for rollbacks"),
        ("pruned", "", Result.SKIPPED, "no node that answers has it"),
        ("public", "", Result.SKIPPED, "a public registry has it"),
        ("tool:1-0123456789ab", "", Result.UNPROTECTED, "no node that answers has it"),
        ("workers", "b", Result.SAVED, ""),
        ("workers", "c", Result.SAVED, ""),
    ]


def steps_of(swarm, **facts):
    snapshot = swarm.for_data(**facts)
    return plan_backup(snapshot, inventory(snapshot))


def test_a_dump_is_missing_if_its_service_has_no_task():
    swarm, dumped = PlainSwarm(), {"provision.dump": "pg_dump"}
    swarm.run(spec("st_web"), "a").run(spec("st_up", labels=dumped), "b")
    swarm.run(spec("st_down", labels=dumped), "c", "failed")
    swarm.run(spec("st_off", replicas=0, labels=dumped))
    dumps = [item for item in inventory(swarm.for_data()) if item.kind == "dump"]
    assert [(item.name, item.node, item.result) for item in dumps] == [
        ("st_down", "", Result.MISSING),
        ("st_off", "", Result.MISSING),
        ("st_up", "b", Result.SAVED),
    ]


def test_data_that_shares_a_writer_a_home_or_files_is_saved_in_one_archive():
    swarm = PlainSwarm().record("st_a-removed", "a", "one").house(spec("st_db", "one:/1"), "a")
    swarm.specs["st_db"] = spec(
        "st_db", "one:/1", "two:/2", where=["node.labels.provision.home.st_db==true"]
    )
    swarm.record("st_gone", "a", "left", "right").record("st_far", "b", "left", "conf")
    swarm.run(spec("st_web", "one:/1:ro", "conf:/c:ro", "left:/l:ro", where=["node.id==a"]), "a")
    swarm.run(spec("st_log", "/srv/log:/d", replicas="Global"), "a").start("tool", "a", "two:/d")
    swarm.run(spec("st_tail", "/srv/log/app:/d:ro", replicas="Global"), "a")
    for source in ("two", "conf", "/srv/log", "/srv/log/app", f"{FOLDERS}/x"):
        swarm.put("a", source)
    steps = [step for step in only(steps_of(swarm), SaveData) if step.part.node == "a"]
    assert {s.part.name: (s.sources, s.part.services, s.part.read_only) for s in steps} == {
        "st_db.tar": (["one", "two"], {"st_db": ["one", "two"], "st_a-removed": ["one"]}, []),
        "st_gone.tar": (["left", "right"], {"st_gone": ["left", "right"]}, []),
        "st_web@a.tar": (["conf"], {"st_web": ["conf"]}, ["conf"]),
        "st_log@a.tar": (
            ["/srv/log", "/srv/log/app"],
            {"st_log": ["/srv/log"], "st_tail": ["/srv/log/app"]},
            ["/srv/log/app"],
        ),
        "unused@a.tar": ([f"{FOLDERS}/x"], {}, []),
    }
    assert [step.sources for step in steps if step.may_be_busy] == [["conf"]]


def test_a_home_is_recorded_only_in_the_archive_of_its_own_intact_copy():
    swarm = PlainSwarm().house(spec("st_db", "v:/d"), "a").put("b", "v")
    swarm.record("st_gone", "c", "v").put("c", "v")
    homes = {step.part.node: step.part.homes for step in only(steps_of(swarm), SaveData)}
    assert homes == {"a": {"st_db": ["v"]}, "b": {}, "c": {}}


def test_an_anonymous_volume_is_read_under_its_present_name_on_its_own_node():
    swarm = PlainSwarm().run(spec("st_db", "kept:/d", replicas="Global"), "ab").put("ab", "kept")
    unnamed = {"st_db": [KeepVolume("a", ANONYMOUS, "kept", {}, "/d")]}
    steps = only(steps_of(swarm, unnamed=unnamed), SaveData)
    assert [step.sources for step in steps] == [[ANONYMOUS], ["kept"]]


def test_a_backup_requires_only_the_images_in_use_that_no_registry_has():
    swarm = PlainSwarm()
    for name in ("own", "private", "public"):
        swarm.run(spec(f"st_{name}", Image=name))
    swarm.images = {name: {"a": Image("id", name)} for name in ("own", "private", "old")}
    earlier = [spec("st_x", Image="old"), spec("st_x", Image="pruned")]
    registries = {"private": "private", "public": "public"}
    steps = steps_of(swarm, earlier=earlier, registries=registries)
    (step,) = only(steps, SaveImages)
    assert (step.node, list(step.images), step.required) == (
        "a",
        ["old", "own", "private"],
        ["own"],
    )
    assert steps[-1].manifest["pulled"] == ["public"]


def test_the_index_tells_a_rebuild_which_services_have_to_run_and_where():
    swarm = PlainSwarm().run(spec("st_pair", "v:/d", replicas=2), "ab").put("ab", "v")
    swarm.run(spec("st_all", "v:/d", replicas="Global"), "a").run(spec("st_web"), "c")
    swarm.run(spec("st_short", replicas=2), "a").run(spec("st_off", replicas=0))
    swarm.run(spec("st_job", replicas="ReplicatedJob"), "a")
    swarm.tasks[-1]["JobIteration"] = {}
    swarm.run(spec("st_probe", labels={LABEL: "true"}), "a")
    swarm.nodes["a"]["Description"]["Platform"] = {"Architecture": "aarch64"}
    swarm.nodes["b"]["Spec"]["Labels"] = {"disk": "ssd", "provision.home.x": "true"}
    manifest = steps_of(swarm)[-1].manifest
    assert manifest["healthy"] == ["st_all", "st_pair", "st_web"]
    assert manifest["replicas"] == {"st_pair": {"a": 1, "b": 1}}
    assert manifest["architectures"] == {"a": "aarch64"}
    assert manifest["labels"] == {"a": {}, "b": {"disk": "ssd"}, "c": {}}


def test_a_rebuild_creates_only_the_unsaved_local_folders_that_something_writes_to():
    rows = [
        ("folder", "/srv/cache", True, Result.DISPOSABLE),
        ("folder", "/var/log/app", True, Result.SKIPPED),
        ("folder", "/var/log/read", False, Result.SKIPPED),
        ("folder", "/var/log/lost", True, Result.MISSING),
        ("folder", "/proc", True, Result.SKIPPED),
        ("folder", "/mnt/nfs", True, Result.DISPOSABLE),
        ("volume", "cache", True, Result.DISPOSABLE),
    ]
    items = [Item(kind, name, "a", {"s": writes}, result) for kind, name, writes, result in rows]
    (index,) = plan_backup(PlainSwarm().put("a", "/mnt/nfs", **NFS).for_data(), items)
    assert index.folders == {"a": ["/srv/cache", "/var/log/app"]}


def test_a_backup_warns_once_per_reason_of_what_nothing_writes_to():
    items = [
        *(Item("volume", name, "a", {}, Result.UNPROTECTED, "why") for name in "vw"),
        Item("volume", "x", "a", {}, Result.SKIPPED, READ_ONLY),
        Item("volume", "y", "a", {"writer": True}, Result.UNPROTECTED, "why"),
    ]
    (index,) = plan_backup(PlainSwarm().for_data(), items)
    assert index.notes == ["warning: not saved: volume v on a and 1 more: why"]
    assert [item.name for item in items if item.is_gap] == ["y"]


@pytest.mark.parametrize(
    ("kinds", "outside", "expired"),
    [("ccc", "0", "0"), ("icic", "", "0"), ("cicic", "0", "01"), ("cccc", "13", "1")],
)
def test_incomplete_backups_expire_only_before_the_oldest_complete_one_that_stays(
    kinds, outside, expired
):
    backups = {
        str(n): SimpleNamespace(id=str(n), is_complete=k == "c") for n, k in enumerate(kinds)
    }
    assert retention.expired_backups(backups, set(outside), list(backups)[-1]) == set(expired)


def test_a_backup_has_volumes_by_node_and_dumps_and_images_by_name():
    parts = [
        Part("data", "db.tar", "a", paths={"v": "/v"}),
        Part("dump", "db.dump", "a"),
        Part("images", "images.tar", "b", images={"app:1": "content"}),
    ]
    assert retention.keys_of(parts) == {("a", "v"), ("", "db.dump"), ("", "app:1")}


def test_an_expired_backup_is_needed_for_data_that_may_exist_and_that_the_new_one_lacks():
    swarm = PlainSwarm().run(spec("st_db", labels={"provision.dump": "x"}), "a")
    swarm.run(spec("st_web", Image="public"), "a").run(spec("st_new", Image="new"), "a")
    swarm.put("ab", "v").put("a", "empty", **EMPTY).put("a", "nfs", **NFS, **EMPTY)
    swarm.put("a", "/srv").put("a", "/srv/inner").put("a", "/srv/link", path="/mnt/disk")
    swarm.put("a", "unknown", path="")
    sources = ("v", "empty", "nfs", "/srv/inner", "/srv/link", "unknown")
    earlier = {Key("a", source) for source in sources}
    earlier |= {Key("", name) for name in ("st_db.dump", "st_web.dump", "db:1", "public", "gone")}
    saved = [Key("a", "v"), Key("a", "/srv"), Key("a", "deleted")]
    snapshot = swarm.silence("c").for_data(registries={"public": "public"})
    assert retention.still_needed(snapshot, earlier, saved) == {
        *(("", "st_db.dump"), ("", "db:1")),
        *(("a", "nfs"), ("a", "/srv/link"), ("a", "unknown"), ("b", "v")),
        *(("c", source) for source in sources),
    }
    assert not retention.still_needed(snapshot, [Key("", "db:1")], [Key("", "db:1")])


def test_the_last_holder_of_data_is_the_newest_backup_from_its_node_or_else_from_any():
    backups = {"1": [Key("a", "v")], "2": [Key("b", "v")], "3": [Key("", "db.dump")]}
    assert retention.last_holders(backups, [Key("a", "v"), Key("a", "w")]) == {"1": "v on a"}
    keys = [Key("c", "v"), Key("", "db.dump")]
    assert retention.last_holders(backups, keys) == {"2": "v on c", "3": "db.dump"}


def test_parts_expire_with_their_index_or_without_one():
    runs = {"kept": 1, "old": 2, "part-1": 1, "part-2": 2, "part-3": 3}
    rows = [{"id": name, "tags": [f"run={run}"]} for name, run in runs.items()]
    assert retention.orphaned_parts(rows, ["kept", "old"], ["old"]) == ["part-2", "part-3"]


def test_only_the_services_that_write_decide_whether_a_volume_is_disposable():
    swarm = PlainSwarm().run(spec("st_cache", "v:/d", replicas="Global", labels=DISPOSABLE), "a")
    swarm.run(spec("st_reader", "v:/d:ro"), "a").start("tool", "a", "v:/d").put("a", "v")
    assert table(swarm) == {("a", "v"): "disposable: "}


def test_a_service_without_a_home_misses_its_data_on_its_last_node():
    swarm = PlainSwarm().run(spec("st_db", "v:/d"), "b").silence("b")
    assert table(swarm)["b", "v"] == "missing: that node does not answer"

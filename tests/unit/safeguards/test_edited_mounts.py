"""A service keeps its files when an edit makes its volume read-only, or takes it out of memory."""

import pytest

from provision.access.homes import Copy
from provision.stacks.planning.placement import Placement
from provision.stacks.planning.plan import StackPlan
from tests.simulator.lab import DB
from tests.unit.plain_swarm import FOLDERS, PlainSwarm, spec
from tests.unit.safeguards.test_missing_disks import ON_DISK, mount, unmount

FROZEN = DB | {"volumes": ["data:/data:ro"]}
EDITED = {"environment": {"A": "b"}}
TMPFS = {"type": "tmpfs", "device": "tmpfs"}
STILL_IN_MEMORY = "is still a tmpfs, so its files are lost whenever its containers stop"


def accept(lab, **services):
    """Deploy services that go on without some files, which needs the user's consent."""
    line = lab.compose(**services)
    lab.refuse(line, "would go on without some of its files")
    return lab.run(f"{line} --delete-volumes")


def put(lab, service="shop_db"):
    for task in lab.running(service):
        (task.folder("/data") / "precious").touch()


def sees_it(lab, service="shop_db"):
    """Return the numbers of the nodes of a service's tasks, which must all see the file."""
    tasks = lab.running(service)
    assert all((task.folder("/data") / "precious").exists() for task in tasks)
    return [task.machine.index for task in tasks]


@pytest.mark.parametrize("source", ["data", "./data"])
def test_a_service_stays_with_data_that_it_only_reads_from_now_on(lab, source):
    lab.deploy(db=DB | {"volumes": [f"{source}:/data"]})
    put(lab)
    frozen = DB | {"volumes": [f"{source}:/data:ro"]}
    assert "warning: service" not in lab.deploy(db=frozen)
    lab.run("deploy stack shop --exit-on-change")
    assert "corrupts" not in lab.deploy(db=frozen | EDITED | {"deploy": {"replicas": 2}})
    assert sees_it(lab) == [1, 1]
    lab.run("deploy rollback shop")
    lab.run("deploy rm shop --yes")
    lab.deploy(db=frozen)
    assert sees_it(lab) == [1]
    lab.deploy(db=DB | {"volumes": [f"{source}:/data"]})
    assert sees_it(lab) == [1]


@pytest.mark.parametrize("others", [[], ["more:/more"]], ids=["only volume", "one of two"])
def test_read_only_data_is_moved_saved_and_restored(lab, repository, others):
    lab.deploy(db=DB | {"volumes": ["data:/data", *others]})
    put(lab)
    lab.deploy(db=DB | {"volumes": ["data:/data:ro", *others]})
    lab.run("node drain 1 --move-data --yes")
    (node,) = sees_it(lab)
    lab.run("cluster backup")
    (lab[node].path("data") / "precious").unlink()
    lab.run("cluster restore --service shop_db --yes")
    assert sees_it(lab) == [node] != [1]


def test_a_service_from_docker_gets_a_home_with_the_data_that_it_stops_writing(lab):
    lab.create_service("shop_db", "data")
    put(lab)
    assert "has its home on lab-node-3" in lab.deploy(db=FROZEN)


@pytest.mark.parametrize("option", ["", "--prune"])
def test_a_reader_keeps_its_home_under_a_new_name(shop, option):
    put(shop)
    shop.deploy(db=FROZEN)
    shop.run(f"{shop.compose(archive=FROZEN)} {option}")
    shop.run("deploy stack shop --prune")
    assert sees_it(shop, "shop_archive") == [2]
    shop.sleep(10)
    shop.run("cluster home shop_archive --move --node 3 --yes")
    shop.sleep(10)
    assert sees_it(shop, "shop_archive") == [3]


def test_a_stopped_service_is_not_warned_of_the_copy_that_a_move_has_left(shop):
    put(shop)
    shop.deploy(db=DB | {"deploy": {"replicas": 0}})
    shop.run("cluster home shop_db --move --node 3 --yes")
    assert "warning: service" not in shop.deploy(db=DB)
    assert sees_it(shop) == [3]


def test_a_stopped_service_needs_consent_only_once_to_give_up_a_volume(shop):
    put(shop)
    stopped = DB | {"deploy": {"replicas": 0}}
    shop.deploy(db=stopped)
    assert "no longer has data" in accept(shop, db=stopped | {"volumes": ["other:/data"]})
    assert "warning: the next" not in shop.deploy(db=DB | {"volumes": ["other:/data"]})


def test_a_reader_stays_with_the_data_that_its_writer_gives_up(shop):
    put(shop)
    shop.deploy(db=DB, viewer=FROZEN)
    accept(shop, db=DB | {"volumes": ["other:/data"]}, viewer=FROZEN)
    shop.run("cluster home shop_db --move --node 3 --yes")
    shop.deploy(db=DB | {"volumes": ["other:/data"]}, viewer=FROZEN | EDITED)
    shop.run("deploy stack shop --exit-on-change")
    assert sees_it(shop, "shop_viewer") == [2]


def test_another_service_can_take_over_the_writing(shop):
    put(shop)
    output = shop.deploy(db=FROZEN, editor=DB)
    assert ("beside" in output, shop.overlaps) == (False, [])
    assert sees_it(shop) == sees_it(shop, "shop_editor") == [2]


@pytest.mark.parametrize(
    "deploy",
    [
        {"placement": {"constraints": ["node.hostname==lab-node-3"]}},
        {"replicas": 2, "placement": {"max_replicas_per_node": 1}},
    ],
)
@pytest.mark.parametrize("before", [DB, FROZEN], ids=["writer", "reader"])
def test_a_reader_that_cannot_stay_leaves_only_on_request(shop, deploy, before):
    put(shop)
    shop.deploy(db=before)
    output = accept(shop, db=FROZEN | {"deploy": deploy})
    assert "can start without data on lab-node-2" in output
    shop.run("deploy stack shop --exit-on-change")
    shop.deploy(db=before)
    assert sees_it(shop) == [2]


def volume(**options):
    return {"volumes": {"data": {"name": "data", "driver_opts": options}}}


@pytest.fixture
def in_memory(lab):
    """Return a swarm whose service shop_db has a file in a tmpfs volume on node 3."""
    lab.deploy(top=volume(**TMPFS), db=DB)
    put(lab)
    return lab


def test_a_tmpfs_volume_is_replaced_with_its_files_when_its_options_are_deleted(in_memory):
    lab = in_memory
    with lab.unchanged():
        assert "Replaced volume data on lab-node-3" in lab.run(f"{lab.compose(db=DB)} --check")
    assert "warning: volume" not in lab.deploy(db=DB)
    lab.run("deploy stack shop --exit-on-change")
    lab.deploy(db=DB | EDITED)
    assert (sees_it(lab), lab[3].has_volume("data-from-tmpfs")) == ([3], False)


@pytest.mark.parametrize(
    "event",
    ["'hold'", "POST /services/.*/update", "'save'", "DELETE /volumes/data$", "'hand_over'"],
)
def test_an_interrupted_replacement_is_finished_with_the_files(in_memory, event):
    with in_memory.at(event):
        assert in_memory.attempt(in_memory.compose(db=DB))[0]
    in_memory.sleep(10)
    in_memory.deploy(db=DB)
    in_memory.deploy(db=DB | EDITED)
    assert sees_it(in_memory) == [3]


def test_all_services_of_a_tmpfs_volume_stop_for_its_replacement(lab):
    services = {"db": DB, "reader": FROZEN}
    lab.deploy(top=volume(**TMPFS), **services)
    put(lab)
    lab.deploy(**services)
    assert sees_it(lab) == sees_it(lab, "shop_reader") == [3]


def test_a_volume_with_other_options_does_not_get_the_files_of_the_tmpfs(in_memory):
    in_memory[3].path("/mnt/disk").mkdir(parents=True)
    output = in_memory.deploy(top=volume(type="none", o="bind", device="/mnt/disk"), db=DB)
    assert "Kept the files of the tmpfs in volume data-from-tmpfs on lab-node-3" in output
    assert in_memory.running()[0].folder("/data") == in_memory[3].path("/mnt/disk")
    assert "precious" in in_memory[3].rows("data-from-tmpfs")
    in_memory.run("deploy stack shop --exit-on-change")


def test_a_tmpfs_that_others_use_stays_until_the_next_update_without_them(in_memory):
    lab = in_memory
    lab[3].start("tool", "data")
    assert STILL_IN_MEMORY in lab.deploy(db=DB)
    del lab[3].containers["tool"]
    assert STILL_IN_MEMORY in lab.run("deploy stack shop --exit-on-change")
    assert STILL_IN_MEMORY not in lab.deploy(db=DB | EDITED)
    assert sees_it(lab) == [3]


def test_a_tmpfs_that_a_service_of_other_files_uses_stays(in_memory):
    in_memory.deploy(top=volume(**TMPFS), db=DB, reader=FROZEN)
    tasks = in_memory.running("shop_reader")
    assert STILL_IN_MEMORY in in_memory.deploy(db=DB)
    assert in_memory.running("shop_reader") == tasks


def test_the_files_of_a_tmpfs_decide_where_the_new_home_is(in_memory):
    in_memory[1].create_volume("more")
    in_memory.deploy(a={"image": "a:1", "volumes": ["data:/data", "more:/more"]}, db=DB)
    assert sees_it(in_memory) == sees_it(in_memory, "shop_a") == [3]


def test_a_tmpfs_that_somebody_has_created_by_hand_stays(lab):
    for machine in lab.machines.values():
        machine.create_volume("data", options=TMPFS)
    assert STILL_IN_MEMORY in lab.deploy(db=DB)
    assert all(machine.volume_options["data"] == TMPFS for machine in lab.machines.values())


@pytest.mark.parametrize("name", ["db", "postgres"])
def test_no_new_home_starts_in_place_of_a_disk_that_is_not_mounted(unformed, name):
    lab = unformed
    lab.form(nodes=1)
    mount(lab[1])
    lab.deploy(db=ON_DISK)
    put(lab)
    lab.run("deploy rm shop --yes")
    unmount(lab[1])
    line = lab.compose(**{name: ON_DISK})
    lab.refuse(line, "its disk is not mounted on")
    mount(lab[1])
    lab.run(line)
    assert sees_it(lab, f"shop_{name}") == [1]
    lab.run("deploy rm shop --yes")
    unmount(lab[1])
    lab.run(f"cluster home shop_{name} --node 1")
    lab.run(line)


def test_no_folder_is_created_in_place_of_a_disk_that_is_not_mounted():
    folder = f"{FOLDERS}/st/data"
    swarm = PlainSwarm()
    snapshot = swarm.for_stack(paths={"a": set(), "b": set()})
    copies = {"a": {folder: Copy(missing_disk="/srv")}, "b": {}}
    placement = Placement(StackPlan(snapshot), copies, {})
    specs = placement.place({"st_log": spec("st_log", f"{folder}:/d", replicas="Global")})
    assert [step.node for step in placement.folders(specs, {})] == ["b"]

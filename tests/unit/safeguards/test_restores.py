"""Whatever is saved can be restored, and every container then sees the new files."""

import pytest

from provision.cluster.swarm.drain import DRAIN_TIMEOUT
from tests.simulator.lab import DB

pytestmark = pytest.mark.usefixtures("repository")

RESTORE = "cluster restore --yes"
READER = {"image": "web:1", "volumes": ["data:/data:ro"]}
GLOBAL, TWICE = {"deploy": {"mode": "global"}}, {"deploy": {"replicas": 2}}


def rows(lab):
    return {number: lab[number].rows("data") for number in (1, 2, 3)}


def nodes(lab, service):
    lab.sleep(10)
    return sorted(task.machine.index for task in lab.running(service))


@pytest.mark.parametrize("mode", [GLOBAL, TWICE])
def test_each_node_gets_its_own_files_back_while_its_writers_are_stopped(lab, mode):
    lab[3].entry["Availability"] = "drain"
    lab.deploy(web=DB | mode)
    lab[3].entry["Availability"] = "active"
    places = nodes(lab, "shop_web")
    lab.run("cluster backup")
    saved, running = rows(lab), []
    lab.write()
    with lab.at("'switch'", lambda: running.extend(lab.running())):
        lab.run(f"{RESTORE} --service shop_web")
    assert (rows(lab), nodes(lab, "shop_web"), running) == (saved, places, [])
    assert "nothing to change" in lab.deploy(web=DB | mode)
    lab.run(f"{RESTORE} --volume data --from 1 --node 2")
    assert rows(lab)[2] == saved[1] < rows(lab)[1]
    lab[2].answers = False
    lab.refuse(f"{RESTORE} --volume data", "--from lab-node-2 --node")


@pytest.mark.parametrize("mode", [GLOBAL, TWICE])
def test_the_next_command_starts_writers_and_readers_after_an_interruption(lab, mode):
    lab.deploy(web=DB | mode, proxy=READER | GLOBAL)
    lab.run("cluster backup")
    places = nodes(lab, "shop_web")

    def disconnect():
        lab[1].answers = False

    with lab.at("node-3.*'switch'", disconnect):
        lab.run(f"{RESTORE} --volume data", 1)
    assert not lab.running("shop_web")
    lab[1].answers = True
    lab.run("cluster home other_db --node 1")
    assert nodes(lab, "shop_web") == places
    assert not any(task.reads_replaced_files for task in lab.running())


def test_a_repeated_restore_keeps_the_original_files_in_the_older_folder(shop):
    shop.run("cluster backup")
    shop.write()
    original = shop[2].rows("data")
    for _ in range(2):
        assert "its present files are renamed" in shop.run(f"{RESTORE} --volume data")
    older, newer = sorted(shop[2].path("data").parent.glob("*.provision-before-*"))
    assert original <= {file.name for file in older.iterdir()}
    assert not original <= {file.name for file in newer.iterdir()}


def start_reader(machine):
    reader = machine.start("plain", "unrelated")
    reader.mounts[0] |= {"Source": "data", "ReadOnly": True}
    reader.mount()


@pytest.mark.parametrize(
    "line", [f"{RESTORE} --service shop_db", "cluster home shop_db --empty --yes"]
)
def test_readers_see_the_new_files(shop, line):
    shop.deploy(db=DB, proxy=READER | GLOBAL)
    start_reader(shop[2])
    shop.run("cluster backup")
    assert "will restart: service shop_proxy" in shop.run(line)
    assert [task.name for task in shop.running() if task.reads_replaced_files] == []


@pytest.mark.parametrize(
    "line",
    [
        f"{RESTORE} --service shop_db",
        "cluster home shop_db --empty --yes",
        "cluster home shop_db --move",
    ],
)
def test_no_reader_is_left_with_the_outdated_copy(shop, line):
    shop.deploy(db=DB, proxy=READER | GLOBAL)
    start_reader(shop[3])
    shop.run("cluster backup")
    shop.refuse(f"{line} --node 3", "outdated copy on lab-node-2: service shop_proxy")
    shop.run("node drain 2")
    assert "will restart: container plain" in shop.run(f"{line} --node 3")
    assert nodes(shop, "shop_proxy") == [1, 3]
    assert [task.name for task in shop.running() if task.reads_replaced_files] == []


def test_a_drain_ends_the_services_that_read_and_a_removal_the_containers_too(shop):
    shop.deploy(db=DB, proxy=READER | GLOBAL)
    assert "it cannot follow the data" in shop.run("node drain 2 --move-data --check")
    start_reader(shop[2])
    shop.refuse("node drain 2 --move-data", "outdated copy on lab-node-2: container plain")
    shop.run("node remove 2 --move-data --yes --delete-volumes")
    assert shop.place("shop_db") != 2


def test_a_restore_does_not_wait_for_replicas_that_had_no_node_before(shop):
    spread = {"replicas": 3, "placement": {"max_replicas_per_node": 1}}
    shop.deploy(db=DB, web=READER | {"deploy": spread})
    shop.run("cluster backup")
    shop.run("node drain 3 --no-wait")
    shop.sleep(30)
    simulated = shop.now
    assert "shop_web does not run yet" in shop.run(f"{RESTORE} --service shop_db")
    assert shop.now - simulated < DRAIN_TIMEOUT
    assert nodes(shop, "shop_web") == [1, 2]


def test_a_reader_that_does_not_restart_fails_the_restore(shop):
    shop.deploy(db=DB, proxy=READER | GLOBAL)
    shop.run("cluster backup")
    for task in shop.running("shop_proxy"):
        task.stop_seconds = 10_000
    assert "still has the previous files" in shop.run(f"{RESTORE} --volume data", 1)


def test_a_reader_of_another_stack_follows_a_move(shop):
    shop[3].entry["Availability"] = "pause"
    shop.deploy("site", web=READER)
    assert nodes(shop, "site_web") == [2]
    shop.run("cluster home shop_db --move --node 1")
    assert nodes(shop, "site_web") == [1]


def test_a_restore_finds_a_renamed_service_and_a_folder_of_the_project(lab):
    db, folder = DB | {"volumes": ["./data:/data"]}, "/srv/provision-stacks/shop/data"
    lab.deploy(db=db)
    lab.run("cluster backup")
    saved = lab[1].rows(folder)
    lab.deploy(postgres=db)
    for option in ("--service shop_postgres", "--volume ./data"):
        lab.write()
        lab.run(f"{RESTORE} {option}")
        assert [task.machine.rows(folder) for task in lab.running()] == [saved]


def test_a_restore_on_another_node_brings_the_files_that_the_service_reads(shop):
    shop[2].put("settings", "old")
    shop.deploy(db=DB | {"volumes": ["data:/data", "settings:/settings:ro"]})
    shop.run("cluster backup")
    shop[2].put("settings", "new")
    for node in (2, 3):
        shop.run(f"{RESTORE} --service shop_db --node {node}")
    assert (shop[2].rows("settings"), shop[3].rows("settings")) == ({"old", "new"}, {"old"})


@pytest.mark.parametrize(
    "lines",
    [[f"{RESTORE} --service old_db"], ["cluster home old_db --move"], ["down --yes", RESTORE]],
)
def test_a_volume_of_the_image_below_a_mount_is_not_lost(lab, lines):
    lab.registry["db:1"] = ["postgres /data/inner"]
    lab.create_service("old_db", "data")
    (lab.running()[0].folder("/data/inner") / "precious").touch()
    for line in ("cluster backup", *lines):
        lab.run(line)
    assert [(t.folder("/data/inner") / "precious").exists() for t in lab.running()] == [True]


def test_nested_and_linked_folders_are_restored_together_and_each_alone(lab):
    node, sources = lab[2], ["/srv/site", "/srv/site/media", "/srv/site/logs", "/srv/current"]
    for folder in ("/srv/site/media", "/srv/disk"):
        node.path(folder).mkdir(parents=True)
    node.path("/srv/site/logs").symlink_to("../disk")
    node.path("/srv/current").symlink_to("site/media")
    lab.deploy(db=DB | {"volumes": [f"{source}:/m{n}" for n, source in enumerate(sources)]})
    lab.run("cluster backup")
    saved = {source: node.rows(source) for source in sources}
    for source in sources:
        node.put(source, "later")
        lab.run(f"{RESTORE} --volume {source}")
        assert {row for row in node.rows(source) if "before" not in row} == saved[source]
    lab.run(f"{RESTORE} --service shop_db")
    assert {source: node.rows(source) for source in sources} == saved
    assert node.path("/srv/current").samefile(node.path("/srv/site/media"))
    assert nodes(lab, "shop_db") == [2]


def test_an_outdated_copy_does_not_stand_in_for_a_lost_home(shop):
    shop.run("cluster home shop_db --move --node 3")
    shop.write()
    shop.run("cluster backup")
    shop[3].power(on=False)
    shop.run("cluster backup", 1)
    output = shop.run(f"{RESTORE} --service shop_db --node 1")
    assert "skipped backup" in output and "its files may be newer" in output
    assert shop.place("shop_db") == 1


def test_a_backup_that_lacks_a_node_is_used_only_on_request(lab):
    lab.deploy(web=DB | GLOBAL)
    lab[3].answers = False
    backup = lab.run("cluster backup", 1).partition("error: backup ")[2][:8]
    lab.refuse(f"{RESTORE} --service shop_web", f"--backup {backup}")
    assert "lacks data from lab-node-3" in lab.run(f"{RESTORE} --volume data --backup {backup}")


def test_a_file_server_on_one_node_takes_no_volume_out_of_a_move(shop):
    shop[3].path("data").mkdir(parents=True)
    shop[3].volume_options["data"] = {"type": "nfs", "device": ":/export"}
    shop.refuse("cluster home shop_db --move --node 3", "on its own disk")
    shop.run("cluster home shop_db --move")
    assert shop.place("shop_db") == 1


def test_readers_that_start_first_stop_and_a_failure_leaves_them_unpinned(lab):
    for machine in lab.machines.values():
        machine.put("data", "page")
    lab.deploy(web=READER | {"deploy": {"replicas": 2, "update_config": {"order": "start-first"}}})
    lab.run("cluster backup")
    with lab.at("'switch'"):
        lab.run(f"{RESTORE} --volume data", 1)
    assert (nodes(lab, "shop_web"), len(lab.starts)) == ([2, 3], 4)
    assert "provision.pinned" not in lab.swarm.find("services", "shop_web")["Spec"]["Labels"]


def test_a_restore_that_ends_after_the_switch_is_named_and_can_be_repeated(shop):
    shop.run("cluster backup")
    with shop.at("'mark'"):
        shop.run(f"{RESTORE} --service shop_db", 1)
    assert not shop.running()
    assert "interrupted restore" in shop.run("cluster backup", 1)
    assert "interrupted restore" in shop.run("cluster home")
    shop.run(f"{RESTORE} --service shop_db")
    assert nodes(shop, "shop_db") == [2]


def test_the_restore_of_a_reader_leaves_the_data_of_its_writer_alone(shop):
    shop.deploy(db=DB, proxy=READER | GLOBAL)
    shop.run("node drain 2")
    shop.run("cluster home shop_db --move --node 3")
    shop.run("node activate 2")
    shop.run("cluster backup")
    shop.run("node drain 3")
    shop.run("cluster home shop_db --move --node 2")
    shop.refuse(f"{RESTORE} --service shop_proxy", "has no data")


@pytest.mark.parametrize("line", [f"{RESTORE} --service db", "cluster home db --empty --yes"])
def test_a_name_without_its_stack_leads_to_the_whole_name(shop, line):
    shop.run("cluster backup")
    shop.refuse(line, "did you mean 'shop_db'?")

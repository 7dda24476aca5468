"""A backup has the data of one moment, and retention deletes only what it may."""

import json
import subprocess
import threading
from datetime import UTC, datetime
from pathlib import Path

import pytest

from provision.cluster.nodes.data import archives
from provision.cluster.nodes.data.last_backup import LastBackup
from provision.data.contents import Backup
from provision.errors import MachineError
from tests.simulator.lab import DB

pytestmark = pytest.mark.usefixtures("repository")

RESTORE = "cluster restore --service shop_db --yes"


def listed(lab):
    return {row["id"]: row["is_complete"] for row in json.loads(lab.run("cluster backups --json"))}


def back_up(lab, options=""):
    """Return the ID of a new backup, and the rows that it has."""
    lab.write()
    output = lab.run(f"cluster backup {options}")
    return output.partition("saved backup ")[2][:8], set(lab.written["data"])


def test_the_time_of_a_backup_is_not_after_the_copy_of_its_data(shop):
    copied = []

    def linger():
        copied.append(datetime.now(UTC))
        threading.Event().wait(1)  # The time is shown in whole seconds.

    before = datetime.now(UTC).replace(microsecond=0)
    with shop.at("ran tar", linger):
        shop.run("cluster backup")
    (row,) = json.loads(shop.run("cluster backups --json"))
    assert before <= datetime.fromisoformat(row["time"]) <= copied[0]


def test_a_backup_reports_how_much_of_the_images_it_has_copied(lab, monkeypatch):
    lab.push("web:1", "built here")
    lab.deploy(web={"image": "web:1"})
    monkeypatch.setattr(archives, "_PROGRESS_SECONDS", 0)
    assert "MiB copied" in lab.run("cluster backup").partition("saving the images")[2]


def test_a_backup_pauses_the_writers_of_its_data_and_restarts_nothing(shop):
    shop[2].start("helper", "data")
    shop[2].start("unrelated", "other").labels["provision.data"] = "disposable"
    shop[2].start("reader", "data").mounts[0]["ReadOnly"] = True
    paused, rows, shop.is_busy = set(), set(), True

    def note_pause():
        if names := {task.service for task in shop.running() if task.state == "paused"}:
            paused.update(names)
            rows.update(shop.written["data"])

    with shop.at("ran tar", note_pause):
        shop.run("cluster backup")
    assert paused == {"shop_db", "helper"}
    assert (shop.place("shop_db"), shop.starts) == (2, ["shop_db"])
    assert [event.split()[-1] for event in shop.seen("ran systemctl")] == ["STOP", "CONT"]
    assert LastBackup.read(shop.store)

    shop.refuse(RESTORE, "other containers")
    shop[2].containers["helper"].stop()
    shop.refuse(RESTORE.removesuffix("--yes"), "needs confirmation")
    shop.run(RESTORE)
    assert [task.machine.rows("data") for task in shop.running("shop_db")] == [rows]
    assert shop[2].renamed_rows("data") == shop.written["data"]


def test_files_that_change_during_the_pause_are_not_saved(shop):
    with shop.at("ran tar", lambda: shop[2].put("data", f"from-cron-{len(shop.events)}")):
        assert "something else wrote" in shop.run("cluster backup", 1)
    assert shop.running()[0].state == "running"
    assert list(listed(shop).values()) == [False]
    assert LastBackup.read(shop.store) is None


def test_retention_keeps_the_last_complete_backups_and_those_of_others(shop, repository):
    tags = ["provision", "complete", "cluster=namesake", "run=1"]
    foreign = repository.store("cluster.zip", "lab", tags, lambda file: file.write(b"x"))[:8]
    with shop.at(" pack"):
        shop.run("cluster backup", 1)
    oldest, _ = back_up(shop)
    kept, rows = back_up(shop)
    with shop.at(" pack"):
        shop.run("cluster backup --keep-last 1", 1)
    *earlier, incomplete = listed(shop)
    assert earlier[2:] == [oldest, kept]
    shop.refuse("cluster restore --yes", "is incomplete")

    newest, newest_rows = back_up(shop, "--keep-last 2")
    assert list(listed(shop)) == [foreign, kept, incomplete, newest]
    assert len(repository.snapshots("provision-part")) == 2
    shop.run(f"{RESTORE} --backup {kept}")
    assert shop[2].rows("data") == rows
    repository.store(
        "cluster.zip", "lab", [*tags, "service=shop_db"], lambda file: file.write(b"x")
    )
    shop.run(f"{RESTORE} --node 3")
    assert shop[3].rows("data") == newest_rows


def test_the_last_backup_of_lost_data_is_not_deleted(shop):
    good, rows = back_up(shop)
    shop.run("node drain 2")
    shop[2].lose("data")
    shop[2].put("data", "unrelated")
    assert "no longer has it" in shop.run("cluster backup --keep-last 1", 1)
    shop.run("deploy rm shop --yes")
    shop[2].power(on=False)
    assert "does not answer" in shop.run("cluster backup --keep-last 1", 1)
    assert [name for name, is_complete in listed(shop).items() if is_complete] == [good]
    shop.run("cluster restore --volume data --node 3 --yes")
    shop.run(shop.compose(db=DB))
    assert [task.machine.rows("data") for task in shop.running()] == [rows]


def test_an_image_without_its_layers_is_not_saved_but_the_others_are(lab, repository):
    for name in ("holed:1", "web:1"):
        lab.push(name, name)
    lab.deploy(holed={"image": "holed:1"}, web={"image": "web:1"})
    for machine in lab.machines.values():
        machine.write("manifest.json", '[{"Config": "oci-layout", "Layers": ["absent"]}]')
        machine.write("oci-layout", "{}")
        subprocess.run(["tar", "-cf", "holed.tar", "oci-layout", "manifest.json"], cwd=machine.root)
    assert "some layers" in lab.run("cluster backup", 1).partition("lacks:")[2]
    parts = Backup.open(repository, lab.store, *listed(lab)).parts("images")
    assert {name[:5] for part in parts for name in part.images} == {"web:1"}


@pytest.mark.parametrize("moves", [False, True])
def test_retention_keeps_the_last_backup_of_data_for_as_long_as_it_exists(shop, moves):
    back_up(shop)
    last, rows = back_up(shop)
    if moves:
        shop.run("cluster home shop_db --move --node 3")
        shop[2].lose("data")
    node = shop[3 if moves else 2]
    shop.run("deploy rm shop --yes")
    node.volume_labels["data"] = {"provision.data": "disposable"}
    newest, _ = back_up(shop, "--keep-last 1")
    assert list(listed(shop)) == [last, newest]
    shop.run("cluster restore --volume data --yes")
    assert node.rows("data") == rows
    node.lose("data")
    assert [back_up(shop, "--keep-last 1")[0]] == list(listed(shop))


def test_retention_keeps_the_files_of_a_former_replica_even_on_a_silent_node(lab):
    lab.deploy(db=DB | {"deploy": {"replicas": 2}})
    last, _ = back_up(lab)
    lab.refuse("cluster home shop_db --node 2", "scale shop_db=0")
    lab.swarm.find("services", "shop_db")["Spec"]["Mode"] = {"Replicated": {"Replicas": 0}}
    for _ in range(2):
        lab.sleep(10)
    lab.run("cluster home shop_db --node 2")
    lab.deploy(db=DB | {"deploy": {"replicas": 1}})
    assert [task.machine for task in lab.running()] == [lab[2]]
    lab[3].write("var/lib/docker/volumes/data/provision-outdated", "")
    assert [last, back_up(lab, "--keep-last 1")[0]] == list(listed(lab))
    lab[3].answers = False
    lab.run("cluster backup --keep-last 1", 1)
    assert last in listed(lab)


def test_consul_is_saved_through_another_server_while_the_first_is_down(unformed):
    unformed.form(managers=3, consul=True)
    unformed[1].power(on=False)
    assert "Consul's data" not in unformed.run("cluster backup", 1)
    assert unformed.seen("consul save")


def test_a_backup_without_consul_is_incomplete(unformed):
    unformed.form(nodes=1, consul=True)
    with unformed.at("consul save"):
        assert "Consul's data" in unformed.run("cluster backup", 1)
    assert list(listed(unformed).values()) == [False]


def test_an_unsuitable_repository_is_refused(lab, monkeypatch):
    lab.refuse(f"cluster backup -r '{lab.store.directory}/x'", "deleted together with the cluster")
    assert "create the repository" in lab.run("cluster backup -r new --check")
    assert not Path("new").exists()
    monkeypatch.setenv("RESTIC_PASSWORD", "wrong")
    lab.refuse("cluster backup", "password does not open")


def test_a_stream_that_breaks_off_becomes_no_snapshot(repository):
    def write(file):
        file.write(b"half")
        raise MachineError("connection lost")

    with pytest.raises(MachineError, match="connection lost"):
        repository.store("data.tar", "lab", ["part"], write)
    assert repository.snapshots("part") == []


def test_an_unusable_backup_stops_no_service(shop, repository, monkeypatch):
    back_up(shop)
    shop.refuse(f"{RESTORE} --backup 00000000", "has no backup")
    shop.refuse("--cluster other cluster restore --yes", "has no backup")
    shop.refuse(f"{RESTORE} --volume other", "has no volume")
    (part,) = repository.snapshots("provision-part")
    Path(repository.location, "snapshots", part["id"]).unlink()
    shop.refuse(RESTORE, "damaged", 1)
    shop.run(shop.compose(db=DB | {"volumes": ["other:/data"]}) + " --delete-volumes")
    shop.refuse(RESTORE, "needs other")
    monkeypatch.setattr("provision.data.contents.FORMAT", 0)
    shop.refuse(RESTORE, "later version", 4)


def test_a_restore_changes_only_the_volumes_that_it_names(lab):
    volumes = ["data:/data", "files:/files"]
    lab.deploy(db=DB | {"volumes": volumes}, other=DB | {"volumes": ["own:/data"]})
    _, rows = back_up(lab)
    lab.deploy(db=DB | {"volumes": [*volumes, "new:/new"]})
    lab.refuse("cluster restore --volume data --node 3 --yes", "needs files, new")
    lab.run("cluster restore --volume data --yes")
    assert (lab[1].rows("data"), lab[1].rows("files")) == (rows, lab.written["files"])
    lab[3].put("new", "stray")
    assert "which the backup lacks" in lab.run(f"{RESTORE} --node 3")
    assert (lab[3].rows("new"), lab[3].renamed_rows("new")) == (set(), {"stray"})
    assert lab.starts.count("shop_other") == 1
    lab[3].lose("files")
    lab.refuse("cluster restore --volume data --yes", "needs files, new")


def test_retention_keeps_a_backup_that_it_cannot_read(shop, monkeypatch):
    with monkeypatch.context() as later:
        later.setattr("provision.data.contents.FORMAT", 99)
        unknown, _ = back_up(shop)
    assert [unknown, back_up(shop, "--keep-last 1")[0]] == list(listed(shop))


def test_retention_keeps_the_last_backup_of_an_image_in_use(lab):
    lab[3].images["db:1"] = "built here"
    lab.create_service("web")
    last, _ = back_up(lab)
    del lab[3].images["db:1"]
    assert [last, back_up(lab, "--keep-last 1")[0]] == list(listed(lab))

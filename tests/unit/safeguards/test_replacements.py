"""A replaced node keeps its folders, homes and builds, and its copy survives every failure."""

import hashlib
import io
import json
import os
import shutil
import subprocess
import tarfile
from types import SimpleNamespace

import pytest

from provision.agent.cluster.data import TAR
from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ssh
from provision.cluster.nodes.data import archives, selection
from provision.cluster.steps.operation import Operation
from provision.transport.pool import SessionPool
from tests.simulator.lab import DB

REPLACE = "node replace 2 --yes"
ON_2 = {"deploy": {"placement": {"constraints": ["node.hostname==lab-node-2"]}}}


def copy_folder(lab):
    return lab.store.directory / "replacing/lab-node-2"


def interrupt(lab, event):
    with lab.at(event):
        lab.run(REPLACE, 1)


def mount(machine, *paths, read_only=True):
    container = machine.start("plain", "own")
    container.mounts = [{"Type": "bind", "Source": p, "ReadOnly": read_only} for p in paths]


@pytest.mark.parametrize("event", [None, "destroy", "create lab-node-2"])
def test_folders_keep_their_files_and_their_home(lab, event):
    lab[2].path("/srv/uploads").mkdir(parents=True)
    lab.deploy(db={"image": "db:1", "volumes": ["/srv/uploads/:/a", "./state:/b"], **ON_2})
    with lab.unchanged():
        plan = lab.run(f"{REPLACE} --check")
    assert "be kept: folder /srv/uploads" in plan
    assert "be deleted" not in plan
    if event:
        interrupt(lab, event)
    lab.run(REPLACE)
    assert lab.place("shop_db") == 2


def test_the_folders_of_a_removed_stack_wait_on_the_new_machine(lab):
    lab[2].path("/srv/uploads").mkdir(parents=True)
    db = {"image": "db:1", "volumes": ["/srv/uploads:/a", "./state:/b"]}
    lab.deploy(db=db | ON_2)
    lab[2].put("/srv/provision-stacks/forgotten/data", "row")
    lab.swarm.rows["services"].clear()
    for seconds in (0, 10):
        lab.sleep(seconds)
    assert not lab[2].containers
    lab.run(REPLACE)
    assert lab[2].rows("/srv/provision-stacks/forgotten/data") == {"row"}
    lab.deploy(db=db)
    assert lab.place("shop_db") == 2


@pytest.mark.parametrize(("holders", "verb", "place"), [([3], "restart", 3), ([2, 3], "move", 2)])
def test_a_service_waits_for_a_read_only_file_that_no_other_node_has(lab, holders, verb, place):
    for number in holders:
        lab[number].write("etc/proxy/key", "secret")
    lab.create_service("proxy")
    settings = lab.swarm.find("services", "proxy")["Spec"]["TaskTemplate"]["ContainerSpec"]
    settings["Mounts"] = [
        {"Type": "bind", "Source": "/etc/proxy/key", "Target": "/key", "ReadOnly": True}
    ]
    output = lab.run("node replace 3 --yes")
    assert "be kept: folder /etc/proxy/key" in output
    assert f"will {verb}: service proxy" in output
    assert (lab[3].read("etc/proxy/key"), lab.place("proxy")) == ("secret", place)


def test_the_system_and_file_servers_are_not_copied(lab):
    paths = ["/", "/var", "/var/log", "/etc/ssh", "/etc/ssl/certs", "/root", "/home/ann", "/nfs"]
    for path in [*paths, "/home/ann/site", "remote"]:
        lab[2].put(path, "old")
    escaped = str(lab[2].path("/nfs")).replace(" ", r"\040")
    lab[2].write("proc/mounts", f"disk / ext4\nserver {escaped} nfs4\n")
    lab[2].volume_options["remote"] = {"type": "nfs", "device": ":/export"}
    mount(lab[2], "/root", read_only=False)
    lab.refuse(REPLACE, "folder /root")
    mount(lab[2], *paths, "/home/ann/site")
    lab.run(REPLACE)
    assert list(lab[2].root.rglob("old")) == [lab[2].path("/home/ann/site/old")]
    assert lab[2].path("remote").exists()


def test_a_second_attempt_remembers_the_folders_of_containers_that_are_gone(lab):
    lab[2].put("/srv/slot-2", "row")
    mount(lab[2], "/srv/slot-2")
    interrupt(lab, " pack ")
    lab[2].containers.clear()
    lab.run(REPLACE)
    assert lab[2].rows("/srv/slot-2") == {"row"}


def test_earlier_builds_are_copied_unless_a_manager_has_them(lab):
    for content in ("first", "second", "third"):
        lab.push("db:1", content)
        lab.deploy(db=DB | ON_2)
    builds = {content: name for name, content in lab[2].images.items() if name != "db:1"}
    del lab[1].images[builds["first"]]
    lab[2].images["other:1-0123456789ab"] = "pulled"
    lab.run(REPLACE)
    assert set(lab[2].read("loaded").split()[2:]) == {"db:1", builds["first"], builds["third"]}


def test_an_image_without_its_layers_stops_the_replacement_before_the_drain(shop, monkeypatch):
    stream, manifest = node_ssh.stream, b'[{"Config": "config", "Layers": ["missing"]}]'

    def save(cluster, node, command, **files):
        if not command.startswith("docker save"):
            return stream(cluster, node, command, **files)
        with tarfile.open(fileobj=files["stdout"], mode="w|") as archive:
            for member in map(tarfile.TarInfo, ("oci-layout", "config", "manifest.json")):
                member.size = len(manifest)
                archive.addfile(member, io.BytesIO(manifest))
        return ""

    shop[2].images["db:1"] = "built here"
    monkeypatch.setattr(node_ssh, "stream", save)
    shop.refuse(REPLACE, "lacks the files of some layers", 1)


def test_the_old_machine_stays_if_its_archive_is_cut_off(shop, monkeypatch):
    pack = archives.pack

    def cut_off(cluster, node, sources, target, progress):
        pack(cluster, node, sources, target)
        target.truncate(target.tell() // 1024 * 512)

    monkeypatch.setattr(archives, "pack", cut_off)
    assert "the archive is incomplete" in shop.run(REPLACE, 1)
    assert not shop.seen("destroy")


def test_a_copy_that_does_not_fit_is_refused_and_holes_need_no_room(shop, monkeypatch):
    shop[2].put("data", "sparse")
    os.truncate(shop[2].path("data") / "sparse", 1 << 30)
    monkeypatch.setattr(shutil, "disk_usage", lambda path: SimpleNamespace(free=1 << 20))
    shop.refuse(REPLACE, "needs 65 MiB")


def test_the_room_that_an_interrupted_copy_has_taken_is_used_again(shop, monkeypatch):
    interrupt(shop, "'switch'")
    monkeypatch.setattr(selection, "_RESERVE", 1 << 70)
    shop.run(REPLACE)
    assert shop.place("shop_db") == 2
    assert not list(shop[2].root.rglob("*.provision-*"))


def test_the_copy_is_private_and_is_not_put_on_the_old_machine(shop):
    interrupt(shop, "destroy")
    assert "replacement of lab-node-2 was interrupted" in shop.run("up")
    assert not shop.seen(" unpack ")
    paths = [copy_folder(shop), *copy_folder(shop).iterdir()]
    assert [path.stat().st_mode & 0o077 for path in paths] == [0, 0, 0]


def test_other_files_on_the_new_machine_are_renamed(shop):
    with shop.at("/volumes/create", lambda: shop[2].put("data", "other")):
        assert "the previous files are in" in shop.run(REPLACE)
    assert (shop.place("shop_db"), shop[2].renamed_rows("data")) == (2, {"other"})


@pytest.mark.parametrize(
    ("name", "text", "reason", "code"),
    [
        ("data.tar", "damaged", "data.tar is missing or damaged", 1),
        ("record.json", "{", "record.json cannot be read", 4),
        ("record.json", '{"format": 3}', "written by a later version", 4),
    ],
)
def test_a_copy_that_cannot_be_used_is_reported_and_kept(shop, name, text, reason, code):
    interrupt(shop, "create lab-node-2")
    file = copy_folder(shop) / name
    content = file.read_bytes()
    file.write_text(text)
    assert reason in shop.run(REPLACE, code)
    assert file.read_text() == text
    file.write_bytes(content)
    shop.run(REPLACE)
    assert shop.place("shop_db") == 2


@pytest.mark.parametrize("event", ["destroy", "create lab-node-2", "'mark'"])
def test_a_replacement_that_0_5_0_began_is_finished(shop, event):
    folder, volume, files = copy_folder(shop), shop[2].path("data"), {"images.tar": b"db:1"}
    shop[2].images["db:1"] = "built here"

    def save_as_0_5_0():
        marks = [f"data/{path.name}" for path in volume.parent.glob("provision-home-*")]
        commands = {
            "volume-data.tar": [*TAR, "--format=posix", "--sparse", "-C", volume, "-cf", "-", "."],
            "homes.tar": ["tar", "-C", volume.parents[1], "-cf", "-", "--", *marks],
        }
        files.update({name: subprocess.check_output(line) for name, line in commands.items()})

    with shop.at(" pack ", save_as_0_5_0):
        interrupt(shop, event)
    record = {
        "mark": json.loads((folder / "record.json").read_text())["mark"],
        "parts": ["swarm"],
        "stopped": [],
        "volumes": [{"Name": "data", "Labels": None, "DriverOpts": None}],
        "archives": {name: hashlib.sha256(content).hexdigest() for name, content in files.items()},
        "has_new_machine": event == "create lab-node-2",
    }
    (folder / "data.tar").unlink()
    for name, content in (files | {"record.json": json.dumps(record).encode()}).items():
        (folder / name).write_bytes(content)
    assert "has saved it" in shop.run("down --check")
    shop.run(REPLACE)
    assert shop.place("shop_db") == 2
    assert "db:1" in shop[2].read("loaded")
    assert not folder.exists()


def test_a_node_carries_its_own_data_but_not_its_system_or_the_volumes_of_tasks(lab):
    node, of_task, of_container = lab[2], "a" * 64, "b" * 64
    node.start("task", of_task).labels = {"com.docker.swarm.task.id": "1"}
    node.start("lasting", of_container)
    paths = ["/srv/d", "/srv/d/in", "/etc/ssh", "/var/lib/docker/image", "/srv/missing"]
    for path in paths[:-1]:
        node.put(path, "row")
    mount(node, *paths)
    with SessionPool() as sessions:
        operation = Operation(Cluster.open(lab.folder / "state", "lab"), sessions, print)
        chosen = selection.find_data(operation, operation.cluster.node("2"))
    assert sorted(row["Name"] for row in chosen.volumes) == [of_container, "own"]
    sizes = {name: bool(source.size) for name, source in chosen.sources.items()}
    assert sizes == {of_container: True, "own": True, "/srv/d": True, "/srv/d/in": False}
    for part in ({"volumes": chosen.volumes}, {"sources": chosen.sources}, {"images": {"i": "1"}}):
        assert selection.Selection(**part)

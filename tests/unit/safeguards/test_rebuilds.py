"""A rebuild uses only unused machines, and no service starts before its data is back."""

import io
import re
import zipfile

import pytest

from provision.cluster.nodes.data.last_backup import LastBackup
from provision.data import contents
from tests.simulator.lab import DB
from tests.simulator.machines import CERTIFICATE

pytestmark = pytest.mark.usefixtures("repository")

REBUILD = "cluster restore --yes"


def test_a_rebuild_refuses_machines_that_are_or_may_be_in_use(shop):
    shop.run("cluster backup")
    shop.refuse(REBUILD, "lab-node-1 is in a swarm")
    shop[1].leave()
    shop[3].leave()
    shop[2].power(on=False)
    shop.refuse(REBUILD, "lab-node-2 does not answer")
    del shop.machines["lab-node-2"]
    shop.refuse(REBUILD, "brings the disk of lab-node-2 back")
    shop.run("down --yes")
    shop.refuse("cluster restore", "needs confirmation")
    shop.form(nodes=1)
    shop.refuse(REBUILD, "needs 3 nodes")


def test_a_rebuild_brings_everything_back_and_repeats_no_restore(unformed):
    lab = unformed
    lab.form(nodes=2, consul=True)
    lab[2].path("data").mkdir(parents=True)
    lab.deploy(db=DB, web={"image": "web:1"})
    lab[1].images["web:1"], lab[2].images["db:1"] = "from a manager", "from a worker"
    lab[2].entry["Labels"]["disk"] = "ssd"
    lab.run("cluster backup")
    saved = lab.consul, lab.store.read_secrets(), lab.swarm.id
    assert not list(lab.store.directory.rglob("*.snap"))
    lab.run("down --yes")
    lab.consul = b"snapshot of nothing"

    for step in ("create lab-node-2", " unpack", "consul restore"):
        with lab.at(step):
            lab.run(REBUILD, 1)
        lab.refuse("bootstrap", "rebuild from a backup is not finished")
    with lab.at("play swarm"):
        lab.run(REBUILD, 1)
    assert (lab.consul, lab.store.read_secrets(), lab.swarm.id) == saved

    lab.consul, swarm = b"snapshot of later writes", lab.swarm
    lab[2].start("writer", "data").stop()
    lab.run(REBUILD)
    assert (lab.place("shop_db"), lab.consul, lab.swarm) == (2, b"snapshot of later writes", swarm)
    assert lab[2].entry["Labels"]["disk"] == "ssd"
    assert "db:1" not in lab[1].read("loaded")
    assert {"web:1", "db:1"} <= set(lab[2].read("loaded").split())
    assert LastBackup.read(lab.store)
    lab.refuse(REBUILD, "is in a swarm")


def test_a_copy_leaves_the_original_alone(shop):
    shop[2].entry["Labels"]["disk"] = "ssd"
    shop.store.write_file(
        shop.store.directory / "host_vars/lab-node-2.yml", f"folder: {shop.store.directory}"
    )
    backup = shop.run("cluster backup").partition("saved backup ")[2][:8]
    original = shop.swarm.dump()
    shop.run(f"--cluster copy {REBUILD} --backup {backup} --start-services")
    rows = {task.machine.name: task.machine.rows("data") for task in shop.running()}
    assert rows == dict.fromkeys(["lab-node-2", "copy-node-2"], shop.written["data"])
    assert shop.swarm.dump() == original
    assert shop.machines["copy-node-2"].entry["Labels"]["disk"] == "ssd"
    copy = type(shop.store)(shop.store.root, "copy")
    assert (copy.directory / "host_vars/copy-node-2.yml").read_text() == f"folder: {copy.directory}"
    assert copy.read_identity() != shop.store.read_identity()
    assert LastBackup.read(copy) is None


def test_the_data_of_a_locked_swarm_returns_and_present_files_are_kept(shop):
    shop[1].write(CERTIFICATE.replace(".crt", ".key"), "ENCRYPTED PRIVATE KEY")
    shop.run("cluster backup")
    for machine in shop.machines.values():
        machine.leave()
    shop[2].put("data", "newer")
    with shop.at(" unpack"):
        shop.run(REBUILD, 1)
    shop.refuse("bootstrap", "is not finished")
    output = shop.run(REBUILD, 1)
    assert "but without its services, because Docker cannot" in output
    assert "renamed, if it has files" in output
    assert "newer" in shop[2].renamed_rows("data")
    shop.deploy(db=DB)
    assert shop.place("shop_db") == 2


def test_a_backup_of_servers_creates_no_machines(unformed):
    unformed.form(nodes=1, driver="static")
    unformed.run("cluster backup")
    unformed.run("down --forget --yes")
    unformed.refuse(REBUILD, "is from existing servers")


def test_a_backup_writes_no_file_outside_the_clusters_directory(lab, repository):
    lab.run("cluster backup")
    lab.run("down --yes")
    repository.fetch("latest", contents.INDEX, content := io.BytesIO())
    with zipfile.ZipFile(content, "a") as index:
        index.writestr("state/../outside", "")
    tags = [contents.BACKUP, contents.COMPLETE]
    repository.store(contents.INDEX, "lab", tags, lambda file: file.write(content.getvalue()))
    lab.refuse(REBUILD, "unexpected file", 4)
    assert not list(lab.folder.rglob("outside"))


def test_replicas_return_to_their_data_with_what_they_need_to_start(lab):
    lab[1].put("/srv/certs", "key")
    lab[1].put("/srv/cache", "page")
    lab[1].entry["Availability"] = "pause"
    web = DB | {"deploy": {"replicas": 2}}
    lab.deploy(web=web)
    lab[1].entry["Availability"] = "active"
    proxy = {
        "image": "proxy:1",
        "volumes": ["/srv/certs:/certs:ro", "/srv/cache:/cache"],
        "labels": {"provision.data": "disposable"},
        "deploy": {"placement": {"constraints": ["node.hostname==lab-node-1"]}},
    }
    lab.deploy(web=web, proxy=proxy)
    backup = lab.run("cluster backup").partition("saved backup ")[2][:8]
    line = f"--cluster copy {REBUILD} --backup {backup} --start-services"
    with lab.at("copy-node-1 POST /swarm/init"):
        lab.run(line, 1)
    first = lab.machines["copy-node-1"]
    assert (first.rows("/srv/certs"), list(first.path("/srv/cache").iterdir())) == ({"key"}, [])
    assert "now name copy-node-1" in lab.run(line)
    copies = [t.machine for t in lab.running("shop_web") if t.machine.name.startswith("copy")]
    assert {m.index: m.rows("data") for m in copies} == {n: lab[n].rows("data") for n in (2, 3)}
    assert first in [task.machine for task in lab.running("shop_proxy")]


def test_a_rebuild_names_a_job_that_keeps_its_old_host(lab):
    placement = {"constraints": ["node.hostname==lab-node-1"]}
    lab.deploy(
        migrate={"image": "job:1", "deploy": {"mode": "replicated-job", "placement": placement}}
    )
    backup = lab.run("cluster backup").partition("saved backup ")[2][:8]
    line = f"--cluster copy {REBUILD} --backup {backup} --start-services"
    output = " ".join(lab.run(line).split())
    assert "the job shop_migrate still names lab-node-1" in output
    assert lab.starts.count("shop_migrate") == 1


def test_a_rebuild_fails_for_a_service_that_ran_and_cannot_start(shop):
    only_here = {"placement": {"constraints": [f"node.id=={shop[3].node_id}"]}}
    tied = {"image": "x:1", "deploy": only_here}
    shop.deploy(db=DB, tied=tied, agent=tied | {"deploy": only_here | {"mode": "global"}})
    shop.run(shop.compose("other", never={"image": "broken:1"}) + " --detach")
    shop.run("cluster backup")
    shop.run("down --yes")
    error = shop.run(f"{REBUILD} --timeout 10", 1).partition("do not run:")[2]
    assert re.findall(r"(\w+_\w+):", error) == ["shop_agent", "shop_tied"]
    assert "shop_tied" in shop.run(REBUILD, 1).partition("do not run:")[2]
    assert shop.place("shop_db") == 2


def test_a_rebuild_names_what_was_not_saved_in_its_plan_and_in_the_end(shop, monkeypatch):
    monkeypatch.setattr("provision.data.inventory.mounts.READ_ONLY_LIMIT", -1)
    shop[2].put("/srv/films", "film")
    shop[2].start("plain", "own").mounts = [
        {"Type": "bind", "Source": "/srv/films", "ReadOnly": True}
    ]
    shop.run("cluster backup")
    shop.run("down --yes --delete-volumes")
    item = "folder /srv/films of plain on lab-node-2"
    assert shop.run(REBUILD).count(f"warning: not saved, and so not restored: {item}") == 2
    assert item in str(LastBackup.read(shop.store))


def test_a_rebuild_keeps_the_read_only_files_of_a_server(lab):
    for machine in lab.machines.values():
        machine.put("/srv/certs", "old")
    lab.deploy(web={"image": "x:1", "volumes": ["/srv/certs:/certs:ro"]})
    lab.run("cluster backup")
    for machine in lab.machines.values():
        machine.leave()
    lab[3].put("/srv/certs", "renewed")
    lab.run(REBUILD)
    assert lab[3].rows("/srv/certs") == {"old", "renewed"}


def test_only_a_copy_loses_the_settings_that_lead_to_the_original(unformed):
    lab, file = unformed, "group_vars/all/own.yml"
    settings = """
        ansible_host: the-original
        swarm_advertise_address: the-original
        consul_extra_config: {retry_join: [the-original], log_level: !unsafe debug}
        own_hcl: 'retry_join = ["the-original"]'
    """
    lab.form(nodes=1)
    lab.store.write_file(lab.store.directory / file, settings)
    backup = lab.run("cluster backup").partition("saved backup ")[2][:8]
    lab.run("down --yes")
    output = lab.run(f"--cluster copy {REBUILD} --backup {backup}")
    assert "does not use ansible_host, retry_join, swarm_advertise_address" in output
    copied = (lab.store.directory.with_name("copy") / file).read_text()
    assert "the-original" not in copied and "log_level: !unsafe" in copied
    lab.run(REBUILD)
    assert (lab.store.directory / file).read_text() == settings

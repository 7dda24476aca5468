"""Backups, restores and replacements with unusual services and data, with the real restic."""

import copy
import io
import json
import shutil
import zipfile
from pathlib import Path
from types import SimpleNamespace

import pytest

from provision.data import contents
from provision.inventory.vault import Vault
from tests.simulator import engine
from tests.simulator.lab import DB
from tests.unit.safeguards import test_dumps
from tests.unit.safeguards.test_dumps import saved_dumps, with_dump

container = test_dumps.container
pytestmark = pytest.mark.usefixtures("repository")


def test_a_dump_has_a_pipeline_that_stops_reading_early(lab, repository, container):
    lab.deploy(db=DB | with_dump("yes row | head -n 2\necho end"))
    assert "stops reading early" in lab.run("cluster backup")
    assert saved_dumps(lab, repository) == {"shop_db.dump": b"row\nrow\nend\n"}


def test_a_backup_fails_if_a_service_with_a_dump_is_scaled_to_zero(lab, container):
    lab.deploy(db=DB, tool=with_dump("echo rows") | {"deploy": {"replicas": 0}})
    assert "dump shop_tool: no task runs" in lab.run("cluster backup", 1)


def test_a_rebuild_fails_until_a_slow_service_runs(shop, monkeypatch):
    shop.run("cluster backup")
    shop.run("down --yes")
    answer, is_crashing = engine.answer, False

    def still_starting(machine, method, path, *request):
        rows = copy.deepcopy(answer(machine, method, path, *request))
        for task in rows if path == ["tasks"] else ():
            if task["Status"]["State"] == "running":
                task["Status"]["State"] = "starting"
                task["ID"] += str(shop.now) if is_crashing else ""
        return rows

    monkeypatch.setattr(engine, "answer", still_starting)
    assert "shop_db" in shop.run("cluster restore --yes --timeout 10", 1).partition("not run:")[2]
    is_crashing = True
    assert "shop_db" in shop.run("cluster restore --yes", 1).partition("not run:")[2]
    is_crashing = False
    assert "shop_db: it is still starting" in shop.run("cluster restore --yes", 1)
    monkeypatch.setattr(engine, "answer", answer)
    shop.run("cluster restore --yes")


def test_a_rebuild_of_a_backup_of_format_1_has_a_service_that_never_ran(shop, repository):
    shop.run(shop.compose("other", never={"image": "broken:1"}) + " --detach")
    shop.run("cluster backup")
    backup, content = contents.Backup.open(repository, shop.store, None), io.BytesIO()
    manifest = {key: backup.manifest[key] for key in ("directory", "swarm", "labels", "missing")}
    keys = ("kind", "name", "node", "snapshot", "paths", "labels", "services")
    parts = [{key: part[key] for key in keys} for part in backup.manifest["parts"]]
    with zipfile.ZipFile(content, "w") as index:
        index.writestr(contents.MANIFEST, json.dumps(manifest | {"format": 1, "parts": parts}))
        for name in set(backup.index.namelist()) - {contents.MANIFEST}:
            index.writestr(name, backup.index.read(name))
    tags = [contents.BACKUP, contents.COMPLETE]
    repository.store(contents.INDEX, "lab", tags, lambda file: file.write(content.getvalue()))
    shop.run("down --yes")
    output = shop.run("cluster restore --yes", 1)
    assert "it may not have run at the backup" in output.partition("other_never:")[2]
    assert "0.5.0 did not save it" in output
    assert shop.place("shop_db") == 2


def test_a_copy_of_a_cluster_keeps_its_encrypted_variables(unformed, monkeypatch):
    lab, vault = unformed, Vault({"default": "open sesame"})
    Path("vault-password").write_text("open sesame")
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", "vault-password")
    lab.form(nodes=1)
    texts = {"plain": "token: one\n", "linked": "key: two\nansible_host: the-original\n"}
    for name, text in texts.items():
        lab.store.write_file(
            lab.store.directory / f"group_vars/all/{name}.yml", vault.encrypt(text)
        )
    backup = lab.run("cluster backup").partition("saved backup ")[2][:8]
    lab.run(f"--cluster copy cluster restore --yes --backup {backup}")
    folder = lab.store.directory.with_name("copy") / "group_vars/all"
    copied = [vault.decrypt((folder / f"{name}.yml").read_text()) for name in texts]
    assert copied == ["token: one\n", "key: two\n"]


def test_a_volume_is_restored_although_other_nodes_have_one_of_its_name(shop):
    agent = DB | {"volumes": ["logs:/logs"], "deploy": {"mode": "global"}}
    shop[3].put("data", "stray")
    shop.deploy(db=DB, agent=agent)
    shop.run("cluster backup --keep-daily 7")
    rows = shop[2].rows("data")
    shop.write()
    shop.run("cluster restore --volume data --yes")
    assert (shop[2].rows("data"), shop[3].rows("data")) == (rows, {"stray"})


def test_a_node_is_replaced_without_a_large_folder_whose_loss_is_approved(shop, monkeypatch):
    shop[2].write("srv/mirror/packages", "x" * (4 << 20))
    shop[2].put("/srv/settings", "row")
    mounts = [{"Type": "bind", "Source": path} for path in ("/srv/mirror", "/srv/settings")]
    shop[2].start("mirror", "own").mounts = mounts
    monkeypatch.setattr(shutil, "disk_usage", lambda path: SimpleNamespace(free=66 << 20))
    shop.refuse("node replace 2 --yes", "needs 69 MiB")
    output = shop.run("node replace 2 --yes --delete-volumes")
    assert "warning: folder /srv/mirror on lab-node-2 is deleted" in output
    assert shop.place("shop_db") == 2
    assert "row" in shop[2].rows("/srv/settings")

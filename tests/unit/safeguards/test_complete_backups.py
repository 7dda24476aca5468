"""A backup that succeeds has all written data and exposes no secret. A restore checks it first."""

import io
import json
import tarfile
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest

from provision.agent.cluster import disk_notes
from provision.cluster.nodes.data.last_backup import LastBackup
from provision.inventory.vault import Vault
from tests.simulator.lab import DB
from tests.simulator.machines import CERTIFICATE
from tests.simulator.swarm import Swarm

pytestmark = pytest.mark.usefixtures("repository")

REBUILD = "cluster restore --yes"
NFS = {"driver_opts": {"type": "nfs", "device": ":/export"}}


def backups(lab):
    return json.loads(lab.run("cluster backups --json"))


def consul_snapshot():
    """Return an archive that the simulated Consul accepts, which knows it by its first word."""
    meta = {"ID": "1-1-1", "Configuration": {"Servers": []}}
    files = {"snapshot": b"", "meta.json": json.dumps(meta).encode(), "state.bin": b"tokens"}
    with tarfile.open(fileobj=(archive := io.BytesIO()), mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
    return archive.getvalue()


def test_the_volume_of_a_standalone_container_is_saved_and_restored(lab):
    ledger = lab[1].start("ledger", "ledger_rows")
    lab.write()
    rows = lab[1].rows("ledger_rows")
    assert rows and "not saved" not in lab.run("cluster backup --keep-daily 7 --yes")
    assert [row["is_complete"] for row in backups(lab)] == [True]
    ledger.stop()
    assert lab[1].rows("ledger_rows") > rows
    lab.run("cluster restore --volume ledger_rows --check")
    lab.run("cluster restore --volume ledger_rows --yes")
    assert lab[1].rows("ledger_rows") == rows

    lab.run("down --yes --delete-volumes")
    lab.run(REBUILD)
    assert lab[1].rows("ledger_rows") == rows


def test_a_rebuild_leaves_a_container_that_still_runs_with_its_newer_files(lab):
    ledger = lab[2].start("ledger", "ledger_rows")
    lab.write()
    lab.run("cluster backup")
    lab.write()
    for machine in lab.machines.values():
        machine.leave()
    assert "lab-node-2 keeps its own ledger_rows" in lab.run(REBUILD)
    assert (lab[2].rows("ledger_rows"), ledger.stops) == (lab.written["ledger_rows"], 0)


def test_a_restore_fails_if_its_service_does_not_start_with_the_data(shop, monkeypatch):
    shop.run("cluster backup")
    rows = shop[2].rows("data")
    monkeypatch.setattr(Swarm, "_free", lambda *_: [])
    assert "shop_db does not run with it" in shop.run("cluster restore --service shop_db --yes", 1)
    assert shop[2].rows("data") == rows


def test_a_rebuild_fails_if_a_replica_may_lack_the_files_of_its_slot(lab, monkeypatch):
    lab.deploy(web={"image": "web:1"})
    lab.run("cluster backup")
    lab.run("down --yes")
    monkeypatch.setattr("provision.data.steps.waiting.swapped_replicas", lambda _, names: names)
    assert "error: shop_web" in lab.run(REBUILD, 1)


def test_ordinary_mounts_need_no_label(lab):
    lab[1].start("buildx_buildkit_builder0", "buildx_buildkit_builder0_state")
    lab[1].put("/srv/settings", "file")
    mounts = ["/var/run/docker.sock:/var/run/docker.sock", "/:/host:ro", "/tmp"]
    lab[1].put("/var/run/docker.sock", "file")
    on_manager = {"placement": {"constraints": ["node.role==manager"]}}
    agent = {"image": "x:1", "volumes": [*mounts, "/srv/settings:/etc/agent:ro"]}
    lab.deploy(agent=agent | {"deploy": on_manager | {"mode": "global"}})
    output = lab.run("cluster backup")
    assert "saving /srv/settings" in output and "buildx" not in output


def test_the_volume_of_an_image_is_saved_and_comes_back_in_its_service(lab):
    lab.push("db:1", "postgres /var/lib/rows")
    lab.create_service("db")
    (task,) = lab.running("db")
    rows = {file.name for file in task.folder("/var/lib/rows").iterdir()}
    lab.run("cluster backup")
    lab.write()
    lab.run("cluster restore --service db --yes")
    (task,) = lab.running("db")
    assert rows and {file.name for file in task.folder("/var/lib/rows").iterdir()} == rows


def test_anonymous_volumes_of_several_tasks_fail_a_backup_and_survive_an_unmeant_restore(lab):
    web = DB | {"deploy": {"mode": "global"}, "volumes": ["data:/data", "/sessions"]}
    lab.deploy(web=web)
    assert "give it a name in `volumes`" in lab.run("cluster backup", 1).partition("lacks:")[2]
    lab.refuse("cluster restore --service shop_web --yes", "--delete-volumes")
    lab.run("cluster restore --service shop_web --yes --delete-volumes")


def test_a_file_server_fails_the_backup_until_its_volume_is_labeled(shop):
    def deploy(**labels):
        volumes = {"data": {"name": "data"}, "nas": NFS | {"name": "nas", "labels": labels}}
        shop.deploy(top={"volumes": volumes}, db=DB | {"volumes": ["data:/data", "nas:/nas"]})

    shop.run("cluster backup")
    deploy()
    rows = shop[2].rows("data")
    error = shop.run("cluster backup --keep-last 1", 1).partition("lacks:")[2]
    assert "volume nas of shop_db" in error and "`provision.data: shared`" in error
    assert [row["is_complete"] for row in backups(shop)] == [True, False]
    shop.write()
    shop.run("cluster restore --service shop_db --yes")  # No earlier backup has more of it.
    assert shop[2].rows("data") == rows
    deploy(**{"provision.data": "shared"})
    shop.run("cluster backup")


def test_autolock_makes_a_backup_incomplete_but_its_data_returns(shop):
    shop.run("swarm autolock on")
    shop[1].write(CERTIFICATE.replace(".crt", ".key"), "ENCRYPTED PRIVATE KEY")
    assert "swarm autolock off" in " ".join(shop.run("swarm backup file", 2).split())
    assert not Path("file").exists()
    assert "with autolock" in shop.run("cluster backup", 1).partition("lacks:")[2]
    assert LastBackup.read(shop.store) is None
    shop.run("down --yes")
    assert "without its services" in shop.run(REBUILD, 1)
    shop.deploy(db=DB)
    assert shop.place("shop_db") == 2


def test_a_copy_starts_no_service_until_it_is_deployed(shop):
    shop.run("cluster backup")
    output = shop.run(f"--cluster copy {REBUILD} --backup {backups(shop)[0]['id']}")
    assert "only with --start-services" in output
    assert shop.starts == ["shop_db"]
    assert shop.machines["copy-node-1"].swarm.id != shop.swarm.id
    shop.run(f"--cluster copy {shop.compose(db=DB)}")
    rows = {task.machine.name: task.machine.rows("data") for task in shop.running()}
    assert rows == dict.fromkeys(["lab-node-2", "copy-node-2"], shop.written["data"])


def test_a_rebuild_reads_the_whole_backup_before_it_changes_a_machine(shop, repository):
    shop.push("web:1", "built here")
    shop.deploy(db=DB, web={"image": "web:1"})
    shop.run("cluster backup")
    for machine in shop.machines.values():
        machine.leave()
    last_part = repository.snapshots("provision-part")[-1]
    Path(repository.location, "snapshots", last_part["id"]).unlink()
    shop.refuse(REBUILD, "is damaged or cannot be read", 1)
    shop.run("bootstrap")  # No rebuild has begun.


@pytest.mark.parametrize(
    ("program", "option"), [("swarm", "--vault-password-file"), ("consul", "--password-file")]
)
def test_a_file_with_secrets_needs_a_password(unformed, monkeypatch, program, option):
    lab = unformed
    lab.form(nodes=1, consul=True)
    lab.consul = saved = consul_snapshot()
    monkeypatch.delenv("PROVISION_PASSPHRASE")
    lab.refuse(f"{program} backup file", f"use {option} FILE")
    assert not Path("file").exists()
    Path("password").write_text("open sesame")
    lab.run(f"{program} backup file {option} password")
    Path("plain").write_bytes(Vault({"a": "open sesame"}).decrypt_bytes(Path("file").read_bytes()))

    lab.refuse(f"{program} restore file --yes", f"use {option} FILE", 4)
    for arguments in (f"file {option} password", "plain"):  # Earlier releases wrote plain files.
        swarm = lab.swarm.id
        if program == "swarm":
            lab[1].leave()
        else:
            lab.consul = b"snapshot of later writes"
        lab.run(f"{program} restore {arguments} --yes")
        assert (lab.swarm.id, lab.consul) == (swarm, saved)


@pytest.mark.parametrize("command", ["cluster backup", "cluster home shop_db --move --node 1"])
def test_a_later_record_of_a_disk_is_not_taken_for_a_silent_node(shop, command):
    (shop[2].path("data").parent / disk_notes.NOTE).write_text('{"format": 2}')
    shop.refuse(command, "a later version of provision", 4)


def test_an_expired_backup_of_the_swarm_changes_no_node(lab, monkeypatch):
    lab.run("swarm backup file")
    for machine in lab.machines.values():
        machine.leave()
    later = datetime.now(UTC) + timedelta(days=36500)
    clock = SimpleNamespace(now=lambda zone: later, fromisoformat=datetime.fromisoformat)
    monkeypatch.setattr("provision.cluster.swarm.backup.datetime", clock)
    lab.refuse("swarm restore file --yes", "has expired")

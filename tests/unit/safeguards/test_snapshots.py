"""A snapshot is whole or absent, and a restore discards data only if it can bring the old back."""

import json
import shutil
from pathlib import Path

import pytest

from provision.cluster import snapshot_files
from provision.cluster.commands import snapshot
from provision.cluster.credentials.grants import Grants
from provision.machines.driver import Capabilities
from tests.simulator.rehearsals import PLAIN, rehearse


@pytest.fixture
def saved(unformed):
    lab = rehearse(unformed, PLAIN)
    lab.machines["lab-db"].write("row", "old")
    lab.run("snapshot save first")
    lab.machines["lab-db"].write("row", "new")
    return lab


def folders(lab):
    return sorted(path.name for path in (lab.store.directory / "snapshots").iterdir())


def test_a_restore_asks_and_brings_back_disks_machines_and_secrets(saved):
    secrets = saved.store.read_secrets()
    saved.store.write_secrets({**secrets, "consul_gossip_key": "rotated"})
    saved.run("machine rm --force lab-proxy")
    saved.refuse("snapshot restore first", "needs confirmation")
    assert "will be replaced: machine lab-db" in saved.run("snapshot restore first --yes")
    assert saved.machines["lab-db"].read("row") == "old"
    assert "lab-proxy" in saved.machines
    assert saved.store.read_secrets() == secrets


def test_a_restore_keeps_the_present_grants(saved, monkeypatch):
    grants, applied = Grants(saved.store), []
    grants.add("ann")
    saved.store.write_file(saved.store.directory / "tls/other.pem", "old")
    saved.run("snapshot save second")
    grants.forget(grants.find("ann"))
    grants.add("bob")
    authorities = grants.authorities()
    saved.store.write_file(saved.store.directory / "tls/other.pem", "new")
    monkeypatch.setattr(snapshot, "apply_present_grants", lambda *args: applied.append(args[2]))
    saved.run("snapshot restore second --yes")
    assert [grant.name for grant in grants.all()] == ["bob"]
    assert grants.authorities() == authorities
    assert (saved.store.directory / "tls/other.pem").read_text() == "old"
    assert applied == [snapshot_files.read(saved.store, "second").directory]


def test_a_cluster_with_existing_servers_is_refused(unformed):
    unformed.form(driver="static")
    unformed.refuse("snapshot save first", "it has existing servers")


def test_a_restore_is_refused_once_the_cluster_has_existing_servers(saved, monkeypatch):
    monkeypatch.setattr("provision.cluster.servers.names", lambda cluster: ["lab-db"])
    saved.refuse("snapshot restore first --yes", "it has existing servers")


def test_a_cluster_that_lacks_a_machine_is_not_saved(saved):
    del saved.machines["lab-proxy"]
    saved.refuse("snapshot save second", "do not exist: lab-proxy")


def test_a_name_is_replaced_only_on_request_and_cannot_leave_its_folder(saved):
    saved.refuse("snapshot save first", "--force")
    for command in ("save", "restore", "rm"):
        saved.refuse(f"snapshot {command} ../vagrant", "not a valid name")
    saved.run("snapshot save first --force")
    saved.run("snapshot restore first --yes")
    assert saved.machines["lab-db"].read("row") == "new"
    assert folders(saved) == ["first"]


def test_a_failed_save_leaves_nothing_and_keeps_the_earlier_snapshot(saved):
    with saved.at("save lab-proxy"):
        saved.run("snapshot save first --force", 1)
    assert folders(saved) == ["first"]
    saved.run("snapshot restore first --yes")
    assert saved.machines["lab-db"].read("row") == "old"


def test_a_snapshot_that_has_lost_a_disk_destroys_nothing(saved):
    shutil.rmtree(snapshot_files.read(saved.store, "first").disks.folder / "lab-proxy")
    saved.refuse("snapshot restore first --yes", "is lost", 1)
    assert saved.machines["lab-db"].read("row") == "new"


@pytest.mark.parametrize(
    ("file", "edit", "message"),
    [
        ("state.json", None, "is damaged"),
        ("id_ed25519", None, "is damaged"),
        ("state.json", lambda text: text[:40], "is damaged"),
        ("state.json", lambda text: text.replace("lab-proxy", "lab-other"), "no machine lab-proxy"),
        ("state.json", lambda text: json.dumps(json.loads(text) | {"declaration": {}}), "damaged"),
        ("state.json", lambda text: json.dumps(json.loads(text) | {"version": 99}), "a later"),
    ],
)
def test_a_snapshot_with_unusable_files_destroys_nothing(saved, file, edit, message):
    path = snapshot_files.read(saved.store, "first").folder / "cluster" / file
    if edit:
        path.write_text(edit(path.read_text()))
    else:
        path.unlink()
    saved.refuse("snapshot restore first --yes", message, 4)
    assert saved.machines["lab-db"].read("row") == "new"
    saved.run("up")


@pytest.mark.parametrize("event", ["destroy lab-proxy", "create lab-db"])
def test_an_interrupted_restore_blocks_other_changes_until_it_is_repeated(saved, event):
    with saved.at(event):
        saved.run("snapshot restore first --yes", 1)
    for command in ("up", "start", "snapshot rm first", "snapshot save second"):
        saved.refuse(command, "provision --cluster lab snapshot restore first")
    saved.run("snapshot restore first --yes")
    assert saved.machines["lab-db"].read("row") == "old"
    saved.run("up")


def test_down_names_and_removes_the_snapshots(saved):
    assert "will be deleted: snapshot first" in saved.run("down --check")
    assert "removed snapshot first" in saved.run("down --yes")
    assert saved.seen("remove saved disks")


def test_the_last_machine_does_not_take_the_snapshots_along(saved):
    saved.run("machine rm --force lab-proxy")
    saved.refuse("machine rm --force lab-db", "snapshot first")


def test_format_1_opens_and_a_later_one_is_refused(saved):
    file = saved.store.directory / "snapshots/first/snapshot.json"
    record = {"format": 1, "id": "0a1b", "created": "2027-01-05T04:00:00+00:00"}
    record |= {"version": "0.8.0", "machines": ["lab-db", "lab-proxy"]}
    assert json.loads(file.read_text()).keys() == record.keys()
    file.write_text(json.dumps(record))
    assert json.loads(saved.run("snapshot ls --json"))[0]["created"] == record["created"]
    file.write_text(json.dumps(record | {"format": 2}))
    saved.refuse("snapshot restore first --yes", "a later version", 4)


@pytest.mark.parametrize("shares_kernel", [False, True])
def test_commands_follow_the_capabilities_of_another_packages_driver(
    unformed, third_driver, shares_kernel
):
    lab = unformed
    if shares_kernel:
        third_driver.capabilities = Capabilities(shares_kernel=True)
    Path("hosts.ini").write_text(PLAIN)
    Path("site.yml").write_text(
        "- {hosts: all, gather_facts: false, tasks: [fail: {msg: Device /dev/sdb not found}]}"
    )
    lab.run("up hosts.ini --rehearse --driver third --no-consul")
    assert lab.store.read().driver == "third"

    _, verdict = lab.attempt("rehearse site.yml -i hosts.ini --on lab --no-tests")
    assert "/dev/sdb not found" in verdict
    assert ("a container has no disks" in verdict) == shares_kernel

    lab.events.clear()
    lab.run("snapshot save first")
    assert bool(lab.seen(r"\bsync\b")) != shares_kernel
    lab.run("snapshot restore first --yes")
    lab.run("snapshot rm first --yes")

    lab.refuse("down --forget --yes", "no other workspace manages")
    lab.run("down --yes")
    assert not lab.machines

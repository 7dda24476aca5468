"""Data that was there and is gone fails `status`, and no backup takes the place of its last one."""

import os
import shutil
from datetime import UTC, datetime, timedelta

import pytest

from provision.agent.cluster import disk_notes
from provision.cluster.cluster import Cluster
from provision.data import restic
from provision.data.steps import saving
from provision.transport.pool import SessionPool
from provision.verify.checks import services
from tests.simulator.lab import DB
from tests.unit.safeguards.test_backups import RESTORE, back_up, listed

pytestmark = pytest.mark.usefixtures("repository")

ROWS = "/mnt/disk/rows"
ON_DISK = DB | {"volumes": [f"{ROWS}:/data"]}


def findings(lab):
    """Return what the check of data in `status` finds."""
    with SessionPool() as sessions:
        view = Cluster.open(lab.store.root, "lab").view(sessions)
        return [f"{finding} {finding.advice}" for finding in services.data.find(view)]


def mount(machine):
    shutil.rmtree(machine.path("/mnt/disk"), ignore_errors=True)
    machine.path("/unplugged/rows").mkdir(parents=True, exist_ok=True)
    machine.path("/mnt").mkdir(exist_ok=True)
    machine.path("/unplugged").rename(machine.path("/mnt/disk"))
    machine.write("proc/mounts", f"disk / ext4\nsecond {machine.path('/mnt/disk')} ext4\n")


def unmount(machine, *, has_other_files=True):
    machine.path("/mnt/disk").rename(machine.path("/unplugged"))
    machine.write("proc/mounts", "disk / ext4\n")
    if has_other_files:
        machine.put(ROWS, "of a new database")


@pytest.fixture
def node(unformed):
    """Return the only node, on whose second disk the service shop_db has its rows."""
    unformed.form(nodes=1)
    mount(unformed[1])
    unformed.deploy(db=ON_DISK)
    return unformed[1]


@pytest.mark.parametrize("has_other_files", [True, False])
def test_a_disk_that_is_not_mounted_fails_status_and_backups(node, has_other_files):
    lab = node.lab
    good, _ = back_up(lab)
    unmount(node, has_other_files=has_other_files)
    (finding,) = findings(lab)
    assert "its disk is not mounted on" in finding and "mount that disk" in finding
    assert "stop the service if it runs without that disk" in finding
    for _ in range(2):
        assert "its disk is not mounted on" in lab.run("cluster backup --keep-last 1", 1)
    assert [name for name, is_complete in listed(lab).items() if is_complete] == [good]
    mount(node)
    assert not findings(lab)
    assert [back_up(lab, "--keep-last 1")[0]] == list(listed(lab))


@pytest.mark.parametrize(
    "way_out", ["cluster home shop_db --node 1", "cluster home shop_db --empty --yes", RESTORE]
)
def test_each_way_out_accepts_the_present_disk(node, way_out):
    back_up(node.lab)
    unmount(node)
    node.lab.run(way_out)
    assert not findings(node.lab)
    node.lab.run("cluster backup")


def test_the_files_below_a_missing_disk_are_not_moved_as_the_data(lab):
    mount(lab[2])
    lab[2].put(ROWS, "first")
    lab.written[ROWS].add("first")
    lab.deploy(db=ON_DISK)
    unmount(lab[2])
    lab.refuse("cluster home shop_db --move --node 3", "no longer has it")


def test_a_backup_notes_the_disks_of_earlier_homes_and_of_services_without_one(node):
    lab = node.lab
    lab.run("deploy rm shop --yes")
    lab.deploy(db=ON_DISK | {"deploy": {"mode": "global"}}, stack="logs")
    shutil.rmtree(node.root / "marks")
    back_up(lab)
    unmount(node)
    output = lab.run("cluster backup --keep-last 1", 1)
    assert "its disk is not mounted on" in output


def test_the_last_backup_of_a_removed_service_stays_while_its_disk_is_missing(node):
    lab = node.lab
    last, _ = back_up(lab)
    lab.run("deploy rm shop --yes")
    unmount(node, has_other_files=False)
    assert [last, back_up(lab, "--keep-last 1")[0]] == list(listed(lab))


def test_a_disk_that_vanishes_after_the_plan_fails_the_copy(node):
    with node.lab.at(" pack ", lambda: unmount(node)):
        assert "is not mounted on" in node.lab.run("cluster backup", 1)


@pytest.mark.parametrize("was_copied", [True, False])
def test_another_disk_counts_only_with_the_earlier_files(node, monkeypatch, was_copied):
    monkeypatch.setattr(disk_notes, "_uuid", lambda path: "old")
    back_up(node.lab)
    monkeypatch.setattr(disk_notes, "_uuid", lambda path: "new")
    moment = datetime.now(UTC).timestamp() + (-60 if was_copied else 60)
    for file in node.path(ROWS).iterdir():
        os.utime(file, (moment, moment))
    assert bool(findings(node.lab)) != was_copied


def test_data_may_move_from_the_system_disk_to_a_new_one(unformed):
    unformed.form(nodes=1)
    unformed[1].path(ROWS).mkdir(parents=True)
    unformed.deploy(db=ON_DISK)
    unformed[1].path("/mnt/disk").rename(unformed[1].path("/unplugged"))
    mount(unformed[1])
    assert not findings(unformed)


def test_empty_copies_never_replace_the_last_backup_with_files(shop):
    last, rows = back_up(shop)
    for row in rows:
        (shop[2].path("data") / row).unlink()
    for _ in range(2):
        assert f"kept backup {last}" in shop.run("cluster backup --keep-last 1")
    assert len(listed(shop)) == 2
    assert [back_up(shop, "--keep-last 1")[0]] == list(listed(shop))


def back_up_a_month_ahead(lab, monkeypatch):
    ahead = datetime.now(UTC) + timedelta(days=30)
    run = restic.Repository._run

    def run_later(repository, arguments, *rest):
        if arguments[0] == "backup":
            arguments = [
                word.replace(f"{datetime.now(UTC):%F}T", f"{ahead:%F}T") for word in arguments
            ]
            arguments += ["--time", f"{ahead.astimezone():%F %T}"]
        return run(repository, arguments, *rest)

    with monkeypatch.context() as patch:
        patch.setattr(restic.Repository, "_run", run_later)
        return back_up(lab)[0]


def test_a_backup_from_the_future_is_neither_the_latest_nor_takes_a_place(shop, monkeypatch):
    future = back_up_a_month_ahead(shop, monkeypatch)
    names = [back_up(shop, "--keep-last 2")[0] for _ in range(3)]
    assert list(listed(shop)) == [future, *names[1:]]
    rows = set(shop.written["data"])
    assert "in the future" not in shop.run(RESTORE)
    assert shop[2].rows("data") >= rows


def test_a_restore_names_the_rival_of_a_backup_whose_order_is_unknown(shop, monkeypatch):
    back_up_a_month_ahead(shop, monkeypatch)
    monkeypatch.setattr(saving, "tags_to_follow", lambda earlier: [])
    newest, _ = back_up(shop)
    assert f"`--backup {newest}` may be newer" in shop.run(f"{RESTORE} --check")

"""Back up a running cluster, and restore single volumes and services.

The tests share one cluster and depend on their order.
"""

import json
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from provision.cluster.executor.lock import EXPIRY
from tests import database
from tests.integration.cluster.data.shop import VOLUMES, notes
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.usefixtures("stacks"),
    pytest.mark.timeout(1200),
]


def test_backups_restart_nothing_even_if_they_are_killed(shop, customer):
    tasks = shop.task("shop_db"), shop.task("notes_app")
    shop.kill(
        "cluster backup",
        lambda: shop.on(2, "flock -n /run/provision-volumes.lock true || echo copying"),
    )
    assert json.loads(shop("cluster backups --json")) == []
    shop("cluster backup")
    shop("cluster backup --keep-last 1")
    assert len(json.loads(shop("cluster backups --json"))) == 1
    dump = ["restic", "dump", "--path", "/notes_app.dump", "latest", "notes_app.dump"]
    assert subprocess.check_output(dump) == b"1\n"
    assert "last backup: 0 minutes ago" in shop("status", expect=None)
    customer.check()
    assert (shop.task("shop_db"), shop.task("notes_app")) == tasks


def test_a_deployment_waits_for_a_dump_that_outlasts_an_unrenewed_lock(shop):
    dump = {"provision.dump": f"touch /text/begun; sleep {EXPIRY + 15:g}; echo rows"}
    document = notes("text:/text", labels=dump, placement={"constraints": ["node.role==manager"]})
    shop.deploy("slow", document)
    with ThreadPoolExecutor() as pool:
        backup = pool.submit(shop, "cluster backup")
        eventually(lambda: shop.on(1, f"ls {VOLUMES}/slow_text/_data"), "the dump", timeout=180)
        assert "cluster backup` (process" in shop("deploy rm slow --yes")
        backup.result()
    assert "provision-lock" not in shop.on(1, "docker config ls")
    shop.on(
        1, "docker ps -aq -f volume=slow_text | xargs -r docker rm -f; docker volume rm slow_text"
    )
    shop("cluster backup --keep-last 1")


def test_a_stuck_dump_ends_in_its_container_after_a_timeout_and_after_a_kill(shop):
    def sleepers():
        return shop.on(1, "grep -las '^sleep.987[6]' /proc/[0-9]*/cmdline", check=False).split()

    dump = {"provision.dump": "echo header; (trap '' TERM; sleep 9876) & sleep 9876 | cat"}
    document = notes("text:/text", labels=dump, placement={"constraints": ["node.role==manager"]})
    shop.deploy("stuck", document)
    shop("cluster backup --dump-timeout 3", expect=1)
    assert not sleepers()
    newest = json.loads(shop("cluster backups --json"))[-1]["id"]
    items = json.loads(shop(f"cluster backups --backup {newest} --json"))
    assert [item["name"] for item in items if item["result"] == "missing"] == ["stuck_app"]
    shop.kill("cluster backup", sleepers)
    eventually(lambda: not sleepers(), "the end of the dump", timeout=60)
    shop("deploy rm stuck --yes")
    shop.on(
        1, "docker ps -aq -f volume=stuck_text | xargs -r docker rm -f; docker volume rm stuck_text"
    )
    shop("cluster backup --keep-last 1")


def test_one_volume_is_restored_and_its_present_files_are_kept(shop):
    shop.on(1, f"echo new | tee {VOLUMES}/notes_text/_data/file '/srv/my notes/file'")
    shop("cluster restore --volume notes_text --yes")
    assert shop.on(1, f"cat {VOLUMES}/notes_text/_data/file '/srv/my notes/file'") == "1\nnew\n"
    assert shop.on(1, f"cat {VOLUMES}/notes_text/_data.provision-before-*/file") == "new\n"


def test_every_reader_sees_restored_and_moved_files(shop, customer):
    def seen(number):
        each = "xargs -I ID docker exec ID cat /text/file"
        return shop.on(number, f"docker ps -q -f volume=site_text | {each}", check=False).split()

    def write(number, text):
        shop.on(number, f"echo {text} > {VOLUMES}/site_text/_data/file")

    def reader(**deploy):
        order = {"order": "start-first"}
        return notes("text:/text:ro", update_config=order, **deploy)["services"]["app"]

    document = notes("text:/text")
    document["services"]["proxy"] = reader(mode="global")
    document["services"]["web"] = reader(replicas=2, placement={"max_replicas_per_node": 1})
    shop("cluster home site_app --node 2")
    shop.deploy("site", document)
    for number in (1, 2):
        run = "docker run -d --stop-timeout 1 --name plain -v site_text:/text:ro"
        shop.on(number, f"{run} {database.IMAGE} sleep 1d")
    write(2, "saved")
    shop("cluster backup")
    write(2, "wrong")
    shop("cluster restore --service site_app --yes")
    assert seen(2) == ["saved"] * 4
    assert "nothing to change" in shop.deploy("site", document)

    error = shop("cluster home site_app --move", expect=2)
    assert "container plain, service site_proxy, service site_web" in error
    shop.on(2, "docker rm -f plain")
    shop("node drain 2 --no-wait")
    shop("cluster home site_app --move")
    write(1, "later")
    assert (seen(1), seen(2)) == (["later"] * 4, [])

    shop("deploy rm --yes site")
    shop("node activate 2")
    for number in (1, 2):
        remove = "docker ps -aq -f volume=site_text | xargs -r docker rm -f"
        shop.on(number, f"{remove}; docker volume rm site_text")
    assert customer.check() == shop.node(2)


def test_a_damaged_backup_or_a_running_cluster_is_refused_unharmed(shop, customer):
    task = shop.task("shop_db")
    assert "is in a swarm" in shop("cluster restore --yes", expect=2)
    damaged = shutil.copytree(shop.folder / "backups", shop.folder / "damaged")
    for pack in damaged.glob("data/*/*"):
        if pack.stat().st_size > 1 << 20:
            pack.chmod(0o600)
            pack.write_bytes(bytes(pack.stat().st_size))
    assert "is damaged" in shop("cluster restore --service shop_db --yes -r damaged", expect=1)
    customer.check()
    assert shop.task("shop_db") == task

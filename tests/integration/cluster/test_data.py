"""A PostgreSQL without constraints has every acknowledged row, or is down for a named reason."""

from __future__ import annotations

import json
import shlex
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from provision.cluster.executor.lock import EXPIRY
from provision.machines.docker.node import volume_names
from tests import database
from tests.data_keepers import writer_node
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import SMALL, command_line
from tests.integration.cluster.networks.lab import network_lab
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1200),
]

VOLUMES = "/var/lib/docker/volumes"


class Shop(CommandLine):
    def __call__(self, line, *more, **options):
        result = self.run(*line.replace("@", f"{self.cluster}-node-").split(), *more, **options)
        return result.stdout + result.stderr

    def deploy(self, name, document, *options, **expectations):
        (self.folder / f"{name}.yml").write_text(json.dumps(document))
        return self(f"deploy stack -c {name}.yml {name}", *options, **expectations)

    def task(self, service):
        return self.on(1, f"docker service ps -q -f desired-state=running {service}")

    def wait_for_finding(self, text):
        return eventually(
            lambda: self("status", expect=None),
            text,
            accept=lambda out: text in out,
            timeout=120,
            interval=2,
        )

    def kill(self, line, condition):
        words = [sys.executable, "-m", "provision", "--cluster", self.cluster, *line.split()]
        with subprocess.Popen(words, cwd=self.folder, stdin=subprocess.DEVNULL) as process:
            try:
                eventually(
                    lambda: process.poll() is not None or condition(),
                    line,
                    timeout=600,
                    interval=0.05,
                )
                assert process.poll() is None
            finally:
                process.kill()


def docker(*arguments):
    subprocess.run(["docker", *arguments], check=True, capture_output=True)


def notes(*volumes, **deploy):
    service = {
        "image": database.IMAGE,
        "command": "sleep 1d",
        "stop_grace_period": "1s",
        "volumes": volumes,
    }
    return {
        "services": {"app": service | {"deploy": {"endpoint_mode": "dnsrr", **deploy}}},
        "volumes": {"text": {}},
    }


NOTES = notes("text:/text", "/srv/my notes:/notes", labels={"provision.dump": "cat /text/file"})


@pytest.fixture(scope="module")
def shop(tmp_path_factory):
    folder = tmp_path_factory.mktemp("shop")
    shop = Shop(folder, command_line(folder).cluster)
    with pytest.MonkeyPatch.context() as environment:
        environment.setenv("RESTIC_REPOSITORY", str(folder / "backups"))
        environment.setenv("RESTIC_CACHE_DIR", str(folder / "cache"))
        environment.setenv("RESTIC_PASSWORD", "only for this scenario")
        try:
            shop("up --nodes 2", *SMALL)
            shop("bootstrap")
            shop.on(1, database.BUILD_IMAGE, timeout=600)
            shop("image push", database.IMAGE)
            yield shop
        finally:
            shop("down --yes", expect=None)


@pytest.fixture(scope="module")
def customer(shop):
    with database.Customer(
        partial(database.addresses, shop.state.parents[1], shop.cluster)
    ) as client:
        yield client


def test_a_running_database_gets_its_home_without_a_restart(shop, customer):
    shop("node pause 1")
    shop.deploy("shop", database.compose(labels={"provision.data": "disposable"}))
    shop("node activate 1")
    assert json.loads(shop("cluster home --json")) == []
    task, document = shop.task("shop_db"), database.compose(update_config={"order": "start-first"})
    assert "stop-first instead of start-first" in shop.deploy("shop", document)
    assert "nothing to change" in shop.deploy("shop", document)
    assert shop.task("shop_db") == task
    for key in ("Spec", "PreviousSpec"):
        spec = json.loads(shop.on(1, "docker service inspect shop_db"))[0][key]
        assert "provision.home" in str(spec) and "start-first" not in str(spec)
    assert customer.check() == shop.node(2)


def test_different_copies_are_shown_and_never_guessed(shop):
    for number in (1, 2):
        shop.on(
            number,
            f"docker volume create notes_text; seq {number} > {VOLUMES}/notes_text/_data/file",
        )
    shop.on(1, "mkdir '/srv/my notes'; echo kept > '/srv/my notes/file'")
    error = shop.deploy("notes", NOTES, expect=2)
    assert f"notes_text on {shop.node(2)}: 4 bytes, last written" in error
    shop("cluster home notes_app --node 1")
    shop.deploy("notes", NOTES, "--detach")
    assert eventually(
        lambda: writer_node(partial(shop.on, 1), "notes_app"), "it runs"
    ) == shop.node(1)
    elsewhere = notes("text:/text", placement={"constraints": ["node.role==worker"]})
    assert "--move" in shop.deploy("notes", elsewhere, expect=2)


def test_a_running_service_with_several_copies_stays_until_its_home_is_chosen(shop):
    for number in (1, 2):
        shop.on(number, f"mkdir /srv/logs; seq {number} > /srv/logs/file")
    document = notes("/srv/logs:/logs") | {"version": "3.8"}
    shop.on(
        1, f"echo '{json.dumps(document)}' | docker stack deploy --resolve-image never -c - log"
    )
    place = partial(writer_node, partial(shop.on, 1), "log_app")
    node, task = eventually(place, "it runs"), shop.task("log_app")
    assert f"stays on {node}, and its home is still to be chosen" in shop.deploy("log", document)
    shop.deploy("log", document, "--exit-on-change")
    assert shop.task("log_app") == task
    document["services"]["app"]["command"] = "sleep 2d"
    shop.deploy("log", document)
    assert place() == node
    shop("deploy rollback log")
    assert place() == node
    (other,) = {shop.node(1), shop.node(2)} - {node}
    shop(f"cluster home log_app --node {other}")
    assert "to be chosen" not in shop.deploy("log", document)
    assert place() == other
    shop("deploy rm --yes log")
    for number in (1, 2):
        shop.on(number, "rm -r /srv/logs")


def test_it_waits_during_a_power_cut_while_a_service_of_other_origin_is_noticed(shop, customer):
    shop("node pause 1")
    create = "docker service create -d --no-resolve-image --stop-grace-period 1s --name stray"
    shop.on(1, f"{create} --mount src=stray,dst=/d {database.IMAGE} sh -c 'date >/d/x; sleep 1d'")
    eventually(lambda: writer_node(partial(shop.on, 1), "stray"), "stray runs")
    shop("node activate 1")
    docker("kill", shop.node(2))
    shop.wait_for_finding(f"waits for its data in shop_rows on {shop.node(2)}: that node is down")
    assert "waits for its data" in shop.deploy("shop", database.compose(), expect=2)
    eventually(lambda: writer_node(partial(shop.on, 1), "stray") == shop.node(1), "stray has moved")
    docker("start", shop.node(2))
    assert customer.check() == shop.node(2)
    shop.wait_for_finding(f"has other data in it on {shop.node(2)}")
    shop("cluster home stray --node 2")
    assert writer_node(partial(shop.on, 1), "stray") == shop.node(2)
    shop("cluster home stray --empty --yes")
    assert shop.on(2, f"ls {VOLUMES}/stray/_data.provision-before-*") == "x\n"
    shop.on(1, "docker service rm stray")


def test_pruned_containers_come_back_with_their_disks(shop, customer):
    assert "shop_db" in shop("machine stop @2")
    docker("rm", shop.node(2))
    assert "shop_rows" in shop("up --nodes 1 --yes", expect=2)
    assert "will be kept: all volumes" in shop("up")
    shop("bootstrap")
    assert customer.check() == shop.node(2)


def test_a_node_that_joins_again_gets_its_labels_and_its_database(shop, customer):
    shop.on(1, f"docker node update --label-add rack=7 {shop.node(2)}")
    shop.on(2, "docker swarm leave")
    shop("bootstrap swarm")
    assert customer.check() == shop.node(2)
    assert "rack=7" in shop("node ls")


def test_a_drain_names_the_service_and_a_killed_move_continues(shop, customer):
    assert "shop_db" in shop("node drain 2")
    shop.wait_for_finding("that node is drained")
    shop("node activate 2")
    customer.check()
    shop.kill("node drain 2 --move-data", lambda: shop.on(1, "docker volume ls -qf name=shop_rows"))
    assert "a move or restore of data is not finished" in shop("status", expect=None)
    shop("node drain 2 --move-data")
    assert customer.check() == shop.node(1)
    shop("node activate 2")


def test_a_move_has_the_last_write_of_a_container_that_starts_during_its_copy(shop, customer):
    lock = "/run/provision-volumes.lock"
    script = f"""until grep -q "[-]>.*:$(stat -c %i {lock}) " /proc/locks; do sleep 0.2; done
        docker run -d --name late -v shop_rows:/d {database.IMAGE} sh -c 'sleep 9; date >/d/late'"""
    shop.on(1, shlex.join(["systemd-run", "flock", lock, "sh", "-c", script]))
    output = shop("cluster home shop_db --move")
    assert "late started during the copy" in output and "the previous files are in" in output
    assert shop.on(2, f"cat {VOLUMES}/shop_rows/_data/late")
    shop.on(1, "docker rm late")
    assert customer.check() == shop.node(2)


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


def test_a_new_machine_with_the_old_name_waits_for_a_restore(shop, customer):
    saved = set(customer.acknowledged)
    shop("cluster backup")
    docker("rm", "--force", shop.node(2))
    docker("volume", "rm", *volume_names(shop.node(2)))
    assert "lacks its data in shop_rows" in shop("up")
    assert "that node no longer has it" in shop("bootstrap")
    assert "shop_rows" not in shop.on(2, "docker volume ls")
    assert "lacks" in shop("cluster backup --keep-last 1", expect=1)
    assert "is incomplete" in shop("cluster restore --check", expect=2)
    shop.on(2, "docker volume create shop_rows")
    assert "has no files" in shop("cluster home shop_db --node 2", expect=2)
    customer.acknowledged = saved
    shop("cluster restore --service shop_db --yes")
    assert customer.check() == shop.node(2)


def test_a_replaced_node_stays_the_home(shop, customer):
    shop("node replace 2 --yes")
    assert customer.check() == shop.node(2)


def test_a_killed_rebuild_brings_everything_back(shop, customer):
    shop("consul kv put kept yes")
    saved = set(customer.acknowledged)
    shop("cluster backup")
    shop("down --yes")
    customer.acknowledged = saved
    assert "restore the swarm" in shop("cluster restore --check") and not shop.state.exists()
    shop.kill("cluster restore --yes", (shop.state / "restoring").exists)
    assert "cluster restore" in shop("bootstrap", expect=2)
    shop("cluster restore --yes")
    assert customer.check() == shop.node(2)
    assert shop("consul kv get kept") == "yes\n"
    assert shop.on(1, "cat '/srv/my notes/file'") == "new\n"
    assert "rack=7" in shop("node ls")
    assert shop.wait_until_healthy()["unfinished"] == []


def test_a_later_mount_is_saved_and_a_pruned_volume_starts_nothing(shop):
    document = notes("text:/text", placement={"constraints": ["node.role==worker"]})
    document["services"]["reader"] = notes("text:/text:ro")["services"]["app"]
    shop.deploy("memo", document)
    assert "provision.home.memo_app" in shop.on(1, "docker service inspect memo_reader")
    shop.on(1, "docker service update -q --mount-add src=later,dst=/later memo_app")
    assert "save later, memo_text" in shop("cluster backup --check")
    shop("node drain 2 --no-wait")
    prune = "docker container prune -f >/dev/null; docker volume rm memo_text"
    eventually(lambda: shop.on(2, prune, check=False), "the volume is removed")
    shop("node activate 2")
    assert "provision.home.memo_app" not in shop.on(1, f"docker node inspect {shop.node(2)}")
    shop.wait_for_finding("memo_app waits for its data")
    shop("deploy rm --yes memo")


def test_a_removed_node_hands_its_data_over(shop, customer):
    shop("node remove 2 --move-data --yes")
    assert customer.check() == shop.node(1)


def test_a_whole_cluster_survives_the_removal_of_its_containers(shop, customer):
    shop("stop")
    docker("rm", shop.node(1))
    shop("up")
    assert "notes_app waits for its data" in shop("bootstrap")  # The folder was in the container.
    assert customer.check() == shop.node(1)


def test_a_backup_is_rebuilt_on_a_server_under_another_name(shop, customer, tmp_path_factory):
    shop("cluster home notes_app --empty --yes")
    shop.on(1, f"echo again > {VOLUMES}/notes_text/_data/file")  # The dump command reads it.
    saved = set(customer.acknowledged)
    shop("cluster backup")
    backup = json.loads(shop("cluster backups --json"))[-1]["id"]
    copy = Shop(shop.folder, f"{shop.cluster}-copy")
    with network_lab(tmp_path_factory.mktemp("servers")) as lab:
        server = lab.servers[0]
        copy(f"cluster restore --yes --backup {backup}", f"root@{server.address}")
        client = database.Customer(lambda: {server.name: server.address})
        client.acknowledged = saved
        with client:
            assert client.check() == server.name
        copy.wait_until_healthy()

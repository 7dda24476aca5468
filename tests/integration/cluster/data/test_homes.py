"""Services get a home, wait for it during outages, and move with their data.

The tests share one cluster and depend on their order.
"""

import json
import shlex
from functools import partial

import pytest

from tests import database
from tests.data_keepers import writer_node
from tests.integration.cluster.data.shop import NOTES, VOLUMES, docker, notes, write_notes
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1200),
]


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
    write_notes(shop)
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

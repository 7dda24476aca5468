"""Data returns after machines are lost, replaced or removed, and after a rebuild.

The tests share one cluster and depend on their order.
"""

import json

import pytest

from provision.machines.docker.node import volume_names
from tests import database
from tests.integration.cluster.data.shop import VOLUMES, Shop, docker, notes
from tests.integration.cluster.networks.lab import network_lab
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.usefixtures("stacks"),
    pytest.mark.timeout(1200),
]


@pytest.fixture(scope="module", autouse=True)
def label(shop):
    """Set a label that only the swarm knows. It has to outlast each machine of its node."""
    shop.on(1, f"docker node update --label-add rack=7 {shop.node(2)}")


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
    assert shop.on(1, "cat '/srv/my notes/file'") == "kept\n"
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
        copy(f"cluster restore --yes --start-services --backup {backup}", f"root@{server.address}")
        client = database.Customer(lambda: {server.name: server.address})
        client.acknowledged = saved
        with client:
            assert client.check() == server.name
        copy.wait_until_healthy()

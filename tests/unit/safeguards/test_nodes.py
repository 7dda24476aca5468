"""A machine is destroyed only when its data is safe, or the user has given it up."""

import pytest

from provision.cluster.commands.node import remove
from provision.cluster.commands.replace import replace
from provision.cluster.model.quorum import Quorum
from provision.cluster.steps.caller import Caller, calling
from provision.cluster.steps.consent import Consent
from provision.docker_types import constraints
from provision.errors import UsageError
from tests.simulator.lab import DB
from tests.simulator.swarm import refusal

REPLACE = "node replace 2 --yes"


@pytest.mark.parametrize("line", ["node remove 2", "node replace 2 --no-copy", "up --nodes 1"])
def test_used_data_is_deleted_only_on_request(shop, line):
    old = shop[2]
    shop.refuse(f"{line} --yes", "volume data")
    shop.refuse(f"{line} --delete-volumes", "--yes")
    shop.run(f"{line} --yes --delete-volumes")
    assert old not in shop.machines.values()
    assert old.swarm is None
    assert shop.starts == ["shop_db"]


def test_a_silent_node_goes_only_with_force_and_its_data_still_counts(shop):
    shop[2].answers = False
    for command in ("remove", "replace"):
        shop.refuse(f"node {command} 2 --yes --delete-volumes", "does not answer")
        shop.refuse(f"node {command} 2 --yes --force", "volume data")
    shop.run("node remove 2 --yes --force --delete-volumes")
    assert len(shop.machines) == len(shop.swarm.rows["nodes"]) == 2


def test_no_removal_breaks_the_quorum(unformed):
    unformed.form(managers=3)
    unformed[2].start("db", "data")
    unformed.refuse("node remove 3 --yes", "--force")
    unformed[3].power(on=False)
    for command in ("remove", "replace"):
        unformed.refuse(f"node {command} 2 --yes --force --delete-volumes", "quorum")


def test_a_node_hands_over_its_tasks_and_leaves_before_it_is_destroyed(lab, monkeypatch):
    left, seen = [], []
    monkeypatch.setattr(
        "provision.cluster.consul.departure.quorum",
        lambda view: Quorum("servers", {"lab-node-1": True}),
    )
    monkeypatch.setattr(
        "provision.cluster.consul.departure.leave",
        lambda operation, node, **_: left.append(node.name),
    )
    lab.create_service("web")
    for name in ("lab-node-2", "lab-node-3"):
        lab.store.write_file(lab.store.directory / f"host_vars/{name}.yml", "{}")
    with lab.at("destroy", lambda: seen.extend([lab.place("web"), lab[3].swarm, *left])):
        lab.run("node remove 3 --yes")
    assert seen == [2, None, "lab-node-3"]
    assert lab.seen("play consul")
    assert [file.stem for file in lab.store.directory.glob("host_vars/*")] == ["lab-node-2"]
    assert "lab-node-3" not in lab.store.state_file.read_text()


def test_a_node_stays_while_a_service_cannot_leave_it(lab):
    lab.deploy(
        web={
            "image": "web:1",
            "deploy": {"placement": {"constraints": ["node.hostname==lab-node-2"]}},
        }
    )
    lab.refuse("node remove 2 --yes", "can run only on")
    lab.create_service("slow")
    lab.running("slow")[0].stop_seconds = 1000
    lab[3].put("files", "row")
    for command in ("remove", "replace"):
        assert "still on the node" in lab.run(f"node {command} 3 --yes --timeout 4", 1)
    assert not lab.seen("destroy")


def test_a_removal_with_a_move_loses_nothing(shop):
    line = "node remove 2 --yes --move-data"
    shop[2].start("other", "data").stop()
    shop.refuse(line, "container other")
    del shop[2].containers["other"]
    with shop.at(" unpack"):
        shop.run(line, 1)
    assert shop.place("shop_db") == 2
    shop.run(line)
    assert (shop.place("shop_db"), len(shop.machines)) == (1, 2)


def test_a_new_machine_gets_the_last_write_of_every_volume(lab):
    old = lab[3]
    old.path("data").mkdir(parents=True)
    lab.deploy(db=DB)
    lab.create_service("plain", "files")
    old.start("container", anonymous := "a" * 64)
    old.images["db:1"], old.entry["Labels"]["disk"] = "built here", "ssd"
    lab.run("node replace 3 --yes")
    assert lab[3] is not old
    assert not old.containers["container"].is_running
    assert (lab.place("shop_db"), lab.place("plain")) == (3, 3)
    assert lab[3].rows(anonymous) == lab.written[anonymous]
    assert lab[3].entry["Labels"]["disk"] == "ssd"
    assert "db:1" in lab[3].read("loaded")
    service = lab.swarm.find("services", "plain")
    assert constraints(service["Spec"]) == constraints(service["PreviousSpec"]) == []
    assert not [*lab.store.directory.glob("replacing/*"), *lab.store.directory.glob("pinned")]


def test_an_interrupted_replacement_continues_and_guards_the_only_copy(shop):
    for step in (" pack ", "destroy", "create lab-node-2"):
        with shop.at(step):
            shop.run(REPLACE, 1)
        if step == "destroy":
            shop[2].start("late", "data").stop()
    shop.refuse("node remove 2 --yes --force", "volume data")
    shop.refuse("down --forget --yes", "the only copy")
    assert "has saved it" in shop.run("down --check")
    shop.run("node remove 3 --yes")
    with shop.at(" unpack "):
        shop.run(REPLACE, 1)
    shop[2].answers = False
    with shop.at("play swarm"):
        shop.run(f"{REPLACE} --force", 1)
    new = shop[2]
    shop.run(REPLACE)
    assert (shop.place("shop_db"), shop[2]) == (2, new)


def test_the_copy_of_a_machine_that_has_died_since_is_kept(shop):
    with shop.at("destroy"):
        shop.run(REPLACE, 1)
    shop[2].power(on=False)
    shop.refuse(REPLACE, "--delete-volumes")
    shop.run(f"{REPLACE} --delete-volumes")
    assert shop.place("shop_db") == 2


def test_a_writer_during_the_copy_stops_a_replacement_which_can_be_canceled(shop):
    shop[2].start("container", "own")
    with shop.at(" pack ", lambda: shop[2].start("late", "own")):
        assert "started during the copy" in shop.run(REPLACE, 1)
    shop.run("bootstrap")
    assert (shop.place("shop_db"), shop.place("container")) == (2, 2)
    assert not shop.seen("destroy")
    assert not list(shop.store.directory.glob("replacing/*"))


def test_the_copy_stays_until_the_new_machine_has_all_of_it(shop):
    with shop.at("'switch'"):
        assert "copy stays" in shop.run(REPLACE, 1)
    assert not shop[2].rows("data")
    with shop.at("'mark'"):
        assert "copy stays" in shop.run(REPLACE, 1)
    with shop.at("play swarm"):
        shop.run("bootstrap", 1)
    assert shop[2].rows("data") == shop.written["data"]


def test_programs_lose_no_data_unless_they_approve_it(shop):
    with shop.unchanged(), calling(Caller(consent=Consent(yes=True))):
        with pytest.raises(UsageError, match="volume data"):
            remove(shop.store, "2", force=False, wait=20)
        with pytest.raises(UsageError, match="volume data"):
            replace(shop.store.root, "lab", "2", copy=False)


def test_no_node_is_replaced_while_the_services_are_unknown(shop):
    def fail():
        raise refusal(503, "deadline exceeded")

    with shop.at("GET /tasks", fail):
        shop.refuse(REPLACE, "no manager lists", 1)


def test_the_copy_is_not_put_under_a_running_container_or_on_a_full_disk(shop, monkeypatch):
    with shop.at("/volumes/create"):
        shop.run(REPLACE, 1)
    shop[2].start("early", "other").mounts[0]["Source"] = "data"
    assert "is in use" in shop.run(REPLACE, 1)
    shop[2].containers.clear()
    monkeypatch.setattr("provision.cluster.nodes.data.selection._RESERVE", 1 << 70)
    assert "free on the new machine" in shop.run(REPLACE, 1)
    assert not shop[2].rows("data")


def test_a_node_is_not_replaced_while_its_tasks_fail_elsewhere(lab):
    lab.create_service("web")
    lab[3].put("files", "row")
    settings = lab.swarm.find("services", "web")["Spec"]["TaskTemplate"]["ContainerSpec"]
    settings["Image"] = "broken"
    assert "0 of 1 replicas" in lab.run("node replace 3 --yes --timeout 10", 1)
    assert not lab.seen("destroy")


def test_a_cluster_with_fewer_managers_keeps_its_machines(unformed):
    unformed.form(managers=3)
    unformed.run("up --managers 1 --yes")
    assert [m.entry["Role"] for m in unformed.machines.values()] == ["manager", "worker", "worker"]


def test_a_manager_stays_if_another_one_fails_during_its_drain(unformed):
    unformed.form(managers=3)
    with unformed.at("docker_node .*'drain'", lambda: unformed[3].power(on=False)):
        assert "no quorum" in unformed.run("node remove 2 --yes --force", 2)
    assert unformed[2].entry["Role"] == "manager"


def test_tasks_do_not_move_to_a_node_that_leaves_next(lab):
    lab.create_service("web")
    lab.run("up --nodes 1 --yes")
    assert (lab.place("web"), lab.starts) == (1, ["web", "web"])


def test_the_last_node_stays_even_without_a_swarm(unformed):
    unformed.form(nodes=1)
    unformed[1].leave()
    unformed.refuse("node remove 1 --yes", "is the last node")


def test_a_manager_is_demoted_only_with_force_and_drained_before_it_leaves(unformed):
    lab = unformed
    lab.form(managers=3)
    lab.refuse("node demote 3", "--force")
    lab.run("node demote 3 --force")
    assert lab[3].entry["Role"] == "worker"
    lab.run("node remove 3 --yes")
    assert lab.seen("docker_node.*drain")
    assert "lab-node-3" not in lab.machines


def test_a_removal_keeps_or_moves_the_data(shop):
    shop.refuse("node remove 2 --yes", "volume data")
    shop.run("node remove 2 --yes --move-data")
    assert "lab-node-2" not in shop.machines
    assert shop.place("shop_db") != 2

"""A deployment never starts a service away from its data, or twice on it."""

import pytest

from provision.access.homes import has_home
from tests.simulator.lab import DB


def test_a_database_never_has_two_tasks(shop):
    order = {
        "deploy": {key: {"order": "start-first"} for key in ("update_config", "rollback_config")}
    }
    output = shop.deploy(db=DB | order | {"image": "db:2"}, web={"image": "web:1"} | order)
    assert "shop_db uses stop-first" in output
    assert shop.place("shop_db") == 2
    for name, expected in (("shop_db", "stop-first"), ("shop_web", "start-first")):
        spec = shop.swarm.find("services", name)["Spec"]
        assert spec["UpdateConfig"]["Order"] == spec["RollbackConfig"]["Order"] == expected


@pytest.mark.parametrize("answers", [True, False])
def test_a_running_service_gets_its_home_where_it_is_and_keeps_it_in_a_rollback(lab, answers):
    lab.create_service("shop_db", "data")
    lab[3].answers = answers
    with lab.unchanged():
        lab.run(f"{lab.compose(db=DB)} --check")
    lab.deploy(db=DB)
    assert lab.place("shop_db") == 3
    assert has_home(lab.swarm.find("services", "shop_db")["PreviousSpec"])
    lab.run("deploy rollback shop")
    lab[3].power(on=False)
    assert not lab.running()


def test_the_user_chooses_between_different_copies(lab):
    lab[1].put("data", "row-0")
    lab[1].write(lab[1].path("data") / "row-0", "older")
    lab[3].start("writer", "data")
    lab[3].containers.clear()
    lab.refuse(lab.compose(db=DB), "several nodes have data")
    lab.run("cluster home shop_db --node 1")
    lab.run("cluster home shop_db --node 3")
    lab.deploy(db=DB)
    assert lab[1].entry["Labels"] == {}
    lab.deploy("other", db=DB | {"labels": {"provision.data": "shared"}})
    assert (lab.place("shop_db"), lab.place("other_db")) == (3, 3)


def test_constraints_cannot_take_a_service_from_its_data(shop):
    elsewhere = {"deploy": {"placement": {"constraints": ["node.role==manager"]}}}
    assert "which has its data" in shop.run(shop.compose(db=DB | elsewhere), 2)
    assert (shop.place("shop_db"), shop.starts) == (2, ["shop_db"])
    shop.run(shop.compose(db=DB | elsewhere | {"volumes": ["new:/data"]}) + " --delete-volumes")
    assert [task.machine.index for task in shop.running()] == [1]


def test_a_removed_stack_returns_to_its_data_and_never_to_an_outdated_copy(shop):
    shop[1].put("data", "outdated")
    shop.run("deploy rm shop --yes")
    shop[2].power(on=False)
    assert "waits for its data" in shop.run(shop.compose(db=DB), 2)
    shop[2].power(on=True)
    assert shop.place("shop_db") == 2
    shop.run("deploy rm shop --yes")
    shop.sleep(10)
    shop[2].lose("data")
    shop.refuse(shop.compose(db=DB), "is gone")


def test_a_service_whose_volume_was_pruned_does_not_start_empty(shop):
    shop.deploy(db=DB | {"deploy": {"replicas": 0}})
    shop[2].lose("data")
    for _ in range(2):
        assert "no longer has it" in shop.run(shop.compose(db=DB), 2)
    assert not shop.running()


def test_new_data_goes_only_to_nodes_that_can_run_it(lab):
    lab[1].entry["Availability"] = "drain"
    lab[2].power(on=False)
    lab.deploy(db=DB)
    assert lab.place("shop_db") == 3


@pytest.mark.parametrize(("name", "limit"), [("other", 100), ("file", 1)])
def test_copies_with_other_names_or_too_large_to_compare_count_as_different(
    lab, monkeypatch, name, limit
):
    monkeypatch.setattr("provision.agent.cluster.data._DIGEST_BYTES", limit)
    lab[1].write(lab[1].path("data") / "file", "text")
    lab[2].write(lab[2].path("data") / name, "text")
    lab.refuse(lab.compose(db=DB), "several nodes have data")


def test_a_copy_does_not_stand_in_for_a_last_node_that_is_down(lab):
    lab.create_service("shop_db", "data")
    lab.swarm.find("services", "shop_db")["Spec"]["Mode"]["Replicated"]["Replicas"] = 0
    lab[3].power(on=False)
    lab[1].put("data", "outdated")
    lab.run(lab.compose(db=DB), 2)
    assert not lab.running()
    lab[3].power(on=True)
    assert lab.place("shop_db") == 3

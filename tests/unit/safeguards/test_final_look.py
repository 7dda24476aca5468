"""With one rule of a planner disabled, the final look notices the loss, and says where it is."""

import pytest

from tests.simulator.lab import DB
from tests.unit.safeguards.test_real_mounts import (
    EDITED,
    MOVE,
    bound,
    change_options_with_docker,
    disks,
    on,
    put,
)

__all__ = ["disks"]


@pytest.fixture
def disable(monkeypatch):
    def disable(name, replacement=lambda *_, **__: None):
        monkeypatch.setattr(f"provision.{name}", replacement)

    return disable


def require_noticed(lab, line, place):
    assert place in lab.run(line, 2).partition("no task sees these files")[2]


def test_it_notices_a_move_of_the_wrong_folder(disks, disable):
    disks.deploy(top=bound("/mnt/old"), db=DB)
    change_options_with_docker(disks)
    disks.write()
    disable("data.observe._with_real_options", lambda snapshot: snapshot)
    for machine in disks.machines.values():
        machine.put("/mnt/new", "copied")
    require_noticed(disks, MOVE, "/mnt/old on lab-node-1")


def test_it_notices_a_task_that_ignores_the_moved_files(disks, disable):
    disks.deploy(top=bound("/mnt/old"), db=DB)
    disks[3].create_volume("data", options=bound("/mnt/new")["volumes"]["data"]["driver_opts"])
    disable("data.planning.placement.named_volumes", lambda spec: [])
    require_noticed(disks, MOVE, "/mnt/old on lab-node-3")


def test_it_notices_an_empty_start_while_the_node_with_the_data_is_down(shop, disable):
    shop.run("deploy rm shop --yes")
    shop[2].power(on=False)
    disable("stacks.planning.home_records.refuse_silent_holders")
    disable("stacks.planning.left_behind.unseen_files._name_silent_holders")
    require_noticed(shop, shop.compose(postgres=DB), "data on lab-node-2")


def test_it_notices_a_service_without_a_home_that_leaves_its_node(lab, disable):
    lab.deploy(db=DB | on(1))
    lab.run(lab.compose(db=DB | on(2)) + " --delete-volumes")
    lab.write()
    disable("stacks.planning.left_behind.name_unseen_files")
    require_noticed(lab, "deploy rollback shop", "volumes/data/_data on lab-node-2")


def test_it_notices_a_service_that_is_not_tied_to_its_home(shop, disable):
    disable("stacks.planning.placement.at_home", dict)
    require_noticed(shop, shop.compose(db=DB | EDITED), "volumes/data/_data on lab-node-2")


def test_it_notices_a_switched_volume(shop, disable):
    disable("stacks.planning.left_behind.name_unused_data")
    disable("stacks.planning.left_behind.name_unseen_files")
    line = shop.compose(db=DB | {"volumes": ["other:/data"]})
    require_noticed(shop, line, "volumes/data/_data on lab-node-2")
    assert "has no release 2" in shop.run("deploy rollback shop --to 2", 2)


def test_it_notices_a_volume_of_the_image_whose_files_are_not_kept(lab, disable, monkeypatch):
    lab.push("db:1", "first /var/lib/db")
    service = DB | {"volumes": ["data:/var/lib/db/data"]}
    with monkeypatch.context() as earlier:
        earlier.setattr("provision.stacks.planning.volumes.Volumes.keep", lambda *_: None)
        lab.deploy(db=service)
    put(lab, "/var/lib/db")
    disable("stacks.steps.data.KeepVolume.run")
    require_noticed(lab, lab.compose(db=service | EDITED), "for /var/lib/db of service shop_db")


def test_it_notices_an_anonymous_volume_that_a_move_drops(lab, disable):
    lab.push("db:1", "first /cache")
    lab.create_service("shop_db", "data")
    disable("data.observe._with_names", lambda snapshot, _: snapshot)
    disable("data.planning.restarts._lost_anonymous_volumes", lambda *_: {})
    require_noticed(
        lab, "cluster home shop_db --move --node 1", "until Swarm deletes that anonymous volume"
    )


def test_it_notices_a_folder_below_dockers_own_that_gets_no_home(lab, disable):
    path = "/var/lib/docker/volumes/old/_data"
    lab[2].path(path).mkdir(parents=True)
    service = DB | {"volumes": [f"{path}:/data"]}
    lab.deploy(db=service)
    disable("stacks.planning.placement.at_home", dict)
    require_noticed(lab, lab.compose(db=service | EDITED), "volumes/old/_data on lab-node-2")


@pytest.mark.parametrize("edit", [on(2), {"volumes": ["other:/data"]}])
@pytest.mark.parametrize(("option", "code"), [("", 2), ("--delete-volumes", 0)])
def test_it_notices_the_first_files_that_a_task_saves_as_it_stops(lab, edit, option, code):
    lab.run(lab.compose(db=DB | on(1)))
    output = lab.run(f"{lab.compose(db=DB | on(1) | edit)} {option}", code)
    place = f"{lab[1].path('data')} on lab-node-1, for /data of service shop_db"
    assert place in output


def test_it_says_nothing_of_such_files_if_the_next_task_sees_them(lab):
    lab.run(lab.compose(db=DB))
    assert "stay behind" not in lab.run(lab.compose(db=DB | EDITED))
    assert lab[lab.place("shop_db")].rows("data")


def test_it_follows_a_volume_on_a_device_by_its_name(lab, disable):
    options = {"type": "ext4", "device": "/dev/sdb"}
    top = {"volumes": {"data": {"name": "data", "driver_opts": options}, "other": {}}}
    lab.deploy(top=top, db=DB | on(1))
    lab.deploy(top=top, db=DB | on(1) | EDITED)
    disable("stacks.planning.plan.StackPlan.leave")
    disable("stacks.planning.plan.StackPlan.lose")
    line = lab.compose(top=top, db=DB | on(1) | {"volumes": ["other:/data"]})
    require_noticed(lab, line, "data on lab-node-1")


def test_a_service_can_give_up_its_data_under_a_new_name(lab):
    lab.deploy(db=DB | on(1))
    deploy = on(2)["deploy"] | {"labels": {"provision.data": "disposable"}}
    lab.run(lab.compose(cache=DB | {"deploy": deploy}) + " --prune")
    assert [container.machine.index for container in lab.running("shop_cache")] == [2]

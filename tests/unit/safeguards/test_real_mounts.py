"""Data is what the containers really mount, whatever the files say."""

import json
import os
import re

import pytest

from tests.simulator.lab import DB

MOVE = "cluster home shop_db --move --node 3"
EDITED = {"environment": {"A": "b"}}
SHARED = {"labels": {"provision.data": "shared"}}


def bound(device):
    """Return the top of a file whose volume ``data`` binds a folder, or is plain for ""."""
    options = {"driver_opts": {"type": "none", "o": "bind", "device": device}} if device else {}
    return {"volumes": {"data": {"name": "data", **options}}}


def on(node, mode="global"):
    constraints = [f"node.hostname==lab-node-{node}"]
    return {"deploy": {"mode": mode, "placement": {"constraints": constraints}}}


def seen(lab, service="shop_db", target="/data"):
    (task,) = lab.running(service)
    return {file.name for file in task.folder(target).iterdir()}


def put(lab, target="/data", service="shop_db"):
    for task in lab.running(service):
        (task.folder(target) / "precious").touch()


def backup_table(lab):
    identity = re.search(r"backup (\w{8})", lab.run("cluster backup"))[1]
    items = json.loads(lab.run(f"cluster backups --backup {identity} --json"))
    return {(item["node"], item["name"]): item["result"] for item in items}


@pytest.fixture
def disks(lab):
    for machine in lab.machines.values():
        for path in ("/mnt/old", "/mnt/new"):
            machine.path(path).mkdir(parents=True)
    return lab


def change_options_with_docker(lab):
    """Do what a deployment of 0.6.0 or `docker stack deploy` does."""
    row = lab.swarm.find("services", "shop_db")
    row["Spec"] = json.loads(json.dumps(row["Spec"]).replace("/mnt/old", "/mnt/new"))
    lab.sleep(10)
    lab.sleep(10)


@pytest.mark.parametrize(
    ("old", "new"), [("/mnt/old", "/mnt/new"), ("", "/mnt/new"), ("/mnt/old", "")]
)
def test_a_service_stays_with_its_files_when_the_options_of_its_volume_change(disks, old, new):
    disks.deploy(top=bound(old), db=DB)
    put(disks)
    output = disks.deploy(top=bound(new), db=DB)
    assert "volume data on lab-node-1 keeps its options" in output
    assert "stays behind" not in output
    disks.run(f"{disks.compose(top=bound(new), db=DB)} --exit-on-change")
    disks.run(MOVE)
    assert "precious" in seen(disks)
    disks.deploy(top=bound(new), db=DB | EDITED)
    assert ("precious" in seen(disks), disks.running()[0].machine.index) == (True, 3)


def test_a_stopped_service_keeps_its_options_through_a_move(disks):
    disks.deploy(top=bound("/mnt/old"), db=DB)
    put(disks)
    disks.deploy(top=bound(""), db=DB | {"deploy": {"replicas": 0}})
    disks.run(MOVE)
    disks.deploy(top=bound(""), db=DB)
    assert "precious" in seen(disks)


def test_new_options_apply_once_the_volume_was_removed(disks):
    disks.deploy(top=bound("/mnt/old"), db=DB)
    disks.deploy(top=bound("/mnt/new"), db=DB | {"deploy": {"replicas": 0}})
    disks.sleep(10)
    disks[1].lose("data")
    disks[1].put("/mnt/new", "copied")
    line = disks.compose(top=bound("/mnt/new"), db=DB)
    assert "keeps its options" not in disks.run(f"{line} --delete-volumes")
    assert "copied" in seen(disks)


def test_the_warning_about_options_shows_no_password(lab):
    lab[1].create_volume("data", options={"type": "cifs", "o": "password=first", "device": "//a"})
    options = {"type": "cifs", "o": "password=second", "device": "//a"}
    output = lab.deploy(top={"volumes": {"data": {"name": "data", "driver_opts": options}}}, db=DB)
    assert "keeps its options" in output
    assert "password" not in output


def test_a_move_and_a_backup_take_the_folder_that_the_task_has(disks, repository):
    disks.deploy(top=bound("/mnt/old"), db=DB)
    change_options_with_docker(disks)
    put(disks)
    disks.run("cluster backup")
    (disks[1].path("/mnt/old") / "precious").unlink()
    disks.run("cluster restore --volume data --yes")
    disks.run(MOVE)
    assert "precious" in seen(disks)


def test_a_move_refuses_a_node_whose_volume_leads_elsewhere(disks):
    disks.deploy(top=bound("/mnt/old"), db=DB)
    disks[3].create_volume("data", options=bound("/mnt/new")["volumes"]["data"]["driver_opts"])
    disks.refuse(MOVE, "does not lead to /mnt/old")


@pytest.mark.parametrize("path", ["/var/lib/docker/volumes/old/_data", "/run/media/me/disk"])
def test_data_below_a_system_folder_gets_a_home_and_a_backup(lab, repository, path):
    for machine in lab.machines.values():
        machine.write("proc/mounts", f"disk / ext4\ntmpfs {machine.root}/run tmpfs\n")
    lab[2].path(path).mkdir(parents=True)
    lab[2].write("proc/mounts", "disk / ext4\n")
    lab.deploy(db=DB | {"volumes": [f"{path}:/data"]})
    put(lab)
    assert f"not saved: folder {path}" not in lab.run("cluster backup")
    (lab[2].path(path) / "precious").unlink()
    lab.run("cluster restore --service shop_db --yes")
    assert ("precious" in seen(lab), lab.running()[0].machine.index) == (True, 2)


def test_a_volume_and_its_path_are_the_same_data(shop):
    shop[3].put("data", "outdated")
    by_path = DB | {"volumes": ["/var/lib/docker/volumes/data/_data:/data"]}
    assert "stays behind" not in shop.deploy(db=by_path)
    shop.refuse(shop.compose("other", db=DB), "beside service shop_db")
    assert shop.place("shop_db") == 2


@pytest.mark.parametrize("earlier", [on(2, "replicated"), on(2)], ids=["home", "global"])
@pytest.mark.parametrize("volume", ["data:/data", "./data:/data"])
def test_no_new_name_starts_empty_while_the_node_with_the_data_is_down(lab, earlier, volume):
    service = DB | {"volumes": [volume]}
    lab.deploy(db=service | earlier)
    put(lab)
    lab.run("deploy rm shop --yes")
    lab[2].power(on=False)
    lab.refuse(lab.compose(postgres=service), "may be on lab-node-2, which does not answer")
    lab.deploy("fresh", db=DB | {"volumes": ["other:/data"]})
    lab[2].power(on=True)
    lab.deploy(postgres=service)
    assert "precious" in seen(lab, "shop_postgres")


@pytest.mark.parametrize("is_deployed", [True, False], ids=["before rm", "after rm"])
@pytest.mark.parametrize(
    ("old", "new"), [("/mnt/old", "/mnt/new"), ("", "/mnt/new"), ("/mnt/old", "")]
)
def test_no_new_options_start_a_service_empty_while_its_node_is_down(disks, old, new, is_deployed):
    disks.deploy(top=bound(old), db=DB | on(2, "replicated"))
    put(disks)
    if is_deployed:
        disks.deploy(top=bound(new), db=DB)
    disks.run("deploy rm shop --yes")
    disks[2].power(on=False)
    disks.deploy(web={"image": "web:1"})
    for name in ("db", "postgres"):
        disks.refuse(disks.compose(top=bound(new), **{name: DB}), "may be on lab-node-2")
    disks[2].power(on=True)
    disks.deploy(top=bound(new), postgres=DB)
    assert "precious" in seen(disks, "shop_postgres")


def test_a_service_can_start_without_a_silent_volume_that_has_other_options(disks):
    disks.deploy(top=bound("/mnt/old"), db=DB | on(2, "replicated"))
    disks.run("deploy rm shop --yes")
    disks[2].power(on=False)
    disks.run("cluster home shop_postgres --node 1")
    assert "lab-node-2, which does not answer" in disks.deploy(top=bound("/mnt/new"), postgres=DB)
    assert disks.running("shop_postgres")[0].machine.index == 1


@pytest.mark.parametrize(("folder", "number"), [("", 1), ("/mnt/old", 2)])
def test_only_a_record_with_a_bound_folder_has_the_second_format(disks, folder, number):
    disks.deploy(top=bound(folder), db=DB)
    labels = [row["Spec"]["Labels"] for row in disks.swarm.rows["configs"].values()]
    (record,) = [row["provision.usage"] for row in labels if "provision.usage" in row]
    assert f'"format": {number}' in record


def test_the_record_of_a_bound_folder_ends_with_its_volume(disks):
    disks.deploy(top=bound("/mnt/old"), db=DB)
    disks.run("deploy rm shop --yes")
    assert any(name.startswith("provision-usage") for name in disks.swarm.names("configs"))
    disks[1].lose("data")
    disks.run("deploy rm shop --yes")
    assert not any(name.startswith("provision-usage") for name in disks.swarm.names("configs"))


def test_a_new_service_gets_the_options_that_its_volume_has_at_the_home_of_the_data(disks):
    disks.deploy(top=bound("/mnt/old"), db=DB)
    disks[2].put("data", "other")
    tool = {"image": "tool:1", "volumes": ["data:/a"]} | SHARED
    line = disks.compose("tools", top=bound(""), tool=tool)
    assert "does not move away from /mnt/old" in disks.run(line)
    disks.run(f"{line} --exit-on-change")


def test_a_copy_is_outdated_only_if_another_one_has_replaced_it(lab, repository):
    lab.deploy(db=DB | on(2))
    lab.run("deploy rm shop --yes")
    lab[2].power(on=False)
    lab.run("cluster home shop_db --node 1")
    assert "has on lab-node-2, which does not answer" in lab.deploy(db=DB)
    lab[2].power(on=True)
    lab.run(MOVE)
    results = backup_table(lab)
    assert [results[f"lab-node-{n}", "data"] for n in (1, 2, 3)] == ["outdated", "saved", "saved"]


def test_the_record_of_a_stack_ends_with_its_data(lab):
    lab.deploy(db=DB | on(2))
    lab.run("deploy rm shop --yes")
    assert any(name.startswith("provision-usage") for name in lab.swarm.names("configs"))
    lab[2].lose("data")
    lab.run("deploy rm shop --yes")
    assert not lab.swarm.names("configs")


def test_a_service_without_a_home_does_not_leave_its_files(lab):
    lab.deploy(db=DB | on(1))
    assert "warning: service shop_db" not in lab.deploy(db=DB | on(1) | EDITED)
    line = lab.compose(db=DB | on(2))
    for option in ("--check", ""):
        lab.refuse(f"{line} {option}", "without the files that data has on lab-node-1")


def test_replicas_that_can_change_their_nodes_are_refused_only_when_they_restart(lab):
    replicated = DB | {"deploy": {"replicas": 2}}
    lab.deploy(db=replicated)
    assert "may start without" not in lab.deploy(db=replicated, web={"image": "web:1"})
    lab.refuse(lab.compose(db=replicated | EDITED), "may start without the files that data has")
    placement = {"constraints": ["node.hostname!=lab-node-1"]}
    lab.deploy(db=DB | EDITED | {"deploy": {"replicas": 2, "placement": placement}})


def test_replicas_under_a_new_name_stay_with_the_data(shop):
    shop.run("deploy rm shop --yes")
    shop.deploy(web=DB | SHARED | {"deploy": {"replicas": 2}})
    assert [task.machine.index for task in shop.running()] == [2, 2]


@pytest.mark.parametrize("stack", ["shop", "tools"])
def test_a_reader_from_another_file_runs_at_the_home_of_its_data(shop, stack):
    shop.deploy(stack, reader={"image": "tool:1", "volumes": ["data:/data:ro"]})
    assert seen(shop, f"{stack}_reader") == seen(shop)


def test_a_volume_of_the_image_above_a_mount_is_kept(lab):
    lab.push("db:1", "first /var/lib/db")
    service = DB | {"volumes": ["data:/var/lib/db/data"]}
    assert "keeps /var/lib/db in volume" in lab.deploy(db=service)
    put(lab, "/var/lib/db")
    lab.deploy(db=service | EDITED)
    lab.run(MOVE)
    assert "precious" in seen(lab, target="/var/lib/db")


@pytest.mark.parametrize("is_filled", [False, True])
def test_a_running_service_keeps_such_a_volume_unless_its_image_fills_it(
    lab, repository, monkeypatch, is_filled
):
    for module in ("stacks", "data"):
        monkeypatch.setattr(f"provision.{module}.observe.has_files", lambda *_: is_filled)
    lab.push("db:1", "first /app")
    service = DB | {"volumes": ["data:/app/data"]}
    with monkeypatch.context() as earlier:
        earlier.setattr("provision.stacks.planning.volumes.Volumes.keep", lambda *_: None)
        lab.deploy(db=service)
    put(lab, "/app")
    assert ("skipped" in backup_table(lab).values()) == is_filled
    line = lab.compose(db=service | EDITED)
    if is_filled:
        lab.refuse(line, "in /app are lost")
    lab.run(line + " --delete-volumes" * is_filled)
    assert ("precious" in seen(lab, target="/app")) != is_filled


def test_a_volume_that_only_the_image_has_filled_is_renewed_without_a_refusal(lab, monkeypatch):
    monkeypatch.setattr("provision.stacks.observe.has_files", lambda *_: True)
    lab.push("db:1", "first /app")
    lab.deploy(db=DB)
    folder = lab.running()[0].folder("/app")
    for path in (*folder.iterdir(), folder):
        os.utime(path, (0, 0))
    assert "warning" not in lab.deploy(db=DB | EDITED)
    lab.refuse(lab.compose(db=DB), "in /app are lost")


def test_an_external_volume_that_no_node_has_is_refused(lab):
    lab[2].put("old_rows", "precious")
    external = {"volumes": {"data": {"external": True, "name": "old_rwos"}}}
    output = lab.run(lab.compose(top=external, db=DB) + " --check", 2)
    assert "external volume old_rwos of service shop_db does not exist" in output
    assert "did you mean 'old_rows'?" in output
    external["volumes"]["data"]["name"] = "old_rows"
    lab[2].power(on=False)
    lab.refuse(lab.compose(top=external, db=DB), "may be on lab-node-2")
    lab[2].power(on=True)
    assert "external" not in lab.deploy(top=external, db=DB)
    assert "precious" in seen(lab)


def test_a_stopped_service_can_be_renamed(shop):
    stopped = DB | {"deploy": {"replicas": 0}}
    shop.deploy(postgres=stopped)
    shop.deploy(db=stopped)
    shop.deploy(db=DB)
    assert shop.place("shop_db") == 2


def test_a_finished_job_names_each_node_that_it_leaves(lab):
    lab.deploy(db=DB | {"deploy": {"mode": "global-job"}})
    output = lab.run(lab.compose(db=DB | on(3, "global-job")), 2)
    assert "without the files that data has on lab-node-1, lab-node-2" in output


def test_volumes_of_one_name_at_different_homes_have_no_second_writer(shop):
    shop.deploy("other", db=DB | on(3, "replicated"))
    shop.deploy("other", db=DB | {"deploy": {"replicas": 0}})
    assert "beside" not in shop.deploy("other", db=DB)


def test_a_move_stops_a_service_only_after_it_has_restarted_with_its_real_options(disks):
    def look():
        (task,) = disks.running()
        restarted.append(task is not first)

    disks.deploy(top=bound("/mnt/old"), db=DB)
    disks.deploy(top=bound("/mnt/new"), db=DB)
    (first,), restarted = disks.running(), []
    with disks.at(f"POST /nodes/{disks[1].node_id}", look):
        disks.run(MOVE)
    assert restarted == [True]


def test_a_reader_keeps_following_the_same_writer(lab):
    services = {"reader": {"image": "tool:1", "volumes": ["data:/data:ro"]}}
    lab.deploy(db=DB, **services)
    lab.deploy(second=DB, db=DB | SHARED | {"deploy": {"replicas": 2}}, **services)
    lab.run("deploy stack shop --exit-on-change")

"""A deployment that succeeds has separated no task from its files, and added no second writer."""

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import manager_of
from provision.cluster.placement.updates import update
from provision.verify.checks.base import Check
from provision.verify.checks.services import data
from tests.simulator.lab import DB

LOSS = "would go on without some of its files"
EDITED = {"environment": {"LEVEL": "debug"}}
DISPOSABLE = {"labels": {"provision.data": "disposable"}}
FINDINGS = Check.findings  # The simulator replaces it.
WITH_VOLUME = {"image": "database:1"}
"""A service whose image has the ``VOLUME`` /var/lib/database, as that of PostgreSQL has one."""


@pytest.fixture
def lab(lab):
    lab.registry["database:1"].append("v1 /var/lib/database")
    return lab


def rows(lab, service="shop_db"):
    (task,) = lab.running(service)
    return {path.name for path in task.folder("/var/lib/database").iterdir()}


def test_a_single_replica_keeps_the_volume_of_its_image(lab):
    lab.deploy(db=WITH_VOLUME)
    first = rows(lab)
    assert "nothing to change" in lab.deploy(db=WITH_VOLUME)
    lab.deploy(db=WITH_VOLUME | EDITED)
    lab.run("deploy rollback shop")
    lab.deploy(postgres=WITH_VOLUME)
    lab.run("deploy rm shop --yes")
    lab.deploy(postgres=WITH_VOLUME)
    assert first and first <= rows(lab, "shop_postgres") and not lab.overlaps


def test_a_service_of_an_earlier_release_keeps_its_task_and_then_its_files(lab, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr("provision.stacks.planning.volumes._keeps_image_volumes", lambda spec: False)
        lab.deploy(db=WITH_VOLUME)
    first, tasks = rows(lab), lab.running("shop_db")
    assert "nothing to change" in lab.deploy(db=WITH_VOLUME)
    assert lab.running("shop_db") == tasks
    assert "Kept the files in /var/lib/database" in lab.deploy(db=WITH_VOLUME | EDITED)
    assert first and first <= rows(lab)


def test_replicas_lose_the_volumes_of_their_image_only_on_request(lab):
    pair = WITH_VOLUME | {"deploy": {"replicas": 2}}
    lab.deploy(db=pair)
    lab.refuse(lab.compose(db=pair | EDITED), LOSS)
    lab.refuse("deploy rm shop --yes", LOSS)
    lab.deploy(db=pair | EDITED | DISPOSABLE)
    lab.deploy("other", db=pair)
    lab.run("deploy rm other --yes --delete-volumes")


def test_a_kept_volume_of_an_image_is_not_given_to_several_replicas(lab):
    pair = WITH_VOLUME | {"deploy": {"replicas": 2}}
    lab.deploy(db=WITH_VOLUME)
    lab.refuse(lab.compose(db=pair), LOSS)
    lab.deploy(db=pair | DISPOSABLE)
    assert not lab.overlaps


def test_a_second_replica_of_a_database_needs_a_label(shop):
    pair = DB | {"deploy": {"replicas": 2}}
    shop.refuse(f"{shop.compose(db=pair)} --yes --delete-volumes", "corrupts a database")
    shop.deploy(db=pair | {"labels": {"provision.data": "shared"}})
    assert len(shop.running("shop_db")) == 2


@pytest.mark.parametrize("volumes", [["other:/data"], ["./data:/data"], ["data:/date"], []])
def test_a_service_is_separated_from_its_files_only_on_request(shop, volumes):
    command = shop.compose(db=DB | {"volumes": volumes})
    for options in ("", "--yes", "--check", "--detach", "--prune"):
        shop.refuse(f"{command} {options}", LOSS)
    assert "warning: service shop_db no longer has data" in shop.run(f"{command} --delete-volumes")
    assert shop[2].rows("data") == shop.written["data"]
    assert "nothing to change" in shop.run(command)


def test_a_rollback_does_not_leave_newer_files_behind(shop):
    shop.run(shop.compose(db=DB | {"volumes": ["other:/data"]}) + " --delete-volumes")
    shop.write()
    shop.refuse("deploy rollback shop", "no longer has other")
    shop.run("deploy rollback shop --delete-volumes")
    assert shop.place("shop_db") == 2


def test_a_new_mount_may_hide_only_a_folder_without_files(shop):
    shop.deploy(db=DB | {"volumes": ["data:/data", "logs:/data/logs"]})
    (shop[2].path("data") / "uploads").mkdir()
    (shop[2].path("data") / "uploads/photo").write_text("photo")
    edited = DB | {"volumes": ["data:/data", "logs:/data/logs", "uploads:/data/uploads"]}
    shop.refuse(shop.compose(db=edited), "no longer sees what data has at /data/uploads")


def test_a_missing_external_volume_is_refused(lab):
    command = lab.compose(top={"volumes": {"data": {"external": True}}}, db=DB)
    lab.refuse(f"{command} --delete-volumes", "external volume data of service shop_db does not")
    lab[3].create_volume("data")
    lab.run(command)
    assert lab.place("shop_db") == 3


@pytest.mark.parametrize(("grace", "stops_first"), [("59s", False), ("5m", True)])
def test_a_slow_task_has_ended_before_its_successor_starts(lab, grace, stops_first):
    slow = DB | {"stop_grace_period": grace}
    lab.deploy(db=slow)
    assert "nothing to change" in lab.deploy(db=slow)
    lab.running("shop_db")[0].stop_seconds = 200 if stops_first else 5
    assert ("Stopped service shop_db" in lab.deploy(db=slow | EDITED)) == stops_first
    assert lab.place("shop_db") and not lab.overlaps
    assert "nothing to change" in lab.deploy(db=slow | EDITED)


def test_a_new_image_replaces_the_program_that_the_old_one_has_copied_to_its_volume(lab):
    for version in ("one", "two"):
        lab.push(f"blog:{version}", f"{version} /html")
    blog = {"environment": {"CLOSES_FILES": "yes", "PROGRAM": "/html"}}
    lab.deploy(web=blog | {"image": "blog:one"})
    lab.deploy(web=blog | {"image": "blog:two"})
    assert lab.running()[0].program.read_text().startswith("two")
    lab.run("deploy rollback shop")
    (lab.running()[0].folder("/html") / "upload").touch()
    lab.refuse(lab.compose(web=blog | {"image": "blog:two"}), "provision.renew")


def test_a_first_file_in_an_abandoned_anonymous_volume_fails_the_deployment(lab):
    lab.create_service("shop_db", "")
    for file in lab.running()[0].folder("/data").iterdir():
        file.unlink()
    assert "only as it ended" in lab.run(lab.compose(db=DB | {"volumes": ["./data:/data"]}), 2)


def test_replicas_that_only_copy_their_program_to_a_volume_are_updated(lab):
    lab.push("blog:1", "one /html")
    blog = {"image": "blog:1", "environment": {"PROGRAM": "/html"}, "deploy": {"replicas": 2}}
    lab.deploy(web=blog)
    lab.deploy(web=blog | {"hostname": "other"})
    (lab.running()[0].folder("/html") / "upload").touch()
    lab.refuse(lab.compose(web=blog), "has in /html are lost")


def test_replicas_under_a_new_name_do_not_leave_a_kept_volume_behind(lab):
    lab.deploy(db=WITH_VOLUME)
    line = lab.compose(postgres=WITH_VOLUME | {"deploy": {"replicas": 2}})
    lab.refuse(f"{line} --prune", "starts without the files that service shop_db has")


@pytest.mark.parametrize("words", ["scale shop_db=2", "update -d --replicas 3 shop_db"])
def test_dockers_client_adds_no_writer_at_a_home(shop, monkeypatch, words):
    monkeypatch.setattr("provision.stacks.docker_client._run_on", lambda *_: 0)
    shop.refuse(f"docker service {words}", "would write to the same files")
    shop.run("docker service scale shop_db=0 shop_missing=2")
    shop.deploy(db=DB | {"labels": {"provision.data": "shared"}})
    shop.run(f"docker service {words}")


def test_status_fails_for_several_writers_at_a_home(shop, monkeypatch):
    monkeypatch.setattr(
        Check, "findings", lambda check, view: FINDINGS(check, view) if check is data else []
    )
    shop.run("status")
    manager = manager_of(Cluster.open(shop.store.root, "lab"))[1]
    two = {"Replicated": {"Replicas": 2}}
    update(manager, "services", "shop_db", lambda spec: {**spec, "Mode": two})
    assert "has 2 replicas that write to" in shop.run("status", 2)
    shop.deploy(db=DB | {"labels": {"provision.data": "shared"}, "deploy": {"replicas": 2}})
    shop.run("status")

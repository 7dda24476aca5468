"""A stack may come from several files, and data gets a second writer only with a label."""

from pathlib import Path

import pytest

from provision.cluster.executor.other_project import OtherProject
from tests.simulator.lab import DB

WEB = {"image": "app:1", "volumes": ["uploads:/uploads"], "environment": {"CLOSES_FILES": "yes"}}
SHARED = {"labels": {"provision.data": "shared"}}
HOST_PORT = {"ports": [{"target": 80, "published": 80, "mode": "host"}]}


def from_file(lab, file, stack="shop", **services):
    """Return the command line that deploys services from a file of their own."""
    line = lab.compose(stack, **services)
    Path("compose.yaml").rename(file)
    return f"{line} -c {file}"


def nodes(lab):
    return {task.service: task.machine.index for task in lab.running()}


@pytest.mark.parametrize(
    "worker",
    [WEB | {"command": "work"}, WEB | {"image": "worker:1"}, WEB],
    ids=["another command", "another image", "the same settings"],
)
def test_a_second_file_adds_a_service_beside_the_first(lab, worker):
    web = from_file(lab, "web.yml", web=WEB)
    lab.run(web)
    lab.refuse(from_file(lab, "worker.yml", worker=worker), "beside service shop_web")
    lab.run(from_file(lab, "worker.yml", worker=worker | SHARED))
    lab.run(f"{web} --exit-on-change")
    assert nodes(lab) == {"shop_web": 1, "shop_worker": 1}


def test_a_second_file_leaves_a_stopped_service_alone(lab):
    lab.run(from_file(lab, "web.yml", web=WEB | {"deploy": {"replicas": 0}}))
    lab.run(from_file(lab, "worker.yml", worker=WEB | {"command": "work"}))
    assert lab.swarm.names("services") == ["shop_web", "shop_worker"]


def test_a_second_file_with_its_own_anonymous_volume_removes_nothing(lab):
    for name in ("web", "worker"):
        lab.run(from_file(lab, f"{name}.yml", **{name: DB | {"volumes": ["/cache"]}}))
    assert nodes(lab).keys() == {"shop_web", "shop_worker"}


def test_one_file_that_a_script_rewrites_for_each_service_removes_nothing(lab):
    lab.deploy(web=WEB)
    lab.deploy(worker=WEB | SHARED | {"environment": WEB["environment"] | {"ROLE": "worker"}})
    assert nodes(lab).keys() == {"shop_web", "shop_worker"}


def test_a_backup_tool_from_a_second_file_runs_beside_a_database(shop):
    tool = {"image": "tool:1", "volumes": ["data:/backup:ro"]}
    shop.run(from_file(shop, "backup.yml", tool=tool))
    assert nodes(shop) == {"shop_db": 2, "shop_tool": 2}


def test_two_stacks_share_a_volume(lab):
    lab.deploy("shop", web=WEB)
    lab.refuse(lab.compose("admin", web=WEB), "beside service shop_web")
    lab.deploy("admin", web=WEB | SHARED)
    assert nodes(lab) == {"shop_web": 1, "admin_web": 1}


def test_a_service_with_an_empty_volume_gets_replicas_with_a_port_on_each_node(lab):
    lab.run(lab.compose(web=WEB | HOST_PORT))
    lab.run(lab.compose(web=WEB | HOST_PORT | {"deploy": {"replicas": 3}}))
    assert len({task.machine for task in lab.running()}) > 1


def test_an_external_volume_that_nobody_has_created_is_refused(lab):
    line = lab.compose(top={"volumes": {"uploads": {"external": True}}}, web=WEB)
    lab.refuse(line, "does not exist")


def test_a_constraint_moves_a_service_whose_anonymous_volume_is_empty(lab):
    for node in (1, 2):
        placement = {"placement": {"constraints": [f"node.hostname==lab-node-{node}"]}}
        lab.run(lab.compose(web=WEB | {"volumes": ["/cache"], "deploy": placement}))
        lab.running()[0].write = lambda: None  # It saves no file as it stops either.
    assert nodes(lab) == {"shop_web": 2}


def test_prune_replaces_alike_services_whose_anonymous_volumes_are_empty(lab):
    service = WEB | {"volumes": ["/cache"]}
    lab.run(lab.compose(a=service, b=service))
    lab.run(f"{lab.compose(c=service, d=service)} --prune")
    assert nodes(lab).keys() == {"shop_c", "shop_d"}


def test_an_application_prunes_its_stack_from_its_own_repository(lab, monkeypatch):
    other = OtherProject(lab.store, lab.folder, is_apart=False)
    monkeypatch.setattr(OtherProject, "of", lambda store: other)
    monkeypatch.setattr("provision.cluster.executor.other_project.is_meant", lambda *_: False)
    lab.deploy(web=WEB)
    lab.deploy(web=WEB, cron={"image": "cron:1"})
    assert "belongs to the project" in lab.run(f"{lab.compose(web=WEB)} --prune")
    lab.run("deploy rollback shop")
    lab.run("deploy rollback shop")
    lab.run("deploy prune shop --keep 1")
    assert lab.swarm.names("services") == ["shop_web"]


def test_a_renamed_database_replaces_the_old_one_from_any_file(shop):
    shop.run(from_file(shop, "next.yml", postgres=DB | {"environment": {"A": "b"}}))
    assert (nodes(shop), shop.overlaps) == ({"shop_postgres": 2}, [])


def test_a_renamed_database_that_closes_its_files_replaces_the_old_one_in_its_file(lab):
    lab.deploy(redis=WEB)
    lab.deploy(cache=WEB)
    assert (nodes(lab), lab.overlaps) == ({"shop_cache": 1}, [])


@pytest.mark.parametrize(
    ("stack", "service"),
    [("shop", DB | {"command": "serve -v"}), ("shop", DB | {"image": "fork:1"}), ("renamed", DB)],
)
def test_nothing_else_starts_on_the_open_files_of_a_database(shop, stack, service):
    shop.refuse(shop.compose(stack, postgres=service), "beside service shop_db")


def test_the_same_server_waits_while_a_node_cannot_tell_which_files_are_open(shop):
    shop[2].answers = False
    shop.refuse(shop.compose("renamed", db=DB), "beside service shop_db")
    shop[2].power(on=False)
    changed = shop.compose(postgres=DB | {"command": "serve -v"})
    shop.refuse(changed, "beside service shop_db")

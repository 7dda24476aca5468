"""No command lets a service without a home start on empty volumes, unless the user says so."""

import shutil

import pytest

from provision.access.homes import has_home
from provision.cluster import journal
from provision.cluster.cluster import Cluster
from provision.cluster.commands.drills import run as drills
from provision.cluster.commands.drills.drill import DrillRun
from provision.cluster.commands.drills.load import keep_with_data
from provision.cluster.placement.rules import pin_of
from provision.docker_types import constraints
from provision.transport.pool import SessionPool


def spec_of(lab, service):
    return lab.swarm.find("services", service)["Spec"]


def nodes_of(lab, service):
    return sorted(container.machine.index for container in lab.running(service))


@pytest.fixture
def plain(lab):
    """Return a swarm in which `docker` has created ``db``, with its volume on node 3."""
    lab.create_service("db", "rows")
    assert lab.place("db") == 3
    return lab


def test_a_single_replica_waits_for_its_drained_node(plain):
    with plain.unchanged():
        assert "will stop: service db" in plain.run("node drain 3 --check")
    plain.run("node drain 3")
    assert not plain.running("db")
    plain.run("bootstrap")
    plain.run("node activate 3")
    assert plain.place("db") == 3


def test_a_replica_that_waits_for_its_drained_node_can_still_move_with_its_data(plain):
    plain.run("node drain 3")
    plain.run("node drain 3 --move-data")
    assert plain.place("db") != 3


def test_a_drain_moves_a_service_whose_volume_is_empty(plain):
    for file in plain[3].path("rows").iterdir():
        file.unlink()
    plain.run("node drain 3")
    assert plain.running("db")
    assert not has_home(spec_of(plain, "db"))


@pytest.mark.parametrize("volume", ["cache", ""])
def test_a_drain_moves_a_service_whose_data_is_disposable(lab, volume):
    lab.create_service("web", volume)
    spec_of(lab, "web")["Labels"]["provision.data"] = "disposable"
    lab.run("node drain 3")
    assert nodes_of(lab, "web") == [2]
    lab.write()
    lab.run("machine stop 2")


@pytest.mark.parametrize(
    "setting", [{"ReadOnly": True}, {"VolumeOptions": {"Labels": {"provision.data": "shared"}}}]
)
def test_a_drain_moves_a_service_whose_mount_does_not_tie_it(plain, setting):
    spec_of(plain, "db")["TaskTemplate"]["ContainerSpec"]["Mounts"][0].update(setting)
    plain.run("node drain 3")
    assert nodes_of(plain, "db") == [2]


def test_one_of_several_replicas_leaves_its_data_only_on_request(lab):
    lab.create_service("queue", "rows", replicas=2)
    lab.refuse("node drain 3 --yes", "add --delete-volumes to let the tasks start empty")
    lab.run("node drain 3 --delete-volumes")
    assert len(nodes_of(lab, "queue")) == 2
    assert lab[3].rows("rows")


def test_a_new_label_does_not_send_a_service_away_from_its_data(plain):
    spec_of(plain, "db")["TaskTemplate"]["Placement"] = {"Constraints": ["node.labels.old!=true"]}
    plain.refuse("node label 3 old=true --yes", "cluster home SERVICE --move")
    plain.run("cluster home db --move")
    plain.run("node label 3 old=true")
    assert plain.place("db") != 3


def test_a_removed_server_keeps_its_files_but_its_service_would_miss_them(unformed):
    unformed.form(driver="static")
    unformed.create_service("db", "rows")
    unformed.refuse("node remove 3 --yes", "service db on lab-node-3")
    unformed.run("node remove 3 --yes --move-data")
    assert unformed.place("db") != 3


@pytest.mark.parametrize("line", ["stop", "machine stop 3"])
def test_stopping_without_a_manager_needs_confirmation(plain, line):
    plain[1].power(on=False)
    plain.refuse(line, "may start on other nodes without their data: db")
    plain.run(f"{line} --yes")


def test_stopping_without_a_manager_asks_nothing_about_a_service_with_a_home(shop):
    shop[1].power(on=False)
    assert "without their data" not in shop.run("stop")


def test_a_drill_keeps_a_service_on_its_node_until_its_cleanup(plain):
    cluster = Cluster.open(plain.store.root, "lab")
    with SessionPool() as sessions:
        run = DrillRun(cluster, cluster.view(sessions), sessions, lambda moment: None)
        with run.cleanup:
            keep_with_data(run)
            plain[3].power(on=False)
            plain.sleep(60)
            assert not plain.running("db")
            plain[3].power(on=True)
            plain.sleep(0)
    assert plain.place("db") == 3
    assert constraints(spec_of(plain, "db")) == []
    assert not journal.PINS.exists(plain.store)


def test_a_drill_deletes_an_anonymous_volume_only_on_request(lab, monkeypatch):
    lab.store.secrets.with_name("drills.yml").write_text("drills: allowed")
    monkeypatch.setattr(drills, "leftovers", lambda view: [])
    lab.create_service("books", "")
    lab.refuse("drill node-loss --node 3", "add --delete-volumes")
    lab.run("drill node-loss --node 2 --check")
    assert "will be deleted" in lab.run("drill node-loss --node 3 --check --delete-volumes")


def lose_swarm(lab):
    lab.run("swarm backup file --vault-password-file password")
    for machine in lab.machines.values():
        machine.leave()


@pytest.fixture
def restore(unformed, tmp_path):
    (tmp_path / "project" / "password").write_text("for this test")
    return "swarm restore file --vault-password-file password --yes"


def test_a_restored_service_waits_for_its_lost_data_until_the_user_gives_it_up(plain, restore):
    lose_swarm(plain)
    shutil.rmtree(plain[3].path("rows").parent)
    assert "service db waits for its data in rows" in plain.run(restore)
    plain[3].path("rows").mkdir(parents=True, exist_ok=True)
    plain.run("bootstrap")
    plain.sleep(60)
    assert not plain.running("db")
    plain.run("cluster home db --empty --yes")
    assert plain.running("db")


def test_a_restored_service_whose_volume_was_empty_starts(plain, restore):
    lose_swarm(plain)
    for file in plain[3].path("rows").iterdir():
        file.unlink()
    plain.run(restore)
    assert plain.running("db")


@pytest.mark.parametrize("replicas", [1, 2])
def test_a_recovered_swarm_lets_a_replica_wait_for_its_lost_node(unformed, replicas):
    lab = unformed
    lab.form(managers=3)
    lab.create_service("db", "rows", replicas=replicas)
    assert 3 in nodes_of(lab, "db")
    lab.swarm.has_leader = False
    lab[3].power(on=False)

    def demote_others():
        lab[2].entry["Role"] = lab[3].entry["Role"] = "worker"

    with lab.at("/swarm/init", demote_others):
        output = lab.run("recover swarm --node 1 --yes")
    lab.sleep(60)
    assert 1 not in nodes_of(lab, "db")
    if replicas == 1:
        assert "service db waits for its data" in output
    else:
        assert pin_of(spec_of(lab, "db"))["homes"] == {"lab-node-2": 1, "lab-node-3": 1}

"""The commands of `provision swarm` refuse in their plans, and name what they restart."""

from pathlib import Path

import pytest

from provision.cluster.nodes import resize
from provision.cluster.steps.caller import Caller, calling
from provision.cluster.steps.operation import Operation
from provision.cluster.swarm import autolock
from provision.errors import MachineError
from provision.machines.store import ClusterStore
from provision.report.command_output import Lines


def outdate(lab, *numbers):
    for number in numbers:
        lab[number].write("engine-updates", "docker.io")


@pytest.mark.parametrize("option", ["", "--check"])
def test_a_dry_run_refuses_what_the_command_refuses(lab, monkeypatch, option):
    monkeypatch.setattr(autolock, "read_key", lambda operation: None)
    monkeypatch.setattr(autolock, "states", lambda view: {"lab-node-1": "locked"})
    lab.deploy(
        web={"image": "web:1", "deploy": {"placement": {"constraints": ["node.role==manager"]}}}
    )
    outdate(lab, 1, 2)
    Path("file").touch()
    lab.refuse(f"swarm unlock-key --rotate {option}", "autolock is off")
    lab.refuse(f"swarm unlock {option}", "not in the cluster's secrets")
    lab.refuse(f"swarm backup new --node 2 {option}", "is not a manager")
    lab.refuse(f"swarm backup file/new {option}", "cannot write")
    lab.refuse(f"swarm upgrade {option}", "no other node can run these tasks: shop_web.1", 1)
    lab[2].write("held", "docker.io")
    lab.refuse(f"swarm upgrade --force {option}", "holds the version of docker.io")
    lab[2].write("held", "curl")
    lab.failing_checks = ["swarm.nodes"]
    lab.refuse(f"swarm upgrade --force {option}", "unhealthy", 1)
    lab.refuse(f"swarm rotate-ca {option}", "unhealthy", 1)
    lab[1].answers = False
    lab.refuse(f"swarm autolock on {option}", "no swarm manager", 1)
    lab.refuse(f"swarm rotate-tokens {option}", "no swarm manager", 1)
    assert not lab.seen("play")


@pytest.mark.parametrize("option", ["", "--check"])
def test_an_upgrade_and_its_dry_run_get_the_refusals_of_the_executor(lab, option):
    with ClusterStore(lab.store.root, "lab").lock():
        lab.refuse(f"swarm upgrade {option}", "another provision process")


def test_a_failed_upgrade_continues_with_its_node_and_saves_the_swarm(shop):
    outdate(shop, 1, 2, 3)
    with shop.unchanged():
        plan = shop.run("swarm upgrade --check")
    assert "will restart: service shop_db on lab-node-2" in plan
    assert plan.splitlines()[-1].split()[:2] == ["lab-node-1", "leader"]
    with shop.at("play docker_upgrade lab-node-3"):
        output = shop.run("swarm upgrade", 1)
    assert "the upgrade stopped at lab-node-3" in output
    assert "to continue with lab-node-3; not upgraded yet: lab-node-1" in output
    shop[3].write("engine-updates", "")
    assert "started; nothing" in shop.run("swarm upgrade --check")
    assert "lab-node-1: saved the swarm's state" in shop.run("swarm upgrade")
    assert "".join(event[-1] for event in shop.seen("play")) == "23321"
    assert (shop.place("shop_db"), shop[3].entry["Labels"]) == (2, {})


def test_an_imported_cluster_shows_its_upgrades(shop, monkeypatch, tmp_path):
    outdate(shop, 2)
    monkeypatch.setenv("PROVISION_PASSPHRASE", "only for these tests")
    shop.run("cluster export file")
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "guest"))
    shop.run("cluster import file")
    assert "will restart: service shop_db" in shop.run("swarm upgrade --check")
    shop.refuse("swarm upgrade", "import")


def test_the_upgrade_of_a_machine_keeps_a_service_with_its_data(lab):
    lab.create_service("plain", "files")
    outdate(lab, 3)
    with lab.at("play docker_upgrade", lab[3].restart_engine):
        lab.run("machine upgrade lab-node-3")
    assert lab.place("plain") == 3


def test_machines_restart_for_a_new_size_until_a_further_check_fails(lab):
    lab.create_service("plain", "files")
    lab.failing_checks, lines = ["swarm.write"], []

    def progress(machine, line):
        lines.append(line)
        lab.failing_checks += ["swarm.nodes"] * (line == "note: lab-node-3: resized")

    with (
        calling(Caller(output=Lines(progress))),
        Operation.open(lab.store.root, "lab") as operation,
        pytest.raises(MachineError, match="still unhealthy"),
    ):
        resize.apply_with_restarts(operation, list(lab.machines), new=[], wait=20)
    assert [line[:10] for line in lines if "shutting down" in line] == ["lab-node-2", "lab-node-3"]
    assert lab.place("plain") == 3


@pytest.mark.parametrize("program", ["swarm", "consul"])
def test_a_backup_does_not_replace_another_kind_of_file(unformed, program):
    unformed.form(consul=True)
    Path("password").write_text("the only copy\n")
    unformed.refuse(f"{program} backup password", "exists and is no backup")
    assert Path("password").read_text() == "the only copy\n"


def test_a_backup_replaces_an_earlier_one(lab):
    lab.run("swarm backup nightly")
    earlier = Path("nightly").read_bytes()
    lab.run("swarm backup nightly")
    assert Path("nightly").read_bytes() != earlier


def test_only_outdated_engines_are_upgraded(shop):
    outdate(shop, 2, 3)
    shop.run("swarm upgrade")
    assert [event[-1] for event in shop.seen("play docker_upgrade")] == ["2", "3"]
    assert shop.place("shop_db") == 2


def test_the_unlock_key_is_rotated_once_autolock_is_on(lab):
    lab.run("swarm autolock on")
    lab.run("swarm unlock-key --rotate")
    assert lab.seen("rotate_unlock_key")

"""Recoveries, rotations and drills name their effects, and continue after an interruption."""

import json
from itertools import groupby

import pytest

from provision.agent.cluster.swarm_lock import PREFIX
from provision.agent.docker.engine_api import Engine
from provision.cluster import journal
from provision.cluster.commands.drills import run as drills
from provision.cluster.commands.drills.drill import DrillCheck, Report
from provision.cluster.credentials import consul_tls
from provision.cluster.swarm.recovery_steps import restart_interrupted
from provision.errors import MachineError
from provision.verify.checks import swarm
from tests.simulator.lab import DB


def test_only_a_server_that_ran_before_the_recovery_starts_again(lab):
    server = {"image": "web:1", "restart": "on-failure"}
    lab.deploy(web=server, finished=server | {"image": "job:1"}, once=server | {"restart": "no"})
    running = {i: t for i, t in lab.swarm.rows["tasks"].items() if t["DesiredState"] == "running"}
    for task in running.values():
        task["Status"]["State"], task["DesiredState"] = "complete", "shutdown"
    lab[3].containers.clear()
    assert restart_interrupted(Engine(lab[1].name), running) == ["shop_web"]
    assert [task.service for task in lab.running()] == ["shop_web"]
    assert restart_interrupted(Engine(lab[1].name), running) == []


def add_lock(lab):
    lab.swarm.add("configs", {"Name": f"{PREFIX}cluster", "Labels": {"host": "elsewhere"}})
    lab.swarm.add("configs", {"Name": "kept"})


def test_a_recovery_names_its_effects_and_continues_without_the_old_lock(unformed):
    lab = unformed
    lab.form(managers=3)
    lab.deploy(db=DB)
    lab.refuse("recover swarm --check", "has a quorum")
    lab.refuse("recover manager 2 --check", "still a member")
    add_lock(lab)
    lab[3].power(on=False)
    lab.swarm.has_leader = False

    def demote_others():
        lab[2].entry["Role"] = lab[3].entry["Role"] = "worker"

    with lab.unchanged():
        plan = lab.run("recover swarm --node 1 --check")
    assert "will restart: service shop_db on lab-node-1" in plan
    assert "will be deleted: the swarm's state on lab-node-2" in plan
    with lab.at("/swarm/init", demote_others), lab.at("docker_swarm.*absent"):
        assert "has the lock" not in lab.run("recover swarm --node 1 --yes", 1)
    lab.refuse("recover swarm --node 2 --check", "already made lab-node-1 the only manager")
    assert "removed from the swarm: lab-node-2, lab-node-3" in lab.run("recover swarm --yes")
    assert len(lab.seen("/swarm/init")) == 1
    assert not lab.swarm.find("configs", f"{PREFIX}cluster")
    assert not (lab.store.directory / "recovering.json").exists()


def test_a_restore_does_not_wait_for_the_lock_in_its_backup(lab):
    with lab.at("install -d", lambda: add_lock(lab)):
        lab.run("swarm backup file")
    for machine in lab.machines.values():
        machine.leave()
    assert "has the lock" not in lab.run("swarm restore file --yes")
    assert lab.swarm.names("configs") == ["kept"]


@pytest.mark.parametrize("failing", [1, 2, 3])
def test_each_rollout_of_an_authority_trusts_the_previous_certificates(unformed, failing):
    lab, files, rollouts = unformed, consul_tls.files_of(unformed.store), []
    lab.form(nodes=1, consul=True)

    def roll_out():
        trusted = files.read(files.authority).certificate.split("-----BEGIN")[1:]
        rollouts.append(trusted)
        assert files.read(files.server("lab-node-1")).issued_by(files.read(files.authority))
        if len(rollouts) == failing:
            raise MachineError("interrupted")

    with lab.at("play consul", roll_out):
        lab.run("consul rotate certs --authority", 1)
        lab.run("consul rotate certs --authority")
    old, new = rollouts[0]
    states = [tuple(dict.fromkeys(trusted)) for trusted in rollouts]
    assert [state for state, _ in groupby(states)] == [(old, new), (new, old), (new,)]
    assert not list(files.directory.glob("next-*"))


def test_a_drill_is_planned_and_its_report_stays_json(shop, monkeypatch):
    shop.store.secrets.with_name("drills.yml").write_text("drills: allowed")
    monkeypatch.setattr(drills, "leftovers", lambda view: [])
    monkeypatch.setattr(drills, "_run", lambda *_: Report("node-loss", "lab", 1, [], [], []))
    shop.refuse("drill swarm-leader --check", "lose their quorum")
    assert "stop: service shop_db on lab-node-2" in shop.run("drill node-loss --node 2 --check")
    assert "shop_db" not in shop.run("drill node-loss --node 3 --check")
    assert json.loads(shop.run("drill node-loss --json -"))["passed"]
    journal.RESTORE.write(shop.store)
    assert "the restore of the swarm is not finished" in shop.run("drill node-loss --check")
    shop.failing_checks = [swarm.nodes.name]
    shop.refuse("drill node-loss --check", "not healthy before the drill", 1)


def test_a_recovery_saves_the_swarm_and_names_the_discarded_manager(lab):
    lab.run("node promote 2")
    lab[2].power(on=False)
    lab.swarm.has_leader = False
    assert "discarded: lab-node-2 (cannot be reached)" in lab.run("recover swarm --yes")
    assert lab.swarm.has_leader
    assert list(lab.store.directory.glob("backups/*"))


@pytest.mark.parametrize("name", ["node-loss", "all"])
def test_the_json_report_of_a_drill_has_its_checks(lab, monkeypatch, name):
    report = Report(name, "lab", 3.0, [], [], [DrillCheck("up", [])])
    monkeypatch.setattr(drills, "run_drills", lambda *_, **__: [report])
    document = json.loads(lab.run(f"drill {name} --json -"))
    (document,) = document.get("drills", [document])
    assert document["checks"] == [{"description": "up", "findings": []}]

"""Tasks keep their data while Docker restarts, and while the swarm or Consul is restored."""

from pathlib import Path

import pytest

from provision.cluster.commands.consul import restore_in_rebuild
from provision.cluster.steps.caller import Caller, calling
from provision.cluster.steps.operation import ConsulOperation, Operation, SwarmOperation
from provision.cluster.swarm import backup as swarm_backup
from provision.cluster.swarm import install, restart
from provision.docker_types import constraints
from provision.errors import MachineError
from provision.report.command_output import Lines
from provision.verify.checks import consul
from tests.simulator.lab import DB
from tests.simulator.machines import CERTIFICATE, LOG
from tests.simulator.swarm import Swarm


def restart_docker(lab, *numbers):
    def play():
        for name in lab.events[-1].split()[-1].split(","):
            lab.machines[name].restart_engine()

    with Operation.open(lab.store.root, "lab") as operation, lab.at("play", play):
        install.restart_engines(operation, [lab[n].name for n in numbers], "docker", wait=20)


def availabilities(lab):
    return [machine.entry["Availability"] for machine in lab.machines.values()]


def interrupt():
    raise KeyboardInterrupt


@pytest.fixture
def restart_delay(unformed, monkeypatch):
    """Give a restore the time for one change before the swarm replaces its lost tasks."""
    nodes = Swarm._nodes

    def delayed(*arguments):
        changes = unformed.seen("POST|docker_node")
        return [] if changes and changes[-1].endswith("/swarm/init") else nodes(*arguments)

    monkeypatch.setattr(Swarm, "_nodes", delayed)


def test_tasks_with_data_wait_for_their_node_and_the_others_move_first(shop):
    shop.create_service("plain", "files")
    shop.create_service("web")
    shop[3].start("container", "own")
    serving = []
    with shop.at("play docker", lambda: serving.append(len(shop.running("web")))):
        restart_docker(shop, 1, 2, 3)
    assert serving == [1, 1, 1]
    assert [event[-1] for event in shop.seen("play")] == ["2", "3", "1"]
    assert [shop.place(name) for name in ("shop_db", "plain", "container")] == [2, 3, 3]
    assert availabilities(shop) == ["active"] * 3
    assert shop[1].entry["Labels"] == shop[3].entry["Labels"] == {}


def test_a_failed_restart_returns_every_node_to_its_availability(lab):
    lab.create_service("plain", "files")
    lab[1].entry["Availability"], lab[3].entry["Availability"] = "drain", "pause"
    with lab.at("play docker"), pytest.raises(MachineError, match="simulated"):
        restart_docker(lab, 3)
    assert (lab.place("plain"), availabilities(lab)) == (3, ["drain", "active", "pause"])


def test_a_node_with_data_does_not_restart_without_a_manager(lab):
    lab.create_service("plain", "files")
    lab[1].answers = False
    with lab.unchanged(), pytest.raises(MachineError, match="could move away from their data"):
        restart_docker(lab, 3)


def test_containers_outside_a_swarm_start_again(lab):
    lab[3].leave()
    lab[3].start("container", "own")
    restart_docker(lab, 3)
    assert lab.place("container") == 3


def test_without_force_no_task_stops_for_lack_of_room(lab):
    lab.deploy(
        web={"image": "web:1", "deploy": {"placement": {"constraints": ["node.role==manager"]}}}
    )
    lab.create_service("slow")
    lab.running("slow")[0].stop_seconds = 1000
    with Operation.open(lab.store.root, "lab") as operation:
        for node, reason in (("1", "no other node can run"), ("3", "not all its tasks")):
            with (
                pytest.raises(MachineError, match=reason),
                restart.out_of_service(
                    operation, operation.cluster.node(node), wait=4, force=False
                ),
            ):
                pytest.fail("Docker was restarted")


@pytest.mark.parametrize("line", ["bootstrap", "up", "cluster home a_b --node 1", None])
def test_nodes_stay_paused_until_an_interrupted_restart_is_finished(lab, line):
    lab.create_service("plain", "files")
    with lab.at("play docker", interrupt), pytest.raises(KeyboardInterrupt):
        restart_docker(lab, 3)
    assert availabilities(lab) == ["pause", "pause", "drain"]
    if line:
        with lab.at("docker_node"):
            lab.refuse(line, "paused", 1)
        lab.run(line)
    else:
        lab[3].answers = False
        with lab.unchanged(), pytest.raises(MachineError, match="paused until it is back"):
            restart_docker(lab, 2)
        lab[3].answers = True
        restart_docker(lab, 2)
    assert (lab.place("plain"), availabilities(lab)) == (3, ["active"] * 3)


def test_a_backup_of_the_swarm_spares_the_leader_the_data_and_the_last_good_file(unformed):
    lab = unformed
    lab.form(managers=3)
    lab.create_service("plain", "files")
    assert "manager      lab-node-2" in lab.run("swarm backup file")
    good = Path("file").read_bytes()
    (lab[3].root / LOG).unlink()
    assert "incomplete" in lab.run("swarm backup file --node 3", 1)
    assert (Path("file").read_bytes(), lab.place("plain")) == (good, 3)
    assert lab.seen("lab-node-3 ran systemctl")[-1].endswith("CONT")


def test_a_backup_of_the_swarm_stops_nothing_and_needs_no_spare_manager(unformed):
    lab = unformed
    lab.form(managers=3)
    lab[3].power(on=False)
    lab.create_service("plain", "files")
    lab.run("swarm backup file")
    assert (lab.place("plain"), lab.starts) == (2, ["plain"])
    write, pause, resume = lab.seen("POST /(?!configs)|docker_node|ran systemctl")
    assert write == f"lab-node-2 POST /nodes/{lab[2].node_id}/update"
    assert (pause[-4:], resume[-4:]) == ("STOP", "CONT")


@pytest.mark.usefixtures("restart_delay")
def test_a_restored_swarm_starts_each_service_with_its_data(shop):
    shop.create_service("plain", "files")
    shop[3].entry["Labels"]["disk"] = "ssd"
    Path("password").write_text("for this test")
    line = "file --vault-password-file password"
    shop.refuse(f"swarm backup {line} --node 2", "is not a manager")
    shop.run(f"swarm backup {line}")
    assert Path("file").read_text().startswith("$ANSIBLE_VAULT")
    shop.refuse(f"swarm restore {line} --yes", "are in a swarm")
    for machine in shop.machines.values():
        machine.leave()
    shop[2].put("files", "outdated")
    shop[1].path("files").mkdir(parents=True)
    shop.refuse(f"swarm restore {line}", "needs confirmation")
    with shop.at("play swarm"):
        assert "but lab-node-2 also has data" in shop.run(f"swarm restore {line} --yes", 1)
    shop.run(f"swarm restore {line} --yes")
    assert (shop.place("shop_db"), shop.place("plain")) == (2, 3)
    assert len(shop.seen("tar .* -xz")) == len(shop.seen("/swarm/init")) == 1
    assert (len(shop.swarm.rows["nodes"]), shop[3].entry["Labels"]) == (3, {"disk": "ssd"})
    assert shop[1].entry["Labels"] == {}
    assert constraints(shop.swarm.find("services", "plain")["Spec"]) == []
    shop.refuse(f"swarm restore {line} --yes", "are in a swarm")


def test_a_locked_backup_of_the_swarm_is_refused(lab):
    lab[1].write(CERTIFICATE.replace(".crt", ".key"), "ENCRYPTED PRIVATE KEY")
    with SwarmOperation.open(lab.store.root, "lab") as operation:
        swarm_backup.save(operation, Path("file"))  # as `swarm backup` did in earlier releases
    lab.refuse("swarm restore file --yes", "autolock")


def test_a_service_stays_pinned_until_it_runs_with_its_data(lab):
    lab.create_service("plain", "files")
    with lab.at("destroy"):
        lab.run("node replace 3 --yes", 1)
    assert "stays constrained" in lab.run("node remove 2 --yes")
    assert not lab.running()
    lab.run("bootstrap")
    assert lab.place("plain") == 3


def test_consul_is_overwritten_only_when_there_is_a_way_back(unformed):
    lab, file = unformed, Path("file")
    lab.form(nodes=1, consul=True)
    first = lab.consul
    with ConsulOperation.open(lab.store.root, "lab") as operation:

        def refuse(reason):
            with pytest.raises(MachineError, match=reason):
                restore_in_rebuild(operation, file)
            assert lab.consul == first

        file.write_bytes(b"half")
        refuse("damaged")
        file.write_bytes(b"snapshot in a file")
        with lab.at("consul save"):
            refuse("nothing was restored")
        for check in (consul.leader, consul.autopilot):
            lab.failing_checks = [check.name]
            refuse("unhealthy")
        lab.failing_checks = []
        restore_in_rebuild(operation, file)
        assert lab.seen("play") == ["play consul_tokens all", "play consul all"]
        with (
            lab.at("consul restore", lambda: lab.failing_checks.append(consul.leader.name)),
            pytest.raises(MachineError, match="still unhealthy"),
        ):
            restore_in_rebuild(operation, file)
    saved = {path.read_bytes() for path in lab.store.directory.glob("backups/*")}
    assert (lab.consul, saved) == (file.read_bytes(), {first, file.read_bytes()})


def test_up_restarts_docker_only_if_it_may_and_saves_the_unlock_key_first(lab):
    lab.outdated, lab.swarm.spec = ["lab-node-1"], {"EncryptionConfig": {"AutoLockManagers": True}}
    lab.deploy(db=DB)
    with lab.unchanged():
        assert "docker_restart is off" in lab.run("up -e docker_restart=false")
    secrets = {}
    with lab.at("play docker lab-node-1", lambda: secrets.update(lab.store.read_secrets())):
        lab.run("up -e docker_restart=true")
    assert "SWMKEY-1-simulated" in secrets.values()
    assert lab.place("shop_db") == 1


@pytest.mark.usefixtures("restart_delay")
def test_a_manager_that_takes_anothers_place_gets_neither_its_labels_nor_its_services(unformed):
    lab = unformed
    lab.form(managers=3)
    lab.deploy(db=DB)
    lab[1].entry["Labels"]["disk"] = "ssd"
    lab.run("swarm backup file --node 1")
    for machine in lab.machines.values():
        machine.leave()
    lab.run("swarm restore file --node 2 --yes")
    assert (lab.place("shop_db"), lab[1].entry["Labels"]["disk"], lab[2].entry["Labels"]) == (
        1,
        "ssd",
        {},
    )
    assert lab.swarm.rows["nodes"][lab[2].node_id]["ManagerStatus"]["Addr"] == "127.0.0.2:2377"
    assert ["10000" in event for event in lab.seen("snapshot_interval")] == [False, True]


def test_a_restore_removes_no_member_of_another_swarm(lab):
    lab.run("swarm backup file")
    lab[1].leave()
    other = Swarm(lab.machines)
    with lab.at("chown", lambda: lab[1].join(other, "manager")):
        assert "instead of" in lab.run("swarm restore file --yes", 1)
    assert len(other.rows["nodes"]) == 1


def test_an_interrupted_restore_accepts_only_the_workers_of_its_own_swarm(lab):
    line = "swarm restore file --yes"
    lab.run("swarm backup file")
    lab[1].leave()
    with lab.at("play swarm"):
        lab.run(line, 1)
    assert lab[2].node_id in lab.swarm.rows["nodes"]
    lab[1].join(Swarm(lab.machines), "manager")
    lab.refuse(line, "lab-node-1 (active, a manager")
    (lab[1].root / CERTIFICATE).unlink()
    lab.refuse(line, "lab-node-1 (active)")


def test_a_restart_waits_for_a_task_that_has_no_other_node(lab):
    lab.deploy(
        web={"image": "web:1", "deploy": {"placement": {"constraints": ["node.role==manager"]}}}
    )
    lines = []
    with (
        calling(Caller(output=Lines(lambda _, line: lines.append(line)))),
        Operation.open(lab.store.root, "lab") as operation,
    ):
        install.restart_engines(operation, ["lab-node-1"], "docker")
        operation.cluster.use_settings(None, {"docker_restart": False})
        with pytest.raises(MachineError, match="docker_restart is off"):
            restart.require_allowed(operation.cluster, "lab-node-1", "a repair needs a restart")
    assert any("waiting for shop_web.1 to run here" in line for line in lines)

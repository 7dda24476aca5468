"""`node upgrade` patches and reboots one node at a time, and keeps services with their data."""

from pathlib import Path

import pytest

from provision.access.view import ClusterView, Finding
from provision.cluster.swarm import autolock, container_gate
from provision.errors import EXIT_ABORTED
from provision.verify.checks.base import Check
from tests.unit.safeguards.test_restarts import availabilities, interrupt


def rebooting(lab):
    def reboot():
        machine = lab.machines[lab.events[-1].split()[-1]]
        machine.restart_engine()
        (machine.root / "run/reboot-required").unlink()

    return lab.at("play reboot lab", reboot)


def outdate(lab, packages):
    for machine in lab.machines.values():
        machine.write("updates", packages)


def test_nodes_reboot_only_where_necessary_and_the_leader_last(shop):
    shop.create_service("plain", "files")
    shop[3].start("container", "own")
    shop[1].write("run/reboot-required", "")
    shop[2].write("updates", "curl")
    shop[3].write("updates", "kernel")
    with shop.unchanged():
        plan = shop.run("node upgrade --check")
    assert "lab-node-2: curl 1 -> 2" in plan
    assert "will restart: service shop_db on lab-node-2" in plan
    assert "will restart: machine lab-node-1 (requested by" in plan
    assert "will stop: the quorum of managers on lab-node-1" in plan
    with rebooting(shop):
        assert shop.run("node upgrade").count("will restart: service shop_db") == 1
    assert shop.seen("play") == ["play reboot lab-node-3", "play reboot lab-node-1"]
    assert [shop.place(name) for name in ("shop_db", "plain", "container")] == [2, 3, 3]
    with shop.unchanged():
        assert "no updates" in shop.run("node upgrade")


@pytest.mark.parametrize(
    "moment", ["'drain'", "installs", "play reboot", "start_containers", "'end'"]
)
def test_an_interrupted_upgrade_continues(lab, moment):
    lab.create_service("plain", "files")
    lab[3].write("updates", "kernel")
    with lab.at(moment, interrupt):
        lab.run("node upgrade", EXIT_ABORTED)
    with rebooting(lab):
        lab.run("node upgrade")
    assert (lab.place("plain"), availabilities(lab)) == (3, ["active"] * 3)
    assert "no updates" in lab.run("node upgrade")


@pytest.mark.parametrize("check", ["swarm.nodes", "consul.autopilot", "swarm.services"])
def test_the_upgrade_stops_at_a_node_that_does_not_come_back_healthy(unformed, check):
    lab = unformed
    lab.form(managers=3, consul=True)
    outdate(lab, "curl")
    with lab.at("installs", lambda: lab.failing_checks.append(check)):
        assert "not upgraded yet: lab-node-3, lab-node-1" in lab.run("node upgrade", 1)
    assert lab.seen("installs") == ["lab-node-2 installs updates"]


def test_an_interrupted_upgrade_is_no_reason_to_give_data_up(shop):
    outdate(shop, "curl")
    with shop.at("lab-node-2 installs", interrupt):
        shop.run("node upgrade", EXIT_ABORTED)
    assert "the restart of that node is unfinished" in shop.run("cluster home")


def test_a_service_that_was_broken_before_does_not_prevent_updates(lab):
    outdate(lab, "curl")
    lab.failing_checks = ["swarm.services"]
    lab.run("node upgrade 3 lab-node-3")
    assert lab.seen("installs") == ["lab-node-3 installs updates"]


@pytest.mark.parametrize(("service", "code"), [("other", 0), ("shop_db", 1)])
def test_a_continued_upgrade_needs_only_the_services_that_it_has_stopped(
    shop, monkeypatch, service, code
):
    outdate(shop, "curl")
    with shop.at("installs", interrupt):
        shop.run("node upgrade", EXIT_ABORTED)
    broken = {"swarm.services": [Finding(f"service {service}", "is down", is_final=True)]}
    monkeypatch.setattr(Check, "findings", lambda check, view: broken.get(check.name, []))
    assert ("shop_db is down" in shop.run("node upgrade", code)) == bool(code)


@pytest.mark.parametrize("line", ["node upgrade --check", "swarm upgrade --check"])
def test_a_dry_run_accepts_the_only_manager_that_a_restart_left_locked(lab, monkeypatch, line):
    def locked(view, node, request, **options):
        if node.swarm == "manager" and request.url.endswith("/info"):
            return '{"Swarm": {"LocalNodeState": "locked"}}'
        return http(view, node, request, **options)

    lab[1].write("updates", "kernel")
    with lab.at("play reboot", interrupt):
        lab.run("node upgrade", EXIT_ABORTED)
    http = ClusterView.http
    monkeypatch.setattr(ClusterView, "http", locked)
    lab.refuse(line, "not in the cluster's secrets")
    lab.store.write_secrets(lab.store.read_secrets() | {autolock.KEY: "SWMKEY-1-simulated"})
    with lab.unchanged():
        assert "1. finish the interrupted restart of lab-node-1" in lab.run(line)


def test_an_interrupted_node_does_not_reboot_while_consul_needs_it(unformed, monkeypatch):
    lab = unformed
    lab.form(managers=3, consul=True)
    outdate(lab, "kernel")
    with lab.at("installs", interrupt):
        lab.run("node upgrade", EXIT_ABORTED)
    monkeypatch.setattr(Check, "findings", lambda *_: [Finding("lab-node-3", "is down")])
    assert "only 1 of 3 Consul servers" in lab.run("node upgrade --check", 1)


@pytest.mark.parametrize("line", ["node upgrade", "node upgrade --check"])
def test_bad_input_is_refused_before_the_first_drain(lab, line):
    outdate(lab, "curl")
    lab[1].write("without-apt", "yes")
    lab.refuse(line, "it has no apt")
    lab.refuse(f"{line} 2 9", "no node '9'")
    lab.refuse(f"{line} --playbook own.yml", "does not exist")
    Path("own.yml").write_text("[{hosts: all, tasks: [{no_such_module: {}}]}]")
    lab.refuse(f"{line} --playbook own.yml", "no_such_module", 4)
    Path("own.yml").write_text("[{hosts: lab-node-2}]")
    lab.refuse(f"{line} 2 3 --playbook own.yml", "no play for lab-node-3")
    lab.failing_checks = ["swarm.write"]
    lab.refuse(f"{line} 2", "unhealthy", 1)
    assert not lab.seen("docker_node")


def test_a_playbook_runs_on_each_drained_node_until_it_fails(lab):
    outdate(lab, "curl")
    task = "{assert: {that: inventory_hostname == 'lab-node-2'}}"
    Path("own.yml").write_text(f"[{{hosts: all, gather_facts: false, tasks: [{task}]}}]")
    output = lab.run("node upgrade --playbook own.yml", 1)
    assert output.index("lab-node-2: drained") < output.index("ok: [lab-node-2]")
    assert "stopped at lab-node-3: the playbook own.yml failed" in output
    assert "lab-node-1: drained" not in output
    assert "for these nodes: lab-node-3 lab-node-1" in output
    assert lab.seen("lab-node-3 .*systemctl start .*docker")
    assert (lab.seen("installs"), availabilities(lab)) == ([], ["active"] * 3)


def test_a_volume_that_docker_would_delete_needs_approval_even_if_it_is_new(lab):
    def start_temporary_container():
        container = lab[3].start("job", "a" * 64)
        row = container.describe("job") | {"HostConfig": {"AutoRemove": True}}
        container.describe = lambda identity: row

    outdate(lab, "curl")
    with lab.at("lab-node-2 installs", start_temporary_container):
        assert "has changed since the plan" in lab.run("node upgrade --yes", 2)
    lab.refuse("node upgrade --yes", "--delete-volumes")
    lab.run("node upgrade --yes --delete-volumes")


def test_a_node_without_working_containers_stays_drained_and_ends_each_attempt(lab):
    outdate(lab, "libbroken")
    for _ in range(2):
        assert "lab-node-2 cannot start a container" in lab.run("node upgrade", 1)
        assert availabilities(lab) == ["active", "drain", "active"]
    assert [machine.read("updates") for machine in (lab[1], lab[3])] == ["libbroken"] * 2
    lab.run("node activate 2")
    assert availabilities(lab) == ["active"] * 3


@pytest.mark.parametrize("line", ["bootstrap", "bootstrap swarm", "node promote 3", "up"])
def test_no_other_command_activates_a_node_without_working_containers(lab, line):
    outdate(lab, "libbroken")
    lab.run("node upgrade", 1)
    assert "lab-node-2 cannot start a container" in lab.run(line, 1)
    assert availabilities(lab) == ["active", "drain", "active"]


def test_overlay_networks_that_no_service_uses_get_a_note_instead_of_a_wait(lab, monkeypatch):
    def cut_off(operation, node):
        is_restarted = node.name == "lab-node-1" and not lab[1].read("updates")
        return Finding(node.name, "is cut off") if is_restarted else None

    monkeypatch.setattr(container_gate, "_cut_off", cut_off)
    outdate(lab, "curl")
    assert "lab-node-1 has not yet rejoined" in lab.run("node upgrade")


def test_a_fault_from_before_the_upgrade_is_only_a_warning(lab):
    outdate(lab, "curl")
    lab[2].write("container-faults", "outward")
    assert "before its restart, lab-node-2 has containers that" in lab.run("node upgrade")


def test_a_node_stays_unchanged_if_its_tasks_do_not_start_elsewhere(lab, monkeypatch):
    lab.create_service("web")
    lab[3].write("updates", "curl")
    monkeypatch.setattr(lab.swarm, "_free", lambda service: [])
    assert "0 of 1 replicas of web run elsewhere" in lab.run("node upgrade", 1)
    assert (lab[3].read("updates"), availabilities(lab)) == ("curl", ["active"] * 3)


def test_updates_that_are_left_out_are_named(lab):
    lab[2].write("kept-back", "runc webapp")
    output = lab.run("node upgrade")
    assert "lab-node-2: runc; run `provision --cluster lab swarm upgrade`" in output
    assert "lab-node-2: webapp; kept back" in output
    assert "up to date" not in output


@pytest.mark.parametrize("command", ["node upgrade", "node drain 2", "node replace 2 --yes"])
def test_a_replica_runs_elsewhere_before_the_last_one_stops(unformed, command):
    lab = unformed
    lab.form(nodes=2)
    lab.run("node pause 1")
    lab.create_service("web", replicas=2)
    lab.run("node activate 1")
    outdate(lab, "curl")
    places = []
    with lab.at("'drain'", lambda: places.append({c.machine.name for c in lab.running("web")})):
        assert "will be down" not in lab.run(command)
    assert places
    assert all(len(names) == 2 for names in places)

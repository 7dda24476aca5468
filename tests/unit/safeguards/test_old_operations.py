"""The functions of 0.5.0 operate a cluster, with their old arguments and results."""

from contextlib import contextmanager
from pathlib import Path
from pkgutil import resolve_name

import pytest
from provision.cluster.act.steps import carry_out

from provision.access.homes import Homes, constraints
from provision.access.repairs import BOOTSTRAP
from provision.access.view import Finding
from provision.cluster.credentials import consul_tls
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.operation import Operation
from provision.cluster.swarm.drain import look_at
from provision.errors import UsageError
from provision.inventory.vault import Vault
from tests.unit.safeguards.test_dry_runs import lose_the_quorum, pack, release_consul


def old(name):
    return resolve_name(f"provision.{name}")


@contextmanager
def opened(lab):
    with Operation.open(lab.store.root, "lab", progress=print) as operation:
        yield operation


@pytest.fixture
def operation(shop):
    with opened(shop) as operation:
        yield operation


@pytest.fixture
def consul(unformed):
    unformed.form(nodes=1, consul=True)
    with opened(unformed) as operation:
        yield operation


def test_consuls_secrets_are_rotated(unformed, consul, monkeypatch):
    rotate, files = old("cluster.consul.rotate"), consul_tls.files_of(unformed.store)
    authority = files.read(files.authority)
    monkeypatch.setattr(rotate, "new_secret", lambda: "new")
    unformed.consul_answers["/v1/operator/keyring"] = [{"Keys": {"new": 1}, "NumNodes": 1}]
    rotate.gossip(consul)
    rotate.tokens(consul)
    rotate.certs(consul, authority=True)
    assert list(unformed.store.read_secrets().values()).count("new") == 2
    assert files.read(files.authority) != authority


def test_consuls_upgrade_returns_the_versions(unformed, consul):
    module = old("cluster.consul.upgrade")
    release_consul(unformed)
    config = unformed.consul_answers["/v1/agent/self"]["Config"]
    unformed.consul_answers["/v1/operator/autopilot/health"] = {"Servers": []}
    assert module.versions(consul.view) == {"lab-node-1": "2.0.2"}
    with pytest.raises(UsageError, match="no version"):
        module.upgrade(consul, {})
    with unformed.at("play consul_upgrade", lambda: config.update(Version="2.0.3")):
        assert module.upgrade(consul, {"consul_version": "2.0.3"}) == {"lab-node-1": "2.0.3"}


def test_a_snapshot_is_described(consul):
    backup, meta = old("cluster.consul.backup"), {"ID": "1-1-1", "Configuration": {"Servers": []}}
    pack("snapshot", "w:gz", {"meta.json": meta, "state.bin": ""})
    assert "1970" in " ".join(backup.describe(consul, Path("snapshot")))
    assert backup.new_file(consul.cluster).match("backups/consul-*.snap")


def test_consul_is_recovered_only_without_a_quorum(unformed, consul):
    module = old("cluster.consul.recover")
    loss = module.assess(consul)
    assert loss.lines() == ["kept: the data of lab-node-1"]
    unformed.consul_answers |= {"/v1/kv/provision/probe/quorum": True, "/v1/status/leader": "n1"}
    module.recover(consul, loss)
    assert unformed.seen("raft/peers.json")
    with pytest.raises(UsageError, match="has a quorum"):
        module.assess(consul)


def test_the_swarms_recovery_returns_its_backup(lab):
    module = old("cluster.swarm.recover")
    lose_the_quorum(lab)
    with opened(lab) as operation:
        loss = module.assess(operation)
        assert (loss.kept.node.name, loss.dropped) == ("lab-node-1", [])
        assert "discarded: lab-node-2 (cannot be reached)" in loss.lines()
        assert module.recover(operation, loss).is_file()
    assert lab.swarm.has_leader


def test_a_prepared_restore_brings_the_services_back(shop):
    module = old("cluster.swarm.restore")
    Path("password").write_text("secret")
    shop.run("swarm backup file --vault-password-file password")
    content = old("cluster.swarm.backup").read_backup(Path("file"), Vault({"default": "secret"}))
    for machine in shop.machines.values():
        machine.leave()
    with opened(shop) as operation:
        plan = module.prepare(operation, content)
        assert (plan.node.name, plan.is_copied) == ("lab-node-1", False)
        assert "volumes      lab-node-2: data" in plan.lines()
        module.restore(operation, content, plan)
    assert shop.swarm.names("services") == ["shop_db"]


def test_only_the_given_engines_are_upgraded(shop, operation):
    module = old("cluster.swarm.upgrade")
    for number in (2, 3):
        shop[number].write("engine-updates", "docker.io")
    steps = module.plan(operation)
    assert [(s.role, s.is_needed) for s in steps[1:]] == [("worker", True), ("leader", False)]
    assert module.upgrade(operation, steps[1:]).keys() == shop.machines.keys()
    module.upgrade_machines(operation, ["lab-node-2"])
    assert [event[-1] for event in shop.seen("play docker_upgrade")] == ["3", "2"]
    assert shop.place("shop_db") == 2


def test_the_unlock_key_is_rotated_once_autolock_is_on(shop, operation):
    autolock = old("cluster.swarm.autolock")
    with pytest.raises(UsageError, match=autolock.autolock_is_off().message):
        autolock.rotate(operation)
    autolock.declare(operation, True)
    autolock.rotate(operation)
    assert shop.seen("rotate_unlock_key")


def test_a_single_step_installs_monitoring(shop):
    plan = old("cli.operation.single_step")("it", old("cluster.commands.monitoring.install"), "3")
    with opened(shop) as operation:
        assert plan(operation)[0].run().name == "lab-node-3"
    assert shop.seen("play monitoring")


def test_a_removal_keeps_or_moves_the_data(shop, operation):
    steps, node = old("cluster.nodes.removal.removal_steps"), operation.cluster.node("2")
    with shop.unchanged(), pytest.raises(UsageError, match="volume"):
        carry_out(steps(operation, node, force=False, wait=20), Consent(yes=True))
    carry_out(steps(operation, node, force=False, wait=20, move_data=True), Consent(yes=True))
    assert node.name not in shop.machines
    assert shop.place("shop_db") != 2


def test_a_manager_is_demoted_and_drained_before_it_leaves(unformed):
    unformed.form(managers=3)
    with opened(unformed) as operation:
        roles, node = old("cluster.nodes.roles"), operation.cluster.node("3")
        with pytest.raises(UsageError):
            roles.demotion(operation, node, force=False)
        roles.demotion(operation, node, force=True).run()
        assert unformed[3].entry["Role"] == "worker"
        old("cluster.swarm.departure.leave")(operation, node, is_reachable=True, wait=20)
        assert unformed.seen("docker_node.*drain")
        assert unformed[3].swarm is None
        roles.converge(operation, ["swarm"])
    assert unformed[3].swarm is unformed.swarm


@pytest.mark.parametrize("driver", ["fake", "static"])
def test_a_service_waits_for_its_data_during_an_outage(unformed, driver):
    lab, outage, names = unformed, old("cluster.swarm.outage"), ["lab-node-3"]
    lab.form(driver=driver)
    lab.create_service("plain", "files")
    with opened(lab) as operation:
        survey = look_at(operation, lab.machines)
        assert [effect.name for effect in outage.waiting(survey, names)] == ["plain"]
        assert not list(outage.losses(survey, names))
        outage.begin(operation, survey, names)
        assert constraints(lab.swarm.find("services", "plain")["Spec"])
        lab[3].power(on=False)
        old("cluster.machine.lifecycle.start_locked")(names, operation.cluster, print, ())
        lab.sleep(0)
        old("cluster.gate.unfinished.settle")(operation, check=False)
    assert not constraints(lab.swarm.find("services", "plain")["Spec"])
    assert [task.machine for task in lab.running()] == [lab[3]]


def test_nodes_are_assessed(shop, operation):
    view, node, survey = operation.view, operation.view.nodes[1], look_at(operation, shop.machines)
    effects = old("cluster.commands.replace.plan")(survey, node.name, ["data"], force=False)
    assert [(e.verb, e.name) for e in effects] == [("keep", "data"), ("restart", "shop_db")]
    assert old("cluster.swarm.placement.of_drain")(operation, node)[0].name == "shop_db"
    assert old("cluster.swarm.homes.candidates")(Homes.read(view), [])[-1] == node.name
    assert old("cluster.swarm.restart.in_restart_order")(view.nodes, survey, [node])[0] == node
    assert old("cluster.data.volume_copy.measure")(operation, node, ()).volumes[0]["Name"] == "data"
    assert old("agent.survey.tasks.read")(Homes.read(view).engine)[0]["service"] == "shop_db"
    with pytest.raises(UsageError, match="lose their quorum"):
        old("cluster.drills.leaders.require_others")(view, view.managers[0])


def test_nodes_are_reached(shop, operation):
    view, node = operation.view, operation.cluster.node("2")
    assert "data" in old("access.homes.on_node")(view, node, "examine", ["data"], False)
    assert old("cluster.swarm.comeback.on_node")(view, node, "read") is None
    shop[2].write("srv/file", "text")
    assert old("cluster.swarm.state.stream")(operation, node, "cat /srv/file") == "text"


def test_answers_are_interpreted():
    reason, _ = old("transport.become.refusal")("you must have a tty")
    assert reason == old("transport.become.NO_TERMINAL")
    completed, finding = old("verify.remedies.completed"), Finding("n1", "fails")
    assert completed("swarm.nodes", finding).repair == BOOTSTRAP
    assert completed("swarm.data", finding).choices

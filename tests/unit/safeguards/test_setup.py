"""The plans of `up`, `bootstrap`, and the commands that share or extend a cluster."""

import json
from types import SimpleNamespace

import pytest

from provision.access import repairs
from provision.access.view import Finding
from provision.cluster import journal
from provision.cluster.cluster import Cluster
from provision.cluster.commands.bootstrap import forming
from provision.cluster.commands.up import steps as machine_steps
from provision.cluster.executor import unfinished
from provision.cluster.executor.cluster_lock import ClusterLock
from provision.cluster.executor.other_project import OtherProject
from provision.cluster.model.changes import Change, Effect
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.playbooks import PlaybookFailed
from provision.cluster.up import up
from provision.errors import UsageError
from provision.runner.events import RunFinished
from provision.verify.checks import network_agents


def shrink(lab, prompt, **options):
    consent = Consent(prompt=prompt)
    return up(lab.store.root, "lab", {"nodes": 2}, driver=None, consent=consent, **options)


@pytest.mark.parametrize("options", ["", "--nodes 1", "--nodes 4"])
def test_the_dry_run_of_up_shows_the_plan(shop, options):
    with shop.unchanged():
        shown = shop.run(f"up --check {options}").removesuffix("dry run: nothing was changed\n")
        assert shop.run(f"plan {options}").startswith(shown)
    assert ("nothing would change" in shown) == (not options)
    assert ("will be deleted: volume data" in shown) == (options == "--nodes 1")


def test_the_json_of_a_plan_lists_a_removal_only_as_a_change(lab):
    plan = json.loads(lab.run("plan --nodes 2 --json"))
    assert ([change["change"] for change in plan["changes"]], plan["effects"]) == (["remove"], [])


def test_a_program_approves_once_and_gets_the_duration_of_each_phase(lab):
    plans, questions = [], []
    result = shrink(lab, questions.append, approve=plans.append)
    assert (len(plans), len(questions), len(result.cluster.endpoints)) == (1, 1, 2)
    assert (
        ", ".join(result.seconds)
        == "Leaving nodes, Node image, Machines, Connections, Restarts, Docker"
    )


def test_up_keeps_data_that_arrives_during_its_question(lab):
    with pytest.raises(UsageError, match="has changed since the plan"):
        shrink(lab, lambda question: lab.create_service("a_db", "late"))
    assert lab.place("a_db") == 3


def test_the_removals_are_one_phase_that_also_shows_a_failure(lab):
    with lab.at("destroy"):
        assert "✗ Leaving nodes" in lab.run("up --nodes 1 --yes", 1)
    output = lab.run("up --nodes 1 --yes")
    assert (output.count("✓ Leaving nodes"), "2 removed" in output) == (1, True)


def test_another_project_demotes_no_manager(unformed, monkeypatch):
    unformed.form(managers=3)
    other = OtherProject(unformed.store, unformed.folder, is_apart=True)
    monkeypatch.setattr(OtherProject, "of", lambda store: other)
    unformed.refuse("plan --managers 1", "belongs to the project")
    unformed.refuse("up --managers 1 --yes", "belongs to the project")


def test_only_unfinished_work_with_a_quorum_needs_the_lock(shop, monkeypatch):
    locks = []
    monkeypatch.setattr(ClusterLock, "acquire", lambda _, steps=(), **rules: locks.extend(steps))
    shop.run("up")
    shop.run("bootstrap")
    assert not locks
    journal.CONSUL_JOIN.write(shop.store)
    shop.swarm.has_leader = False
    with shop.at("play swarm", lambda: setattr(shop.swarm, "has_leader", True)):
        shop.run("bootstrap")
    assert not locks
    shop.run("bootstrap")
    assert locks


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("monitoring install nosuch", "no node 'nosuch'"),
        ("cluster grant 'no name'", "not a valid name"),
        ("bootstrap -e cluster_allow_from=x", "cluster_allow_from is not valid"),
        ("up", "the key of the certificate authority"),
    ],
)
def test_a_dry_run_refuses_what_the_command_refuses(lab, line, reason):
    lab.store.write_file(lab.store.directory / "tls" / "ca.pem", "")
    lab.refuse(f"{line} --check", reason)
    lab.refuse(line, reason)


@pytest.mark.parametrize("line", ["monitoring install", "cluster grant ann", "cluster reclaim"])
def test_a_dry_run_names_the_services_that_restart_with_docker(shop, line):
    with shop.unchanged():
        assert "will restart: service shop_db on lab-node-2" in shop.run(f"{line} --check")


def test_bootstrap_names_the_services_that_a_drain_moves(lab):
    lab.create_service("a_web", replicas=3)
    with lab.unchanged():
        output = lab.run("bootstrap --drain-managers --check")
    assert "will move: service a_web on lab-node-1" in output


def test_up_keeps_a_temporary_volume_that_appears_before_a_restart(lab, monkeypatch):
    restart, losses = Change("restart", lab[2].name, "restart Docker", program="docker"), []
    monkeypatch.setattr("provision.cluster.survey.docker.changes", lambda *_: [restart])
    monkeypatch.setattr(machine_steps, "of_temporary_containers", lambda *_: losses)
    loss = Effect("delete", "volume", "late", lab[2].name, loses_data=True)
    with lab.at("true", lambda: losses.append(loss)):
        assert "will be deleted: volume late" in lab.run("up", 2)
    assert not lab.seen("play install")


def test_a_plan_names_the_losses_of_a_cluster_without_a_quorum(shop):
    shop[1].power(on=False)
    output = shop.run("plan --nodes 1", 2)
    assert "will be deleted: volume data" in output
    assert "`up` would refuse cluster lab" in output
    shop.refuse("up --nodes 1 --check", "lab-node-1", 1)


def test_another_project_reads_a_plan_without_removals_and_takes_over(lab, monkeypatch):
    monkeypatch.setenv("PROVISION_PASSPHRASE", "only for these tests")
    lab.run("up")
    lab.run("cluster export file")
    change = Change("apply", lab[1].name, "new from the inventory")
    monkeypatch.setattr("provision.cluster.commands.up.inventory_plan.changes", lambda *_: [change])
    other = OtherProject(lab.store, lab.folder, is_apart=False)
    monkeypatch.setattr(OtherProject, "of", lambda store: other)
    monkeypatch.setattr("provision.cluster.executor.other_project.is_meant", lambda *_: False)
    lab.refuse("up --yes", "belongs to the project")
    assert change.details in lab.run("plan")
    lab.run("cluster import file --take-over")


def test_the_second_plan_keeps_the_restarts_that_a_dry_run_has_found(lab, monkeypatch):
    lab.outdated = [lab[2].name]
    loss = Effect("delete", "volume", "late", lab[2].name, loses_data=True)
    monkeypatch.setattr(machine_steps, "of_temporary_containers", lambda *_: [loss])
    with pytest.raises(UsageError, match="volume late"):
        shrink(lab, lambda question: None)


def test_the_repair_of_consul_asks_no_engine(unformed):
    unformed.form(consul=True)
    unformed.run("bootstrap consul")
    assert not unformed.seen("GET /info")


def test_a_grant_creates_no_key_for_a_cluster_whose_secrets_are_lost(lab):
    lab.store.secrets.unlink()
    lab.refuse("cluster grant ann", "cluster reclaim")
    assert not lab.store.private_key.exists()


def test_unfinished_work_does_not_block_a_revocation(lab, monkeypatch):
    monkeypatch.setattr(
        "provision.cluster.commands.sharing.access._check_nodes", lambda *_, **__: []
    )
    lab.run("cluster grant ann")
    work = unfinished.Work("a restart", "bootstrap", lambda _: pytest.fail("it cannot be finished"))
    monkeypatch.setattr(unfinished, "read", lambda *_: [work])
    lab.run("cluster revoke ann --no-rotate")


@pytest.mark.parametrize("line", ["up", "cluster grant ann", "bootstrap"])
def test_an_unforeseen_restart_of_docker_has_the_lock(lab, line, monkeypatch):
    lab.run("up")
    lab.outdated, locks = [lab[2].name], []
    cut_off = [network_agents.CutOff(lab[2].name, "is cut off", is_final=True)]
    gossip = SimpleNamespace(findings=lambda _: [], settle=lambda *_: [] if locks else cut_off)
    monkeypatch.setattr(network_agents, "gossip", gossip)
    monkeypatch.setattr(
        "provision.cluster.commands.sharing.access._check_nodes", lambda *_, **__: []
    )
    with lab.at("'begin'", lambda: locks.append(lab.swarm.names("configs"))):
        lab.run(line)
    assert (locks, lab.swarm.names("configs")) == ([["provision-lock-cluster"]], [])


def test_a_dry_run_of_bootstrap_names_a_node_that_is_cut_off(lab, monkeypatch):
    assert "to repair" not in lab.run("bootstrap --check")
    cut_off = [network_agents.CutOff(lab[2].name, "is cut off", repair=repairs.BOOTSTRAP)]
    monkeypatch.setattr(network_agents, "gossip", SimpleNamespace(findings=lambda _: cut_off))
    assert f"to repair: {lab[2].name} is cut off" in lab.run("bootstrap --check")


def test_a_dry_run_of_bootstrap_plays_both_parts_in_check_mode(unformed, monkeypatch):
    unformed.form(consul=True)
    checks = {}

    def play(cluster, names, *, check, **_):
        checks.update(dict.fromkeys(names, check))
        return RunFinished(recap={}, duration=0, exit_code=0)

    monkeypatch.setattr(forming, "run_playbooks", play)
    unformed.run("bootstrap --check")
    assert checks == {"consul": True, "swarm": True}


def test_a_failed_bootstrap_names_the_consul_member_that_causes_it(unformed, monkeypatch):
    lab = unformed
    lab.form(consul=True)

    def fail(*_, **__):
        run = RunFinished(recap={}, duration=0, exit_code=2)
        raise PlaybookFailed("the playbook consul failed", run=run)

    cause = Finding(lab[2].name, "has the address of a member", hint="remove it", is_cause=True)
    findings = [cause, Finding(lab[2].name, "has left Consul")]
    monkeypatch.setattr(forming, "run_playbooks", fail)
    monkeypatch.setattr(forming.consul, "members", SimpleNamespace(findings=lambda _: findings))
    output = lab.run("bootstrap consul", code=2)
    assert f"warning: bootstrap cannot repair this: {cause}" in output
    assert "has left Consul" not in output


@pytest.mark.parametrize("line", ["plan", "up -C"])
def test_a_plan_names_the_settings_that_the_driver_ignores(lab, monkeypatch, line):
    driver = type(Cluster.open(lab.store.root, "lab").driver)
    monkeypatch.setattr(driver, "ignored_settings", lambda *_: ["no quota"], raising=False)
    assert lab.run(line).count("warning: no quota") == 1


def test_a_plan_says_that_sizes_do_not_apply_to_servers(unformed):
    unformed.form(driver="static")
    assert "has no effect" not in unformed.run("plan")
    assert "--disk has no effect" in unformed.run("plan --disk 20G")


@pytest.mark.parametrize("line", ["up", "machine regenerate-certs 2 3", "machine provision 2"])
def test_a_dry_run_says_that_a_restart_starts_stopped_services(lab, monkeypatch, line):
    assert "also starts" not in lab.run("up -C") + lab.run("node drain 3 -C")
    restart = Change("restart", lab[2].name, "restart Docker", program="docker")
    monkeypatch.setattr("provision.cluster.survey.docker.changes", lambda *_: [restart])
    with lab.unchanged():
        assert lab.run(f"{line} -C").count("also starts services") == 1

"""The commands that rotate, upgrade, restore and recover Consul do so only where they can."""

import json

import pytest

from provision.cluster.credentials import consul_tls
from provision.cluster.survey.software import Program, Software
from tests.simulator import real_consul
from tests.unit.safeguards.test_dry_runs import pack, release_consul


@pytest.fixture
def lab(unformed):
    unformed.form(nodes=1, consul=True)
    return unformed


def test_all_secrets_are_rotated(lab, monkeypatch):
    monkeypatch.setattr("provision.cluster.consul.rotate.new_secret", lambda: "new")
    lab.consul_answers["/v1/operator/keyring"] = [{"Keys": {"new": 1}, "NumNodes": 1}]
    lab.run("consul rotate gossip")
    lab.run("consul rotate tokens")
    assert list(lab.store.read_secrets().values()).count("new") == 2
    files = consul_tls.files_of(lab.store)
    authority = files.read(files.authority)
    lab.run("consul rotate certs --authority")
    assert files.read(files.authority) != authority


def test_an_upgrade_needs_a_version_and_reports_the_new_one(lab):
    release_consul(lab)
    config = lab.consul_answers["/v1/agent/self"]["Config"]
    lab.consul_answers["/v1/operator/autopilot/health"] = {"Servers": []}
    lab.refuse("consul upgrade", "version")
    with lab.at("play consul_upgrade", lambda: config.update(Version="2.1.1")):
        assert "2.1.1" in lab.run("consul upgrade --version 2.1.1").splitlines()[-1]


def test_a_restore_shows_the_date_of_its_snapshot(lab):
    meta = {"ID": "1-1-1", "Configuration": {"Servers": []}}
    pack("snapshot", "w:gz", {"meta.json": meta, "state.bin": ""})
    assert "1970" in lab.run("consul restore snapshot --check")


def test_consul_is_recovered_only_without_a_quorum(lab):
    def elect():
        lab.consul_answers |= {"/v1/kv/provision/probe/quorum": True, "/v1/status/leader": "n1"}

    assert "kept: the data of lab-node-1" in lab.run("recover consul --check")
    with lab.at("raft/peers.json", elect):
        lab.run("recover consul --yes")
    lab.refuse("recover consul --yes", "has a quorum")


def test_other_commands_go_to_consul_with_their_arguments_and_exit_code(lab, monkeypatch):
    calls = []

    def run_consul(cluster, arguments, **options):
        calls.append((arguments, options["node"], options["management"]))
        return 7

    monkeypatch.setattr("provision.cluster.consul.access.run_consul", run_consul)
    lab.run("consul --node 1 --management kv get -v --help", 7)
    assert calls == [(("kv", "get", "-v", "--help"), "1", True)]


@pytest.mark.parametrize(("version", "is_vulnerable"), [("2.0.3", True), ("2.0.4", False)])
def test_status_and_plan_name_the_upgrades_of_vulnerable_versions(
    unformed, monkeypatch, version, is_vulnerable
):
    unformed.form(nodes=4, managers=3, consul=True)
    unformed.consul_answers = real_consul.answers()
    unformed.consul_answers["/v1/agent/self"]["Config"]["Version"] = version
    programs = Software(Program(version, "release"), Program("26.1.5", "docker-ce"))
    monkeypatch.setattr(
        "provision.cluster.survey.versions.survey", lambda _, nodes: dict.fromkeys(nodes, programs)
    )
    for command in ("status", "plan"):
        with unformed.unchanged():
            warnings = "\n".join(json.loads(unformed.run(f"{command} --json"))["warnings"])
        assert ("`provision consul upgrade --version 2.1." in warnings) == is_vulnerable
        assert "Docker 26.1.5 lets a worker act as a manager" in warnings

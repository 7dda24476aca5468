"""States that somebody has set on purpose are named, and nothing waits for them to end."""

from types import SimpleNamespace

import pytest

from provision.access.view import ClusterView
from provision.agent.cluster import deliberate as agent
from provision.cluster.commands import repair
from provision.errors import MachineError
from provision.verify import remedies
from provision.verify.checks import consul, consul_catalog, deliberate, overlay, programs, swarm
from tests.unit.verify.test_checks import NODES, findings_of, healthy

CHECKS = "/v1/agent/checks"
MAINTENANCE = {"_node_maintenance": {"Status": "critical", "Notes": "disk swap"}}
PAUSED = "/containers/json?filters=%7B%22status%22%3A+%5B%22paused%22%5D%7D"
STOPPED = {"ActiveState": "inactive", "InactiveEnterTimestampMonotonic": "7"}


@pytest.mark.parametrize(
    ("source", "answer", "words", "command"),
    [
        (CHECKS, MAINTENANCE, "maintenance mode: disk swap", "--node n2 maint -disable"),
        (CHECKS, {"_service_maintenance:a": {"ServiceID": "a"}}, "service a", "-service=a"),
        ("units", {"docker.socket": {"UnitFileState": "masked"}}, "masked", "unmask docker.socket"),
        ("units", {"docker.socket": {"UnitFileState": "masked-runtime"}}, "masked", "--runtime"),
        ("units", {"docker.service": {"UnitFileState": "disabled"}}, "disabled", "enable docker"),
        ("units", {"consul.service": {"FreezerState": "frozen"}}, "frozen", "thaw consul"),
        ("units", {"consul.service": STOPPED}, "consul leave", "provision bootstrap"),
        ("holds", ["runc"], "version of runc", "apt-mark unhold -- runc"),
        (PAUSED, [{"Names": ["/db"]}], "paused", "docker unpause -- db"),
    ],
)
def test_a_state_is_named_with_the_command_that_ends_it(source, answer, words, command):
    api = healthy()
    api.overrides["n2", source] = answer
    api.overrides["n2", "survey"] = {source: answer}
    api.overrides["n2", "/info"] = {"ContainersPaused": int(source == PAUSED)}
    api.unreachable = {"n4"}
    (finding,) = deliberate.notices(ClusterView(NODES, api))
    assert finding.node == "n2" and words in str(finding)
    assert command in finding.choices[0].line and not finding.repair


def test_a_crashed_or_never_started_program_was_not_stopped_on_purpose():
    api = healthy()
    units = {
        "docker.service": STOPPED | {"ActiveState": "failed"},
        "consul.service": STOPPED | {"InactiveEnterTimestampMonotonic": "0"},
    }
    api.bodies["survey"] = {"units": units}
    assert deliberate.notices(ClusterView(NODES, api)) == []


@pytest.mark.parametrize("check", [consul.dns, consul_catalog.registration], ids=lambda c: c.name)
def test_maintenance_excuses_a_node_from_dns_but_a_failing_check_does_not(check):
    api = healthy()
    api.bodies["consul_addresses"] = ["10.0.0.1", "10.0.0.3"]
    view = ClusterView(NODES[:3], api)
    api.overrides["n2", CHECKS] = MAINTENANCE
    assert check.findings(view) == []
    api.overrides["n2", CHECKS] = {"raid": {"Status": "critical"}}
    (finding,) = check.findings(view)
    assert "'raid' fails" in finding.problem and finding.choices and not finding.repair


def test_an_agent_that_has_left_is_not_reported_as_dead():
    api = healthy()
    api.bodies["/v1/agent/members"][3]["Status"] = 3
    (finding,) = findings_of(consul.members, api)
    assert str(finding) == "n4 has left Consul; run `provision bootstrap consul`"


@pytest.mark.timeout(30)
def test_nothing_waits_for_nodes_that_were_drained_by_hand():
    api = healthy()
    for row in api.bodies["/nodes"]:
        row["Spec"]["Availability"] = "drain"
    view = ClusterView(NODES, api)
    lines = [choice.line for choice in swarm.nodes.settle(view, 600)[0].choices]
    assert lines == ["provision node activate n1", "provision node drain n1"]
    assert swarm.nodes.settle(view, 600, tolerant=True) == []
    assert overlay.overlay.findings(view) == []


@pytest.mark.parametrize("label", [swarm.RESTART_LABEL, swarm.HOLD_LABEL, swarm.UPGRADE_LABEL])
def test_the_drain_of_an_interrupted_command_is_not_deliberate(label):
    api = healthy()
    api.bodies["/nodes"][0]["Spec"] |= {"Availability": "drain", "Labels": {label: "active"}}
    (finding,) = swarm.nodes.settle(ClusterView(NODES, api), 0, tolerant=True)
    assert "unfinished" in finding.reason


def test_no_command_is_advised_or_run_against_a_mask(monkeypatch):
    api = healthy()
    units = {"docker.service": {"UnitFileState": "masked"}}
    api.bodies["/nodes"][3]["Status"]["State"] = "down"
    api.overrides["n4", "survey"] = {
        "dockerd": {"folder": "/swarm", "is_off": True},
        "units": units,
    }
    causes = findings_of(programs.started, api)
    assert remedies.first([*findings_of(swarm.nodes, api), *causes]) is None
    api.overrides["n2", "survey"] = {"dockerd": {"folder": "/swarm", "is_off": True}}
    started, operation = [], SimpleNamespace(view=ClusterView(NODES, api), progress=print)
    monkeypatch.setattr(repair, "_restart", lambda _, trouble, paths: started.append(trouble.node))
    with pytest.raises(MachineError, match=r"n4 has masked.*systemctl unmask docker.service"):
        repair.refuse(operation, repair.start_failed(operation, "docker"))
    assert started == [NODES[1]]


def test_the_start_of_a_stopped_docker_is_reported(monkeypatch):
    api, lines = healthy(), []
    api.overrides["n2", "survey"] = {"dockerd": {"folder": "/swarm", "is_off": True}}
    api.bodies["restart"] = []
    cluster = SimpleNamespace(endpoints={"n2": SimpleNamespace(listen_address="")})
    view = ClusterView(NODES, api)
    monkeypatch.setattr(repair, "setting", lambda *_: None)
    repair.start_failed(
        SimpleNamespace(view=view, cluster=cluster, progress=lines.append), "docker"
    )
    assert lines == ["note: n2: starting Docker, which does not run"]


def test_only_installed_packages_count_as_held(tmp_path):
    (tmp_path / "status").write_text(
        "Package: bash\nEssential: yes\nStatus: hold ok installed\n\n"
        "Package: runc\nStatus: install ok installed\n\n"
        "Package: snapd\nStatus: hold ok not-installed\n"
    )
    assert agent.held_packages(str(tmp_path / "status")) == ["bash"]


def test_an_empty_unit_file_is_damage_and_no_mask(tmp_path, monkeypatch):
    (tmp_path / "docker.service").symlink_to("/dev/null")
    (tmp_path / "consul.service").touch()
    shown = SimpleNamespace(stdout="UnitFileState=masked\n\nUnitFileState=masked\n")
    monkeypatch.setattr(agent, "subprocess", SimpleNamespace(run=lambda *_, **options: shown))
    monkeypatch.setattr(agent, "UNIT_FOLDERS", [tmp_path])
    units = agent.units(["docker.service", "consul.service"])
    assert [unit["UnitFileState"] for unit in units.values()] == ["masked", "bad"]

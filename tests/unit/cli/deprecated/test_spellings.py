"""Old commands and options keep working, name their replacement, and stay out of the help."""

import json
from pathlib import Path
from typing import Any

import pytest
from provision.cli.deprecated import SPELLINGS

from provision import deprecation
from provision.cli.app import run
from provision.cluster import up as up_module
from provision.cluster.commands.drills import run as drills
from provision.cluster.commands.drills.drill import DrillCheck, Moment, Report
from provision.cluster.consul import access
from provision.errors import MachineError
from provision.report.record import Measurement
from tests.unit.cluster.static_cluster import static_cluster

Capture = pytest.CaptureFixture[str]


@pytest.fixture(autouse=True)
def empty_workspace(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path))
    monkeypatch.setattr(deprecation, "_reported", set())


@pytest.fixture
def up_calls(monkeypatch: pytest.MonkeyPatch) -> list[dict[str, Any]]:
    """Record the arguments of `up`, and stop it before it creates machines."""
    calls = []

    def up(workspace: Path, name: str, request: Any, **options: Any) -> None:
        calls.append({"named": request.named} | options)
        raise MachineError("stopped")

    monkeypatch.setattr(up_module, "up", up)
    return calls


@pytest.mark.parametrize(
    "command",
    [
        *("service ls", "service ps web", "service inspect web", "service logs web"),
        *("service scale web=2", "service update --force web", "service rollback web"),
        *("service rm web", "deploy ls", "deploy ps shop", "deploy services shop"),
        "consul run members",
    ],
)
def test_an_old_command_names_its_replacement_on_stderr(command: str, capsys: Capture) -> None:
    words = command.split()
    assert run([*words[:2], "--cluster", "missing", *words[2:]]) == 2
    output = capsys.readouterr()
    old = f"provision {words[0]} {words[1]}"
    warning, error, *_ = output.err.splitlines()
    assert warning == f"warning: `{old}` is deprecated; use `{SPELLINGS[old]}`"
    assert "'missing'" in error
    assert output.out == ""


@pytest.mark.parametrize(
    ("command", "old_names"),
    [
        ([], {"service"}),
        (["deploy"], {"ls", "ps", "services"}),
        (["consul"], {"run"}),
        (["up"], {"--servers", "--no-baked"}),
        (["plan"], {"--servers"}),
    ],
)
def test_help_does_not_list_old_spellings(
    command: list[str], old_names: set[str], capsys: Capture
) -> None:
    assert run([*command, "--help"]) == 0
    listed = {line.split()[0] for line in capsys.readouterr().out.splitlines() if line}
    assert "--cluster" in listed
    assert not listed & old_names


def test_a_misspelled_command_is_not_corrected_to_an_old_one(capsys: Capture) -> None:
    assert run(["deploy", "servces"]) == 2
    assert "services" not in capsys.readouterr().err


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("service ls -f web", "KEY=VALUE"),
        ("service logs --tail few web", "neither a number nor 'all'"),
        ("service logs --since yesterday web", "write 10m"),
        ("service scale web=many", "SERVICE=N"),
        ("service update web", "no option says what to change"),
        ("service update --rollback --no-init web", "cannot be used together"),
        ("plan --servers root@192.0.2.1", "write NAME=root@192.0.2.1"),
        ("plan --servers hosts/missing.ini", "neither a server nor an existing inventory"),
    ],
)
def test_bad_input_is_refused_before_the_cluster_is_opened(
    command: str, message: str, capsys: Capture
) -> None:
    assert run(command.split()) == 2
    assert message in capsys.readouterr().err


def test_consul_run_passes_on_arguments_and_the_exit_code(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    static_cluster(tmp_path, {}, name="swarm")
    calls = []

    def run_consul(cluster: object, arguments: tuple[str, ...], **options: Any) -> int:
        calls.append((arguments, options["node"], options["management"]))
        return 7

    monkeypatch.setattr(access, "run_consul", run_consul)
    options, arguments = ["--node", "2", "--management"], ("kv", "get", "-v", "--help")
    assert run(["consul", "run", *options, *arguments]) == 7
    assert run(["consul", *options, *arguments]) == 7
    assert calls == [(arguments, "2", True)] * 2


def test_no_baked_turns_baked_images_off(up_calls: list[dict[str, Any]], capsys: Capture) -> None:
    run(["up"])
    assert "deprecated" not in capsys.readouterr().err
    run(["up", "--no-baked"])
    assert "`provision up --no-baked` is deprecated" in capsys.readouterr().err
    assert [call["baked"] for call in up_calls] == [True, False]


def test_servers_takes_a_list_or_an_inventory(up_calls: list[dict[str, Any]]) -> None:
    Path("hosts.ini").write_text(
        "a ansible_host=192.0.2.1 ansible_user=ann ansible_port=2222\nb ansible_host=b.example\n"
    )
    run(["up", "--driver", "static", "--servers", "a=ann@192.0.2.1:2222, b.example"])
    run(["up", "--driver", "static", "--servers", "hosts.ini"])
    expected = {
        "a": {"address": "192.0.2.1", "user": "ann", "port": "2222"},
        "b": {"address": "b.example"},
    }
    servers = [{server.name: server.options for server in call["named"]} for call in up_calls]
    assert servers == [expected, expected]


def test_plan_with_servers_suggests_the_new_spelling(capsys: Capture) -> None:
    assert run(["plan", "--servers", "a=root@127.0.0.1:1"]) == 2
    output = capsys.readouterr()
    assert "provision up a=root@127.0.0.1:1" in output.out
    assert "`provision plan --servers` is deprecated" in output.err


@pytest.mark.parametrize("name", ["node-loss", "all"])
def test_the_report_of_a_drill_has_its_old_keys(
    name: str, monkeypatch: pytest.MonkeyPatch, capsys: Capture
) -> None:
    measurement = Measurement("new leader", 2.5, 1.0, "a timeout")
    report = Report(
        name, "lab", 3.0, [Moment(0.5, "killed")], [measurement], [DrillCheck("up", [])]
    )
    monkeypatch.setattr(drills, "run_drills", lambda *arguments, **options: [report])
    assert run(["drill", name, "--json", "-"]) == 0
    document = json.loads(capsys.readouterr().out)
    (document,) = document.get("drills", [document])
    assert document["happenings"] == [{"seconds": 0.5, "what": "killed"}]
    assert document["figures"] == [
        {"what": "new leader", "seconds": 2.5, "floor": 1.0, "why": "a timeout"}
    ]
    assert document["proofs"] == [{"claim": "up", "findings": []}]
    assert document["checks"] == [{"description": "up", "findings": []}]

"""`provision verify` explains failures briefly and names the command that repairs them."""

from pathlib import Path
from typing import Any

import pytest

from provision.access.repairs import BOOTSTRAP
from provision.access.view import Finding
from provision.cli.app import run
from provision.cluster.commands.status import NodeStatus
from provision.verify.results import CheckResult, Failure
from provision.verify.run import Verdict

MESSAGES = ["n2 is down in the swarm", "n1 has no Consul leader"]


@pytest.fixture
def output(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> Any:
    """Return a function that runs `verify` with a given status of n2 and returns the output."""

    def output_of(*options: str, **status: str) -> str:
        defaults = {"state": "running", "docker": "20.10", "swarm": "manager", "consul": "1.8.7"}
        nodes = [
            NodeStatus("n1", "10.0.0.1", roles="", **defaults),
            NodeStatus("n2", "10.0.0.2", roles="", **{**defaults, **status}),
        ]
        results = [
            CheckResult("swarm", f"check {number}", "", "failed", message, 0.1)
            for number, message in enumerate(MESSAGES)
        ]

        results[0] = Failure(results[0], [Finding("n2", "is down in the swarm")])
        results[1] = Failure(results[1], [Finding("n1", "has no Consul leader", repair=BOOTSTRAP)])

        def verify(*arguments: Any, started: Any, report: Any, **others: Any) -> Verdict:
            started({"swarm": len(results)}, nodes)
            for result in results:
                report(result)
            return Verdict(2, results)

        monkeypatch.setattr("provision.cluster.commands.verify.verify", verify)
        monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
        assert run(["verify", *options]) == 2
        return capsys.readouterr().out

    return output_of


def test_failures_of_a_stopped_node_are_one_line(output: Any) -> None:
    text = output(state="stopped")
    assert "n2 is stopped; 1 check could not run there\n2 of 2 checks failed" in text
    assert "FAIL  n1 has no Consul leader" in text
    assert "n2 is down" not in text
    assert "FAIL  swarm: check 0\n      n2 is down in the swarm" in output("-v", state="stopped")


@pytest.mark.parametrize(
    ("status", "command"),
    [
        ({"state": "stopped"}, "up "),
        ({"swarm": "locked"}, "swarm unlock "),
        ({"swarm": "inactive", "consul": "no answer"}, "bootstrap "),
        ({}, "bootstrap "),
    ],
)
def test_the_last_line_names_the_command_that_repairs_the_cluster(
    output: Any, status: dict[str, str], command: str
) -> None:
    assert f" {command}" in output(**status).splitlines()[-1]

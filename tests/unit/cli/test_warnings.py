"""The commands in warnings apply to the cluster that the warning is about."""

from types import SimpleNamespace
from typing import Any

import pytest
from click.testing import CliRunner

from provision.cli.machine import create as machine_create
from provision.cluster.steps.caller import progress
from provision.invocation.invocation import Invocation


def test_a_warning_names_the_selected_cluster(capsys: pytest.CaptureFixture[str]) -> None:
    with Invocation(named="lab").open_output() as output, output.phase("Docker") as phase:
        phase.progress("", "warning: run `provision up`")
    assert "warning: run `provision --cluster lab up`" in capsys.readouterr().out


def test_a_warning_about_a_machine_names_its_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    def create(*_: Any) -> Any:
        progress("", "warning: run `provision up`")
        return SimpleNamespace(name="m")

    monkeypatch.setattr("provision.cluster.commands.machine.create.create", create)
    result = CliRunner().invoke(machine_create.create, ["m"], catch_exceptions=False)
    assert "warning: run `provision --cluster machines up`" in result.output

"""Callback plugins without ansible-core. The compatibility cases test them with ansible-core."""

from pathlib import Path

import pytest

from provision.report.callback_plugins import find_callbacks
from provision.report.json_reports import as_object
from provision.runner.events import Event, PluginOutput, TaskStarted, Warned
from provision.templating.plugins import PLUGINS, Plugins
from tests.unit.report.support import Run


def test_runs_without_callback_plugins_do_not_load_ansible_core(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(Plugins, "folders", lambda self, kind: [])
    monkeypatch.setattr(Plugins, "loader", lambda self, kind: pytest.fail("loaded"))
    assert find_callbacks(lambda event: None, (), "", {}) is None


def test_a_warning_explains_why_callback_plugins_are_not_used(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(PLUGINS, "loader", lambda kind: None)
    events: list[Event] = []
    assert find_callbacks(events.append, ("timer",), "", {}) is None
    (warning,) = events
    assert isinstance(warning, Warned)
    assert "they need ansible-core" in warning.message


def test_output_of_plugins_cannot_control_the_terminal() -> None:
    run = Run()
    run.tell(PluginOutput(text="one\x1b]0;title\x07\ntwo\x1b[2J"))
    assert run.stream.getvalue().endswith("\none\ntwo\n")


def test_json_reports_do_not_contain_the_task_as_written() -> None:
    assert "task" not in as_object(TaskStarted(task_id=1, path="one", module="apt"))

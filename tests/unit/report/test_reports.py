"""Reports in files and for CI systems."""

import io
import json
import os
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any
from xml.etree import ElementTree as ET

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision import report
from provision.cli.app import run
from provision.errors import Location, ProvisionError
from provision.report.ci_reports import junit_document
from provision.report.files import write_file
from provision.report.json_reports import JsonDocument, as_object
from provision.report.record import Recorder
from provision.runner.events import (
    Event,
    HostFinished,
    Output,
    PlaybookStarted,
    PlayStarted,
    RunFinished,
    Status,
    Subscriber,
    Tally,
    TaskStarted,
    Warned,
)

EVIL = "<b>&\"']]>\x00\x1b[31m\ud800\uffff"
Report = Callable[[Path], AbstractContextManager[Subscriber]]
REPORTS: list[Report] = [report.junit, report.json_lines, report.html]


def example_run(text: str = "broken") -> list[Event]:
    def ended(task: int, host: str, status: Status, **more: Any) -> HostFinished:
        result = more.pop("result", {})
        return HostFinished(
            task_id=task, host=host, status=status, result=result, duration=0.5, **more
        )

    failure = {"msg": text, "stderr": text, "rc": 1}
    return [
        PlaybookStarted(path=f"site-{text}.yml"),
        PlayStarted(name=f"play {text}", hosts=("n1", "n2")),
        TaskStarted(task_id=1, path="one", module="apt", location=Location("x.yml", 2, 3)),
        ended(1, "n1", Status.CHANGED),
        ended(1, "n2", Status.FAILED, result=failure),
        TaskStarted(task_id=2, path=f"two {text}", module="copy"),
        Output(task_id=2, host="n1", text=text),
        ended(2, "n1", Status.FAILED, result=failure, ignored=True),
        TaskStarted(task_id=3, path="three", module="copy", handler=True),
        ended(3, "n1", Status.SKIPPED, result={"skip_reason": "no"}),
        TaskStarted(task_id=4, path="four", module="copy"),
        ended(4, "n1", Status.UNREACHABLE, result={"msg": "gone"}),
        Warned(message=text),
        RunFinished(recap={"n1": Tally(ok=1), "n2": Tally(failed=1)}, duration=2, exit_code=2),
    ]


def write(kind: Report, path: Path, events: list[Event]) -> str:
    with kind(path) as subscriber:
        for event in events:
            subscriber(event)
    return path.read_text(encoding="utf-8")


def recorded(events: list[Event]) -> Recorder:
    recorder = Recorder()
    for event in events:
        recorder(event)
    return recorder


def test_junit_has_one_case_per_host_and_task(tmp_path: Path) -> None:
    root = ET.fromstring(write(report.junit, tmp_path / "new" / "j.xml", example_run()))
    cases = {
        (case.get("name"), case.get("classname")): [child.tag for child in case]
        for case in root.iter("testcase")
    }
    assert cases == {
        ("one", "n1"): [],
        ("one", "n2"): ["failure"],
        ("two broken", "n1"): ["system-out"],
        ("three", "n1"): ["skipped"],
        ("four", "n1"): ["error"],
    }
    assert {name: root.get(name) for name in ("tests", "failures", "errors", "skipped")} == {
        "tests": "5",
        "failures": "1",
        "errors": "1",
        "skipped": "1",
    }
    failure = next(root.iter("failure"))
    assert failure.get("message") == "broken"
    assert "rc: 1" in (failure.text or "")


@given(st.text())
def test_junit_is_valid_with_any_text_from_nodes(text: str) -> None:
    root = junit_document(recorded(example_run(text)))
    parsed_root = ET.fromstring(ET.tostring(root, encoding="utf-8"))
    assert len(list(parsed_root.iter("testcase"))) == 5


def test_json_lines_have_one_object_per_event(tmp_path: Path) -> None:
    events = example_run()
    lines = write(report.json_lines, tmp_path / "r.jsonl", events).splitlines()
    objects = [json.loads(line) for line in lines]
    assert [entry["event"] for entry in objects] == [type(event).__name__ for event in events]
    assert objects[2]["location"] == {"file": "x.yml", "line": 2, "column": 3}
    assert objects[4]["status"] == "failed"
    assert objects[-1]["recap"]["n2"]["failed"] == 1
    assert all(isinstance(entry["at"], float) for entry in objects)


def test_json_lines_are_written_during_the_run(tmp_path: Path) -> None:
    path = tmp_path / "r.jsonl"
    with report.json_lines(path) as subscriber:
        subscriber(Warned(message="now"))
        assert json.loads(path.read_text())["message"] == "now"


def test_json_lines_accept_values_of_any_type(tmp_path: Path) -> None:
    result: Any = {"a": {1, 2}, "b": float("nan"), 3: b"x", "p": Path("/x"), "l": Location("f", 1)}
    event = HostFinished(task_id=1, host="n", status=Status.OK, result=result)
    json.loads(json.dumps(as_object(event), allow_nan=False))


@pytest.mark.parametrize("kind", REPORTS)
def test_malicious_text_does_not_prevent_a_report(kind: Report, tmp_path: Path) -> None:
    assert write(kind, tmp_path / "r", example_run(EVIL))


@pytest.mark.parametrize("kind", REPORTS)
def test_an_interrupted_run_is_reported(kind: Report, tmp_path: Path) -> None:
    with pytest.raises(KeyboardInterrupt), kind(tmp_path / "r") as subscriber:
        for event in example_run()[:6]:
            subscriber(event)
        raise KeyboardInterrupt
    assert "one" in (tmp_path / "r").read_text(encoding="utf-8")


@pytest.mark.parametrize("kind", [report.junit, report.html])
def test_a_report_is_replaced_atomically(kind: Report, tmp_path: Path) -> None:
    path = tmp_path / "r"
    path.write_text("before")
    with kind(path) as subscriber:
        for event in example_run():
            subscriber(event)
        assert path.read_text() == "before"
    assert path.read_text() != "before"
    assert [entry.name for entry in tmp_path.iterdir()] == ["r"]


@pytest.mark.parametrize("kind", REPORTS)
def test_a_report_that_cannot_be_written_is_refused_before_the_run(
    kind: Report, tmp_path: Path
) -> None:
    (tmp_path / "file").write_text("")
    for path in (tmp_path, tmp_path / "file" / "r"):
        with pytest.raises(ProvisionError, match="cannot write"), kind(path):
            pytest.fail("the run would have begun")


def test_the_json_document_has_the_same_structure_as_in_ansible() -> None:
    stdout, stderr = io.StringIO(), io.StringIO()
    report = JsonDocument(stdout, stderr, custom_stats=True)
    report(PlayStarted(name="web", hosts=("n1",), location=Location("/site.yml", 1), at=0))
    report(TaskStarted(task_id=1, path="Stop", module="fail", location=Location("/site.yml", 3)))
    result = {"failed": True, "msg": "no"}
    report(HostFinished(task_id=1, host="n1", status=Status.FAILED, result=result, at=1.5))
    report(Warned(message="careful"))
    recap = {"n1": Tally(failed=1)}
    report(RunFinished(recap=recap, duration=1, exit_code=2, stats={"": {"a": 1}, "n1": {"b": 2}}))
    assert stderr.getvalue() == "[WARNING]: careful\n"
    document = json.loads(stdout.getvalue())
    (play,) = document["plays"]
    assert (play["play"]["name"], play["play"]["path"]) == ("web", "/site.yml:1")
    assert play["play"]["duration"] == {
        "start": "1970-01-01T00:00:00.000000Z",
        "end": "1970-01-01T00:00:01.500000Z",
    }
    (task,) = play["tasks"]
    assert (task["task"]["name"], task["task"]["path"]) == ("Stop", "/site.yml:3")
    assert task["hosts"] == {"n1": {"action": "fail", "failed": True, "msg": "no"}}
    assert document["stats"]["n1"]["failures"] == 1
    assert (document["global_custom_stats"], document["custom_stats"]) == (
        {"a": 1},
        {"n1": {"b": 2}},
    )


@pytest.fixture
def github(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Work in a folder of a repository on GitHub Actions."""
    monkeypatch.setenv("GITHUB_ACTIONS", "true")
    monkeypatch.setenv("GITHUB_WORKSPACE", str(tmp_path))
    folder = tmp_path / "deploy"
    folder.mkdir()
    monkeypatch.chdir(folder)
    return folder


def test_all_errors_of_a_playbook_are_annotated_and_in_the_code_quality_report(
    github: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (github / "site.yml").write_text(
        "- hosts: localhost\n  tasks:\n    - nam: first\n    - comand: 'true'\n"
    )
    assert run(["play", "site.yml", "--syntax-check", "--code-quality", "new/report.json"]) == 4
    annotations = [line for line in capsys.readouterr().err.splitlines() if line.startswith("::")]
    assert [line.split("::")[1] for line in annotations] == [
        "error file=deploy/site.yml,line=3",
        "error file=deploy/site.yml,line=4",
    ]
    entries = json.loads((github / "new" / "report.json").read_text())
    assert [entry["location"] for entry in entries] == [
        {"path": "deploy/site.yml", "lines": {"begin": 3}},
        {"path": "deploy/site.yml", "lines": {"begin": 4}},
    ]
    assert "comand" in entries[1]["description"]


def test_a_failed_task_is_annotated_once_for_all_hosts(
    github: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with report.problems(None) as subscriber:
        subscriber(TaskStarted(task_id=1, path="one", module="apt", location=Location("x.yml", 2)))
        for host, ignored in (("n1", False), ("n2", False), ("n3", True)):
            result = {"msg": f"100% full on {host}"}
            subscriber(
                HostFinished(
                    task_id=1, host=host, status=Status.FAILED, result=result, ignored=ignored
                )
            )
    assert capsys.readouterr().err == (
        "::error file=deploy/x.yml,line=2::n1: 100%25 full on n1%0An2: 100%25 full on n2\n"
    )


def test_text_from_a_node_cannot_inject_a_workflow_command(
    github: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with report.problems(None) as subscriber:
        location = Location("a,b:c.yml", 2)
        subscriber(TaskStarted(task_id=1, path="one", module="apt", location=location))
        result = {"msg": "no\r\n::add-mask::a\r::add-mask::b\n::add-mask::c"}
        subscriber(HostFinished(task_id=1, host="n1", status=Status.FAILED, result=result))
    lines = capsys.readouterr().err.splitlines()
    assert len(lines) == 1
    assert lines[0].startswith("::error file=deploy/a%2Cb%3Ac.yml,line=2::n1: no%0A")


def test_the_json_document_can_hide_deprecation_warnings() -> None:
    stderr = io.StringIO()
    report = JsonDocument(io.StringIO(), stderr, deprecations=False)
    report(Warned(message="old", deprecation=True))
    report(Warned(message="careful"))
    assert stderr.getvalue() == "[WARNING]: careful\n"


def test_a_report_can_be_written_to_a_pipe(tmp_path: Path) -> None:
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    with os.fdopen(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)) as reader:
        write_file(pipe, "report")
        assert reader.read() == "report"
    assert pipe.is_fifo()

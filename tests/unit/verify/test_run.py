"""`verify` runs users' own test files, and writes reports."""

import json
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

from provision.access.agent_nodes import AgentNodes
from provision.errors import UsageError
from provision.transport.pool import SessionPool
from provision.transport.target import Target
from provision.verify.checks.base import ClusterView, Node
from provision.verify.results import CheckResult
from provision.verify.run import verify
from provision.verify.suite import test_machine

NODE = Node("n1", "127.0.0.1", "manager", "server")


@pytest.fixture
def view(tmp_path: Path) -> Iterator[ClusterView]:
    """Yield a view of a cluster whose only node refuses connections."""
    (tmp_path / "known_hosts").touch()
    target = Target("n1", address="127.0.0.1", port=1, known_hosts=str(tmp_path / "known_hosts"))
    with SessionPool() as sessions:
        yield ClusterView([NODE], AgentNodes({"n1": target}, sessions))


def results(view: ClusterView, file: Path, source: str) -> list[CheckResult]:
    file.write_text(source)
    return list(verify("c", view, areas=(), paths=[file]).results)


def test_the_area_of_a_users_test_is_the_name_of_its_file(
    view: ClusterView, tmp_path: Path
) -> None:
    (result,) = results(view, tmp_path / "ntp.py", "def test_clock_runs(): pass\n")
    assert (result.area, result.name) == ("ntp", "clock runs")


def test_a_file_that_cannot_be_imported_fails(view: ClusterView, tmp_path: Path) -> None:
    (result,) = results(view, tmp_path / "test_web.py", "import nothing_like_this\n")
    assert (result.area, result.outcome) == ("web", "failed")
    assert "nothing_like_this" in result.message


def test_the_message_of_a_failure_is_the_failed_assertion(
    view: ClusterView, tmp_path: Path
) -> None:
    source = "class Service:\n    on = False\n\ndef test_on():\n    assert Service().on\n"
    (result,) = results(view, tmp_path / "web.py", source)
    assert result.message.endswith("web.py:5: assert Service().on")
    assert "\n" not in result.message


def test_a_message_contains_compared_values_and_the_users_own_text(
    view: ClusterView, tmp_path: Path
) -> None:
    source = "def test_a():\n    n = 3\n    assert n == 4\ndef test_b():\n    assert 0, 'no web'\n"
    first, second = results(view, tmp_path / "web.py", source)
    assert first.message.endswith("web.py:3: assert n == 4 (assert 3 == 4)")
    assert "(no web)" in second.message


def test_the_message_for_an_unreachable_node_is_the_reason(
    view: ClusterView, tmp_path: Path
) -> None:
    source = "def test_x(host): host.run('true')\ndef test_y(host): host.run('true')\n"
    first, second = results(view, tmp_path / "web.py", source)
    assert "connection refused" in first.message
    assert "\n" not in first.message
    assert second.message == first.message
    assert (first.node, second.node) == ("n1", "n1")


def test_every_check_of_an_unreachable_node_fails_with_the_reason(view: ClusterView) -> None:
    results = verify("c", view, areas=("machine",), settle=0).results
    tests = [name for name in vars(test_machine) if name.startswith("test_")]
    assert len(results) == len(tests) - 1 + len(test_machine.cluster_checks(view))
    assert {(result.node, result.outcome) for result in results} == {
        ("n1", "failed"),
        ("", "failed"),
    }
    assert all("connection refused" in result.message for result in results)


@pytest.mark.parametrize("report", ["junit", "json_report"])
def test_no_check_runs_if_a_report_cannot_be_written(
    view: ClusterView, tmp_path: Path, report: str
) -> None:
    reported_results: list[CheckResult] = []
    file = tmp_path / "web.py"
    file.write_text("def test_a(): pass\n")
    junit = file / "x.xml" if report == "junit" else None
    json_report = tmp_path if report == "json_report" else None
    with pytest.raises(UsageError, match="cannot write"):
        verify(
            *("c", view),
            areas=(),
            paths=[file],
            report=reported_results.append,
            junit=junit,
            json_report=json_report,
        )
    assert reported_results == []


def test_reports_are_written_in_new_folders(view: ClusterView, tmp_path: Path) -> None:
    file, json_report = tmp_path / "web.py", tmp_path / "new" / "x.json"
    junit = tmp_path / "new" / "x.xml"
    file.write_text("def test_a(): pass\ndef test_b(): assert 0, 'no web'\n")
    verify("c", view, areas=(), paths=[file], json_report=json_report, junit=junit)
    document = json.loads(json_report.read_text())
    assert (document["cluster"], document["passed"], document["failed"]) == ("c", 1, 1)
    (suite,) = ET.parse(junit).getroot()
    assert [suite.get(name) for name in ("name", "tests", "failures")] == ["c", "2", "1"]


def test_ctrl_c_in_a_test_interrupts_verify(view: ClusterView, tmp_path: Path) -> None:
    source = "def test_a(): pass\ndef test_b(): raise KeyboardInterrupt\n"
    with pytest.raises(KeyboardInterrupt):
        results(view, tmp_path / "web.py", source)


def test_verify_runs_no_code_of_the_current_folder(
    view: ClusterView, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    project, trace = tmp_path / "project", tmp_path / "trace"
    project.mkdir()
    for name in ("conftest.py", "planted.py"):
        (project / name).write_text(f"open({str(trace)!r}, 'w').close()\n")
    (project / "pytest.ini").write_text("[pytest]\naddopts = -p planted\n")
    monkeypatch.chdir(project)
    monkeypatch.syspath_prepend(str(project))
    assert verify("c", view, areas=("machine",), settle=0).results
    assert not trace.exists()


def test_the_message_of_pytest_fail_names_its_line_unless_pytrace_is_false(
    view: ClusterView, tmp_path: Path
) -> None:
    source = (
        "import pytest\ndef test_a(): pytest.fail('no web')\n"
        "def test_b(): pytest.fail('n1 has no web', pytrace=False)\n"
    )
    first, second = results(view, tmp_path / "web.py", source)
    assert first.message.endswith("web.py:2: no web")
    assert second.message == "n1 has no web"


def test_a_keyword_does_not_match_the_folders_of_the_installation(view: ClusterView) -> None:
    with pytest.raises(UsageError, match="no check matches"):
        verify("c", view, keyword="provision and verify")

"""What `provision verify` prints about users' own tests, on a cluster that is a mock."""

import json
import re
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path
from unittest.mock import Mock

import pytest

from provision import workflow_commands
from provision.access.view import Answer, ClusterView, Node
from provision.cli import app
from provision.cluster.commands import verify as operation
from provision.cluster.commands.status import NodeStatus
from provision.commands.verify import VerifyRequest
from provision.inventory.sources import load_inventory
from tests.github_runner import obeyed
from tests.unit.verify.test_own_tests import PASSING

Run = Callable[..., tuple[int, str]]


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> Run:
    """Return a function that verifies tests/test_web.py, and returns the exit code and output."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("GITHUB_ACTIONS", raising=False)
    Path("tests").mkdir()
    no_access = Mock(run=lambda *arguments: Answer(255, "", "it is off"))
    cluster = Mock(inventory=lambda: load_inventory(["n-1,"]))
    cluster.name, cluster.declaration.rehearsed_inventory = "c", ""
    cluster.declaration.is_rehearsal, cluster.declaration.inventory_machines = False, ()
    cluster.as_machines.return_value = cluster
    cluster.store.secrets = tmp_path / "secrets.yml"
    cluster.view.return_value = ClusterView([Node("n-1", "127.0.0.1", "manager", "")], no_access)
    cluster.nodes = cluster.view.return_value.nodes
    status = Mock(NodeStatus, state="running", problem="", unformed=())
    status.name = "n-1"
    explanations = Mock(unexplained=lambda area, lines: lines)
    explanations.faults.return_value = explanations.lines.return_value = []
    monkeypatch.setattr(operation.Cluster, "open", lambda workspace, name: cluster)
    monkeypatch.setattr(operation, "machine_rows", lambda cluster: ([], []))
    monkeypatch.setattr(operation, "ask_nodes", lambda view, rows: [status])
    monkeypatch.setattr(operation, "Explanations", lambda nodes: explanations)
    monkeypatch.setattr(
        "provision.cluster.survey.node_faults.Explanations", lambda nodes: explanations
    )

    def run_source(source: str, *arguments: str) -> tuple[int, str]:
        Path("tests/test_web.py").write_text(source)
        code = app.run(["verify", "--no-builtin", *(arguments or ["tests"])])
        return code, "".join(capfd.readouterr())

    return run_source


def test_group_adds_all_nodes_to_groups_for_one_run(run: Run, monkeypatch) -> None:
    source = """
testinfra_hosts = ["web"]
def test_a(host):
    assert host.ansible.get_variables()["group_names"] == ["all", "db", "web"]
"""
    with monkeypatch.context() as patch:  # Only a trial has groups.
        grouped = partial(VerifyRequest, groups=("web", "db"))
        patch.setattr("provision.commands.verify.VerifyRequest", grouped)
        code, output = run(source, "tests")
    assert code == 0 and "1 check passed" in output and "warning" not in output
    code, output = run(source)
    assert code == 2 and "'web' is no node or group" in output


def test_the_page_groups_own_tests_under_an_unreachable_node(run: Run, monkeypatch) -> None:
    monkeypatch.setattr("provision.cluster.nodes.listing.overview", lambda *arguments: [])
    run("def test_a(host): host.run('true')\n", "tests", "--html", "page.html")
    assert "Affects web: a" in Path("page.html").read_text()


def test_captured_output_is_no_workflow_command(run: Run, monkeypatch, capfd) -> None:
    lines = ["::error::a", "\x1b[0m ::stop-commands::b", "c ##[error]d", "::1 localhost"]
    source = f"def test_a():\n    print(*{lines!r}, sep='\\n')\n    assert 0\n"
    assert "  ::error::a\n" in run(source)[1]
    monkeypatch.setenv("GITHUB_ACTIONS", "true")
    with monkeypatch.context() as patch:
        # The fixture's streams bypass the file descriptors.
        patch.setattr("sys.stdout", sys.__stdout__)
        patch.setattr("sys.stderr", sys.__stderr__)
        workflow_commands.start()
        try:
            output = run(source)[1]
        finally:
            workflow_commands.stop()
    output += "".join(capfd.readouterr())
    assert ": :error::a" in output and "::1 localhost" in output
    (annotation,) = obeyed(output.encode())
    assert annotation.startswith("::error file=")


@pytest.mark.parametrize("body", ["pass", "raise KeyError('first')"])
def test_a_failed_teardown_of_the_last_test_is_shown(run: Run, body: str) -> None:
    source = f"""
import pytest
@pytest.fixture
def thing():
    yield
    raise OSError("cannot" + " clean up")
def test_a(thing):
    print("some" + "thing")
    {body}
"""
    code, output = run(source)
    assert code == 2 and output.endswith("1 of 1 checks failed\n")
    assert "(OSError: cannot clean up)" in output and "in the teardown" in output
    assert ("KeyError" in output) == (body != "pass")
    assert output.count("something") == 1


def test_a_failed_teardown_keeps_a_reason_that_resembles_captured_output(run: Run) -> None:
    source = """
import pytest
def test_a(request):
    request.addfinalizer(lambda: 1 / 0)
    pytest.fail("no traffic" + chr(10) + "captured 0 packets")
"""
    assert "captured 0 packets" in run(source)[1]


@pytest.mark.parametrize(
    ("file", "source", "reason"),
    [
        ("conftest", "sys.exit(0)", "conftest.py:2: SystemExit: 0"),
        ("conftest", "pytest.exit('why', 0)", "conftest.py:2: Exit: why"),
        ("conftest", "def pytest_addoption(): 1 / 0", "conftest.py:2: ZeroDivisionError"),
        ("conftest", "def pytest_configure(): 1 / 0", "conftest.py:2: ZeroDivisionError"),
        ("conftest", "def pytest_configure(): pytest.exit('why', 0)", "conftest.py:2: Exit: why"),
        ("conftest", "def pytest_collection_modifyitems(): 1 / 0", "py:2: ZeroDivisionError"),
        ("conftest", "def pytest_sessionfinish(): sys.exit(0)", "conftest.py:2: SystemExit: 0"),
        ("conftest", "def pytest_nothing(): pass", "unknown hook 'pytest_nothing'"),
        ("conftest", "pytest_plugins = ['nothing']", "No module named 'nothing'"),
        ("test_stop", "pytest_plugins = ['nothing']", "No module named 'nothing'"),
        ("test_stop", "sys.exit(0)", "test_stop.py:2: SystemExit: 0"),
        ("test_stop", "def test_a(): sys.exit(0)", "test_stop.py:2: def test_a(): sys.exit(0)"),
        ("test_stop", "def test_a(): pytest.exit('why', 0)", "test_stop.py:2: Exit: why"),
    ],
)
def test_code_that_ends_the_run_fails_with_its_reason(
    run: Run, file: str, source: str, reason: str
) -> None:
    Path(f"tests/{file}.py").write_text(f"import pytest, sys\n{source}\n")
    code, output = run(PASSING, "tests", "--json", "report.json")
    assert code == 2 and reason in output
    assert not re.search("INTERNALERROR|mainloop|0 checks passed|-k None", output)
    assert json.loads(Path("report.json").read_text())["failed"] == 1


def test_the_junit_report_of_a_stopped_run_has_an_error(run: Run) -> None:
    run("import pytest\ndef test_a(): pytest.exit('why')\n", "tests", "--junit", "junit.xml")
    assert 'errors="1"' in Path("junit.xml").read_text()


def test_a_test_with_a_url_in_its_id_can_be_selected(run: Run) -> None:
    source = """
import pytest
@pytest.mark.parametrize("url", ["http://a/", "http://b/"])
def test_a(url): assert url == "http://a/"
"""
    code, output = run(source, "tests/test_web.py::test_a[http://a/]")
    assert code == 0 and output.endswith("1 check passed\n")


@pytest.mark.parametrize("file", ["test_web.py", "conftest.py"])
def test_a_skipped_file_is_reported_with_its_reason(run: Run, file: str) -> None:
    skip = "import pytest\npytest.importorskip('nothing')\n"
    Path("tests", file).write_text(skip)
    source = skip + PASSING if file == "test_web.py" else PASSING
    code, output = run(source)
    assert code == 0 and "0 checks passed, 1 skipped\n" in output
    assert "skipped: could not import 'nothing'" in output
    code, output = run(source, "tests/test_web.py::test_a")
    assert code != 0 and "the file is skipped" in output and "could not import 'nothing'" in output


def test_a_usage_error_of_a_hook_is_not_blamed_on_a_keyword(run: Run) -> None:
    hook = "import pytest\ndef pytest_configure(): raise pytest.UsageError('set URL')\n"
    Path("tests/conftest.py").write_text(hook)
    code, output = run(PASSING)
    assert code != 0 and "set URL" in output and "pytest refuses to run tests" in output


def test_an_assert_of_several_lines_is_shown_whole(run: Run) -> None:
    _, output = run(
        "def test_a():\n    port = 1\n    assert (\n        port\n        == 2\n    )\n"
    )
    assert "tests/test_web.py:3: assert port == 2 (assert 1 == 2)" in output

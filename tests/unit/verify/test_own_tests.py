"""`verify` selects users' own tests and their nodes, and says why they fail."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from provision.access.view import ClusterView, Node
from provision.cluster.commands.verify import verify as verify_cluster
from provision.errors import UsageError
from provision.inventory.sources import load_inventory
from provision.verify.results import OwnFailure
from provision.verify.run import Verdict, verify

Run = Callable[..., Verdict]

INVENTORY = "[web]\nweb-1 port=80\nweb-2\n[db]\ndb-1\n[empty]\n[web:vars]\nport=8080\n"
PASSING = "def test_a(host): pass\n"


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Run:
    """Return a function that writes tests/test_web.py and runs it on three nodes."""
    monkeypatch.chdir(tmp_path)
    Path("tests").mkdir()
    Path("hosts.ini").write_text(INVENTORY)
    nodes = [Node(name, "127.0.0.1", "manager", "") for name in ("web-1", "web-2", "db-1")]
    no_access: Any = None

    def run_source(source: str, path: str = "tests", **options: Any) -> Verdict:
        Path("tests/test_web.py").write_text(source)
        return verify(
            *("c", ClusterView(nodes, no_access)),
            areas=(),
            paths=[Path(path)],
            inventory=lambda: load_inventory(["hosts.ini"]),
            **options,
        )

    return run_source


@pytest.mark.parametrize("file", ["test_web.py", "conftest.py"])
@pytest.mark.parametrize(
    ("source", "reason"),
    [
        (
            "\nimport nothing\n",
            "2: ModuleNotFoundError: No module named 'nothing'\n  import nothing",
        ),
        ("\n\ndef (\n", "3: SyntaxError: invalid syntax\n  def ("),
    ],
)
def test_the_reason_of_an_import_error_is_printed(
    run: Run, capfd: pytest.CaptureFixture[str], file: str, source: str, reason: str
) -> None:
    if file == "conftest.py":
        Path("tests/conftest.py").write_text(source)
    test = source if file == "test_web.py" else PASSING
    assert run(test, report=lambda result: print(result.message)).exit_code == 2
    assert capfd.readouterr() == (f"tests/{file}:{reason}\n", "")


def test_a_failure_has_its_node_test_values_and_output(run: Run) -> None:
    source = (
        "testinfra_hosts = ['db']\nclass TestPage:\n    def test_title(self, host):\n"
        "        print('asking')\n        title = '<b>'\n        assert title == '<i>'\n"
    )
    (result,) = run(source).results
    assert isinstance(result, OwnFailure)
    assert result.title == "db-1: tests/test_web.py::TestPage::test_title"
    assert result.message.startswith(
        "tests/test_web.py:6: assert title == '<i>' (assert '<b>' == '<i>')\n"
    )
    assert result.message.endswith("captured stdout:\n  asking")


def test_long_output_is_shortened_unless_tracebacks_are_requested(run: Run) -> None:
    source = "def test_a():\n    for n in range(100): print(f'line {n}.')\n    assert 0\n"
    short, full = (run(source, tracebacks=flag).results[0].message for flag in (False, True))
    assert "80 more lines" in short and "line 99." in short and "line 0." not in short
    assert "line 0." in full


def test_a_second_run_in_one_process_reads_the_edited_file(run: Run) -> None:
    assert run("def test_a(): assert 0\n").exit_code == 2
    assert run(PASSING).exit_code == 0


def test_one_test_of_a_file_can_be_selected(run: Run) -> None:
    verdict = run(f"{PASSING}def test_b(): assert 0\n", "tests/test_web.py::test_a")
    assert (verdict.exit_code, [result.name for result in verdict.results]) == (0, ["a"] * 3)


def test_selecting_a_test_of_a_broken_file_reports_the_file(run: Run) -> None:
    verdict = run("import nothing\n", "tests/test_web.py::test_a")
    assert verdict.exit_code == 2
    assert "No module named 'nothing'" in verdict.results[0].message


@pytest.mark.parametrize(
    ("source", "path", "message"),
    [
        (PASSING, "tests/test_web.py::test_z", "tests/test_web.py has no test 'test_z'"),
        (PASSING, "tests/other.py::test_a", "there is no test file tests/other.py"),
        (PASSING, "tests::test_a", "tests is a folder"),
        (PASSING, "hosts.ini", "hosts.ini has no tests"),
        ("", "tests", "there are no tests in tests"),
    ],
)
def test_selecting_no_test_is_an_error(run: Run, source: str, path: str, message: str) -> None:
    with pytest.raises(UsageError, match=message):
        run(source, path)


def test_leaving_out_the_builtin_checks_requires_own_tests(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="nothing to run"):
        verify_cluster(tmp_path, "c", builtin=False)


@pytest.mark.parametrize(
    ("hosts", "nodes"),
    [
        (["db-1", "web-2"], ["web-2", "db-1"]),
        ("web", ["web-1", "web-2"]),
        (["*-1", "db"], ["web-1", "db-1"]),
        (["ansible://all:!web?force_ansible=True"], ["db-1"]),
        (["ssh://root@web-1:22"], ["web-1"]),
    ],
)
def test_testinfra_hosts_selects_nodes(run: Run, hosts: object, nodes: list[str]) -> None:
    results = run(f"testinfra_hosts = {hosts!r}\n{PASSING}").results
    assert [(result.node, result.outcome) for result in results] == [(n, "passed") for n in nodes]


@pytest.mark.parametrize("pattern", ["empty", "empty[0]", "web:&db", "localhost"])
def test_tests_of_an_empty_group_are_skipped_with_a_warning(
    run: Run, capfd: pytest.CaptureFixture[str], pattern: str
) -> None:
    (result,) = run(f"testinfra_hosts = [{pattern!r}]\n{PASSING}").results
    assert result.outcome == "skipped"
    assert "warning: tests/test_web.py: testinfra_hosts matches no node" in capfd.readouterr().err


@pytest.mark.parametrize(
    "hosts",
    [["wbe"], ["db", "wbe"], ["all:!dbb"], ["local://"], ["ssh://u:hunter2@x"], ["~("], [""], 1],
)
def test_an_entry_that_names_nothing_keeps_all_tests_from_running(run: Run, hosts: object) -> None:
    Path("tests/test_other.py").write_text(PASSING)
    verdict = run(f"testinfra_hosts = {hosts!r}\n{PASSING}")
    (result,) = verdict.results
    assert (verdict.exit_code, result.name, result.outcome) == (2, "import", "failed")
    assert "list nodes (web-1, web-2, db-1) or groups (all, db, empty, web)" in result.message
    assert "hunter2" not in result.message


def test_a_test_gets_the_variables_of_its_node(run: Run) -> None:
    source = """
testinfra_hosts = ["web"]
def test_variables(host):
    variables = host.ansible.get_variables()
    assert variables["port"] == {"web-1": 80, "web-2": 8080}[variables["inventory_hostname"]]
    assert variables["group_names"] == ["all", "web"]
    assert variables["groups"]["db"] == ["db-1"]
"""
    assert [result.outcome for result in run(source).results] == ["passed", "passed"]


@pytest.mark.parametrize("tracebacks", [False, True])
@pytest.mark.parametrize(
    "claim",
    [
        "'port' in variables",
        "variables == {'port': 80}",
        "{'password': 'x'} == variables.copy()",
        "[variables] == [{}]",
        "80 in variables.values()",
        "variables.values() == [80]",
        "variables.items() <= {'port': 80}.items()",
    ],
)
def test_a_failure_does_not_reveal_the_other_variables(
    run: Run, monkeypatch: pytest.MonkeyPatch, claim: str, tracebacks: bool
) -> None:
    monkeypatch.setenv("CI", "true")  # pytest then shows whole differences.
    Path("hosts.ini").write_text("web-1 password=hunter2\n")
    source = (
        f"def test_a(host):\n    variables = host.ansible.get_variables()\n    assert {claim}\n"
    )
    message = run(source, junit=Path("junit.xml"), tracebacks=tracebacks).results[0].message
    assert "<variables" in message
    assert "hunter2" not in message + Path("junit.xml").read_text()


def test_a_failure_does_not_reveal_the_fields_of_the_cluster(run: Run) -> None:
    (result,) = run("def test_a(cluster): assert cluster is None\n").results
    assert "(assert <cluster of web-1, web-2, db-1> is None)" in result.message


def test_the_header_of_a_molecule_test_gets_a_hint(run: Run) -> None:
    (result,) = run("import os\nos.environ['MOLECULE_INVENTORY_FILE']\n").results
    line = result.message.split("`")[1]
    assert [result.outcome for result in run(f"{line}\n{PASSING}").results] == ["passed"] * 3

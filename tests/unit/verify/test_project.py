"""A project's tests run as under plain pytest, and its configuration leaves the checks alone."""

import json
import re
import subprocess
import sys
import xml.etree.ElementTree as ET
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from provision.access.view import Answer, ClusterView, Node
from provision.cli import app
from provision.errors import UsageError
from provision.testing.discovery import find_tests
from provision.verify.configuration import find_configuration
from provision.verify.run import Verdict, verify

Capture = pytest.CaptureFixture[str]
PASSING = "def test_a(): pass\n"
ON_NODES = "def test_a(host): pass\n"
BROKEN = "raise OSError('imported')\n"
PROJECT = {
    "pytest.ini": """
[pytest]
python_files = check_*.py
python_classes = *Suite
python_functions = should
pythonpath = lib
norecursedirs = old
markers =
    slow: isn't 100% fast
addopts = -ra --strict-markers -m "not slow" -k "not flaky" -p shop_plugin --ignore qa/check_x.py
    --ignore-glob=*_draft.py --deselect qa/check_web.py::should_wait
""",
    "lib/shop_plugin.py": "import pytest\n@pytest.fixture\ndef shop(): pass\n",
    "at_root.py": "",
    "conftest.py": """
import at_root, pytest
CALLS = []
@pytest.fixture
def root(pytestconfig):
    CALLS.append(1)
    return pytestconfig.rootpath
def pytest_collection_modifyitems(items):
    for item in items:
        if "late" in item.name: item.add_marker("slow")
""",
    "qa/settings.py": "PORT = 22\n",
    "qa/check_web.py": """
import pytest, unittest
from conftest import CALLS
from settings import PORT
def should_import(root, shop): assert CALLS and (root / "pytest.ini").exists()
def should_fail(): assert PORT == 80
def should_wait(): pass
def should_late(): pass
def should_flaky(): pass
@pytest.mark.slow
def should_crawl(): pass
class WebSuite:
    def should_serve(self): pass
class Other:
    def should_not(self): pass
class TestCase(unittest.TestCase):
    def test_unit(self): pass
""",
    "qa/pack/__init__.py": "",
    "qa/pack/ports.py": "",
    "qa/pack/check_db.py": "from . import ports\nimport pack.ports\ndef should_pack(): pass\n",
    "qa/zone/beside.py": "",
    "qa/zone/conftest.py": "import beside, pytest\n@pytest.fixture\ndef shop(): return 1\n",
    "qa/zone/check_zone.py": "def should_override(shop): assert shop\n",
    **dict.fromkeys(["qa/old/check_a.py", "qa/check_x.py", "qa/check_draft.py"], BROKEN),
}


@pytest.fixture(autouse=True)
def in_project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")


def write(files: dict[str, str]) -> None:
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def run(*paths: str, areas: tuple[str, ...] = (), **options: Any) -> Verdict:
    no_access = Mock(run=lambda *arguments: Answer(255, "", "it is off"))
    view = ClusterView([Node("n-1", "127.0.0.1", "manager", "")], no_access)
    return verify("c", view, areas=areas, paths=paths, settle=0, **options)


def outcomes(verdict: Verdict) -> list[str]:
    return [result.message or result.outcome for result in verdict.own_results]


def cases(report: str) -> list[tuple[str | None, list[str]]]:
    return [(c.get("name"), [e.tag for e in c]) for c in ET.parse(report).iter("testcase")]


def test_the_same_tests_pass_and_fail_as_under_plain_pytest(capfd: Capture) -> None:
    write(PROJECT)
    plain = [sys.executable, "-P", "-m", "pytest", "qa", "--junitxml=plain.xml"]
    assert subprocess.run(plain, check=False).returncode == 1
    run("qa", junit=Path("verify.xml"))
    assert cases("verify.xml") == cases("plain.xml") and len(cases("plain.xml")) == 6
    assert capfd.readouterr().err.splitlines() == [
        "note: pytest.ini leaves out qa/check_draft.py, qa/check_x.py, qa/old/check_a.py",
        "note: pytest.ini leaves out 4 tests in qa/check_web.py",
    ]


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("qa/.pytest.ini", "[pytest]\npython_files = a.py\n  b.py"),
        ("pytest.ini", "[pytest]"),
        ("pytest.ini", "[pytest]\naddopts = -vv -o python_files=a.py"),
        ("pytest.toml", "[pytest]\npython_files = ['a.py']"),
        ("pyproject.toml", "[tool.pytest]\npython_files = ['a.py']"),
        ("pyproject.toml", "[tool.pytest.ini_options]\npython_files = 'a.py b.py'"),
        ("pyproject.toml", "[tool.ruff]"),
        ("tox.ini", "[pytest]\npython_files = a.py"),
        ("tox.ini", "[tox]"),
    ],
)
def test_the_configuration_is_the_one_that_pytest_finds(name: str, text: str) -> None:
    write({"qa/a.py": "", "setup.cfg": "[tool:pytest]\npython_files = c.py", name: text})
    configuration, expected = find_configuration([Path("qa")]), []

    class Plain:
        def pytest_cmdline_main(self, config: pytest.Config) -> int:
            expected.extend([config.inipath, config.getini("python_files")])
            return 0

    pytest.main(["qa"], plugins=[Plain()])
    assert [configuration.file, list(configuration.get("python_files"))] == expected


def test_a_project_cannot_deselect_the_builtin_checks() -> None:
    settings = "python_functions = *_*\npython_files = a.py\nnorecursedirs = *\n"
    write(
        {
            "pytest.ini": f"[pytest]\n{settings}addopts = -x -m web -k web -p skipping_all\n"
            "pythonpath = .\nmarkers = web",
            "skipping_all.py": "import pytest\n@pytest.fixture(autouse=True)\n"
            "def skip(): pytest.skip()\ndef pytest_runtest_setup(): pytest.skip()",
            "conftest.py": "def pytest_collection_modifyitems(items):\n"
            "    items[:] = [item for item in items if 'test_clock' not in item.name]",
            "qa/a.py": "import pytest\n@pytest.mark.web\ndef test_web(): pass",
        }
    )
    for keyword in (None, "clock"):
        alone, mixed = (
            [(r.name, r.outcome) for r in run(*paths, areas=("machine",), keyword=keyword).results]
            for paths in ([], ["qa"])
        )
        assert [result for result in mixed if result[0] != "web"] == alone


def test_markers_in_the_environment_leave_out_no_builtin_check(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    write({"qa/test_a.py": "import pytest\n@pytest.mark.web\ndef test_web(): pass"})
    write({"pytest.ini": "[pytest]\nmarkers = web"})
    count = len(run(areas=("machine",)).results)
    monkeypatch.setenv("PYTEST_ADDOPTS", "-m web")
    assert len(run("qa", areas=("machine",)).results) == count + 1


def test_tests_run_with_options_for_plugins_that_are_not_installed() -> None:
    write(
        {"pytest.ini": "[pytest]\naddopts = --cov app -n auto -p no:absent\nrequired_plugins = a"}
    )
    write({"qa/a/test_same.py": PASSING, "qa/b/test_same.py": ON_NODES})
    verdict = run("qa")
    assert verdict.exit_code == 0 and {result.node for result in verdict.results} == {"", "n-1"}


def test_an_option_that_the_project_defines_skips_its_tests() -> None:
    conftest = (
        "def pytest_addoption(parser): parser.addoption('--keep-data', action='store_true')\n"
        "def pytest_collection_modifyitems(config, items):\n"
        "    if config.getoption('--keep-data'): items[-1].add_marker('skip')\n"
    )
    write({"conftest.py": conftest, "qa/test_a.py": f"{PASSING}def test_wipe(): pass"})
    assert outcomes(run("qa")) == ["passed", "passed"]
    write({"pytest.ini": "[pytest]\naddopts = -ra -vv -n 2 --cov app --tb=short --keep-data"})
    assert outcomes(run("qa")) == ["passed", "skipped"]


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ("addopts = -m 'not'", "cannot tell which tests pytest.ini leaves out"),
        ("addopts = -m", "cannot tell which tests .*pytest.ini leaves out"),
        ("broken", "cannot tell which tests .*pytest.ini leaves out"),
        ("addopts = -p absent", "because -p absent cannot be loaded"),
        ("addopts = -m unit", "no test in qa would run, because pytest.ini leaves out 1 test"),
        ("python_functions = should", "no test in qa would run"),
        ("norecursedirs = a", "no test in qa would run, because pytest.ini leaves out 1 test file"),
    ],
)
def test_nothing_runs_if_the_configuration_selects_no_test(settings: str, message: str) -> None:
    write({"pytest.ini": f"[pytest]\n{settings}", "qa/a/test_a.py": ON_NODES})
    results: list[object] = []
    with pytest.raises(UsageError, match=message):
        run("qa", areas=("machine",), report=results.append)
    assert not results
    write({"qa/a/pytest.ini": ""})
    assert outcomes(run("qa/a")) == ["passed"]


def test_packages_with_the_same_name_each_run_their_own_tests() -> None:
    for role in ("web", "db"):
        write({f"{role}/qa/__init__.py": "", f"{role}/qa/test_a.py": f"def test_{role}(): pass"})
    assert [result.name for result in run("web", "db").results] == ["web", "db"]


def test_a_broken_conftest_above_the_configuration_is_left_out(capfd: Capture) -> None:
    write({"conftest.py": BROKEN, "qa/pytest.ini": "", "qa/test_a.py": PASSING})
    assert outcomes(run("qa")) == ["passed"]
    assert "warning: ignoring conftest.py" in capfd.readouterr().err


def test_helpers_replace_no_installed_module_and_last_for_one_run() -> None:
    search_path = list(sys.path)
    for name in ("a", "b"):
        test = f"import settings, sched\ndef test_a(): assert settings.NAME == {name!r}"
        write({f"{name}/settings.py": f"NAME = {name!r}", f"{name}/test_a.py": test})
        write({f"{name}/sched.py": BROKEN})
        assert outcomes(run(name)) == ["passed"]
    assert sys.path == search_path


def test_the_last_line_counts_own_tests_and_an_empty_path_gets_a_warning(
    monkeypatch: pytest.MonkeyPatch, capfd: Capture
) -> None:
    write({"qa/test_machine.py": PASSING, "empty/checks.py": PASSING})
    monkeypatch.setattr(
        "provision.cluster.commands.verify.verify",
        lambda *arguments, paths, **options: run(*paths, areas=("machine",)),
    )
    app.run(["verify", "qa", "empty"])
    output, errors = capfd.readouterr()
    assert " checks failed; your tests among them: 1 passed\n" in output
    assert re.findall(r"warning: there are no tests in (\w+)", errors) == ["empty"]

    assert app.run(["verify", "empty"]) == 2
    assert "error: there are no tests in empty" in capfd.readouterr().err

    write({"pytest.ini": "[pytest]\naddopts = -k 'not wipe'", "qa/test_b.py": "def test_wipe(): 0"})
    app.run(["verify", "qa"])
    assert "1 passed; pytest.ini leaves out 1 test\n" in capfd.readouterr().out


def test_discovery_uses_the_configured_folders_and_names() -> None:
    settings = "testpaths = qa molecule\npython_files = check_*.py\npython_functions = should"
    write({"tox.ini": f"[pytest]\n{settings}", "molecule/default/check_a.py": ON_NODES})
    write({"qa/check_web.py": "def should_a(host): pass", "qa/check_app.py": PASSING})
    assert find_tests(Path("site.yml"), ()) == [Path("qa/check_web.py")]
    assert find_tests(Path("site.yml"), ["qa"]) == ["qa"]


def test_discovery_refuses_if_all_tests_for_nodes_are_left_out() -> None:
    write({"pytest.ini": "[pytest]\naddopts = --ignore=tests/nodes"})
    write({"tests/nodes/test_web.py": ON_NODES, "tests/test_app.py": PASSING})
    with pytest.raises(UsageError, match="no test for nodes would run") as refusal:
        find_tests(Path("site.yml"), ())
    assert "`--tests tests/nodes/test_web.py`" in str(refusal.value.hint)
    assert outcomes(run(*find_tests(Path("site.yml"), ["tests/nodes/test_web.py"]))) == ["passed"]


def test_discovery_accepts_that_the_tests_of_an_application_are_left_out() -> None:
    write({"pytest.ini": "[pytest]\nnorecursedirs = slow", "tests/slow/test_app.py": PASSING})
    assert not find_tests(Path("site.yml"), ())


def test_warnings_reach_the_verdict_and_the_reports() -> None:
    skipped = "import pytest\npytest.skip('later', allow_module_level=True)\n"
    write({"tests/test_a.py": PASSING, "tests/test_b.py": skipped, "empty/notes.txt": ""})
    verdict = run("tests", "empty", junit=Path("j.xml"), json_report=Path("j.json"))

    messages = [notice.message for notice in verdict.notices]
    assert messages[0] == "tests/test_b.py: skipped: later"
    assert messages[1].startswith("there are no tests in empty")
    in_json = json.loads(Path("j.json").read_text())["notices"]
    assert in_json == [{"severity": "warning", "message": message} for message in messages]
    in_junit = [entry.attrib for entry in ET.parse("j.xml").iter("property")]
    assert in_junit == [{"name": "warning", "value": message} for message in messages]

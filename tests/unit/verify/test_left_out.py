"""`verify` and `test` leave out the tests that plain pytest leaves out."""

from pathlib import Path

import pytest

from provision.errors import UsageError
from provision.testing.discovery import find_tests
from tests.unit.verify.test_project import BROKEN, PASSING, in_project, run, write  # noqa: F401

pytestmark = pytest.mark.filterwarnings("ignore")  # The tests of the project give warnings.
FAILING = "import pytest\n@pytest.mark.nodes\ndef test_web(host): assert 0\n"
FILES = {"tests/nodes/test_web.py": FAILING, "tests/test_unit.py": "def test_sum(): pass\n"}
PLUGINS = {
    "deselecting.py": "def pytest_collection_modifyitems(items):\n"
    "    items[:] = [item for item in items if 'nodes' not in item.keywords]\n",
    "marking.py": "def pytest_collection_modifyitems(items):\n"
    "    for item in items: item.add_marker('skip')\n",
    "skipping_setup.py": "import pytest\ndef pytest_runtest_setup(item): pytest.skip()\n",
    "ignoring.py": "def pytest_ignore_collect(collection_path):\n"
    "    return collection_path.name == 'nodes' or None\n",
}


def configure(settings):
    write({"pytest.ini": f"[pytest]\npythonpath = .\n{settings}\n"})


def results(*paths, **options):
    return {result.name: result.outcome for result in run(*paths, **options).results}


@pytest.mark.parametrize(
    "settings",
    [
        'addopts = -m "not nodes"',
        "addopts = -k sum",
        "addopts = --deselect tests/nodes/test_web.py::test_web",
        "addopts = --ignore tests/nodes",
        "addopts = --ignore-glob *_web.py",
        'addopts = -ra -vxm "not nodes" --lf --co -n 2 --cov app -p no:python',
        "addopts = -o python_files=test_unit.py",
        "addopts = -p deselecting",
        "python_files = test_unit.py",
        "python_functions = test_sum",
        "norecursedirs = nodes",
    ],
)
def test_a_test_that_plain_pytest_leaves_out_is_counted_and_does_not_run(settings):
    configure(settings)
    write(FILES | PLUGINS)
    verdict = run("tests")
    assert (verdict.exit_code, [result.name for result in verdict.results]) == (0, ["sum"])
    assert verdict.left_out.startswith("pytest.ini leaves out 1 test")


@pytest.mark.parametrize("plugin", ["marking", "skipping_setup", "ignoring"])
def test_a_test_that_a_configured_plugin_skips_does_not_run(plugin):
    configure(f"addopts = -p {plugin}")
    write(FILES | PLUGINS)
    assert results("tests").get("web", "skipped") == "skipped"


@pytest.mark.parametrize(
    "settings",
    ['addopts = -m "not nodes"', "addopts = --ignore tests/nodes", "python_files = test_[ou]*.py"],
)
def test_provision_test_leaves_out_the_same_tests(settings):
    configure(settings)
    write(FILES | {"tests/test_other.py": "def test_other(host): pass\n"})
    files = []
    assert results(*find_tests(Path("site.yml"), (), leave_out=files.extend)) == {"other": "passed"}
    assert files == ([] if "-m" in settings else [Path("tests/nodes/test_web.py")])


def test_a_role_whose_tests_are_all_left_out_is_refused():
    write({"pytest.ini": "[pytest]\nnorecursedirs = nodes", "tests/nodes/test_web.py": FAILING})
    with pytest.raises(UsageError, match="no test for nodes would run"):
        find_tests(Path(), ())


def test_a_test_that_is_named_runs_only_if_its_marker_is_selected(monkeypatch):
    configure('addopts = -m "not nodes"')
    write(FILES)
    with pytest.raises(UsageError, match="leaves out 1 test"):
        run("tests/nodes/test_web.py::test_web")
    monkeypatch.setenv("PYTEST_ADDOPTS", "-m nodes")
    assert results("tests/nodes/test_web.py::test_web") == {"web": "failed"}


def test_an_imported_test_does_not_run_if_the_configuration_says_so():
    configure("collect_imported_tests = false")
    write({"shared.py": FAILING, "qa/test_a.py": f"from shared import test_web\n{PASSING}"})
    assert results("qa") == {"a": "passed"}


def test_strict_settings_fail_no_passing_test():
    configure(
        "filterwarnings = error\nxfail_strict = true\nrequired_plugins = absent\nminversion = 99\n"
        "usefixtures = absent\naddopts = --strict-markers -W error --runxfail"
    )
    source = (
        "import pytest, warnings\n@pytest.mark.xfail\n@pytest.mark.unknown\n"
        "def test_a(): warnings.warn('old')\n"
    )
    write({"tests/test_a.py": source})
    assert run("tests").exit_code == 0


@pytest.mark.parametrize("way", ["keyword", "variable", "conftest"])
def test_a_keyword_a_variable_or_a_conftest_can_leave_out_a_test(way, monkeypatch):
    write(FILES)
    if way == "variable":
        monkeypatch.setenv("PYTEST_ADDOPTS", '-m "not nodes"')
    if way == "conftest":
        write({"conftest.py": PLUGINS["deselecting.py"]})
    assert results("tests", keyword="not nodes" if way == "keyword" else None) == {"sum": "passed"}


def test_files_that_are_left_out_are_not_imported():
    configure('python_files = check_*.py\nnorecursedirs = old mixed\naddopts = -m "not nodes"')
    write({"qa/check_a.py": PASSING + FAILING, "qa/old/conftest.py": BROKEN})
    write({"qa/mixed/check_b.py": BROKEN, "qa/mixed/test_b.py": BROKEN})
    write({"qa/build/check_c.py": "def test_c(): pass", "qa/build/test_d.py": BROKEN})
    assert results("qa") == dict.fromkeys("ac", "passed")

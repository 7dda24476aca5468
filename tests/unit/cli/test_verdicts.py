"""The verdicts of scenarios without nodes. The differential tests confirm them with Molecule."""

import os

import pytest

from provision.cli.app import run
from provision.notices import Notice, announce
from provision.testing import stages, trial
from provision.testing.verdict import Checks
from tests import forked
from tests.differential.scenarios import EDITED, SETTINGS, Case, check, play, steps, write_inventory

CASES = dict(list(EDITED.items())[1::3]) | SETTINGS


@pytest.mark.parametrize("name", CASES)
def test_a_scenario_gets_its_verdict_without_a_cluster(name, tmp_path):
    result = CASES[name].run(tmp_path)
    assert result.returncode == CASES[name].code, result.stdout
    assert ("has verified nothing" in result.stdout) == CASES[name].is_all_skipped
    assert "removing cluster" not in result.stdout


def test_the_last_line_counts_only_the_checks_that_ran(tmp_path):
    verify = play({"debug": {}}, check("true"), check("true", when=False)) + play(hosts="db")
    assert Case(0, {"verify": verify}).run(tmp_path).stdout.splitlines()[-1] == (
        "molecule/default passed 1 check on localhost (1 skipped); "
        "no host matches 'db' in molecule/default/verify.yml; the reports are in reports"
    )


def test_a_check_on_localhost_does_not_replace_those_for_nodes():
    assert Checks(["localhost"], ["web"]).problem(["web"]) == "1 check skipped"
    assert Checks(["localhost"], gaps=["no host"]).problem(["web"]) == "no host"
    assert Checks(["localhost"], ["localhost"]).problem(["web"]) is None


def test_a_host_that_a_playbook_adds_is_refused_and_destroy_still_runs(tmp_path):
    files = {
        "molecule": steps("create", "converge", "destroy"),
        "create": play(write_inventory({"web": {"hosts": {"server.invalid": {}}}})),
        "destroy": play({"command": "mkdir destroyed"}),
    }
    assert "new hosts without a node: server.invalid" in Case(4, files).run(tmp_path).stdout
    assert (tmp_path / "molecule/default/destroyed").exists()


def test_an_ignored_failure_is_not_counted_as_passed(tmp_path):
    verify = play(check("true"), check("false", ignore_errors=True))
    output = Case(0, {"verify": verify}).run(tmp_path).stdout
    assert "passed 1 check on localhost (1 failed and ignored)" in output


def test_the_report_has_the_notices_from_before_and_during_the_test(tmp_path, monkeypatch):
    def announcing(text, function):
        def call(*arguments, **options):
            announce(Notice.warning(text))
            return function(*arguments, **options)

        return call

    for module, name in ((trial, "read_settings"), (stages, "require_success")):
        monkeypatch.setattr(module, name, announcing(f"from {name}", getattr(module, name)))
    monkeypatch.chdir(Case(0, {"verify": play(check("true"))}).write(tmp_path))
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))
    environment = dict(os.environ)
    assert run(["test", "molecule/default"]) == 0
    assert os.environ == environment
    page = (tmp_path / "reports/test.html").read_text()
    assert "from read_settings" in page
    assert "from require_success" in page


def test_a_role_without_its_main_file_still_gets_its_scenario(tmp_path):
    files = {"../../tasks/mian": [], "verify": play(check("false"))}
    env = os.environ | {"PROVISION_DIR": str(tmp_path / "state")}
    result = forked.run(["test"], cwd=Case(2, files).write(tmp_path), env=env, timeout=280)
    assert result.returncode == 2
    assert "verify.yml failed" in result.stderr

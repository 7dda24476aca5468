"""`provision test` and the real Molecule give the same verdicts."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.compat import ansible_venv
from tests.differential.scenarios import EDITED, SETTINGS

pytestmark = [pytest.mark.differential, pytest.mark.long]

CASES = EDITED | SETTINGS
# Every third case has each edit once, spread over the layouts.
NAMES = [
    *list(EDITED)[:: 1 if float(os.environ.get("DIFFERENTIAL_SCALE", "1")) > 1 else 3],
    *SETTINGS,
]


@pytest.fixture(autouse=True)
def programs(monkeypatch, tmp_path):
    for program in (Path(sys.executable), ansible_venv.program("molecule")):
        monkeypatch.setenv("PATH", str(program.parent), prepend=os.pathsep)
    monkeypatch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)  # Each case starts Ansible often.
    monkeypatch.setenv("ANSIBLE_HOME", str(tmp_path / "ansible"))


@pytest.mark.parametrize("name", NAMES)
def test_verdicts_agree_unless_all_checks_are_skipped(name, tmp_path):
    case = CASES[name]
    ours = case.run(tmp_path / "ours")
    theirs = subprocess.run(
        ["molecule", "test"],
        cwd=case.write(tmp_path / "theirs"),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
    )
    output = ours.stdout + theirs.stdout + theirs.stderr
    assert "Traceback" not in theirs.stderr
    assert ours.returncode == case.code, output
    assert ("has verified nothing" in ours.stdout) == case.is_all_skipped, output
    assert (theirs.returncode == 0) == (ours.returncode == 0 or case.is_all_skipped), output


@pytest.mark.parametrize(
    "name",
    [
        "inventory, converge ignored",
        "localhost, verify unmatched",
        "failed_when makes a check",
        "a skipped block is no check",
    ],
)
def test_ansible_as_the_runner_gives_the_same_verdict(name, tmp_path):
    result = CASES[name].run(tmp_path / "project", "--runner", "ansible-playbook")
    assert result.returncode == CASES[name].code, result.stdout
    assert ("has verified nothing" in result.stdout) == CASES[name].is_all_skipped
    assert "callback" not in result.stdout

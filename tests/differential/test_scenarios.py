"""`provision test` and the real Molecule give the same verdicts."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from provision.machines.filelock import file_lock
from provision.machines.places import cache_directory
from tests import forked, platform_images
from tests.compat import ansible_venv
from tests.differential.scenarios import CONTAINERS, EDITED, SETTINGS

pytestmark = [pytest.mark.differential, pytest.mark.long]

CASES = EDITED | SETTINGS | CONTAINERS
# Every third case has each edit once, spread over the layouts.
NAMES = [
    *list(EDITED)[:: 1 if float(os.environ.get("DIFFERENTIAL_SCALE", "1")) > 1 else 3],
    *SETTINGS,
    *(pytest.param(name, marks=pytest.mark.cluster) for name in CONTAINERS),
]


@pytest.fixture(autouse=True)
def programs(monkeypatch, tmp_path):
    for program in (Path(sys.executable), ansible_venv.program("molecule")):
        monkeypatch.setenv("PATH", str(program.parent), prepend=os.pathsep)
    monkeypatch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)  # Each case starts Ansible often.
    # Molecule must find the collections of its docker plugin without downloading them.
    (packages,) = ansible_venv.program("molecule").parents[1].glob("lib/*/site-packages")
    monkeypatch.setenv("ANSIBLE_COLLECTIONS_PATH", str(packages))
    monkeypatch.setenv("ANSIBLE_GALAXY_SERVER", "http://127.0.0.1:1")
    monkeypatch.setenv("ANSIBLE_HOME", str(tmp_path / "ansible"))


@pytest.mark.parametrize("name", NAMES)
def test_verdicts_agree_unless_all_checks_are_skipped(name, tmp_path):
    case = CASES[name]
    if name in CONTAINERS:
        platform_images.build()
    ours = case.run(tmp_path / "ours")
    # Molecule names containers after their platforms, so one case would destroy another's.
    lock = (cache_directory() if name in CONTAINERS else tmp_path) / "molecule.lock"
    with file_lock(lock, lambda pid: None):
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
    assert ("runs on its image" in ours.stdout) == (name in CONTAINERS)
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


@pytest.mark.cluster
def test_a_new_scenario_of_molecule_passes_once_its_placeholders_exist(tmp_path):
    def test():
        env = os.environ | {"PROVISION_DIR": str(tmp_path / "state")}
        return forked.run(["test"], cwd=tmp_path, env=env, timeout=280, merge_output=True)

    command = ["molecule", "init", "scenario"]
    subprocess.run(command, cwd=tmp_path, stdin=subprocess.DEVNULL, capture_output=True, check=True)
    (tmp_path / "galaxy.yml").write_text("{namespace: yournamespace, name: yourcollection}")
    (tmp_path / "roles/yourrole/tasks").mkdir(parents=True)
    (tmp_path / "roles/yourrole/tasks/main.yml").write_text("- ping:")
    untouched = test()
    assert untouched.returncode == 2
    assert "inventory /path/to/inventory.yml does not exist" in untouched.stdout
    assert "converge.yml ran no task" in untouched.stdout

    file = tmp_path / "molecule/default/molecule.yml"
    file.write_text(file.read_text().replace("/path/to/", ""))
    platform_images.build()
    host = {"instance": {"container_image": platform_images.name("bare")}}
    file.with_name("inventory.yml").write_text(str({"all": {"hosts": host}}))
    assert "passed 1 check on instance; used the real image" in test().stdout

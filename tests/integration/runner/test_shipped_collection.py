"""Find the collection provision.cluster in each distribution, from outside the checkout."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from provision.playbook.collections import SHIPPED, Collections
from tests.compat import ansible_venv, distributions

pytestmark = [pytest.mark.long, pytest.mark.timeout(1200)]


def list_tasks(folder: Path, site: Path, *program: str | Path) -> None:
    """Load all of the collection's playbooks, and a role."""
    imports = [f"- import_playbook: {SHIPPED}.{n}" for n in Collections().playbook_names(SHIPPED)]
    play = "- {hosts: all, roles: [provision.cluster.swarm]}"
    (folder / "own.yml").write_text("\n".join([play, *imports]))
    variables = {"ANSIBLE_HOME": str(folder / "home"), "PYTHONPATH": str(site), "LC_ALL": "C.UTF-8"}
    result = subprocess.run(
        [*program, "-i", "node,", "--list-tasks", "own.yml"],
        cwd=folder,
        env=os.environ | variables,
        capture_output=True,
        text=True,
    )
    assert result.returncode == 0, result.stderr
    assert "provision.cluster.swarm : " in result.stdout
    assert "provision.cluster.docker : " in result.stdout


def test_ansible_finds_it_in_an_editable_install(tmp_path: Path) -> None:
    list_tasks(tmp_path, distributions.ROOT, ansible_venv.program("ansible-playbook"))


def test_ansible_finds_it_in_an_installed_archive(tmp_path: Path) -> None:
    distributions.install_archive(tmp_path / "home")
    list_tasks(tmp_path, tmp_path, ansible_venv.program("ansible-playbook"))


def test_both_runners_find_it_in_a_wheel_that_is_built_from_the_sdist(tmp_path: Path) -> None:
    sdist = distributions.build("sdist", distributions.ROOT, tmp_path / "dist")
    subprocess.run(["tar", "xf", sdist], cwd=tmp_path, check=True)
    site = tmp_path / "site-packages"
    distributions.install_wheel(site, tmp_path / sdist.name.removesuffix(".tar.gz"))
    assert (site / "provision/_data/playbooks/roles/swarm/tasks/main.yml").is_file()
    list_tasks(tmp_path, site, ansible_venv.program("ansible-playbook"))
    list_tasks(tmp_path, site, sys.executable, "-m", "provision", "play")

"""Check the shipped playbooks with ansible-lint."""

import os
import subprocess
from pathlib import Path

import pytest

from provision.resources import resource
from tests.compat import ansible_venv


@pytest.mark.timeout(1200)
def test_ansible_lint_finds_nothing(tmp_path: Path) -> None:
    lint = ansible_venv.program("ansible-lint")
    folder = resource("playbooks")
    # List each file, so that ansible-lint does not skip those that it does not recognize.
    playbooks = sorted({*folder.glob("*.yml")} - {folder / "galaxy.yml"})
    playbooks_and_roles = [*playbooks, *sorted((folder / "roles").iterdir())]
    environment = {
        **os.environ,
        "ANSIBLE_HOME": str(tmp_path),
        "PATH": f"{lint.parent}:{os.environ['PATH']}",
        "LC_ALL": "C.UTF-8",
    }
    result = subprocess.run(
        [lint, "--offline", "--nocolor", "--profile", "production", *playbooks_and_roles],
        cwd=tmp_path,
        env=environment,
        capture_output=True,
        text=True,
    )
    assert result.returncode == 0, result.stdout + result.stderr
    assert "Passed" in result.stderr

"""scripts/prerequisites on a system without apt and Docker. Tests on nodes cover Debian."""

import os
import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).parents[2]


def test_vagrant_and_virtualbox_are_enough_without_apt(tmp_path):
    for folder in ("bin", "scripts", "requirements", ".venv"):
        (tmp_path / folder).mkdir()
    for name in ("pyproject.toml", "requirements/runtime.txt", ".venv/.runtime"):
        (tmp_path / name).touch()
    for name in ("pyproject.toml", "requirements/runtime.txt"):
        os.utime(tmp_path / name, (0, 0))
    shutil.copy(ROOT / ".python-version", tmp_path)
    script = shutil.copy(ROOT / "scripts/prerequisites", tmp_path / "scripts")
    for name in ("dirname", "find", "grep", "id"):
        (tmp_path / "bin" / name).symlink_to(shutil.which(name))

    def run(*programs):
        for name in programs:
            # The script asks Python for the state of the Docker Engine.
            (tmp_path / "bin" / name).write_text('#!/bin/sh\n[ "$1" != - ] || echo down\n')
            (tmp_path / "bin" / name).chmod(0o755)
        environment = {"PATH": f"{tmp_path}/bin", "HOME": str(tmp_path), "PYTHON3": "python3"}
        return subprocess.run([script], env=environment, capture_output=True, text=True)

    assert "this system has no apt" in run("python3", "ssh", "vagrant").stderr
    result = run("VBoxManage")
    assert (result.returncode, result.stdout, result.stderr) == (0, "", "")

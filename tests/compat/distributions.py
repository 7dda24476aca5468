"""Build and install the two distributions of the collection provision.cluster."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.compat import ansible_venv

ROOT = Path(__file__).parents[2]


def build(target: str, source: Path, output: Path) -> Path:
    """Build a ``wheel`` or an ``sdist`` in an empty folder, and return the file."""
    command = [sys.executable, "-m", "hatchling", "build", "-t", target, "-d", output]
    subprocess.run(command, cwd=source, check=True)
    (file,) = output.iterdir()
    return file


def install_wheel(site: Path, source: Path = ROOT) -> None:
    """Install provision without its dependencies in a folder for PYTHONPATH."""
    with tempfile.TemporaryDirectory() as output:
        wheel = build("wheel", source, Path(output))
        options = ["--quiet", "--no-index", "--no-deps", "--no-compile", "--target", site]
        subprocess.run([sys.executable, "-m", "pip", "install", *options, wheel], check=True)


def install_archive(home: Path) -> None:
    """Install the collection with ansible-galaxy in a folder for ANSIBLE_HOME."""
    galaxy = [ansible_venv.program("ansible-galaxy"), "collection"]
    environment = dict(os.environ, ANSIBLE_HOME=str(home), LC_ALL="C.UTF-8")

    def run(*arguments: str | Path) -> None:
        # Ansible refuses pytest's own stderr after a killed `ssh` has left it non-blocking.
        command = [*galaxy, *arguments]
        result = subprocess.run(command, env=environment, capture_output=True, text=True)
        assert result.returncode == 0, result.stderr

    with tempfile.TemporaryDirectory() as output:
        run("build", ROOT / "playbooks", "--output-path", output)
        (archive,) = Path(output).iterdir()
        run("install", "--offline", archive)

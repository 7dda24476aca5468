"""Download the targets, and select those that can run here."""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

from provision.machines.places import cache_directory
from tests.compat import ansible_venv

_ELSEWHERE = re.compile(
    r"^(hidden|windows|unsupported|disabled|cloud/|network/|packaging|shippable/(galaxy|windows)"
    r"|needs/(httptester|target/ansible-test))",
    re.MULTILINE,
)
"""Aliases of targets that test no playbook, or that need Windows or servers on the internet."""
_OTHER_PROGRAM = re.compile(r"ansible-(config|doc|galaxy|inventory|pull|test)")
_CHANGES_MACHINE = re.compile(r"^(destructive|skip/docker|needs/(ssh|privileged))", re.MULTILINE)
_NEED_SYSTEMD = ("service_facts",)
"""Their aliases do not say so."""


def download() -> Path:
    """Return the folder ``test`` of the newest ansible-core, which is kept in the cache."""
    version = ansible_venv.version(newest=True).split()[-1]
    tests = cache_directory() / f"integration-targets-{version}"
    if tests.exists():
        return tests
    python = ansible_venv.program("python", newest=True)
    pip = [sys.executable, "-m", "pip", "--python", str(python), "--quiet", "download", "--no-deps"]
    package = ["--no-binary", "ansible-core", f"ansible-core=={version}"]
    tests.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=tests.parent) as name:
        folder = Path(name)
        subprocess.run([*pip, *package, "--dest", name], check=True)
        (archive,) = folder.glob("*.tar.gz")
        subprocess.run(["tar", "--no-same-owner", "-xf", archive], cwd=folder, check=True)
        next(folder.glob("*/test")).rename(tests)
    return tests


def aliases(tests: Path, name: str) -> str:
    return (tests / "integration/targets" / name / "aliases").read_text()


def candidates(tests: Path) -> list[str]:
    """Return the targets that test playbooks on Linux, and not another program of Ansible."""
    names = []
    for target in sorted((tests / "integration/targets").iterdir()):
        if _OTHER_PROGRAM.match(target.name) or not (target / "aliases").is_file():
            continue
        script = target / "runme.sh"
        runs_playbook = not script.exists() or "ansible-playbook" in script.read_text()
        if runs_playbook and not _ELSEWHERE.search(aliases(tests, target.name)):
            names.append(target.name)
    return names


def needs_node(tests: Path, name: str) -> bool:
    """Return whether a target changes its machine, or logs in over SSH."""
    return name in _NEED_SYSTEMD or bool(_CHANGES_MACHINE.search(aliases(tests, name)))

"""Install the real ansible-playbook in a separate virtual environment on first use."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import venv
from functools import cache
from pathlib import Path

from provision.machines.filelock import file_lock

HERE = Path(__file__).with_name(".venv-ansible")
REQUIREMENTS = (
    "ansible-core>=2.19,<2.20",
    "ansible>=12,<13",  # the collections
    "ansible-lint>=25",
    "mitogen>=0.3.30",
    "molecule>=26,<27",
    "molecule-plugins>=26,<27",
    "passlib",
    "jmespath",
    "netaddr",
    # The differential tests copy these to nodes, for the modules of Docker and Consul.
    "docker",
    "jsondiff",
    "py-consul",
)


def program(name: str) -> Path:
    """Return the path of an Ansible program, from ``COMPAT_ANSIBLE_VENV`` if that is set."""
    existing_venv = os.environ.get("COMPAT_ANSIBLE_VENV")
    return (Path(existing_venv) if existing_venv else _install()) / "bin" / name


@cache
def version() -> str:
    """Return the version in the form ``ansible-core 2.19.1``."""
    python = program("python")
    code = "from ansible.release import __version__ as v; print('ansible-core', v)"
    result = subprocess.run([python, "-c", code], capture_output=True, text=True, check=True)
    return result.stdout.strip()


@cache
def _install() -> Path:
    requirements = "\n".join(REQUIREMENTS)
    marker = HERE / ".installed"
    HERE.mkdir(exist_ok=True)
    # Do not use .lock here: uv locks that file too, and would wait five minutes for this process.
    with file_lock(HERE / ".installing", lambda holder: None):
        if not marker.exists() or marker.read_text() != requirements:
            venv.create(HERE)
            # uv takes a tenth of pip's time, but ignores pip's configuration.
            uv = [
                sys.executable,
                "-m",
                "uv",
                "pip",
                "install",
                "-q",
                "--system-certs",
                "-p",
                str(HERE),
            ]
            if _pip_has_own_index() or subprocess.run([*uv, *REQUIREMENTS]).returncode:
                pip = [sys.executable, "-m", "pip", "--python", str(HERE), "install", "--quiet"]
                subprocess.run([*pip, "--no-compile", *REQUIREMENTS], check=True)
            marker.write_text(requirements)
    return HERE


def _pip_has_own_index() -> bool:
    settings = subprocess.check_output([sys.executable, "-m", "pip", "config", "list"], text=True)
    return bool(re.search(r"\.(index-url|no-index|proxy)=", settings))

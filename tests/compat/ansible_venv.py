"""Install the oldest and the newest ansible-core in separate environments on first use."""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Sequence
from functools import cache
from importlib.metadata import requires
from pathlib import Path

import pytest

import provision
from provision.machines.filelock import file_lock
from provision.resources import resource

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
    "docker",
)
NEWEST = HERE.with_name(".venv-ansible-newest")
NEWEST_REQUIREMENTS = (
    "ansible-core>=2.22",
    "passlib",
    "jmespath",
    "netaddr",
    # The differential tests copy these to nodes, for the modules of Docker and Consul.
    "docker",
    "jsondiff",
    "py-consul",
    # Integration targets install this with pip, and their sandbox has no network.
    "pexpect==4.9.0",
    "pip",
)
"""It has provision's dependencies too, and uses the oldest's collections."""
FOR_COLLECTION = HERE.with_name(".venv-ansible-collection")


def program(name: str, *, newest: bool = False) -> Path:
    """Return the path of an Ansible program, from ``COMPAT_ANSIBLE_VENV`` if that is set."""
    if newest:
        return _newest() / "bin" / name
    existing_venv = os.environ.get("COMPAT_ANSIBLE_VENV")
    return (Path(existing_venv) if existing_venv else _oldest()) / "bin" / name


def oldest_for_collection(name: str) -> Path:
    """Return a program of the first ansible-core that the collection provision.cluster allows."""
    runtime = resource("playbooks", "meta", "runtime.yml").read_text()
    (release,) = re.findall(r'requires_ansible: ">=([\d.]+)"', runtime)
    # The package ansible brings the community.docker of that time.
    requirements = (f"ansible-core=={release}", "ansible>=9", "mitogen>=0.3.30")
    return _install(FOR_COLLECTION, _older_python("3.11", "3.12"), requirements) / "bin" / name


@cache
def version(*, newest: bool = False) -> str:
    """Return the version in the form ``ansible-core 2.19.1``."""
    python = program("python", newest=newest)
    code = "from ansible.release import __version__ as v; print('ansible-core', v)"
    result = subprocess.run([python, "-c", code], capture_output=True, text=True, check=True)
    return result.stdout.strip()


def provision_with(*, newest: bool) -> tuple[list[str], dict[str, str]]:
    """Return a command and variables with which provision finds a version of ansible-core."""
    if not newest:
        path = f"{os.environ['PATH']}:{program('ansible-playbook').parent}"
        return [str(Path(sys.executable).with_name("provision"))], {"PATH": path}
    command = [str(program("python", newest=True)), "-m", "provision"]
    return command, {"PYTHONPATH": str(NEWEST / "path")}


def libraries(requirements: Sequence[str], *, newest: bool) -> Path:
    """Install packages that only some tests may see, and return their folder for ``PYTHONPATH``."""
    folder = (NEWEST if newest else HERE) / "libraries"
    folder.parent.mkdir(exist_ok=True)
    _install(folder, str(program("python", newest=newest)), requirements)
    (site,) = folder.glob("lib/*/site-packages")
    return site


@cache
def _oldest() -> Path:
    return _install(HERE, _older_python("3.11", "3.12", "3.13"), REQUIREMENTS)


@cache
def _newest() -> Path:
    dependencies = [line for line in requires("provision-cluster") if "extra ==" not in line]
    _install(NEWEST, sys.executable, [*NEWEST_REQUIREMENTS, *dependencies])
    (site,) = NEWEST.glob("lib/*/site-packages")
    (collections,) = program("python").parents[1].glob("lib/*/site-packages/ansible_collections")
    _link(NEWEST / "path" / "provision", Path(provision.__path__[0]))
    _link(site / collections.name, collections)
    return NEWEST


def _link(path: Path, target: Path) -> None:
    path.parent.mkdir(exist_ok=True)
    draft = path.with_name(f"{path.name}.{os.getpid()}")
    draft.symlink_to(target)
    draft.replace(path)


def _older_python(*releases: str) -> str:
    """Return a Python of one of these releases, for an Ansible that does not run on provision's."""
    for folders in ("/usr/bin", os.environ["PATH"]):  # Root and other users then find the same.
        for release in releases:
            python = shutil.which(f"python{release}", path=folders)
            # pyenv offers names that it cannot run.
            if python and subprocess.run([python, "-V"], capture_output=True).returncode == 0:
                return python
    pytest.fail(f"an older Ansible needs its own Python: run `uv python install {releases[-1]}`")


def _install(folder: Path, python: str, requirements: Sequence[str]) -> Path:
    marker = folder / ".installed"
    wanted = "\n".join([os.path.realpath(python), *requirements])
    folder.mkdir(exist_ok=True)
    # Do not use .lock here: uv locks that file too, and would wait five minutes for this process.
    with file_lock(folder / ".installing", lambda holder: None):
        if not marker.exists() or marker.read_text() != wanted:
            for name in ("bin", "lib"):  # They may belong to another Python.
                shutil.rmtree(folder / name, ignore_errors=True)
            subprocess.run([python, "-m", "venv", "--without-pip", folder], check=True)
            # uv takes a tenth of pip's time, but ignores pip's configuration.
            uv = [sys.executable, "-m", "uv", "pip", "install", "-q", "--system-certs", "-p"]
            if _pip_has_own_index() or subprocess.run([*uv, folder, *requirements]).returncode:
                pip = [sys.executable, "-m", "pip", "--python", str(folder), "install", "--quiet"]
                subprocess.run([*pip, "--no-compile", *requirements], check=True)
            marker.write_text(wanted)
    return folder


def _pip_has_own_index() -> bool:
    settings = subprocess.check_output([sys.executable, "-m", "pip", "config", "list"], text=True)
    return bool(re.search(r"\.(index-url|no-index|proxy)=", settings))

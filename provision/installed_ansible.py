"""Find an installed Ansible, whose modules, plugins and collections playbooks can use.

The search covers provision's own environment (the extra ``ansible``) and the environment of each
``ansible-playbook`` on the PATH.
"""

import importlib.util
import os
import re
import shlex
import shutil
import sys
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

from provision.extras import install_command

OLDEST_FOLLOWED, NEWEST_FOLLOWED = (2, 19), (2, 22)
"""The releases of ansible-core that provision follows, and is tested with."""

_REQUIREMENTS = ("requirements", "roles/requirements", "collections/requirements")
_VERSION = r"^__version__ = ['\"]([^'\"]+)"


class InstalledAnsible(NamedTuple):
    """An installation of ansible-core.

    Parameters:
        core: the folder of the Python package ``ansible``.
        version: its version, such as ``2.19.1``.
    """

    core: Path
    version: str

    @property
    def release(self) -> tuple[int, ...]:
        """Return the first two numbers of the version."""
        return tuple(map(int, re.findall(r"\d+", self.version)[:2]))

    @property
    def site(self) -> Path:
        """Return the site-packages folder, which also contains the collections of ``ansible``."""
        return self.core.parent

    @property
    def python(self) -> str:
        """Return the interpreter that has this installation and the libraries of its plugins."""
        name = self.site.parent.name  # such as python3.13, or python3 on Debian
        beside_programs = self.program(name)
        if beside_programs.exists():
            return str(beside_programs)
        return shutil.which(name) or sys.executable  # ``pip --user`` installs no interpreter

    @property
    def has_other_python(self) -> bool:
        """Return whether it is installed for another release of Python than provision's."""
        return self.site.parent.name != "python{}.{}".format(*sys.version_info)

    def program(self, name: str) -> Path:
        """Return the path of one of its programs, such as ``ansible-inventory``."""
        return self.core.parents[3] / "bin" / name


@cache
def installed_ansible() -> InstalledAnsible | None:
    """Return the first installed Ansible, or None."""
    for core in _candidates():
        # Ignore other folders named "ansible", such as one in the current directory.
        if (core / "module_utils" / "basic.py").is_file():
            release = (core / "release.py").read_text(encoding="utf-8")
            version = re.search(_VERSION, release, re.MULTILINE)
            return InstalledAnsible(core, version[1] if version else "0.0")
    return None


def ansible_sites() -> list[Path]:
    """Return the folders of all installations. The package `ansible` has its collections there."""
    first = installed_ansible()
    return [first.site, *_other_sites(first.site, os.environ.get("PATH", ""))] if first else []


@cache
def _other_sites(first: Path, path: str) -> list[Path]:
    sites = dict.fromkeys(core.parent for core in _candidates())
    return [site for site in sites if site != first and (site / "ansible_collections").is_dir()]


def followed_version() -> dict[str, Any]:
    """Return ``ansible_version``: the installed ansible-core's, within the followed releases."""
    installed = installed_ansible()
    if installed is None or installed.release > NEWEST_FOLLOWED:
        return version_fields(*NEWEST_FOLLOWED)
    if installed.release < OLDEST_FOLLOWED:
        return version_fields(*OLDEST_FOLLOWED)
    return version_fields(*map(int, re.findall(r"\d+", installed.version)[:3]))


def version_fields(major: int, minor: int, revision: int = 0) -> dict[str, Any]:
    """Return a version in the form of ``ansible_version``."""
    text = f"{major}.{minor}.{revision}"
    return {"full": text, "major": major, "minor": minor, "revision": revision, "string": text}


def untested_warning() -> str | None:
    """Return a warning if the installed ansible-core is newer than those that are tested."""
    installed = installed_ansible()
    if installed is None or installed.release <= NEWEST_FOLLOWED:
        return None
    newest = ".".join(map(str, NEWEST_FOLLOWED))
    return (
        f"ansible-core {installed.version} is newer than {newest}, the newest release that "
        f"provision is tested with; if its modules or plugins fail, install ansible-core {newest}"
    )


def _candidates() -> Iterator[Path]:
    spec = importlib.util.find_spec("ansible")
    for location in (spec.submodule_search_locations or ()) if spec else ():
        yield Path(location)
    # Check the whole PATH, because the first ansible-playbook may only wrap `provision play`.
    for folder in os.get_exec_path():
        if program := shutil.which("ansible-playbook", path=folder):
            # The folders below lib differ between a venv, pipx, ``pip --user`` and Debian.
            prefix = Path(program).resolve().parent.parent
            yield from sorted(prefix.glob("lib/python3*/*-packages/ansible"), reverse=True)


def ansible_program(name: str) -> str | None:
    """Return the path of one of Ansible's programs, which need not be on the PATH."""
    ansible = installed_ansible()
    return shutil.which(name) or (shutil.which(str(ansible.program(name))) if ansible else None)


def ansible_command(name: str, *arguments: str) -> str:
    """Return a command for a hint. pipx and `uv tool` do not put Ansible's programs on the PATH.

    Without Ansible, the command works once the extra ``ansible`` is installed.
    """
    own = str(Path(sys.prefix, "bin", name))
    return shlex.join([name if shutil.which(name) else ansible_program(name) or own, *arguments])


def how_to_run(command: str) -> str:
    """Return a hint that runs a result of ``ansible_command``, and first installs what it needs."""
    if installed_ansible() or ansible_program("ansible-galaxy"):
        return f"run `{command}`"
    return f"run `{install_command('ansible')}`, then `{command}`"


def project_requirements(folder: Path) -> list[Path]:
    """Return the requirements files from a playbook's folder up to the current folder."""
    folder, root = Path(os.path.normpath(folder.absolute())), Path.cwd()
    folders = [folder, *(parent for parent in folder.parents if parent.is_relative_to(root)), root]
    names = [f"{stem}.{extension}" for stem in _REQUIREMENTS for extension in ("yml", "yaml")]
    paths = (parent / name for parent in dict.fromkeys(folders) for name in names)
    return [path for path in paths if os.path.isfile(path)]  # noqa: PTH113 - never raises


def requiring_file(name: str, folder: Path) -> str | None:
    """Return the requirements file of a playbook's project that names a role or collection."""
    word = re.compile(rf"^[^#\n]*(?<![\w.-]){re.escape(name)}(?![\w-])", re.MULTILINE)
    for file in project_requirements(folder):
        with suppress(OSError):
            if word.search(file.read_text(encoding="utf-8", errors="replace")):
                return os.path.relpath(file)
    return None


def galaxy_command(kind: str, name: str, folder: Path) -> str:
    """Return the command that installs a role or collection, in the version that a project pins.

    Parameters:
        kind: ``role`` or ``collection``.
        folder: the playbook's folder.
    """
    file = requiring_file(name, folder)
    return ansible_command("ansible-galaxy", kind, "install", *(("-r", file) if file else (name,)))


def how_to_install(collection: str) -> str:
    """Return a hint for errors about modules and plugins of a missing collection."""
    install_core = install_command("ansible")
    if collection == "ansible.builtin":
        return f"it comes with ansible-core: {install_core}"
    install_collection = galaxy_command("collection", collection, Path())
    if installed_ansible():
        return f"it comes with a collection that is not installed here: {install_collection}"
    commands = f"{install_core}, then {install_collection}"
    return f"it comes with a collection, and runs with ansible-core: {commands}"

"""Install requirements with ansible-galaxy, once per content, into provision's cache.

Other commands may be reading the cache. So ansible-galaxy writes to a folder of its own, and each
role and collection is moved into place only when it is whole.
"""

import hashlib
import json
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from provision import processes
from provision.extras import install_command
from provision.installed_ansible import ansible_program
from provision.machines.filelock import file_lock
from provision.machines.places import cache_directory
from provision.notices import Notice
from provision.printing import inform

ROLE_RECORD = "meta/.galaxy_install_info"
COLLECTION_RECORD = "MANIFEST.json"
"""The files in which ansible-galaxy records the version of what it has installed."""

_SHOWN_LINES = 4


def install(
    file: Path, content: Any, root: Path, collections: Sequence[Path], *, is_shared: bool = False
) -> Path:
    """Return the folder with some requirements. A failure is a warning, since none may be needed.

    Parameters:
        file: where the requirements are from, for messages.
        root: the folder to which their paths are relative.
        collections: the folders of the collections that need not be installed again.
        is_shared: let other checkouts use the same folder, unless a source is on this machine.
    """
    text = json.dumps(content, default=str)
    changes = [*_local_changes(text, root)]
    owner = os.pathsep.join(map(str, collections)) if is_shared and not changes else root
    key = hashlib.sha256(os.fsencode(f"{owner}\0{text}\0{changes}")).hexdigest()[:16]
    folder, shown = cache_directory() / "galaxy" / key, os.path.relpath(file)
    folder.parent.mkdir(mode=0o700, exist_ok=True)  # A source's URL may contain a token.
    with file_lock(folder.with_suffix(".lock"), lambda holder: None):
        if is_complete(folder):
            return folder
        _prepare(folder)
        problem = f"ansible-galaxy is missing: {install_command('ansible')}"
        if program := ansible_program("ansible-galaxy"):
            inform(Notice.note(f"installing the requirements in {shown} to {folder}"))
            problem = _download(program, text, folder, root, collections)
        if not problem:
            (folder / "complete").touch()
            return folder
    problem = re.sub(r"://[^/\s]*@", "://********@", problem)
    warning = f"cannot install the requirements in {shown}, so the test uses what is installed"
    inform(Notice.warning(f"{warning}: {problem}"))
    return folder


def is_complete(folder: Path) -> bool:
    """Return whether a result of ``install`` has all its requirements."""
    return (folder / "complete").exists()


def path_variables(roles: Sequence[Path], collections: Sequence[Path]) -> dict[str, str]:
    """Return Ansible's variables for the folders of roles and of collections."""
    return {
        "ANSIBLE_ROLES_PATH": os.pathsep.join(dict.fromkeys(map(str, roles))),
        "ANSIBLE_COLLECTIONS_PATH": os.pathsep.join(dict.fromkeys(map(str, collections))),
    }


def _local_changes(requirements: str, root: Path) -> Iterator[float]:
    """Yield the time of the last change of each included file and each source on this machine."""
    for name in re.findall(
        r'"(?:include|name|source|src)": "(?:(?:git\+)?file://)?([^",]+)', requirements
    ):
        with suppress(OSError):
            if not root.is_relative_to(path := (root / name).resolve()):
                yield max(entry.lstat().st_mtime for entry in (path, *path.rglob("*")))


def _prepare(folder: Path) -> None:
    """Remove what killed commands have left. Up to 0.7.0, they wrote to the folder itself."""
    for download in folder.parent.glob(f"{folder.name}.download-*"):
        shutil.rmtree(download, ignore_errors=True)
    if not (folder / "begun").exists():
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(exist_ok=True)
        (folder / "begun").touch()


def _download(
    program: str, requirements: str, folder: Path, root: Path, collections: Sequence[Path]
) -> str:
    """Add requirements to a folder, and return why some are missing, or ""."""
    with tempfile.TemporaryDirectory(prefix=f"{folder.name}.download-", dir=folder.parent) as name:
        download = Path(name)
        file = download / "requirements.yml"
        file.write_text(requirements, encoding="utf-8")
        paths = path_variables([download / "roles"], [download, *collections])
        result = processes.run(
            [program, "install", "-r", str(file)],
            cwd=root,
            env=os.environ | paths | _own_home(download),
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
        )
        for record in download.glob(f"roles/*/{ROLE_RECORD}"):
            _move(record.parents[1], download, folder)
        for record in download.glob(f"ansible_collections/*/*/{COLLECTION_RECORD}"):
            _move(record.parent, download, folder)
        if not result.returncode:  # A role's name may be a path, such as acme/web.
            for role in download.glob("roles/*"):
                _move(role, download, folder)
            return ""
    lines = result.stderr.decode(errors="replace").strip().splitlines()
    lines = [line for line in lines if "--ignore-errors" not in line]
    errors = [line for line in lines if "ERROR" in line or "NOT installed" in line]
    return " ".join((errors or lines)[-_SHOWN_LINES:]) or f"exit code {result.returncode}"


def _own_home(download: Path) -> dict[str, str]:
    """Return the variables that keep ansible-galaxy from writing to ~/.ansible."""
    variables = {"ANSIBLE_HOME": str(download / "home")}
    token = Path(os.environ.get("ANSIBLE_HOME", "~/.ansible"), "galaxy_token").expanduser()
    has_token = os.access(token, os.R_OK) and token.stat().st_size > 0
    if has_token and "ANSIBLE_GALAXY_TOKEN_PATH" not in os.environ:
        variables["ANSIBLE_GALAXY_TOKEN_PATH"] = str(token)
    return variables


def _move(part: Path, download: Path, folder: Path) -> None:
    destination = folder / part.relative_to(download)
    if not destination.exists():
        destination.parent.mkdir(parents=True, exist_ok=True)
        part.rename(destination)
